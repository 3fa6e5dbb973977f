//! Checks the members' clocks against each other and against the cluster's time.
//!
//! A wrong clock makes nothing expire early (decision 104). But its machine shows and stamps wrong
//! times, prevents corrections of the cluster's time, and is refused once the skew exceeds what its
//! certificate allows.

use nexus_adapter::doctor::Finding;
use nexus_contract::http::{ClusterView, MemberState, MemberView};

/// The maximum skew between clocks that agree. Beyond it, the cluster asks the other members before
/// it follows a clock.
const SKEW_MILLIS_MAX: u64 = 60_000;
/// The command that enables time synchronization.
const SYNC_COMMAND: &str = "timedatectl set-ntp true";

/// A member's machine, and by how many milliseconds its clock is ahead of the leader's.
type ClockOffset<'a> = (&'a MemberView, i64);

/// Checks the known clocks. A wrong local clock is a failure; a wrong remote one is a warning.
pub(super) fn check(view: &ClusterView) -> Vec<Finding> {
    let up = view.members.iter().filter(|member| member.state == MemberState::Up);
    let clocks: Vec<ClockOffset<'_>> =
        up.filter_map(|member| Some((member, member.clock_ahead_millis?))).collect();
    let is_right = |(_, ahead): &ClockOffset<'_>| {
        let agree = clocks.iter().filter(|(_, other)| other.abs_diff(*ahead) <= SKEW_MILLIS_MAX);
        agree.count().saturating_mul(2) > clocks.len()
    };
    let Some((_, right)) = clocks.iter().find(|clock| is_right(clock)) else {
        return no_majority(&clocks).into_iter().chain(behind(view)).collect();
    };
    let wrong = clocks.iter().filter(|clock| !is_right(clock));
    let mut found: Vec<Finding> =
        wrong.map(|(member, ahead)| skewed(member, ahead.saturating_sub(*right), view)).collect();
    if found.is_empty() {
        found.extend(behind(view));
    }
    if found.is_empty() {
        found.push(Finding::good("the clock of this machine agrees with the cluster"));
    }
    found
}

/// Reports a clock that differs from the majority.
fn skewed(member: &MemberView, ahead: i64, view: &ClusterView) -> Finding {
    let span = span(ahead.unsigned_abs());
    let direction = if ahead < 0 { "behind" } else { "ahead of" };
    if member.name == view.node {
        let text = format!("the clock of this machine is {span} {direction} the other machines");
        return Finding::bad(text, SYNC_COMMAND);
    }
    let text = format!("the clock of {} is {span} {direction} the other machines", member.name);
    Finding::warning(text, format!("{SYNC_COMMAND} (on that machine)"))
}

