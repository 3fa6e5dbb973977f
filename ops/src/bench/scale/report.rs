//! The latencies on the near-empty and the full node, compared with their targets.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Amounts, RESIDENT_BYTES_MAX};

/// The benchmark's results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScaleReport {
    /// The load average before.
    pub load_before: Option<f64>,
    /// The load average after.
    pub load_after: Option<f64>,
    /// The amount of data on the near-empty node.
    pub near_empty: Amounts,
    /// The amount of data on the full node.
    pub full: Amounts,
    /// The idle time of both nodes before the calls.
    pub idle_seconds: u64,
    /// The calls.
    pub calls: Vec<CallReport>,
    /// The full node's memory.
    pub memory: MemoryReport,
}

/// The latency target of a call on the full node.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The maximum ratio of the median to that of the near-empty node.
    Ratio(f64),
    /// The maximum median, in microseconds.
    Micros(u64),
}

/// One call at both nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallReport {
    /// The tool and a summary of its arguments.
    pub name: String,
    /// The call's target.
    pub target: Target,
    /// At the near-empty node.
    pub near_empty: SideReport,
    /// At the full node.
    pub full: SideReport,
}

/// One call at one node.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct SideReport {
    /// The median, microseconds.
    pub p50_micros: u64,
    /// The 99th percentile, microseconds.
    pub p99_micros: u64,
    /// Bytes of the last answer.
    pub bytes: u64,
}

/// Resident bytes of the full node's process; in a cluster, of the largest node.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct MemoryReport {
    /// Right after the node was filled.
    pub filled: u64,
    /// After the idle time.
    pub idle: u64,
    /// After all calls.
    pub called: u64,
    /// The near-empty node's after the idle time.
    pub near_empty_idle: u64,
}

impl ScaleReport {
    /// Returns whether all targets are met.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        self.memory.meets_targets() && self.calls.iter().all(CallReport::meets_targets)
    }
}

impl MemoryReport {
    /// Returns whether the node stayed within its bound.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        self.filled.max(self.idle).max(self.called) < RESIDENT_BYTES_MAX
    }
}

impl CallReport {
    /// Returns how many times as long the call takes at the full node.
    #[must_use]
    pub fn ratio(&self) -> f64 {
        float(self.full.p50_micros) / float(self.near_empty.p50_micros.max(1))
    }

    /// Returns whether the call meets its target.
    #[must_use]
    pub fn meets_targets(&self) -> bool {
        match self.target {
            Target::Ratio(most) => self.ratio() <= most,
            Target::Micros(most) => self.full.p50_micros <= most,
        }
    }
}

fn float(number: u64) -> f64 {
    f64::from(u32::try_from(number).unwrap_or(u32::MAX))
}

fn verdict(meets_targets: bool) -> &'static str {
    if meets_targets { "passed" } else { "FAILED" }
}

impl fmt::Display for Amounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} messages, {} meetings, {} tasks, {} projects, {} documents, {} conversations, {} \
             instances",
            self.messages,
            self.meetings,
            self.tasks,
            self.projects,
            self.documents,
            self.conversations,
            self.instances
        )
    }
}

impl fmt::Display for ScaleReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let load = |load: Option<f64>| load.map_or("?".to_owned(), |load| format!("{load:.1}"));
        let before = load(self.load_before);
        let after = load(self.load_after);
        writeln!(f, "load average {before} before, {after} after")?;
        writeln!(f, "near-empty: {}\nfull: {}\n", self.near_empty, self.full)?;
        writeln!(
            f,
            "{:<36} {:>15} {:>15} {:>6}  target       answer bytes",
            "POST /api/tools/call, p50 / p99 µs", "near-empty", "full", "ratio"
        )?;
        self.calls.iter().try_for_each(|call| writeln!(f, "{call}"))?;
        write!(f, "\n{}", self.memory)?;
        writeln!(f, " (idle: {} s)", self.idle_seconds)
    }
}

impl fmt::Display for CallReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = |side: SideReport| format!("{} / {}", side.p50_micros, side.p99_micros);
        let target = match self.target {
            Target::Ratio(most) => format!("{most:.1}x"),
            Target::Micros(most) => format!("{most} µs"),
        };
        let near = times(self.near_empty);
        let full = times(self.full);
        write!(f, "{:<36} {near:>15} {full:>15} {:>6.2}", self.name, self.ratio())?;
        write!(f, "  {target:<9} {}", verdict(self.meets_targets()))?;
        write!(f, "  {} / {}", self.near_empty.bytes, self.full.bytes)
    }
}

impl fmt::Display for MemoryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mega = |bytes: u64| format!("{:.1} MB", float(bytes / 1_000) / 1_000.0);
        write!(
            f,
            "Resident memory of the full node: {} filled, {} idle, {} after the calls; {} at most \
             {}; the near-empty one: {} idle",
            mega(self.filled),
            mega(self.idle),
            mega(self.called),
            mega(RESIDENT_BYTES_MAX),
            verdict(self.meets_targets()),
            mega(self.near_empty_idle)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{CallReport, MemoryReport, RESIDENT_BYTES_MAX, SideReport, Target};

    fn call(target: Target, near: u64, full: u64) -> CallReport {
        let side = |p50_micros| SideReport { p50_micros, ..SideReport::default() };
        CallReport { name: "x".to_owned(), target, near_empty: side(near), full: side(full) }
    }

    #[test]
    fn targets_are_compared_with_the_right_measurement() {
        for (target, near, full, meets_targets) in [
            (Target::Ratio(1.5), 100, 150, true),
            (Target::Ratio(1.5), 100, 151, false),
            (Target::Micros(5_000), 100, 5_000, true),
            (Target::Micros(5_000), 5_001, 5_001, false),
        ] {
            let call = call(target, near, full);
            assert_eq!(call.meets_targets(), meets_targets, "{call}");
            assert_eq!(call.to_string().contains("FAILED"), !meets_targets, "{call}");
        }
        let memory = |called| MemoryReport { filled: 1, idle: 2, called, near_empty_idle: 1 };
        assert!(
            memory(RESIDENT_BYTES_MAX - 1).meets_targets()
                && !memory(RESIDENT_BYTES_MAX).meets_targets()
        );
    }
}
