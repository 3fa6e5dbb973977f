//! The ways in which a machine goes away, and comes back.

use nexus_tests::repos::{Link, NAMES, Team, TeamSetup};
use nexus_tests::{SystemBus, skip};

/// A way to lose a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The node shuts down cleanly.
    Stop,
    /// The machine announces sleep, and is then suspended.
    Sleep,
    /// The node is killed, and its children are not.
    Kill,
    /// The node and its children are killed.
    PowerLoss,
    /// The machine runs, but reaches no other.
    CutOff,
    /// The node and its children are suspended without notice.
    Freeze,
}

impl Fault {
    pub(super) const ALL: [Self; 6] =
        [Self::Stop, Self::Sleep, Self::Kill, Self::PowerLoss, Self::CutOff, Self::Freeze];

    /// Returns whether the node knows beforehand, and can hand its work over.
    pub(super) fn is_announced(self) -> bool {
        matches!(self, Self::Stop | Self::Sleep)
    }
}

/// Injects faults into a team.
pub(super) struct Faults {
    /// The bus of each machine; empty unless they can sleep.
    buses: Vec<SystemBus>,
}

impl Faults {
    /// Starts a team that can suffer these faults. Returns `None` if the test has to be skipped.
    pub(super) async fn start_team(link: Link, faults: &[Fault]) -> Option<(Team, Self)> {
        let mut setup = TeamSetup::new(link);
        let mut buses = Vec::new();
        // The tests with a killed node cover the real timers.
        if !faults.contains(&Fault::Kill) {
            setup.halve_timers();
        }
        if faults.contains(&Fault::Sleep) {
            for (at, name) in NAMES.into_iter().enumerate() {
                let home = setup.folder().join(name);
                let Some(bus) = Box::pin(SystemBus::start(&home)).await else {
                    skip("machines that sleep", "dbus-daemon is missing");
                    return None;
                };
                setup.nodes[at].variables.push(bus.variable());
                buses.push(bus);
            }
        }
        Some((setup.start().await, Self { buses }))
    }

    pub(super) async fn inject(&self, team: &mut Team, at: usize, fault: Fault) {
        match fault {
            Fault::Stop => {
                team.machines[at].node.terminate().await;
            }
            Fault::Sleep => {
                self.buses[at].suspend().await;
                team.machines[at].freeze();
            }
            Fault::Kill => team.machines[at].node.kill(),
            Fault::PowerLoss => team.machines[at].lose_power(),
            Fault::CutOff => team.cut_off(at),
            Fault::Freeze => team.machines[at].freeze(),
        }
    }

    pub(super) async fn recover(&self, team: &mut Team, at: usize, fault: Fault) {
        match fault {
            Fault::Stop | Fault::Kill | Fault::PowerLoss => {
                team.machines[at].node.start(&[]).await;
            }
            Fault::Sleep => {
                team.machines[at].thaw();
                self.buses[at].wake_up().await;
            }
            Fault::CutOff => team.reconnect(),
            Fault::Freeze => team.machines[at].thaw(),
        }
    }
}
