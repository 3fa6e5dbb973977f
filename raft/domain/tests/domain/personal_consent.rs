//! Consent and approval between people, each of whom may have several machines.

use nexus_domain::command::agents::Grantee;
use nexus_domain::command::board::Move;
use nexus_domain::command::consent::{Answer, Subject};
use nexus_domain::command::repos::{AddRepo, Approver, RepoSettings};
use nexus_domain::command::{AgentCommand, ClusterCommand, Command, ConsentCommand, Role};
use nexus_domain::{NodeId, TaskId, consent};

use crate::colleagues::{answer, deny};
use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, TEMPORARY, add, configure, holding, plan, push,
    step,
};
use crate::logs::ownership::start;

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
fn own_machines_and_runners_never_ask_unless_denied() {
    let mut owners = with_annas_worker();
    let laptop = join(&mut owners, ANNA, "laptop", 20);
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
