//! Removals, refusals and consent between two owners and a temporary machine.

use nexus_domain::command::agents::Grantee;
use nexus_domain::command::board::Move;
use nexus_domain::command::consent::{Answer, Subject};
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::repos::{AddRepo, Approver, RepoSettings};
use nexus_domain::command::{
    AgentCommand, ClusterCommand, Command, ConsentCommand, ConversationCommand, Role, TokenCommand,
};
use nexus_domain::{NodeId, TaskId, audit, consent, mail};

use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, Sender, TEMPORARY, add, commit, configure, holding,
    plan, push, repo, step,
};
use crate::logs::ownership::claim;

pub(crate) fn deny((node, _): Sender) -> Command {
    Command::Agents(AgentCommand::Deny { who: Grantee::Member(node) })
}

pub(crate) fn remove((node, _): Sender) -> Command {
    Command::Cluster(ClusterCommand::Remove { node })
}

fn remove_lost((node, _): Sender) -> Command {
    Command::Cluster(ClusterCommand::RemoveLost { node })
}

fn setup(command: &str) -> Command {
    configure(RepoSettings { setup: Some(command.into()), ..RepoSettings::default() })
}

/// Answers the oldest request of [`ALPHA`].
pub(crate) fn answer(owners: &mut Owners, answer: Answer) {
    let request = consent::requests(&owners.store, ALPHA.0).unwrap().remove(0);
    let subject = request.subject;
    let revision = request.revision;
    let by = ANNA.1.into();
    owners.run(ALPHA, Command::Consent(ConsentCommand::Answer { subject, revision, answer, by }));
}

pub(crate) fn was_told(owners: &Owners, (_, person): Sender, words: &str) -> bool {
    let mut all = mail::all(&owners.store).flatten();
    all.any(|(to, _, text)| to == person && text.is_some_and(|text| text.contains(words)))
}

fn refused_details(owners: &Owners) -> Vec<String> {
    let all = audit::entries(&owners.store).unwrap().into_iter();
    all.filter(|it| it.is_refused).map(|it| it.detail).collect()
}

#[test]
fn denied_machine_cannot_revoke_a_token_and_its_removals_are_reported() {
    let mut owners = Owners::start();
    owners.run(ALPHA, claim(ANNA.1));
    owners.run(ANNA, deny(BETA));
    owners.refuse(BETA, Command::Token(TokenCommand::Revoke { name: "box".into() }), "has denied");
    assert_eq!(refused_details(&owners), ["revoke"]);
    owners.run(BETA, remove_lost(TEMPORARY));
    let last = audit::entries(&owners.store).unwrap().pop().unwrap();
    assert_eq!([last.machine, last.action, last.subject], ["beta", "remove", "runner"]);
    assert!(was_told(&owners, ANNA, "beta removed runner"));
}

#[test]
fn each_distinct_refused_change_is_audited() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(holding()));
    for command in ["a", "b", "b"] {
        owners.refuse(GUEST, setup(command), "temporary");
    }
    assert_eq!(refused_details(&owners), ["setup: `a` (was unset)", "setup: `b` (was unset)"]);
}

#[test]
fn proposer_is_told_of_dropped_settings() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(BEN, setup("a"));
    answer(&mut owners, Answer::Decline);
    assert!(was_told(&owners, BEN, "declined it"));
    owners.run(BEN, setup("b"));
    owners.run(ANNA, setup("c"));
    assert!(was_told(&owners, BEN, "replaced it"));

    // Only beta works now, so a change waits for its consent.
    owners.run(BEN, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(ANNA, setup("d"));
    owners.run(BEN, deny(ALPHA));
    assert!(was_told(&owners, ANNA, "beta denied your machine"));
}

#[test]
fn request_names_a_removed_machine() {
    let mut owners = Owners::start();
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(BEN, plan(None));
    owners.run(BEN, deny(ALPHA));
    owners.run(ALPHA, remove_lost(BETA));
    let request = consent::requests(&owners.store, ALPHA.0).unwrap().remove(0);
    assert_eq!(request.from_names, ["beta (removed)"]);
}

#[test]
fn inviters_consent_counts_for_a_temporary_machine() {
    let mut owners = Owners::start();
    let waits = |owners: &Owners, subject: Subject| {
        !consent::missing(&owners.store, TEMPORARY.0, &subject).unwrap().is_empty()
    };
    owners.run(ANNA, add(AddRepo { max_agents: 1, ..holding() }));
    owners.run(GUEST, add(holding()));
    owners.run(BEN, setup("make"));
    answer(&mut owners, Answer::Once);
    assert!(!waits(&owners, Subject::Settings(repo())));

    owners.run(BETA, push("1", "3"));
    assert!(waits(&owners, Subject::Head(repo(), None)));
    let accept = ConsentCommand::AcceptHead { repo: repo(), branch: None, commit: commit("3") };
    owners.run(ALPHA, Command::Consent(accept));
    assert!(!waits(&owners, Subject::Head(repo(), None)));

    owners.run(BEN, plan(None));
    answer(&mut owners, Answer::Once);
    assert!(!waits(&owners, Subject::Task(TaskId(1))));
    owners.run(ANNA, deny(BETA));
    assert!(waits(&owners, Subject::Task(TaskId(1))));
}

#[test]
fn replacing_removed_approvers_waits_for_offline_holders() {
    let mut owners = Owners::start();
    let id = "mnopqr".into();
    let secret_hash = vec![9; 32];
    let invite = ClusterCommand::Invite { id, secret_hash, role: Role::Auto, ttl: 3_600_000 };
    owners.run(ALPHA, Command::Cluster(invite));
    let gamma = (NodeId(owners.entries.last().unwrap().index + 1), "");
    owners.admit(gamma, "mnopqr", "gamma", 4);
    let approved_by = |(node, person): Sender| {
        let approvers = Some(vec![Approver { person: person.into(), node: Some(node) }]);
        configure(RepoSettings { approvers, ..RepoSettings::default() })
    };
    owners.run(ANNA, approved_by((gamma.0, "person:carl")));
    owners.run(BEN, add(holding()));
    let task = owners.submit(ANNA, None);
    let changes = vec![NodeChange { node: BETA.0, state: NodeState::Down }];
    owners.run(ALPHA, Command::Conversation(ConversationCommand::Nodes { changes }));
    owners.run(ALPHA, remove_lost(gamma));
    owners.run(ANNA, approved_by(ANNA));
    let pending = consent::pending_settings(&owners.store, &repo()).unwrap().unwrap();
    assert_eq!(pending.waiting_for, [BETA.0]);
    owners.refuse(ANNA, step(task, Move::Accept), "their machines have left");
    assert_eq!(refused_details(&owners), ["commit 2222222"]);
}
