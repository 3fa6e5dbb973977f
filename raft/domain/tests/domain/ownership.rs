//! People own machines: their names, and who may erase, remove or change settings.

use nexus_domain::command::agents::{Grantee, Right, Terms};
use nexus_domain::command::consent::{Answer, Subject};
use nexus_domain::command::repos::{AddRepo, Approver, RepoSettings};
use nexus_domain::command::{
    AgentCommand, ChatCommand, ClusterCommand, Command, ConsentCommand, ProjectCommand, RepoCommand,
};
use nexus_domain::{NodeId, TaskId, cluster, consent, repos, senders};

use crate::colleagues::{answer, deny, remove, was_told};
use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, Owners, Sender, TEMPORARY, add, holding, plan, repo,
};
use crate::logs::ownership::{claim, join, set_owner, start};

fn owner(owners: &Owners, (node, _): Sender) -> String {
    cluster::owner_of(&owners.store, node).unwrap().unwrap()
}

fn trust((node, _): Sender) -> Command {
    Command::Consent(ConsentCommand::Trust { machine: Some(node), by: "owner".into() })
}

fn purge(task: TaskId) -> Command {
    Command::Repo(RepoCommand::Purge { task })
}

fn with_check(check: &str, max_agents: u32) -> Command {
    let settings = Some(RepoSettings { check: Some(check.into()), ..RepoSettings::default() });
    add(AddRepo { settings, max_agents, ..holding() })
}

fn check(owners: &Owners) -> Option<String> {
    repos::repository(&owners.store, &repo()).unwrap()?.target?.settings.check
}

fn is_stopped(owners: &Owners, (node, _): Sender) -> bool {
    !consent::missing(&owners.store, node, &Subject::Settings(repo())).unwrap().is_empty()
}

#[test]
fn machine_with_the_login_name_of_another_is_another_person() {
    let mut owners = Owners::start();
    let gamma = join(&mut owners, "gamma");
    // Before alpha has claimed her.
    owners.run(gamma, claim(ANNA.1));
    owners.run(ALPHA, claim(ANNA.1));
    owners.run(BETA, claim(ANNA.1));
    owners.run(BETA, claim("person:later"));
    let delta = join(&mut owners, "delta");
    owners.run(delta, claim("person:dora"));
    let found = [ALPHA, BETA, gamma, delta].map(|machine| owner(&owners, machine));
    assert_eq!(found, ["person:anna", "person:anna-beta", "person:anna-gamma", "person:dora"]);
}

#[test]
fn colleague_cannot_change_the_owner_of_a_machine_that_trusts_it() {
    let mut owners = start();
    owners.run(ALPHA, trust(BETA));
    for person in [BEN.1, "person:free"] {
        owners.refuse(BETA, set_owner(ALPHA, person), "alpha is not yours, and has not agreed");
    }
    owners.refuse(TEMPORARY, set_owner(ALPHA, BEN.1), "temporary");
    for invalid in ["anna", "person:", "person:a b", "claude:anna", "person:Ben"] {
        owners.refuse(ALPHA, set_owner(ALPHA, invalid), "person");
    }
    assert_eq!(owner(&owners, ALPHA), ANNA.1);
}

#[test]
fn purge_needs_the_author_or_a_trusted_machine_and_tells_the_author() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    owners.run(BEN, add(holding()));
    let task = owners.submit(ANNA, None);
    owners.refuse(BEN, purge(task), "ask a person on alpha");
    assert!(!was_told(&owners, ANNA, "purged"));
    owners.run(ALPHA, trust(BETA));
    owners.run(BEN, purge(task));
    assert!(was_told(&owners, ANNA, "on beta purged task 1"));
    assert!(!was_told(&owners, BEN, "purged"));
}

#[test]
fn approver_purges_a_colleagues_task_and_anyone_that_of_a_removed_machine() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    owners.run(BEN, add(holding()));
    let named = owners.submit(BEN, Some(ANNA));
    let other = owners.submit(BEN, None);
    owners.run(ANNA, purge(named));
    assert!(was_told(&owners, BEN, "purged task 1"));
    owners.refuse(ANNA, purge(other), "ask a person on beta");
    owners.run(BETA, remove(BETA));
    owners.run(ANNA, purge(other));
}

#[test]
fn removal_needs_trust_or_the_approve_permission_or_a_lost_machine() {
    let mut owners = start();
    let [gamma, delta] = ["gamma", "delta"].map(|name| join(&mut owners, name));
    let carl = (gamma.0, "person:carl");
    let dora = (delta.0, "person:dora");
    for (machine, person) in [(gamma, carl), (delta, dora)] {
        owners.register(person);
        owners.run(machine, claim(person.1));
    }
    owners.refuse(BETA, remove(gamma), "`nexus machine remove gamma --lost`");
    owners.refuse(BETA, remove(TEMPORARY), "runner does not trust this machine");
    owners.run(ALPHA, remove(TEMPORARY));

    let terms = Terms { rights: vec![Right::Approve], agents: Vec::new(), folders: Vec::new() };
    owners.run(carl, Command::Agents(AgentCommand::Permit { who: Grantee::Member(BETA.0), terms }));
    owners.run(BETA, remove(gamma));
    assert!(was_told(&owners, carl, "beta removed gamma"));

    owners.run(dora, deny(BETA));
    owners.run(BETA, Command::Cluster(ClusterCommand::RemoveLost { node: delta.0 }));
    assert!([dora, ANNA].into_iter().all(|it| was_told(&owners, it, "beta removed delta")));
}

