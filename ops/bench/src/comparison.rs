//! Runs the write and read loads on both systems, in alternating rounds.

use std::time::Duration;

use nexus_ops::harness::driver::{Failures, Placement};
use serde::Serialize;

use crate::cluster::{Cluster, System};
use crate::figures::{Figure, Target};
use crate::flags::{Flags, Part};
use crate::load::{self, Load, Operation, Round};
use crate::progress;
use crate::report::Report;
use crate::stats::{Summary, number};
use crate::workspace::Workspace;

/// The default numbers of concurrent clients.
const CLIENTS: [u16; 4] = [1, 16, 64, 256];
/// The numbers of connections to each etcd node that are tried.
const ETCD_CONNECTIONS: [usize; 4] = [1, 4, 16, 64];
/// The minimum throughput of nexus, as a multiple of etcd's.
const THROUGHPUT_RATIO_MIN: f64 = 1.25;
/// The same for writes on all nodes, which nexus answers only after the caller's node has them.
const SPREAD_WRITES_RATIO_MIN: f64 = 1.0;

/// The rounds of one load on both systems.
#[derive(Debug, Serialize)]
pub(crate) struct Comparison {
    #[serde(flatten)]
    pub(crate) load: Load,
    pub(crate) nexus: Vec<Round>,
    pub(crate) etcd: Vec<Round>,
}

impl Comparison {
    /// Returns the rounds of one system.
    pub(crate) fn rounds(&self, system: System) -> &[Round] {
        match system {
            System::Nexus => &self.nexus,
            System::Etcd => &self.etcd,
        }
    }

    /// Returns the failed operations of one system in all rounds.
    pub(crate) fn failures(&self, system: System) -> Failures {
        let mut all = Failures::default();
        self.rounds(system).iter().for_each(|round| all.merge(&round.failures));
        all
    }

    fn figure(
        &self,
        unit: &'static str,
        value: fn(&Round) -> f64,
        target: Target,
    ) -> Option<Figure> {
        let summary = |system| Summary::of(self.rounds(system).iter().map(value));
        let figure = Figure::new(self.load.kind(), unit, self.load.size(), summary(System::Nexus)?);
        let figure = figure.against(summary(System::Etcd)?);
        let has_target = self.load.operation != Operation::WriteWithoutId;
        let figure = if has_target { figure.with_target(target) } else { figure };
        let has_failures = self.nexus.iter().chain(&self.etcd).any(|it| it.failures.failed > 0);
        Some(if has_failures { figure.invalid() } else { figure })
    }
}

/// Measures the selected loads. Completed rounds are reported even if a later one fails.
pub(crate) async fn loads(
    flags: &Flags,
    workspace: &Workspace,
    report: &mut Report,
) -> anyhow::Result<()> {
    let mut loads = selected_loads(flags);
    choose_etcd_connections(flags, workspace, &mut loads, report).await?;
    let empty = |load| Comparison { load, nexus: Vec::new(), etcd: Vec::new() };
    let mut all: Vec<Comparison> = loads.into_iter().map(empty).collect();
    let result = rounds(flags, workspace, &mut all, report).await;
    for kind in all.chunk_by(|one, other| one.load.kind() == other.load.kind()) {
        let rate = |it: &Comparison| {
            it.figure("per second", |round| round.per_second, throughput_target(it.load))
        };
        let p99 = |it: &Comparison| {
            it.figure("p99 in ms", |round| round.p99_millis, Target::RatioBelow(1.0))
        };
        report.figures.extend(kind.iter().filter_map(rate));
        let writes = kind.iter().filter(|it| it.load.operation == Operation::Write);
        report.figures.extend(writes.filter_map(p99));
    }
    for comparison in &all {
        for system in [System::Nexus, System::Etcd] {
            let name = format!("{system}: {}", comparison.load);
            report.record_failures(&name, &comparison.failures(system));
        }
    }
    report.loads = all;
    result
}

