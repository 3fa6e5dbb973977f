//! Consent and approval between people, each of whom may have several machines.

use nexus_domain::command::agents::Grantee;
use nexus_domain::command::board::Move;
use nexus_domain::command::consent::{Answer, Subject};
use nexus_domain::command::repos::{AddRepo, Approver, RepoSettings, Stored};
use nexus_domain::command::{
    AgentCommand, ClusterCommand, Command, ConsentCommand, RepoCommand, Role,
};
use nexus_domain::migrate::{self, Migration};
use nexus_domain::{NodeId, TaskId, codec, consent, tasks};

use crate::colleagues::{answer, deny, remove};
use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, TEMPORARY, TOKEN, WORKER, add, commit,
    configure, holding, plan, push, repo, step, stored,
};
use crate::logs::ownership::{claim, set_owner, start};
use crate::migration::{migrate_rows, sealed};

/// Admits another machine of a person, and returns it.
fn join(owners: &mut Owners, (inviter, _): Sender, name: &str, key: u8) -> Sender {
    let id = format!("own{key:03}");
    let secret_hash = vec![key; 32];
    let invite =
        ClusterCommand::Invite { id: id.clone(), secret_hash, role: Role::Auto, ttl: 60_000 };
    owners.run((inviter, ""), Command::Cluster(invite));
    owners.run((inviter, ""), Command::Cluster(ClusterCommand::ShareOwner { invite: id.clone() }));

    let machine = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(machine, &id, name, key);
    machine
}

fn trusts(owners: &Owners, (machine, _): Sender, (other, _): Sender) -> bool {
    consent::trusts(&owners.store, machine, other).unwrap()
}

fn requests(owners: &Owners, (machine, _): Sender) -> Vec<consent::Request> {
    consent::requests(&owners.store, machine).unwrap()
}

fn trust_person((_, person): Sender) -> Command {
    Command::Consent(ConsentCommand::TrustPerson { person: person.into(), by: ANNA.1.into() })
}

fn with_annas_worker() -> Owners {
    let mut owners = start();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners
}

#[test]
fn own_machines_never_ask_unless_denied() {
    let mut owners = with_annas_worker();
    let laptop = join(&mut owners, ANNA, "laptop", 20);
    owners.run(TEMPORARY, set_owner(TEMPORARY, ANNA.1));
    assert!(!trusts(&owners, ALPHA, TEMPORARY));
    owners.run(ALPHA, set_owner(TEMPORARY, ANNA.1));
    for (one, other) in [(ALPHA, laptop), (ALPHA, TEMPORARY), (laptop, TEMPORARY)] {
        assert!(trusts(&owners, one, other) && trusts(&owners, other, one));
        assert!(!trusts(&owners, other, BETA) && !trusts(&owners, BETA, other));
    }
    owners.run(GUEST, plan(None));
    assert!(requests(&owners, ALPHA).is_empty());

    owners.run(ANNA, deny(laptop));
    let server = join(&mut owners, ANNA, "server", 21);
    assert!(!trusts(&owners, ALPHA, laptop) && !trusts(&owners, server, laptop));

    // A stolen machine cannot choose for its owner.
    owners.run(laptop, trust_person(BEN));
    assert!(!trusts(&owners, ALPHA, BETA) && !trusts(&owners, server, BETA));
}

#[test]
fn only_the_owner_answers_and_on_any_permanent_machine() {
    let mut owners = with_annas_worker();
    let laptop = join(&mut owners, ANNA, "laptop", 20);
    owners.run(BEN, plan(None));
    let request = requests(&owners, laptop).remove(0);
    assert_eq!(request.people, ["ben"]);

    let yes = |by: &str| {
        let subject = Subject::Task(TaskId(1));
        let revision = request.revision;
        let answer = Answer::Once;
        Command::Consent(ConsentCommand::Answer { subject, revision, answer, by: by.into() })
    };
    for (machine, person) in [(BETA, BEN), (TEMPORARY, GUEST)] {
        assert!(requests(&owners, machine).is_empty());
        owners.refuse(machine, yes(person.1), "request");
    }
    owners.run(laptop, yes(ANNA.1));
    assert!(requests(&owners, ALPHA).is_empty() && !trusts(&owners, ALPHA, BETA));
}

