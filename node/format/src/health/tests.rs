//! The summaries of clusters in each kind of health.

use nexus_contract::http::{IfOffline, LinkView, OfflineOutcome};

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
        electing: None,
        single_copy: None,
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
            vec![desk, far, ("pi", Learner, Asleep)],
            vec![needed],
            good,
            "Healthy: 2 of 3 machines online.",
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
    assert!(expects_leader(&cut_off) && !expects_leader(&cluster(1, &[desk, bx, lap])));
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

#[test]
fn one_copy_is_not_healthy() {
    let away = |name| (name, Role::Learner, MemberState::Asleep);
    let machines = [("desk", Role::Voter, MemberState::Up), away("lap"), away("pi")];
    let view = ClusterView { single_copy: Some(true), ..cluster(0, &machines) };
    let text = "Writes work, but new data has only one copy: 1 of 3 machines online.";
    assert_eq!(summary(&view), (HealthLevel::Fair, text.to_owned()));
}

#[test]
fn election_is_no_outage_and_blames_no_machine() {
    // A follower has not heard the other follower for a long time.
    let unheard = |name| (name, Role::Voter, MemberState::Down);
    let machines = [("desk", Role::Voter, MemberState::Up), unheard("lap"), unheard("pi")];
    let blocked = ClusterView { stale: Some(true), ..cluster(0, &machines) };
    let electing = ClusterView { electing: Some(true), ..blocked.clone() };

    let text = "Writes wait for a moment, while the machines elect a leader.";
    assert_eq!(summary(&electing), (HealthLevel::Fair, text.to_owned()));
    assert_eq!((outage(&electing, true), availability_warning(&electing)), (None, None));
    assert_eq!(summary(&blocked).0, HealthLevel::Bad);
}

#[test]
fn leader_without_an_answering_majority_does_not_claim_that_writes_work() {
    let up = |name| (name, Role::Voter, MemberState::Up);
    let mut view = cluster(1, &[up("desk"), up("lap"), up("pi")]);
    let silent = LinkView { round_trip_micros: None, is_silent: true, offline_in_millis: None };

    view.members[1].link = Some(silent);
    assert_eq!(summary(&view).1, "Needs attention: lap is not responding.");
    view.members[2].link = Some(silent);
    assert_eq!(summary(&view).1, "Writes wait: lap and pi are not responding.");
}
