//! Selects the timing profile that fits the links between the voters.
//!
//! The leader evaluates the links once a minute. One unstable minute switches to `wifi`; ten stable
//! minutes switch back to `wired`. Only the best majority counts, so a single laptop on Wi-Fi does
//! not slow the cluster down.

use std::sync::Arc;
use std::time::Duration;

use nexus_domain::command::{ClusterCommand, Timing};
use nexus_domain::{Actor, Command};

use crate::calls::propose::Request;
use crate::core::Core;

/// The interval between evaluations.
const EVALUATION_INTERVAL: Duration =
    if cfg!(test) { Duration::from_secs(1) } else { Duration::from_secs(60) };
/// The percentage of late heartbeats from which a link is unstable.
const UNSTABLE_PERCENT: u32 = 5;
/// The percentage of late heartbeats up to which a link is stable.
const STEADY_PERCENT: u32 = 1;
/// The number of consecutive stable evaluations needed to return to `wired`.
const STEADY_MIN: u32 = if cfg!(test) { 2 } else { 10 };

/// Chooses the timing. `steady` counts the consecutive stable evaluations.
fn choose_timing(now: Timing, late_percent: u32, steady: &mut u32) -> Timing {
    *steady = if late_percent <= STEADY_PERCENT { steady.saturating_add(1) } else { 0 };
    match now {
        Timing::Wired if late_percent >= UNSTABLE_PERCENT => Timing::Wifi,
        Timing::Wifi if *steady >= STEADY_MIN => Timing::Wired,
        // `relaxed` is only set by hand.
        Timing::Wired | Timing::Wifi | Timing::Relaxed => now,
    }
}

/// While this node leads, keeps the cluster's timing in step with its links. Runs until the node
/// stops.
pub(crate) async fn run(core: Arc<Core>) {
    let mut steady = 0;
    loop {
        tokio::time::sleep(EVALUATION_INTERVAL).await;
        let mut followers = core.voters();
        followers.retain(|voter| *voter != core.node);

        // Taken on a follower too, so that each evaluation counts only its own interval.
        let late = core.followers.take_late_percent(&followers);
        let decides = core.leads() && !core.timing.is_own();
        let late_percent = match late {
            Some(late_percent) if decides => late_percent,
            Some(_) | None => {
                steady = 0;
                continue;
            }
        };

        let now = core.timing.get();
        let timing = choose_timing(now, late_percent, &mut steady);
        if timing == now {
            continue;
        }

        tracing::info!(late_percent, ?timing, "heartbeats: switching timing profile");
        let command = Command::Cluster(ClusterCommand::SetTiming { timing });
        let request = Request { actor: Actor::Node, id: None, command };
        if let Err(error) = core.propose(request).await {
            tracing::warn!("timing: not changed: {error}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timing_switches_to_wifi_quickly_and_back_slowly() {
        let mut steady = 0;
        assert_eq!(choose_timing(Timing::Wired, 4, &mut steady), Timing::Wired);
        assert_eq!(choose_timing(Timing::Wired, 5, &mut steady), Timing::Wifi);
        assert_eq!(choose_timing(Timing::Wifi, 0, &mut steady), Timing::Wifi);
        assert_eq!(choose_timing(Timing::Wifi, 2, &mut steady), Timing::Wifi);
        for _ in 1..STEADY_MIN {
            assert_eq!(choose_timing(Timing::Wifi, 1, &mut steady), Timing::Wifi);
        }
        assert_eq!(choose_timing(Timing::Wifi, 1, &mut steady), Timing::Wired);
        assert_eq!(choose_timing(Timing::Relaxed, 50, &mut steady), Timing::Relaxed);
    }
}