#[test]
fn request_names_the_tasks_repository() {
    let mut owners = with_annas_worker();
    owners.run(BEN, plan(None));
    let change = requests(&owners, ALPHA).remove(0).change;
    assert_eq!(change.lines().next(), Some("Its repository is shop."));
}

#[test]
fn always_covers_the_future_machines_of_both_people_until_a_denial() {
    let mut owners = with_annas_worker();
    owners.run(BEN, plan(None));
    answer(&mut owners, Answer::Always);
    let annas = join(&mut owners, ANNA, "laptop", 20);
    let bens = join(&mut owners, BEN, "server", 21);
    assert!(trusts(&owners, ALPHA, bens) && trusts(&owners, annas, bens));
    assert!(!trusts(&owners, BETA, ALPHA));

    owners.run(ANNA, deny(bens));
    assert!(!trusts(&owners, annas, bens) && !trusts(&owners, annas, BETA));

    owners.run(annas, trust_person(BEN));
    assert!(trusts(&owners, ALPHA, bens));
    owners.run(ANNA, Command::Agents(AgentCommand::Deny { who: Grantee::Person(BEN.1.into()) }));
    assert!(!trusts(&owners, ALPHA, bens) && !trusts(&owners, annas, BETA));
}

#[test]
fn trust_in_one_machine_does_not_cover_its_owners_others() {
    let mut owners = start();
    let trust = ConsentCommand::Trust { machine: Some(BETA.0), by: ANNA.1.into() };
    owners.run(ALPHA, Command::Consent(trust));
    let bens = join(&mut owners, BEN, "server", 21);
    assert!(trusts(&owners, ALPHA, BETA) && !trusts(&owners, ALPHA, bens));
}

#[test]
fn adding_a_repository_does_not_let_a_colleague_merge_their_own_task() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    let annas = owners.submit(ANNA, None);
    let bens = owners.submit(BEN, None);
    owners.refuse(BEN, step(annas, Move::Accept), "approvers can approve or revert its tasks");
    owners.refuse(BETA, push("1", "3"), "ask anna");

    owners.run(BEN, add(holding()));
    owners.run(BEN, step(annas, Move::Accept));
    owners.refuse(BEN, step(bens, Move::Accept), "another person has to approve it; ask anna");
    owners.run(ALPHA, trust_person(BEN));
    owners.run(BEN, step(bens, Move::Accept));
}

#[test]
fn approver_without_a_machine_acts_from_all_of_theirs() {
    let approved_by = |person: &str| {
        let approvers = Some(vec![Approver { person: person.into(), node: None }]);
        configure(RepoSettings { approvers, ..RepoSettings::default() })
    };
    let mut owners = start();
    owners.refuse(ANNA, approved_by("person:nobody"), "permanent machines");
    owners.run(ANNA, approved_by(BEN.1));
    let task = owners.submit(ANNA, None);
    owners.refuse(ANNA, step(task, Move::Accept), "ask ben");

    let ben = (join(&mut owners, BEN, "server", 21).0, BEN.1);
    owners.register(ben);
    owners.run(ben, step(task, Move::Accept));
}

/// Returns a cluster with Anna's worker, and her runner, which has an owner of its own.
fn with_runner() -> Owners {
    let mut owners = with_annas_worker();
    owners.run(TEMPORARY, claim("person:ci"));
    owners.run(GUEST, add(holding()));
    owners
}

/// Has an agent on the runner push a result for task 1.
fn work_on_runner(owners: &mut Owners) {
    let agent = (TEMPORARY.0, "claude:job");
    let task = TaskId(1);
    owners.register(agent);
    owners.run(agent, step(task, Move::Claim));
    let result = Stored { commit: commit("2"), copies: vec![ALPHA.0, TEMPORARY.0] };
    let push = RepoCommand::PushResult { task, from: None, base: commit("1"), result, token: None };
    owners.run(TEMPORARY, Command::Repo(push));
}

fn missing(owners: &Owners, (machine, _): Sender) -> Vec<NodeId> {
    consent::missing(&owners.store, machine, &Subject::Task(TaskId(1))).unwrap()
}

