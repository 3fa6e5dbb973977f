//! The members that are refused, stuck, behind, in disagreement or forked. `status`, `doctor` and
//! the Inbox share these texts, and a cluster that has one is not called healthy.

use nexus_contract::CatchingUp;
use nexus_node_format::{health, join_names};
use nexus_raft::{Cluster, Difference, Status};

const REMOVAL_WARNING: &str = "this machine seems to have been removed from the cluster. To \
                               continue alone, run `nexus leave`. To rejoin, run `nexus invite` on \
                               another machine, and then the printed command here, with --discard \
                               added";

/// Returns this machine's progress if it is catching up.
pub fn catching_up(cluster: &Cluster) -> Option<CatchingUp> {
    cluster.catching_up().map(|it| CatchingUp { applied: it.applied, target: it.target })
}

/// Returns why a read was stale.
pub fn stale_cause(cluster: &Cluster) -> String {
    health::stale_cause(catching_up(cluster))
}

/// Returns whether only a refusal shows this machine's removal, because it was offline then. A
/// member that has missed its join would refuse it in the same way.
pub fn seems_removed(status: &Status) -> bool {
    let is_listed = status.members.iter().any(|member| member.id == status.node);
    status.is_removed && is_listed && status.conflicts.is_empty()
}

/// Describes each problem, with its fix.
pub fn describe(status: &Status) -> Vec<String> {
    let mut problems = status.describe_conflicts();
    // A conflict with such a member already says what to do.
    if problems.is_empty() {
        problems.extend(status.moved_on.iter().map(|id| fork_warning(&status.name_of(*id))));
    }
    if seems_removed(status) {
        problems.push(REMOVAL_WARNING.to_owned());
    }
    problems.extend(status.differs.as_ref().map(|found| difference_warning(status, found)));
    problems.extend(status.stuck.iter().map(|id| {
        format!(
            "{} is online, but does not store new writes. Unless it is downloading the data after \
             a long absence, check its disk and `nexus logs` there",
            status.name_of(*id)
        )
    }));
    problems
}

/// Returns the warning about a member that has continued without this cluster.
fn fork_warning(name: &str) -> String {
    format!(
        "{name} has started a separate cluster with `nexus recover`, so this one is a fork, and \
         runs no schedules: {}. To continue without it instead, run `nexus machine remove {name} \
         --lost`",
        nexus_raft::rejoin_instructions(name)
    )
}

/// Returns the warning about members whose state differs, and what to do about it.
fn difference_warning(status: &Status, found: &Difference) -> String {
    let names: Vec<String> = found.members.iter().map(|id| status.name_of(*id)).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let first = names.first().copied().unwrap_or("NAME");
    let all = join_names(&names, "and");
    let index = found.index;
    if found.majority {
        return format!(
            "the data of {all} differs from that of the majority at log entry {index}, so its node \
             stops. Run `nexus machine remove {first}`, then join it again with an empty data \
             folder"
        );
    }
    format!(
        "the data of {all} differs at log entry {index}, and no majority agrees. Compare `nexus \
         status --digest` on each, replace the machine whose disk is damaged, and report the \
         problem"
    )
}
