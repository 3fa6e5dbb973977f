//! A short summary of the cluster's health, and the effects of blocked writes.

#[cfg(test)]
mod tests;
mod upgrades;

use nexus_contract::CatchingUp;
use nexus_contract::http::{ClusterView, MemberState, MemberView, OutageView, Role};

use crate::join_names;
use crate::offline::Tolerance;

/// Returns the cluster's health, with a sentence that says whether writes are possible. Every
/// interface takes its level from here.
pub fn summary(view: &ClusterView) -> (HealthLevel, String) {
    if is_removed(view) {
        return (HealthLevel::Bad, "This machine was removed from the cluster.".to_owned());
    }
    if view.seems_removed {
        let text = "Writes are blocked: this machine seems to have been removed from the cluster.";
        return (HealthLevel::Bad, text.to_owned());
    }
    if !view.moved_on.is_empty() && view.conflicts.is_empty() {
        return fork_summary(view);
    }
    if is_blocked_by_problem(view) {
        let text = "Writes are blocked: the machines do not have the same data.";
        return (HealthLevel::Bad, text.to_owned());
    }
    if let Some(text) = upgrades::obstacle(view) {
        return (HealthLevel::Bad, text);
    }
    if view.electing == Some(true) {
        let text = "Writes wait for a moment, while the machines elect a leader.";
        return (HealthLevel::Fair, text.to_owned());
    }
    let (up, offline) = voters(view);
    let missing = quorum(view).saturating_sub(up.len());
    if let Some(away) = view.away.as_deref().filter(|away| offline == [*away] && up.is_empty()) {
        let text = format!("Writes are blocked: {away} has taken the vote along on a trip.");
        return (HealthLevel::Bad, text);
    }
    if missing > 0 && !offline.is_empty() {
        let needed = match missing {
            all if all >= offline.len() => join_names(&offline, "and"),
            1 => join_names(&offline, "or"),
            some => format!("{some} of {}", join_names(&offline, "and")),
        };
        let cause = blocked_cause(view, &offline);
        let text =
            format!("Writes are blocked: {cause}. Start or wake {needed}, or check the network.");
        return (HealthLevel::Bad, text);
    }
    if view.stale == Some(true) && !offline.is_empty() {
        // This machine may have missed that one of them got the only vote.
        let text = format!(
            "Writes are blocked: the cluster does not answer this machine. Start or wake {}, or \
             check the network.",
            join_names(&offline, "and")
        );
        return (HealthLevel::Bad, text);
    }
    if view.stale == Some(true) {
        let text = "Writes are blocked: the cluster does not answer this machine.";
        return (HealthLevel::Bad, text.to_owned());
    }
    working_summary(view, &offline)
}

/// Returns the summary of a cluster whose leader answers. `offline` has the voters that are not up.
fn working_summary(view: &ClusterView, offline: &[&str]) -> (HealthLevel, String) {
    let count = view.members.len();
    let online = view.members.iter().filter(|member| member.state == MemberState::Up).count();
    let machines = match count {
        0 | 1 => "1 machine online".to_owned(),
        _ if online == count => format!("{count} machines online"),
        _ => format!("{online} of {count} machines online"),
    };
    let silent = names(view.members.iter().filter(|member| member.is_silent()));
    let verb = if silent.len() == 1 { "is" } else { "are" };
    let not_responding = format!("{} {verb} not responding", join_names(&silent, "and"));

    let text = if is_majority_silent(view) {
        format!("Writes wait: {not_responding}.")
    } else if !view.problems.is_empty() {
        "Writes work, but not all machines have the same data.".to_owned()
    } else if let Some(CatchingUp { applied, target }) = view.catching_up {
        format!(
            "Catching up: this machine has applied {applied} of {target} changes. Until it has \
             all, its reads are out of date, and its writes are slow or queued."
        )
    } else if let Some(text) = upgrades::summary(view) {
        text
    } else if !offline.is_empty() {
        format!("Writes work without {}: {machines}.", join_names(offline, "and"))
    } else if view.disk_full == Some(true) {
        format!("Writes work, but the disk of {} is nearly full.", view.node)
    } else if !silent.is_empty() {
        format!("Needs attention: {not_responding}.")
    } else if view.single_copy == Some(true) {
        format!("Writes work, but new data has only one copy: {machines}.")
    } else {
        return (HealthLevel::Good, format!("Healthy: {machines}."));
    };
    (HealthLevel::Fair, text)
}

