//! The results as text for a terminal, as JSON, and as Markdown with plots.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_ops::harness::MESSAGE_BYTES;
use nexus_ops::harness::driver::Failures;
use serde::Serialize;

use crate::cluster::System;
use crate::comparison::Comparison;
use crate::counts::{Counts, Quantity};
use crate::figures::Figure;
use crate::flags::Flags;
use crate::load::Round;
use crate::machine::Machine;
use crate::nexus_only::{BASELINE_MESSAGES, Call};
use crate::stats::{Summary, number};
use crate::workspace::create_folder;
use crate::{plot, progress};

/// The settings of both systems.
const SETTINGS: &str = "Three nodes each on loopback, on the same disk. etcd has its default \
    settings. nexus has its default timing (auto, which starts as wired), no rate limit and no \
    mDNS.";

/// The results of a run.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    pub(crate) machine: Machine,
    settings: &'static str,
    rounds: u32,
    /// The duration of a write load.
    seconds: f64,
    pub(crate) figures: Vec<Figure>,
    pub(crate) loads: Vec<Comparison>,
    pub(crate) calls: Vec<Call>,
    pub(crate) counts: Vec<Counts>,
    /// Events that may have affected a figure.
    pub(crate) notes: Vec<String>,
    /// Failed operations and parts. Any entry makes the exit code 1.
    pub(crate) failures: Vec<String>,
}

impl Report {
    /// Creates a report without results.
    pub(crate) fn new(machine: Machine, flags: &Flags) -> Self {
        Self {
            machine,
            settings: SETTINGS,
            rounds: flags.rounds,
            seconds: flags.seconds.as_secs_f64(),
            figures: Vec::new(),
            loads: Vec::new(),
            calls: Vec::new(),
            counts: Vec::new(),
            notes: Vec::new(),
            failures: Vec::new(),
        }
    }

    /// Records the error with which a part ended, if any.
    pub(crate) fn record_error(&mut self, part: &str, result: anyhow::Result<()>) {
        if let Err(error) = result {
            progress(&format!("FAILED: {part}: {error:#}"));
            self.failures.push(format!("{part}: {error:#}"));
        }
    }

    /// Records the failed operations of a load, if any.
    pub(crate) fn record_failures(&mut self, load: &str, failures: &Failures) {
        if let Failures { failed, first_error: Some(error) } = failures {
            self.failures.push(format!("{load}: {failed} operations failed, first with: {error}"));
        }
    }

    /// Formats the report for a terminal. The targets come last, where they stay visible.
    pub(crate) fn text(&self) -> String {
        let tables =
            [self.load_table(), self.call_table(), self.count_table(), self.figure_table()];
        let mut blocks = vec![self.conditions().join("\n")];
        blocks.extend(tables.iter().filter(|table| table.has_rows()).map(Table::text));
        blocks.extend(self.remarks());
        blocks.join("\n\n")
    }

    /// Writes the JSON, the Markdown and its plots into a folder. Returns the Markdown's path.
    pub(crate) fn save(&self, folder: &Path) -> anyhow::Result<PathBuf> {
        create_folder(folder)?;
        let write = |name: &str, text: String| {
            let path = folder.join(name);
            std::fs::write(&path, text + "\n")
                .with_context(|| format!("cannot write {}", path.display()))?;
            anyhow::Ok(path)
        };
        write("report.json", serde_json::to_string_pretty(self)?)?;
        let conditions = format!("- {}", self.conditions().join("\n- "));
        let mut blocks = vec!["# Benchmark results".to_owned(), conditions];
        blocks.extend(self.remarks());
        blocks.push(self.figure_table().markdown());
        for group in self.groups() {
            let Some(first) = group.first().filter(|first| first.etcd.is_some()) else { continue };
            let heading = first.heading();
            let words = heading.split(|c: char| !c.is_alphanumeric()).filter(|it| !it.is_empty());
            let name = words.collect::<Vec<_>>().join("-").to_lowercase() + ".svg";
            write(&name, plot::bars(&heading, group)?)?;
            blocks.push(format!("![{heading}]({name})"));
        }
        let tables = [self.load_table(), self.call_table(), self.count_table()];
        blocks.extend(tables.iter().filter(|table| table.has_rows()).map(Table::markdown));
        write("report.md", blocks.join("\n\n"))
    }

    fn conditions(&self) -> Vec<String> {
        let Machine { nexus_version, system, cores, fsync_millis, .. } = &self.machine;
        let etcd = self.machine.etcd_version.as_ref().map(|it| format!(" and etcd {it}"));
        let load = |load: Option<f64>| load.map_or("unknown".to_owned(), number);
        let before = load(self.machine.load_before);
        let after = load(self.machine.load_after);
        let rounds = self.rounds;
        let seconds = self.seconds;
        vec![
            format!(
                "nexus {nexus_version}{} on {system}, {cores} cores.",
                etcd.unwrap_or_default()
            ),
            format!("Load average: {before} before, {after} after."),
            format!(
                "One fsync takes {} ms, which limits one client to {:.0} writes per second.",
                fsync_millis.text(),
                1e3 / fsync_millis.median
            ),
            SETTINGS.to_owned(),
            format!(
                "Rounds: {rounds}, with {seconds} s per write load and {} s per read load. Values \
                 have {MESSAGE_BYTES} bytes.",
                seconds / 2.0
            ),
        ]
    }

