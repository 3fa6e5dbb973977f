//! Compares a minute of writes with short bursts. Only the minute pays for its own compactions and
//! snapshots.

use std::time::Duration;

use anyhow::Context as _;
use nexus_ops::harness::driver::{Failures, Placement};

use crate::cluster::{Cluster, System};
use crate::comparison::choose_etcd_connections;
use crate::figures::{Figure, Target};
use crate::flags::Flags;
use crate::load::{self, Load, Operation};
use crate::progress;
use crate::report::Report;
use crate::stats::Summary;
use crate::workspace::Workspace;

/// The number of clients, all at the leader.
const CLIENTS: usize = 64;
/// The duration of the sustained load.
const DURATION: Duration = Duration::from_secs(60);
/// The number of bursts before it. Their median counts.
const BURSTS: usize = 3;
/// The minimum sustained rate, as a share of the rate of a burst.
const SHARE_MIN: f64 = 0.8;

/// The writes per second of one system.
struct Rates {
    sustained: Summary,
    /// The sustained rate divided by the rate of a burst.
    share: Summary,
    failures: Failures,
}

/// Measures each system once.
pub(crate) async fn measure(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let mut load = Load {
        operation: Operation::Write,
        placement: Placement::Leader,
        clients: CLIENTS,
        etcd_connections: flags.etcd_connections.map_or(1, usize::from),
    };
    choose_etcd_connections(flags, workspace, std::slice::from_mut(&mut load), report).await?;
    let nexus = rates(System::Nexus, load, flags, workspace).await?;
    let etcd = rates(System::Etcd, load, flags, workspace).await?;
    report.record_failures("nexus: sustained writes", &nexus.failures);
    report.record_failures("etcd: sustained writes", &etcd.failures);
    let has_failures = nexus.failures.failed + etcd.failures.failed > 0;
    let figure = |unit, nexus| Figure::new("Writes for a minute", unit, load.size(), nexus);
    let figures = [
        figure("per second", nexus.sustained).against(etcd.sustained),
        figure("times a burst", nexus.share)
            .against(etcd.share)
            .with_target(Target::AtLeast(SHARE_MIN)),
    ];
    report.figures.extend(figures.map(|it| if has_failures { it.invalid() } else { it }));
    Ok(())
}

async fn rates(
    system: System,
    load: Load,
    flags: &Flags,
    workspace: &Workspace,
) -> anyhow::Result<Rates> {
    let cluster = Cluster::start(system, flags, workspace).await?;
    let mut bursts = Vec::new();
    let mut failures = Failures::default();
    for _ in 0..BURSTS {
        let round = load::run(&cluster, load, flags.seconds).await?;
        failures.merge(&round.failures);
        bursts.push(round.per_second);
    }
    let burst = Summary::of(bursts).context("no burst was measured")?.median;
    progress(&format!("sustained writes: {system:<5} has {burst:.0}/s in a burst"));
    let round = load::run(&cluster, load, DURATION).await?;
    failures.merge(&round.failures);
    cluster.stop().await?;
    let single = |value: f64| Summary::of([value]).context("no write succeeded");
    let sustained = single(round.per_second)?;
    let share = single(round.per_second / burst)?;
    Ok(Rates { sustained, share, failures })
}