/// Returns whether too few voters answer for a write, although enough still count as online.
pub fn is_majority_silent(view: &ClusterView) -> bool {
    let up = voters(view).0.len();
    let silent = view.members.iter().filter(|member| {
        member.role == Role::Voter && member.state == MemberState::Up && member.is_silent()
    });
    up >= quorum(view) && up.saturating_sub(silent.count()) < quorum(view)
}

/// Returns the summary of a cluster that a machine has left with `nexus recover`.
fn fork_summary(view: &ClusterView) -> (HealthLevel, String) {
    let names: Vec<&str> = view.moved_on.iter().map(String::as_str).collect();
    let names = join_names(&names, "and");
    if view.stale == Some(true) {
        let text =
            format!("Writes are blocked: this is a fork, because {names} ran `nexus recover`.");
        return (HealthLevel::Bad, text);
    }
    let text =
        format!("This is a fork, because {names} ran `nexus recover`. Schedules do not run.");
    (HealthLevel::Fair, text)
}

/// Describes the effects of blocked writes on this machine; `None` if writes work, the machine was
/// removed, or the summary names an upgrade as the fix.
pub fn outage(view: &ClusterView, has_outbox: bool) -> Option<OutageView> {
    if is_removed(view) || view.seems_removed || summary(view).0 != HealthLevel::Bad {
        return None;
    }
    if upgrades::obstacle(view).is_some() {
        return None;
    }
    let mut works = vec!["reading this machine's copy of the data"];
    let mut waits = vec!["all other work on tasks, such as starting or merging one"];
    let mut fails = vec!["other changes, such as starting a to-do or editing a document"];
    let mut advice = vec![
        "bring the missing machines back, and waiting work resumes by itself",
        "if they are on another network, connect them with a VPN such as Tailscale or WireGuard",
        "only if they are lost for good, see `nexus recover --help`",
    ];
    if is_blocked_by_problem(view) {
        advice = vec!["choose the data to keep, as the warning describes"];
    } else if waits_for_last_machine(view) {
        advice.push(
            "keep one machine awake: after all were off, the one that was on last must start first",
        );
    }
    if has_outbox {
        works.push("direct messages between agents and people on this machine");
        waits.push("messages to rooms and to other machines");
        waits.push(
            "new tasks, comments, replies, and approvals with --commit, from a terminal or with \
             --queue",
        );
    } else {
        fails.insert(0, "sending messages and adding tasks, because the setting `outbox` is off");
    }
    if view.members.len() == 2 {
        works.push(
            "tasks in progress, if this machine is their only worker or sandboxes them without \
             credentials",
        );
        if view.away.is_none() && !is_blocked_by_problem(view) {
            advice.push(
                "if you are travelling, run `nexus machine away` before you leave next time. \
                 Against crashes, a third machine would help: `nexus invite --voter`",
            );
        }
    } else {
        works.push("tasks in progress, if this machine is their only worker");
    }
    let [works, waits, fails, advice] = [works, waits, fails, advice]
        .map(|items| items.into_iter().map(str::to_owned).collect::<Vec<_>>());
    Some(OutageView { works, waits, fails, advice })
}

/// Returns whether a blocked cluster waits for its only voter, which is on no trip. A machine that
/// was off when the vote moved sees a majority online instead.
pub fn waits_for_last_machine(view: &ClusterView) -> bool {
    let (up, offline) = voters(view);
    let has_missed_handover = up.len() >= quorum(view) && !offline.is_empty();
    (view.quorum == 1 || has_missed_handover) && view.away.is_none() && !is_blocked_by_problem(view)
}