/// Reports a skew when no majority of clocks agrees, as with two machines.
fn no_majority(clocks: &[ClockOffset<'_>]) -> Option<Finding> {
    let first = clocks.iter().min_by_key(|(_, ahead)| *ahead)?;
    let last = clocks.iter().max_by_key(|(_, ahead)| *ahead)?;
    let text = format!(
        "the clock of {} is {} ahead of the clock of {}, so one of them is wrong",
        last.0.name,
        span(last.1.abs_diff(first.1)),
        first.0.name
    );
    Some(Finding::bad(text, format!("{SYNC_COMMAND} (on both machines)")))
}

/// Reports if the cluster's time is ahead of this machine's clock, although the clocks agree.
fn behind(view: &ClusterView) -> Option<Finding> {
    let ahead = view.time_ahead_millis;
    (ahead > SKEW_MILLIS_MAX).then(|| {
        let text = format!(
            "the clock of this machine is {} behind the cluster's time, which never goes back: \
             this clock is wrong, or some clock was ahead earlier",
            span(ahead)
        );
        let fix =
            format!("{SYNC_COMMAND} (if the clock is right, the gap closes by 6 minutes an hour)");
        Finding::warning(text, fix)
    })
}

/// Formats a duration in the largest unit that gives at least 2.
fn span(millis: u64) -> String {
    let units = [("days", 86_400_000), ("hours", 3_600_000), ("minutes", 60_000)];
    let number = |size: u64| millis.checked_div(size).unwrap_or_default();
    let found = units.into_iter().find(|(_, size)| number(*size) >= 2);
    let (unit, size) = found.unwrap_or(("seconds", 1_000));
    format!("{} {unit}", number(size))
}

#[cfg(test)]
mod tests {
    use nexus_adapter::doctor::Severity;
    use nexus_contract::http::Role;

    use super::*;

    const HOUR: i64 = 3_600_000;

    fn member((name, clock): (&str, Option<i64>)) -> MemberView {
        MemberView {
            id: 1,
            name: name.to_owned(),
            role: Role::Voter,
            state: if name == "down" { MemberState::Down } else { MemberState::Up },
            addresses: Vec::new(),
            version: String::new(),
            lag: None,
            since: None,
            clock_ahead_millis: clock,
            never_votes: false,
            temporary: false,
            owner: None,
            if_offline: None,
            link: None,
            work: None,
        }
    }

    /// Returns the findings on `desk` for these clocks and this offset of the cluster's time.
    fn found(clocks: &[(&str, Option<i64>)], time_ahead_millis: u64) -> Vec<Finding> {
        check(&ClusterView {
            away: None,
            cluster: String::new(),
            node: "desk".to_owned(),
            leader: None,
            term: 1,
            applied: 1,
            quorum: 1,
            tolerance: 0,
            members: clocks.iter().copied().map(member).collect(),
            founder: None,
            signers: Vec::new(),
            moved_on: Vec::new(),
            seems_removed: false,
            outdated: Vec::new(),
            is_waiting: false,
            catching_up: None,
            away_until: None,
            always_on: None,
            newest_writes: Vec::new(),
            pauses: Vec::new(),
            stale: None,
            electing: None,
            single_copy: None,
            as_of: None,
            time_ahead_millis,
            differs: None,
            queued: 0,
            disk_full: None,
            problems: Vec::new(),
            conflicts: Vec::new(),
            outage: None,
            warnings: Vec::new(),
        })
    }

    #[test]
    fn clock_that_differs_from_the_majority_is_reported() {
        let all = [("desk", Some(0)), ("box", Some(900)), ("lap", None)];
        let minute = 60_000;
        for (clocks, behind, severity, words) in [
            (&all[..], 0, Severity::Good, "agrees with the cluster"),
            (&all[..1], minute, Severity::Good, "agrees with the cluster"),
            (
                &[("desk", Some(0)), ("box", Some(-2 * HOUR)), ("lap", Some(-2 * HOUR - 9))],
                0,
                Severity::Bad,
                "this machine is 2 hours ahead of the other machines",
            ),
            (
                &[("desk", Some(0)), ("box", Some(-61_000)), ("lap", Some(-9))],
                0,
                Severity::Warning,
                "box is 61 seconds behind the other machines",
            ),
            (
                &[("desk", Some(0)), ("box", Some(-72 * HOUR))],
                0,
                Severity::Bad,
                "the clock of desk is 3 days ahead of the clock of box, so one of them is wrong",
            ),
            (&[("desk", Some(0)), ("down", Some(HOUR))], 0, Severity::Good, "agrees"),
            (&all[..1], 59 * minute, Severity::Warning, "59 minutes behind the cluster's time"),
        ] {
            let found = found(clocks, behind);
            let [only] = found.as_slice() else { panic!("{words}: {found:?}") };
            assert_eq!(only.severity, severity, "{only:?}");
            assert!(only.text.contains(words), "{words}: {only:?}");
            let fix = only.fix.as_deref().unwrap_or(SYNC_COMMAND);
            assert!(fix.starts_with(SYNC_COMMAND), "{only:?}");
        }
        assert_eq!(found(&[("desk", None), ("box", None)], 0), [], "nothing is known");
    }
}