#[test]
fn one_denial_of_two_machines_is_no_majority() {
    let mut owners = start();
    owners.run(ANNA, deny(BETA));
    assert!(!senders::is_denied_by_most(&owners.store, BETA.0).unwrap());
    let carl = (join(&mut owners, "gamma").0, "person:carl");
    owners.register(carl);
    owners.run(carl, deny(BETA));
    assert!(senders::is_denied_by_most(&owners.store, BETA.0).unwrap());
}

#[test]
fn denied_machine_cannot_erase_shared_data() {
    let mut owners = start();
    let quota = Command::Project(ProjectCommand::SetQuota { bytes: 1 << 30 });
    owners.run(BETA, quota.clone());
    owners.run(ANNA, deny(BETA));
    let clear = Command::Chat(ChatCommand::Clear);
    for (denied, denier, command) in [(BETA, ALPHA, quota), (BEN, ANNA, clear)] {
        owners.refuse(denied, command.clone(), "alpha has denied this machine");
        owners.run(denier, command);
    }
}

#[test]
fn colleagues_clone_neither_delays_settings_nor_changes_them_alone() {
    let mut owners = start();
    owners.run(ANNA, with_check("old", 1));
    owners.run(BEN, add(holding()));
    owners.run(ANNA, with_check("new", 1));
    assert_eq!(check(&owners).unwrap(), "new");
    assert!(is_stopped(&owners, BETA) && !is_stopped(&owners, ALPHA));

    owners.run(BEN, with_check("true", 0));
    assert_eq!(check(&owners).unwrap(), "new");
    assert!(!is_stopped(&owners, ALPHA));
    answer(&mut owners, Answer::Decline);
    assert!(was_told(&owners, BEN, "declined it"));
}

#[test]
fn declining_another_workers_settings_stops_only_that_machine() {
    let mut owners = start();
    owners.run(ANNA, with_check("old", 1));
    owners.run(BEN, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(BEN, with_check("new", 1));
    answer(&mut owners, Answer::Decline);
    assert_eq!(check(&owners).unwrap(), "new");
    assert!(consent::pending_settings(&owners.store, &repo()).unwrap().is_none());
    assert!(is_stopped(&owners, ALPHA) && !is_stopped(&owners, BETA));
}

#[test]
fn new_approvers_and_a_denied_machines_settings_wait_for_a_worker() {
    let mut owners = start();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    let approvers = Some(vec![Approver { person: BEN.1.into(), node: Some(BETA.0) }]);
    let settings = Some(RepoSettings { approvers, ..RepoSettings::default() });
    let waiting = |owners: &Owners| {
        consent::pending_settings(&owners.store, &repo()).unwrap().unwrap().waiting_for
    };
    owners.run(BEN, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(BEN, add(AddRepo { settings, max_agents: 1, ..holding() }));
    assert_eq!(waiting(&owners), [ALPHA.0]);
    owners.run(ANNA, deny(BETA));
    owners.run(BEN, with_check("true", 1));
    assert_eq!((waiting(&owners), check(&owners)), (vec![ALPHA.0], None));
}

#[test]
fn single_consents_are_listed_until_they_are_withdrawn() {
    let mut owners = start();
    let given = |owners: &Owners| consent::given_for_tasks(&owners.store, ALPHA.0).unwrap();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(BEN, plan(None));
    assert!(given(&owners).is_empty());
    answer(&mut owners, Answer::Once);
    assert_eq!(given(&owners), [(TaskId(1), BETA.0)]);
    owners.run(ANNA, deny(BETA));
    assert!(given(&owners).is_empty());
}

#[test]
fn removed_machine_is_told_from_one_that_was_never_admitted() {
    let mut owners = start();
    let may_have_left = |owners: &Owners, id| cluster::may_have_left(&owners.store, id).unwrap();
    let mut removed = Vec::new();
    for at in 0..=nexus_domain::limits::consent::FORMER_NAMES_MAX {
        let (node, _) = join(&mut owners, &format!("m{at:05}"));
        owners.run(ALPHA, Command::Cluster(ClusterCommand::RemoveLost { node }));
        removed.push(node);
        // Expired invites make room for new ones.
        owners.skip(3_600_000);
    }
    assert!(removed.iter().all(|node| may_have_left(&owners, *node)));
    assert!(removed.iter().all(|node| !may_have_left(&owners, NodeId(node.0 + 1))));
    // An earlier release may have removed a machine without a record.
    assert!(may_have_left(&owners, NodeId(2)));
}