#[test]
fn runners_result_counts_as_its_inviters_until_it_is_denied() {
    let mut owners = with_runner();
    owners.run(ANNA, plan(None));
    assert!(missing(&owners, TEMPORARY).is_empty());
    work_on_runner(&mut owners);
    assert!(missing(&owners, ALPHA).is_empty());
    assert_eq!(missing(&owners, BETA), [ALPHA.0, TEMPORARY.0]);

    owners.run(ANNA, deny(TEMPORARY));
    assert_eq!(missing(&owners, ALPHA), [TEMPORARY.0]);
}

#[test]
fn runners_task_needs_consent_which_its_later_result_does_not_end() {
    let mut owners = with_runner();
    owners.run(GUEST, plan(None));
    assert_eq!(requests(&owners, ALPHA).remove(0).people, ["anna/temporary"]);
    answer(&mut owners, Answer::Once);
    work_on_runner(&mut owners);
    assert!(missing(&owners, ALPHA).is_empty() && !trusts(&owners, ALPHA, TEMPORARY));
}

#[test]
fn always_for_runners_is_separate_from_always_for_their_inviter() {
    let mut owners = with_runner();
    let person = ConsentCommand::TrustPerson { person: ANNA.1.into(), by: BEN.1.into() };
    owners.run(BETA, Command::Consent(person));
    assert!(trusts(&owners, BETA, ALPHA) && !trusts(&owners, BETA, TEMPORARY));

    owners.run(GUEST, plan(None));
    answer(&mut owners, Answer::Always);
    let later = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(later, "ghijkl", "later", 30);
    assert!(trusts(&owners, ALPHA, TEMPORARY) && trusts(&owners, ALPHA, later));

    owners.run(ANNA, Command::Agents(AgentCommand::Deny { who: Grantee::Person(ANNA.1.into()) }));
    assert!(!trusts(&owners, ALPHA, later));
}

#[test]
fn always_for_a_person_lets_them_neither_purge_nor_remove() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    let laptop = join(&mut owners, ANNA, "laptop", 20);
    let task = owners.submit(ANNA, None);
    let purge = Command::Repo(RepoCommand::Purge { task });
    owners.run(ALPHA, trust_person(BEN));
    assert!(trusts(&owners, laptop, BETA));

    owners.refuse(BEN, purge.clone(), "ask a person on alpha");
    for machine in [laptop, TEMPORARY] {
        owners.refuse(BETA, remove(machine), "ask its owner to remove it");
    }
    owners.refuse(BETA, set_owner(laptop, BEN.1), "is not yours");
    owners.run(ANNA, purge);
    owners.run(ALPHA, remove(laptop));
}

#[test]
fn agent_claims_a_colleagues_task_only_after_its_owner_has_agreed() {
    let mut owners = start();
    let claim = |task| step(TaskId(task), Move::Claim);
    for _ in 0..3 {
        owners.run(BEN, plan(None));
    }
    owners.refuse(WORKER, claim(1), "it comes from ben");
    owners.agree_to(TaskId(1), BEN, WORKER);
    owners.run(WORKER, claim(1));

    // A person's claim needs no other yes, and neither covers another task.
    owners.run(ANNA, claim(2));
    owners.refuse(WORKER, claim(3), "nexus access trust NAME");
    owners.run(ALPHA, trust_person(BEN));
    owners.run(WORKER, claim(3));
}

fn assign_to((_, agent): Sender) -> Command {
    step(TaskId(1), Move::Assign { owner: Some(agent.into()), tokens_max: None })
}

fn first_stage(owners: &Owners) -> tasks::Stage {
    tasks::task(&owners.store, TaskId(1)).unwrap().unwrap().stage()
}

#[test]
fn person_who_assigns_a_task_to_their_own_agent_has_consented_to_it() {
    let mut owners = start();
    owners.run(BEN, plan(None));
    owners.run(BEN, plan(None));
    owners.run(ANNA, assign_to(WORKER));
    assert_eq!(first_stage(&owners), tasks::Stage::InProgress);
    assert!(missing(&owners, ALPHA).is_empty() && requests(&owners, ALPHA).is_empty());

    // The consent covers neither another task nor a later change.
    owners.refuse(WORKER, step(TaskId(2), Move::Claim), "it comes from ben");
    owners.run(BEN, assign_to(WORKER));
    assert_eq!(missing(&owners, ALPHA), [BETA.0]);
}

