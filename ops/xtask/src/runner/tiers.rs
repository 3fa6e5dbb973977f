//! The tier, the weight and the prerequisites of each test. The tables have prefixes of test ids.

use std::process::Command;

use anyhow::ensure;

use super::suites::Test;

/// The number of shards of the last tier. Each takes about three minutes on two cores.
pub(super) const SHARDS: u64 = 16;

/// The binaries and modules whose tests start nexus processes.
const PROCESSES: &[&str] = &["api::", "cluster::", "clients::", "handlers::ten_years::"];
/// Those of their tests that `ops/test` runs. They need only git and curl. None is of `clients`,
/// for which root needs a mount namespace, as a container may deny.
const DEFAULT_PROCESSES: &[&str] = &[
    "api::outsiders::every_tool_route_page_and_command_has_a_row",
    "api::outsiders::marks::",
    "api::restarts::meetings::meeting_reaches_consensus_when_the_leader_dies_at_any_step",
    "api::transcripts::",
    "cluster::install_script::",
    "cluster::join::running_node_joins_and_a_failed_try_changes_nothing",
    "cluster::membership::single_node_serves_after_start_and_after_a_crash",
    "cluster::membership::stopping_leader_hands_over_leadership",
    "cluster::merge_queue::queue_lands_only_what_merges_and_passes_the_check",
    "cluster::old_data::backup_",
    "cluster::old_data::single_node_",
    "cluster::quick_build::",
    "cluster::repos::failover::task_survives_a_clean_stop",
    "cluster::self_test::self_test_merges_a_task_through_a_failover_without_user_data",
    "cluster::self_test::demo::nodes_join_talk_fail_over_and_land_a_task",
];

/// Real agents in terminals, browsers and packaging, which need the processor.
const HEAVY: &[&str] =
    &["clients::agents::", "clients::web_ui::", "clients::people::", "cluster::packages::"];
/// One node, or nodes that mostly wait.
const LIGHT: &[&str] = &[
    "api::bad_input::",
    "api::bus::",
    "api::mcp_processes::",
    "api::projects::",
    "api::restarts::",
    "api::status::",
    "api::team::",
    "api::transcripts::",
    "cluster::closed_output::",
    "cluster::exit_codes::",
    "cluster::install_script::",
    "cluster::merge_queue::",
    "cluster::old_data::backup_",
    "cluster::old_data::bad_input::",
    "cluster::old_data::single_node_",
    "cluster::port_takeover::",
    "cluster::presence::",
    "cluster::quick_build::",
    "clients::hook_command::",
    "clients::install::",
    "clients::mcp_stdio::",
];
/// The clusters in one process, which mostly wait for real timers.
const TIMERS: &[&str] = &["nexus_raft::", "raft::", "nexus_transport::", "transport_suite::"];
/// Parts of the names of those that write much, or whose heartbeats must be on time.
const BUSY_CLUSTERS: &[&str] = &["under_load", "::delays::", "::retention::"];
/// Parts of the names of tests that need a core of their own: they read 100 MB of output, make
/// thousands of calls to four nodes, or send 4,000 writes between heartbeats.
const OWN_CORE: &[&str] = &[
    "long_lines_and_floods",
    "outsiders_neither_read",
    "project_tools_reject_bad_input",
    "stalled_state_machine",
];

const PREREQUISITES: &[Prerequisite] = &[Prerequisite {
    probe: "bwrap --unshare-all --unshare-user --ro-bind / / --proc /proc true",
    reason: "the sandbox: bubblewrap is missing, or may not create user namespaces",
    tests: &[
        "api::outsiders::outsiders_",
        "clients::agents::",
        "cluster::repos::action_requests::",
        "cluster::repos::sandbox::",
        "cluster::repos::failover::sandboxed_",
    ],
}];

/// The first run that includes a test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tier {
    /// `ops/test --quick`.
    InProcess,
    /// `ops/test`.
    Default,
    /// `ops/test --full`, and one of CI's shards.
    Full,
}

impl Tier {
    pub(super) fn of(id: &str) -> Self {
        if is_in(DEFAULT_PROCESSES, id) {
            Self::Default
        } else if starts_processes(id) || id.starts_with("simulation::") {
            Self::Full
        } else {
            Self::InProcess
        }
    }
}

/// A program that some tests need, and that `ops/test` does not install.
#[derive(Debug)]
pub(super) struct Prerequisite {
    /// A shell command that succeeds if the program works.
    probe: &'static str,
    pub(super) reason: &'static str,
    tests: &'static [&'static str],
}

impl Prerequisite {
    pub(super) fn is_needed_by(&self, id: &str) -> bool {
        is_in(self.tests, id)
    }
}

pub(super) fn missing_prerequisites() -> Vec<&'static Prerequisite> {
    let works =
        |probe| Command::new("sh").args(["-c", probe]).output().is_ok_and(|it| it.status.success());
    PREREQUISITES.iter().filter(|prerequisite| !works(prerequisite.probe)).collect()
}

/// Fails if a renamed test has dropped out of the default run.
pub(super) fn check_names(tests: &[Test]) -> anyhow::Result<()> {
    // Some of these tests exist only on Linux.
    if !cfg!(target_os = "linux") {
        return Ok(());
    }
    for prefix in DEFAULT_PROCESSES {
        let exists = tests.iter().any(|test| test.id.starts_with(prefix));
        ensure!(exists, "no test is named {prefix}: correct {}", file!());
    }
    Ok(())
}

/// Returns a test's shard, which other tests do not change.
pub(super) fn shard(id: &str) -> u64 {
    id.bytes().fold(0, |hash, byte| (hash * 257 + u64::from(byte)) % 1_000_003) % SHARDS
}

/// Returns the number of slots that a test takes.
pub(super) fn weight(id: &str) -> usize {
    let has_any = |parts: &[&str]| parts.iter().any(|part| id.contains(part));
    let is_cluster = starts_processes(id) && !is_in(LIGHT, id);
    if has_any(OWN_CORE) {
        4
    } else if is_in(HEAVY, id) {
        3
    } else if is_cluster || (is_in(TIMERS, id) && has_any(BUSY_CLUSTERS)) {
        2
    } else {
        1
    }
}

/// Returns a key that is greater for a test that starts earlier. Short tests come last, because
/// they would take the processor from the heartbeats of clusters.
pub(super) fn rank(id: &str) -> impl Ord + use<> {
    (starts_processes(id), is_in(TIMERS, id), weight(id))
}

pub(super) fn starts_processes(id: &str) -> bool {
    is_in(PROCESSES, id)
}

fn is_in(prefixes: &[&str], id: &str) -> bool {
    prefixes.iter().any(|prefix| id.starts_with(prefix))
}
