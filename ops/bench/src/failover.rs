//! Measures the time from killing the leader to the next acknowledged write.
//!
//! A new write starts at short intervals while the earlier ones stay pending, and the first success
//! counts. So the result does not depend on a client's timeout or retry policy: etcd, for example,
//! answers a write that it forwarded to the dead leader only after seven seconds.

use std::time::Duration;

use anyhow::Context as _;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_ops::harness::driver::Failures;
use tokio::time::{Instant, interval, sleep, timeout};

use crate::cluster::{Cluster, System};
use crate::figures::{Figure, Target};
use crate::flags::Flags;
use crate::progress;
use crate::report::Report;
use crate::stats::Summary;
use crate::workspace::Workspace;

/// The maximum outage of nexus, as a multiple of etcd's.
const RATIO_MAX: f64 = 0.6;
/// The interval between writes after the kill.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for writes to resume.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum idle time before a kill.
const SETTLE_TIME: Duration = Duration::from_millis(400);
/// The span over which kills are spread, so that they fall at all times between two heartbeats.
const PHASE_SPAN: Duration = Duration::from_millis(400);

/// Kills the leaders of both systems in turn, each in a new cluster.
pub(crate) async fn measure(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let kills = flags.rounds.saturating_mul(flags.kills);
    let (mut nexus, mut etcd) = <((Vec<f64>, Failures), (Vec<f64>, Failures))>::default();
    for kill in 1..=kills {
        for system in System::order(kill) {
            let (outages, refusals) = match system {
                System::Nexus => &mut nexus,
                System::Etcd => &mut etcd,
            };
            let mut cluster = Cluster::start(system, flags, workspace).await?;
            sleep(SETTLE_TIME + PHASE_SPAN * kill / kills).await;
            cluster.find_leader().await?;
            cluster.nodes.first_mut().context("no leader")?.child.start_kill()?;
            let outage = timeout(OUTAGE_TIMEOUT, next_write(&cluster, refusals)).await;
            let outage = outage.with_context(|| format!("{system} took no write after a kill"))?;
            progress(&format!("kill {kill} of {kills}: {system:<5} {} ms", outage.as_millis()));
            outages.push(outage.as_secs_f64() * 1e3);
            cluster.stop().await?;
        }
    }
    for (system, (_, refusals)) in [(System::Nexus, &nexus), (System::Etcd, &etcd)] {
        if let Failures { failed, first_error: Some(error) } = refusals {
            report
                .notes
                .push(format!("{system} refused {failed} writes without a leader: {error}"));
        }
    }
    let (nexus, etcd) = Summary::of(nexus.0).zip(Summary::of(etcd.0)).context("no kill")?;
    let figure =
        Figure::new("Leader killed, to the next write", "ms", format!("{kills} kills"), nexus);
    report.figures.push(figure.against(etcd).with_target(Target::RatioAtMost(RATIO_MAX)));
    Ok(())
}

/// Writes to both followers in turn, and returns the time until the first success.
async fn next_write(cluster: &Cluster, refusals: &mut Failures) -> Duration {
    let start = Instant::now();
    let mut ticks = interval(ATTEMPT_INTERVAL);
    let mut pending = FuturesUnordered::new();
    let write = |node| async move { cluster.client(node).await?.write().await };
    let mut attempts = 0;
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                pending.push(write(1 + attempts % 2));
                attempts += 1;
            }
            Some(result) = pending.next() => match result {
                Ok(()) => return start.elapsed(),
                Err(error) => refusals.add(&error),
            },
        }
    }
}
