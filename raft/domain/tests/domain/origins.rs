//! A repository has one recorded origin, and only machines with that origin land on it.

use nexus_domain::command::agents::{Grantee, Level};
use nexus_domain::command::repos::{AddRepo, LandMode, RepoSettings};
use nexus_domain::command::{AgentCommand, Command, RepoCommand};
use nexus_domain::{NodeId, repos};

use crate::colleagues::{deny, was_told};
use crate::logs::owners::{ALPHA, ANNA, BEN, BETA, GUEST, Owners, TEMPORARY, add, holding, repo};
use crate::logs::ownership::{choose_origin, report_origin, start};

/// Returns a cluster in which alpha has added the repository, and beta is its only worker.
fn pushing() -> Owners {
    let mut owners = start();
    let settings = Some(RepoSettings { land: LandMode::Push, ..RepoSettings::default() });
    owners.run(ANNA, add(AddRepo { settings, ..holding() }));
    owners
}

fn add_worker(owners: &mut Owners) {
    owners.run(BEN, add(AddRepo { max_agents: 1, ..holding() }));
}

fn mergers(owners: &Owners) -> Vec<NodeId> {
    let repo = repos::repository(&owners.store, &repo()).unwrap().unwrap();
    repos::landing_machines(&owners.store, &repo).unwrap()
}

fn recorded(owners: &Owners) -> Vec<String> {
    repos::repository(&owners.store, &repo()).unwrap().unwrap().origin.unwrap_or_default()
}

#[test]
fn worker_with_a_fork_does_not_land_until_it_has_the_origin() {
    let mut owners = pushing();
    owners.run(ALPHA, report_origin("host/team"));
    add_worker(&mut owners);
    owners.run(BETA, report_origin("host/fork"));
    assert_eq!(mergers(&owners), [ALPHA.0]);
    owners.run(BETA, report_origin("host/team"));
    assert_eq!(mergers(&owners), [BETA.0]);
}

#[test]
fn fork_does_not_become_the_origin_when_the_others_leave() {
    let mut owners = pushing();
    owners.run(ALPHA, report_origin("host/team"));
    add_worker(&mut owners);
    owners.run(BETA, report_origin("host/fork"));
    owners.run(ANNA, Command::Repo(RepoCommand::Remove { repo: repo() }));
    owners.run(BETA, report_origin("host/fork"));
    assert_eq!((recorded(&owners), mergers(&owners)), (vec!["host/team".into()], Vec::new()));
}

#[test]
fn origin_moves_only_when_a_person_chooses_the_new_address() {
    let mut owners = pushing();
    add_worker(&mut owners);
    owners.run(GUEST, add(holding()));
    owners.run(TEMPORARY, report_origin("host/fork"));
    owners.run(ALPHA, report_origin("host/old"));
    assert_eq!(recorded(&owners), [""; 0]);
    owners.run(BETA, report_origin("host/old"));
    for machine in [ALPHA, BETA] {
        owners.run(machine, report_origin("host/new"));
    }
    assert_eq!((recorded(&owners), mergers(&owners)), (vec!["host/old".into()], Vec::new()));
    owners.run(ANNA, choose_origin("host/new", false));
    assert_eq!((recorded(&owners), mergers(&owners)), (vec!["host/new".into()], vec![BETA.0]));
}

#[test]
fn clones_that_differ_from_the_start_land_nothing_until_a_person_chooses() {
    let mut owners = pushing();
    add_worker(&mut owners);
    owners.run(BETA, report_origin("host/fork"));
    owners.run(ALPHA, report_origin("host/team"));
    assert_eq!(mergers(&owners), []);
    let alerts = repos::alerts(&owners.store).unwrap();
    assert!(alerts[0].text.contains("(alpha: host/team, beta: host/fork)"), "{alerts:?}");
    owners.refuse(BEN, choose_origin("host/fork", true), "none is recorded yet");
    owners.run(ANNA, choose_origin("host/team", false));
    assert_eq!((mergers(&owners), repos::alerts(&owners.store).unwrap()), (vec![ALPHA.0], vec![]));
    assert!(was_told(&owners, BEN, "made host/team the origin of shop"));
}

#[test]
fn only_a_trusted_machine_changes_the_origin() {
    let mut owners = pushing();
    owners.run(ALPHA, report_origin("/srv/shop"));
    add_worker(&mut owners);
    owners.run(BETA, report_origin("alpha/srv/shop"));
    for is_alias in [true, false] {
        owners.refuse(
            BEN,
            choose_origin("alpha/srv/shop", is_alias),
            "does not trust this machine",
        );
    }
    let who = Grantee::Member(BETA.0);
    let level = Level::Steer;
    owners.run(ANNA, Command::Agents(AgentCommand::Allow { who, level }));
    owners.run(BEN, choose_origin("alpha/srv/shop", true));
    assert_eq!(mergers(&owners), [BETA.0]);
    owners.refuse(GUEST, choose_origin("host/fork", false), "temporary");
    owners.run(ANNA, deny(BETA));
    owners.refuse(BEN, choose_origin("host/fork", false), "alpha has denied this machine");
}
