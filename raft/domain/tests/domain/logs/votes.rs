//! A log with the machine that stays on, a trip, and an invite for an own machine.

use nexus_domain::command::{ClusterCommand, Command, ConsentCommand, Role};
use nexus_domain::{Entry, NodeId};

use super::owners::{ALPHA, BETA, Owners, Sender};
use super::ownership;

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 3;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = ownership::start();
    owners.run(ALPHA, always_on(BETA));
    trust(&mut owners, BETA, ALPHA);
    owners.run(ALPHA, trip(86_400_000));

    let gamma = join_as_own(&mut owners);
    let voters = vec![ALPHA.0, BETA.0, gamma.0];
    owners.run(ALPHA, Command::Cluster(ClusterCommand::Voters { voters }));

    owners.entries
}

/// Admits a machine with an invite of Anna's for one of her own.
pub(crate) fn join_as_own(owners: &mut Owners) -> Sender {
    let id = "mnopqr".to_owned();
    let secret_hash = vec![9; 32];
    let invite =
        ClusterCommand::Invite { id: id.clone(), secret_hash, role: Role::Voter, ttl: 60_000 };
    owners.run(ALPHA, Command::Cluster(invite));

    let share = Command::Cluster(ClusterCommand::ShareOwner { invite: id.clone() });
    owners.refuse(BETA, share.clone(), "another machine");
    owners.run(ALPHA, share);

    let machine = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(machine, &id, "gamma", 9);
    machine
}

pub(crate) fn trust(owners: &mut Owners, truster: Sender, (machine, _): Sender) {
    let trust = ConsentCommand::Trust { machine: Some(machine), by: "owner".into() };
    owners.run(truster, Command::Consent(trust));
}

pub(crate) fn always_on((node, _): Sender) -> Command {
    Command::Cluster(ClusterCommand::SetAlwaysOn { node })
}

pub(crate) fn trip(millis: u64) -> Command {
    Command::Cluster(ClusterCommand::BeginTrip { millis })
}