    fn remarks(&self) -> impl Iterator<Item = String> {
        let notes = self.notes.iter().map(|note| format!("Note: {note}"));
        notes.chain(self.failures.iter().map(|failure| format!("FAILED: {failure}")))
    }

    fn groups(&self) -> impl Iterator<Item = &[Figure]> {
        self.figures.chunk_by(|one, other| one.heading() == other.heading())
    }

    fn figure_table(&self) -> Table {
        let columns = ["", "nexus", "etcd", "ratio", "target", "result"];
        let mut table = Table::new("Results: median (lowest to highest)", &columns);
        for group in self.groups() {
            table.rows.extend(group.first().map(|first| vec![first.heading()]));
            table.rows.extend(group.iter().map(|figure| {
                vec![
                    figure.name.clone(),
                    figure.nexus.text(),
                    cell(figure.etcd.as_ref().map(Summary::text)),
                    cell(figure.ratio.map(number)),
                    cell(figure.target),
                    cell(figure.verdict),
                ]
            }));
        }
        table
    }

    fn load_table(&self) -> Table {
        let title = "Latency, and processor time per operation in µs (medians)";
        let columns = [
            "",
            "system",
            "p50 ms",
            "p99 ms",
            "client",
            "leader",
            "followers",
            "connections",
            "failed",
        ];
        let mut table = Table::new(title, &columns);
        let values: [fn(&Round) -> f64; 5] = [
            |round| round.p50_millis,
            |round| round.p99_millis,
            |round| round.client_cpu_micros,
            |round| round.leader_cpu_micros,
            |round| round.followers_cpu_micros,
        ];
        for group in self.loads.chunk_by(|one, other| one.load.kind() == other.load.kind()) {
            table.rows.extend(group.first().map(|first| vec![first.load.kind().to_owned()]));
            for comparison in group {
                let load = comparison.load;
                let shared = load
                    .placement
                    .shares(load.clients)
                    .into_iter()
                    .map(|it| it.min(load.etcd_connections))
                    .sum();
                for (system, connections) in [(System::Nexus, load.clients), (System::Etcd, shared)]
                {
                    let mut row = vec![load.size(), system.to_string()];
                    row.extend(values.map(|value| {
                        let summary = Summary::of(comparison.rounds(system).iter().map(value));
                        cell(summary.map(|summary| number(summary.median)))
                    }));
                    row.extend([
                        connections.to_string(),
                        comparison.failures(system).failed.to_string(),
                    ]);
                    table.rows.push(row);
                }
            }
        }
        table
    }

    fn call_table(&self) -> Table {
        let baseline = format!("{BASELINE_MESSAGES} messages");
        let columns = ["", &baseline, "full", "times", "target", "result"];
        let mut table = Table::new("Median latency of calls in µs", &columns);
        table.rows.extend(self.calls.iter().map(|call| {
            vec![
                call.name.clone(),
                number(call.baseline_micros),
                number(call.full_micros),
                number(call.slowdown()),
                cell(call.target()),
                cell(call.target().map(|target| target.verdict(call.slowdown(), None))),
            ]
        }));
        table
    }

    fn count_table(&self) -> Table {
        let headings = Quantity::COLUMNS.map(|(_, heading)| heading);
        let mut table = Table::new("Counts for one write", &[&[""], &headings[..]].concat());
        for Counts { kind, clients, leader, follower, cluster } in &self.counts {
            table.rows.push(vec![format!("{kind}, {clients} at a time")]);
            for (name, counts) in [("leader", leader), ("follower", follower), ("all", cluster)] {
                let count = |(quantity, _)| cell(counts.get(&quantity).copied().map(number));
                let mut row = vec![name.to_owned()];
                row.extend(Quantity::COLUMNS.map(count));
                table.rows.push(row);
            }
        }
        table
    }
}

fn cell(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

/// A table whose first row names the columns. A row with one cell is a subheading.
struct Table {
    title: &'static str,
    rows: Vec<Vec<String>>,
}

impl Table {
    fn new(title: &'static str, columns: &[&str]) -> Self {
        Self { title, rows: vec![columns.iter().map(|name| (*name).to_owned()).collect()] }
    }

    fn has_rows(&self) -> bool {
        self.rows.len() > 1
    }

    fn columns(&self) -> usize {
        self.rows.first().map_or(0, Vec::len)
    }

    fn text(&self) -> String {
        let width = |column: usize| {
            let cells =
                self.rows.iter().filter(|row| row.len() > 1).filter_map(|row| row.get(column));
            cells.map(|cell| cell.chars().count()).max().unwrap_or_default()
        };
        let widths: Vec<usize> = (0..self.columns()).map(width).collect();
        let mut lines = vec![format!("== {}", self.title)];
        for row in &self.rows {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("  {cell:<width$}"));
            let line: String = if row.len() == 1 { row.concat() } else { cells.collect() };
            lines.push(line.trim_end().to_owned());
        }
        lines.join("\n")
    }

    fn markdown(&self) -> String {
        let mut lines = vec![format!("## {}\n", self.title)];
        for (index, row) in self.rows.iter().enumerate() {
            lines.push(match row.as_slice() {
                [heading] => format!("| **{heading}** |{}", " |".repeat(self.columns() - 1)),
                cells => format!("| {} |", cells.join(" | ")),
            });
            if index == 0 {
                lines.push(format!("|{}", " --- |".repeat(self.columns())));
            }
        }
        lines.join("\n")
    }
}