/// Returns whether the view is stale although a quorum may be up, so a leader should answer soon.
pub fn expects_leader(view: &ClusterView) -> bool {
    let has_quorum = view.electing == Some(true) || voters(view).0.len() >= quorum(view);
    view.stale == Some(true) && view.problems.is_empty() && view.outdated.is_empty() && has_quorum
}

/// Returns whether writes are blocked by machines that refuse each other. They only seem offline.
pub fn is_blocked_by_problem(view: &ClusterView) -> bool {
    view.stale == Some(true) && !view.problems.is_empty()
}

/// Returns why a machine could not confirm that its data is current.
pub fn stale_cause(catching_up: Option<CatchingUp>) -> String {
    match catching_up {
        Some(CatchingUp { applied, target }) => {
            format!("this machine is catching up, and has applied {applied} of {target} changes")
        }
        None => "no majority of the machines is reachable".to_owned(),
    }
}

/// Returns a warning if writes are blocked or slow, or if one more failure would block them.
pub fn availability_warning(view: &ClusterView) -> Option<String> {
    let (up, offline) = voters(view);
    if is_blocked_by_problem(view) || view.electing == Some(true) {
        return None;
    }
    if up.len() < quorum(view) {
        return Some(format!(
            "writes are blocked: {}. Start or wake {}, or check the network",
            blocked_cause(view, &offline),
            join_names(&offline, "and")
        ));
    }
    if view.catching_up.is_some() {
        return Some(stale_cause(view.catching_up));
    }

    let critical = Some(Tolerance::of(view)?.critical()).filter(|names| !names.is_empty())?;
    let needed = join_names(&critical, "or");
    Some(if !offline.is_empty() {
        format!("{}: writes stop if {needed} fails too", describe_offline(&offline))
    } else if view.members.len() > 2 {
        format!(
            "writes stop if {needed} fails, until three machines count toward the majority. A new \
             machine counts after ten minutes online, unless it was invited with --learner"
        )
    } else {
        format!(
            "writes stop if {needed} fails. With three machines, any two can write: add one with \
             `nexus invite --voter`"
        )
    })
}

/// Returns the warnings that the headline does not already cover.
pub fn other_warnings(view: &ClusterView) -> Vec<&str> {
    let covered = availability_warning(view);
    view.warnings.iter().filter(|it| Some(*it) != covered.as_ref()).map(String::as_str).collect()
}

/// Returns whether this machine knows that it is no longer a member.
pub fn is_removed(view: &ClusterView) -> bool {
    !view.members.is_empty() && view.members.iter().all(|member| member.name != view.node)
}

fn quorum(view: &ClusterView) -> usize {
    usize::try_from(view.quorum).unwrap_or(usize::MAX)
}

/// Returns the names of the voters that are online, and of those that are not.
fn voters(view: &ClusterView) -> (Vec<&str>, Vec<&str>) {
    let all = || view.members.iter().filter(|member| member.role == Role::Voter);
    let is_up = |member: &&MemberView| member.state == MemberState::Up;
    (names(all().filter(is_up)), names(all().filter(|member| !is_up(member))))
}

fn names<'a>(members: impl Iterator<Item = &'a MemberView>) -> Vec<&'a str> {
    members.map(|member| member.name.as_str()).collect()
}

fn blocked_cause(view: &ClusterView, offline: &[&str]) -> String {
    // With a sole voter, most machines may well be reachable.
    if view.quorum == 1 {
        describe_offline(offline)
    } else {
        "no majority of the machines is reachable".to_owned()
    }
}

fn describe_offline(names: &[&str]) -> String {
    let verb = if names.len() > 1 { "are" } else { "is" };
    format!("{} {verb} offline", join_names(names, "and"))
}

/// The health of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthLevel {
    /// Healthy.
    Good,
    /// Working, but degraded.
    Fair,
    /// Not working.
    Bad,
}