#[test]
fn assignment_is_no_consent_unless_a_person_chooses_their_own_agent() {
    let bens_agent = (BETA.0, "claude:helper");
    let mut owners = start();
    owners.run(TOKEN, plan(None));
    owners.refuse(TOKEN, assign_to(WORKER), "an agent token cannot");

    for (by, to) in [(BEN, WORKER), (WORKER, WORKER), (ANNA, bens_agent), (ANNA, ANNA)] {
        let mut owners = start();
        owners.register(bens_agent);
        // An agent can assign only a task that it has created.
        owners.run(by, plan(None));
        owners.run(BEN, step(TaskId(1), Move::Depend(Vec::new())));
        owners.run(by, assign_to(to));
        assert_eq!(missing(&owners, ALPHA), [BETA.0], "{by:?} assigns to {to:?}");
    }
}

#[test]
fn upgrade_keeps_a_claim_and_an_approval_that_are_refused_today() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    let annas = owners.submit(ANNA, None);
    let bens = TaskId(annas.0 + 1);
    owners.run(BEN, plan(None));
    let stage = |owners: &Owners, task| {
        tasks::task(&owners.store, task).unwrap().unwrap().workflow.unwrap().stage
    };
    let mut state = owners.store.clone();
    sealed(&mut state, |store| store.put(&[0x02], codec::encode_value(&28_u32)).unwrap());
    let migration = Migration::new(&state).unwrap();
    migrate_rows(&mut state, migration);

    let count = owners.entries.len();
    owners.refuse(WORKER, step(bens, Move::Claim), "it comes from ben");
    owners.refuse(BEN, step(annas, Move::Accept), "ask anna");
    let submitted = stage(&owners, annas);
    for entry in &mut owners.entries[count..] {
        entry.proposal.version = 28;
        let bytes = codec::encode_entry(&entry.stamp, &entry.proposal);
        sealed(&mut state, |store| migrate::apply_old(store, entry.index, &bytes).unwrap());
    }
    let index = owners.entries.last().unwrap().index;
    sealed(&mut state, |store| migrate::finish(store, index).unwrap());

    owners.store = state;
    assert_eq!(stage(&owners, bens), tasks::Stage::InProgress);
    assert_ne!(stage(&owners, annas), submitted);
    owners.refuse(BETA, push("1", "3"), "ask anna");
}

#[test]
fn rename_keeps_always_and_the_place_among_approvers() {
    for node in [None, Some(BETA.0)] {
        let mut owners = start();
        let approvers = Some(vec![Approver { person: BEN.1.into(), node }]);
        owners.run(ANNA, configure(RepoSettings { approvers, ..RepoSettings::default() }));
        let task = owners.submit(ANNA, None);
        owners.run(ALPHA, trust_person(BEN));

        let benno = (BETA.0, "person:benno");
        owners.run(BETA, set_owner(BETA, benno.1));
        owners.run(ALPHA, set_owner(ALPHA, "person:annika"));
        assert!(trusts(&owners, ALPHA, BETA) && !trusts(&owners, BETA, ALPHA));
        owners.refuse(ANNA, step(task, Move::Accept), "ask benno");
        owners.register(benno);
        owners.run(benno, step(task, Move::Accept));
    }
}

#[test]
fn joining_another_person_passes_no_trust_to_them() {
    let mut owners = start();
    let eve = crate::logs::ownership::join(&mut owners, "eves");
    owners.run(eve, claim("person:eve"));
    owners.run(ALPHA, trust_person(BEN));

    for machine in [BETA, eve] {
        owners.run(machine, set_owner(BETA, "person:eve"));
    }
    assert!(trusts(&owners, eve, BETA) && !trusts(&owners, ALPHA, eve));
}

#[test]
fn approver_pushes_only_from_a_machine_that_has_the_repository() {
    let mut owners = start();
    owners.run(ANNA, add(holding()));
    let laptop = join(&mut owners, ANNA, "laptop", 20);
    let move_head = RepoCommand::MoveHead { repo: repo(), from: commit("1"), to: stored("3") };
    owners.refuse(laptop, Command::Repo(move_head.clone()), "this machine does not have");
    owners.run(ALPHA, Command::Repo(move_head));
}
