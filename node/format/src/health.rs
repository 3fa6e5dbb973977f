//! A short summary of the cluster's health, and the effects of blocked writes.

mod upgrades;

use nexus_contract::CatchingUp;
use nexus_contract::http::{ClusterView, MemberState, MemberView, OutageView, Role};

use crate::join_names;
use crate::offline::Tolerance;

/// Returns the cluster's health, with a sentence that says whether writes are possible.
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
    if !view.problems.is_empty() {
        let text = "Writes work, but not all machines have the same data.";
        return (HealthLevel::Fair, text.to_owned());
    }
    if let Some(CatchingUp { applied, target }) = view.catching_up {
        let text = format!(
            "Catching up: this machine has applied {applied} of {target} changes. Until it has \
             all, its reads are out of date, and its writes are slow or queued."
        );
        return (HealthLevel::Fair, text);
    }
    if let Some(text) = upgrades::summary(view) {
        return (HealthLevel::Fair, text);
    }
    let count = view.members.len();
    let online = view.members.iter().filter(|member| member.state == MemberState::Up).count();
    if !offline.is_empty() {
        let offline = join_names(&offline, "and");
        let text = format!("Writes work without {offline}: {online} of {count} machines online.");
        return (HealthLevel::Fair, text);
    }
    if view.disk_full == Some(true) {
        let text = format!("Writes work, but the disk of {} is nearly full.", view.node);
        return (HealthLevel::Fair, text);
    }
    let text = if count < 2 {
        "Healthy: 1 machine online.".to_owned()
    } else if online == count {
        format!("Healthy: {count} machines online.")
    } else {
        format!("Healthy: {online} of {count} machines online.")
    };
    (HealthLevel::Good, text)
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
        waits.push("new tasks, comments, replies, and approvals with --commit, for any time");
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