fn throughput_target(load: Load) -> Target {
    let is_spread_write = (load.operation, load.placement) == (Operation::Write, Placement::Spread);
    Target::RatioAtLeast(if is_spread_write {
        SPREAD_WRITES_RATIO_MIN
    } else {
        THROUGHPUT_RATIO_MIN
    })
}

fn selected_loads(flags: &Flags) -> Vec<Load> {
    let etcd_connections = flags.etcd_connections.map_or(1, usize::from);
    let operations = [(Part::Writes, Operation::Write), (Part::Reads, Operation::Read)];
    let mut loads = Vec::new();
    for (_, operation) in operations.into_iter().filter(|(part, _)| flags.has(*part)) {
        for placement in [Placement::Leader, Placement::Spread] {
            let load = |clients| Load { operation, placement, clients, etcd_connections };
            loads.extend(flags.clients_or(&CLIENTS).iter().copied().map(usize::from).map(load));
        }
    }
    // The largest load shows best what the records of request ids cost.
    let at_leader = loads.iter().filter(|load| load.placement == Placement::Leader);
    let writes = at_leader.filter(|load| load.operation == Operation::Write);
    if let Some(&largest) = writes.max_by_key(|load| load.clients) {
        loads.push(Load { operation: Operation::WriteWithoutId, ..largest });
    }
    loads
}

/// Returns the measured time of a load. Reads do not wait for the disk, so they vary less.
fn duration(flags: &Flags, load: Load) -> Duration {
    match load.operation {
        Operation::Write | Operation::WriteWithoutId => flags.seconds,
        Operation::Read => flags.seconds / 2,
    }
}

/// Gives each load the number of connections with which etcd is fastest in a short trial, unless
/// the flags name one.
pub(crate) async fn choose_etcd_connections(
    flags: &Flags,
    workspace: &Workspace,
    loads: &mut [Load],
    report: &mut Report,
) -> anyhow::Result<()> {
    if flags.etcd_connections.is_some() {
        return Ok(());
    }
    let mut cluster = Cluster::start(System::Etcd, flags, workspace).await?;
    for load in loads {
        let clients = load.placement.shares(load.clients).into_iter().max().unwrap_or_default();
        let candidates: Vec<_> = ETCD_CONNECTIONS.into_iter().filter(|it| *it <= clients).collect();
        if candidates.len() < 2 {
            continue;
        }
        cluster.find_leader().await?;
        let mut best = 0.0;
        let mut rates = Vec::new();
        for etcd_connections in candidates {
            let trial = Load { etcd_connections, ..*load };
            let round = load::run(&cluster, trial, duration(flags, trial) / 3).await?;
            report.record_failures(&format!("etcd, trial: {load}"), &round.failures);
            rates.push(format!("{:.0}/s with {etcd_connections}", round.per_second));
            if round.per_second > best {
                best = round.per_second;
                *load = trial;
            }
        }
        progress(&format!("etcd's connections: {load}: {}", rates.join(", ")));
    }
    cluster.stop().await
}

/// Runs all rounds. Each system gets a new cluster in each round, and runs alone.
async fn rounds(
    flags: &Flags,
    workspace: &Workspace,
    all: &mut [Comparison],
    report: &mut Report,
) -> anyhow::Result<()> {
    for index in 1..=flags.rounds {
        for system in System::order(index) {
            let mut cluster = Cluster::start(system, flags, workspace).await?;
            for Comparison { load, nexus, etcd } in &mut *all {
                let round = load::run(&cluster, *load, duration(flags, *load)).await?;
                let name = format!("round {index} of {}: {system:<5} {load}", flags.rounds);
                let rate = round.per_second;
                let p99 = number(round.p99_millis);
                let failed = round.failures.failed;
                progress(&format!("{name}: {rate:.0}/s, p99 {p99} ms, {failed} failed"));
                match system {
                    System::Nexus => nexus.push(round),
                    System::Etcd => etcd.push(round),
                }
                if cluster.find_leader().await? {
                    report.notes.push(format!("The leader changed in {name}."));
                }
            }
            cluster.stop().await?;
        }
    }
    Ok(())
}