/// Returns whether the view is stale although a quorum is up, so an election should fix it.
pub fn is_electing(view: &ClusterView) -> bool {
    let has_quorum = voters(view).0.len() >= quorum(view);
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
    if is_blocked_by_problem(view) {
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

fn is_removed(view: &ClusterView) -> bool {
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

#[cfg(test)]
mod tests {
    use nexus_contract::http::{IfOffline, OfflineOutcome};

    use super::*;
    use crate::offline::describe_tolerance;

    /// Returns the view with these forecasts, in the order of the machines: whether writes continue
    /// after a sleep, and after a crash.
    fn with_forecasts(mut view: ClusterView, forecasts: &[(bool, bool)]) -> ClusterView {
        let outcome = |writes_continue| OfflineOutcome { writes_continue, tasks: Vec::new() };
        for (member, (sleeps, vanishes)) in view.members.iter_mut().zip(forecasts) {
            member.if_offline =
                Some(IfOffline { sleeps: outcome(*sleeps), vanishes: outcome(*vanishes) });
        }
        view
    }

    #[test]
    fn machines_with_older_rules_are_named_with_their_command() {
        let up = |name| (name, Role::Voter, MemberState::Up);
        let health = |outdated: &[&str], leader: Option<&str>, is_waiting| {
            let view = ClusterView {
                outdated: outdated.iter().map(ToString::to_string).collect(),
                leader: leader.map(str::to_owned),
                stale: leader.is_none().then_some(true),
                is_waiting,
                ..cluster(0, &[up("desk"), up("lap"), up("pi")])
            };
            assert_eq!(outage(&view, true), None);
            summary(&view)
        };
        let fair = |text: &str| (HealthLevel::Fair, format!("Writes work, but not on {text}."));
        let bad = |text: &str| (HealthLevel::Bad, format!("Writes are {text}."));

        assert_eq!(health(&["pi"], Some("lap"), false), fair("pi. Run `nexus upgrade` on pi"));
        assert_eq!(
            health(&["desk", "lap"], Some("lap"), false),
            fair("pi. Run `nexus upgrade` on desk and lap")
        );
        assert_eq!(
            health(&["lap", "pi"], Some("lap"), true),
            bad("blocked: too few machines run this nexus. Run `nexus upgrade` on lap and pi")
        );
        assert_eq!(
            health(&["desk"], Some("lap"), false),
            bad("blocked: the cluster runs a newer nexus. Run `nexus upgrade` here")
        );
        assert_eq!(
            health(&["pi"], None, true),
            bad("paused: the cluster's data is being converted for this nexus")
        );
    }

    fn cluster(tolerance: u32, members: &[(&str, Role, MemberState)]) -> ClusterView {
        let member = |&(name, role, state): &(&str, Role, MemberState)| MemberView {
            id: 1,
            name: name.to_owned(),
            role,
            state,
            addresses: Vec::new(),
            version: String::new(),
            lag: None,
            since: None,
            clock_ahead_millis: None,
            never_votes: name == "copy",
            temporary: false,
            owner: None,
            if_offline: None,
            link: None,
            work: None,
        };
        let voters = members.iter().filter(|(_, role, _)| *role == Role::Voter).count();
        ClusterView {
            cluster: String::new(),
            node: "desk".to_owned(),
            leader: None,
            term: 1,
            applied: 1,
            quorum: u32::try_from(voters / 2 + 1).unwrap(),
            tolerance,
            members: members.iter().map(member).collect(),
            founder: None,
            signers: Vec::new(),
            moved_on: Vec::new(),
            seems_removed: false,
            outdated: Vec::new(),
            is_waiting: false,
            catching_up: None,
            stale: None,
            as_of: None,
            time_ahead_millis: 0,
            differs: None,
            queued: 0,
            disk_full: None,
            problems: Vec::new(),
            conflicts: Vec::new(),
            outage: None,
            away: None,
            away_until: None,
            always_on: None,
            newest_writes: Vec::new(),
            pauses: Vec::new(),
            warnings: Vec::new(),
        }
    }

    #[test]
    fn summary_names_machines_that_can_go_offline() {
        use MemberState::{Asleep, Down, Up};
        use Role::{Learner, Voter};
        let desk = ("desk", Voter, Up);
        let lap = ("lap", Voter, Up);
        let bx = ("box", Voter, Up);
        let far = ("lap", Learner, Up);
        let copy = ("copy", Learner, Up);
        let two = "Healthy: 2 machines online.";
        let three = "Healthy: 3 machines online.";
        let good = HealthLevel::Good;
        let free = (true, true);
        let may_sleep = (true, false);
        let needed = (false, false);
        for (members, forecasts, level, text, can_go) in [
            (vec![desk], vec![needed], good, "Healthy: 1 machine online.", ""),
            (
                vec![desk, far],
                vec![may_sleep, free],
                good,
                two,
                "Writes stop only if desk goes offline unexpectedly.",
            ),
            (
                vec![desk, copy],
                vec![needed, free],
                good,
                two,
                "copy can go offline, but desk must stay online.",
            ),
            (
                vec![desk, ("lap", Learner, Asleep)],
                vec![needed],
                good,
                "Healthy: 1 of 2 machines online.",
                "desk must stay online.",
            ),
            (vec![desk, bx, lap], vec![free; 3], good, three, "Any one can go offline."),
            // An older leader makes no forecast, so nothing is promised.
            (vec![desk, bx, lap], vec![], good, three, ""),
            (
                vec![desk, bx, ("lap", Voter, Down)],
                vec![may_sleep; 2],
                HealthLevel::Fair,
                "Writes work without lap: 2 of 3 machines online.",
                "Writes stop only if desk or box goes offline unexpectedly.",
            ),
        ] {
            let view = with_forecasts(cluster(0, &members), &forecasts);
            assert_eq!(summary(&view), (level, text.to_owned()));
            assert_eq!(describe_tolerance(&view).unwrap_or_default(), can_go, "{text}");
        }
    }

    #[test]
    fn machine_that_is_catching_up_is_not_healthy() {
        let current = cluster(0, &[("desk", Role::Voter, MemberState::Up)]);
        let catching_up = Some(CatchingUp { applied: 900, target: 202_000 });
        let view = ClusterView { catching_up, ..current };

        let (level, text) = summary(&view);

        assert_eq!((level, outage(&view, true)), (HealthLevel::Fair, None));
        assert!(text.starts_with("Catching up: this machine has applied 900 of 202000"), "{text}");
    }

    #[test]
    fn nearly_full_disk_is_not_healthy() {
        let healthy = cluster(0, &[("desk", Role::Voter, MemberState::Up)]);
        let text = "Writes work, but the disk of desk is nearly full.".to_owned();
        let view = ClusterView { disk_full: Some(true), ..healthy };
        assert_eq!(summary(&view), (HealthLevel::Fair, text));
    }

    #[test]
    fn three_machines_are_not_told_to_add_a_third() {
        use MemberState::Up;
        use Role::{Learner, Voter};
        let view = cluster(0, &[("desk", Voter, Up), ("lap", Learner, Up), ("box", Learner, Up)]);
        let warning = availability_warning(&with_forecasts(view, &[(true, false)])).unwrap();
        assert!(warning.contains("ten minutes") && !warning.contains("add one"), "{warning}");
    }

    #[test]
    fn blocked_cluster_names_machines_to_wake() {
        use MemberState::{Asleep, Down, Up};
        use Role::Voter;
        let desk = ("desk", Voter, Up);
        let lap = ("lap", Voter, Up);
        let bx = ("box", Voter, Up);
        let gone = |name| (name, Voter, Down);
        let blocked = |needed: &str| {
            format!(
                "Writes are blocked: no majority of the machines is reachable. Start or wake \
                 {needed}, or check the network."
            )
        };
        let sole = "Writes are blocked: box is offline. Start or wake box, or check the network.";
        for (members, text) in [
            (vec![desk, gone("box"), ("lap", Voter, Asleep)], blocked("box or lap")),
            (vec![desk, gone("box")], blocked("box")),
            (vec![desk, bx, gone("a"), gone("b"), gone("c")], blocked("a, b or c")),
            (vec![("desk", Role::Learner, Up), gone("box")], sole.to_owned()),
            (vec![bx], "This machine was removed from the cluster.".to_owned()),
        ] {
            assert_eq!(summary(&cluster(0, &members)), (HealthLevel::Bad, text));
        }
        let cut_off = ClusterView { stale: Some(true), ..cluster(1, &[desk, bx, lap]) };
        let (level, text) = summary(&cut_off);
        assert_eq!((level, text.contains("does not answer")), (HealthLevel::Bad, true), "{text}");
        assert!(is_electing(&cut_off) && !is_electing(&cluster(1, &[desk, bx, lap])));
    }

    #[test]
    fn machine_that_missed_the_handover_names_the_last_one() {
        let voter = |name, state| (name, Role::Voter, state);
        let machines = [
            voter("desk", MemberState::Up),
            voter("lap", MemberState::Up),
            voter("pi", MemberState::Down),
        ];
        let view = ClusterView { stale: Some(true), ..cluster(0, &machines) };

        assert!(summary(&view).1.contains("Start or wake pi,"), "{:?}", summary(&view));
        assert!(waits_for_last_machine(&view));
    }
}
