//! A log with consent, approvers, a token's push, and the audit log.

use nexus_domain::command::agents::Grantee;
use nexus_domain::command::board::{Evidence, Move};
use nexus_domain::command::consent::{Answer, ConsentCommand, Subject};
use nexus_domain::command::notifications::{Format, SecretUrl, Webhook};
use nexus_domain::command::repos::{Approver, LandMode, RepoSettings};
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::command::{
    AgentCommand, Command, NotificationCommand, RepoCommand, TokenCommand,
};
use nexus_domain::{Entry, TaskId, consent};

use super::owners::{
    ALPHA, ANNA, BEN, BETA, GUEST, Owners, TEMPORARY, add, commit, configure, holding, plan, push,
    push_through_origin, repo, step, stored, token,
};

/// The number of consent commands.
pub(crate) const COMMANDS: usize = 5;

/// Returns a number for each command.
pub(crate) fn number(command: &ConsentCommand) -> usize {
    match command {
        ConsentCommand::Trust { .. } => 0,
        ConsentCommand::Answer { .. } => 1,
        ConsentCommand::TrustPerson { .. } => 2,
        ConsentCommand::AskHead { .. } => 3,
        ConsentCommand::AcceptHead { .. } => 4,
    }
}

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = Owners::start();
    unrecorded_pull_request(&mut owners);
    tasks(&mut owners);
    settings_and_heads(&mut owners);
    trust_and_webhooks(&mut owners);
    owners.entries
}

fn unrecorded_pull_request(owners: &mut Owners) {
    let land = LandMode::PullRequest;
    owners.run(ANNA, configure(RepoSettings { land, ..RepoSettings::default() }));
    let task = owners.submit(ANNA, None);
    owners.run(ANNA, step(task, Move::Accept));
    for branch in [Some("nexus/task-1"), None, Some("nexus/task-1")] {
        owners.run(ALPHA, owners.publishing(task, branch));
    }
    owners.run(ANNA, step(task, Move::Cancel));
}

fn tasks(owners: &mut Owners) {
    owners.run(ANNA, settings("make"));
    let spec = TokenSpec { repos: Some(vec![repo()]), ..token("ci", "c") };
    owners.run(ALPHA, Command::Token(TokenCommand::Create(spec)));
    let agent = (ALPHA.0, "claude:a~token.ci");
    let task = TaskId(2);
    owners.register(agent);
    owners.run(BEN, plan(None));
    owners.agree_to(task, BEN, agent);
    owners.run(agent, step(task, Move::Claim));
    let from = None;
    let base = commit("1");
    let result = stored("2");
    let token = Some("ci".into());
    owners.run(ALPHA, Command::Repo(RepoCommand::PushResult { task, from, base, result, token }));
    owners.run(agent, step(task, Move::Submit(Evidence::default())));
    owners.refuse(GUEST, step(task, Move::Accept), "temporary");
    owners.run(BEN, step(task, Move::Accept));
    owners.refuse(ALPHA, answering(Subject::Task(task), 1, Answer::Always), "request");
    answer(owners, Subject::Push(task), Answer::Once);
    let held = owners.submit(BEN, None);
    owners.run(BEN, step(held, Move::Accept));
}

fn settings_and_heads(owners: &mut Owners) {
    owners.run(GUEST, add(holding()));
    owners.run(BEN, settings("make all"));
    answer(owners, Subject::Settings(repo()), Answer::Once);
    owners.run(BEN, settings("make more"));

    owners.run(BETA, push("1", "3"));
    let branch = Some("main".into());
    let accept = ConsentCommand::AcceptHead { repo: repo(), branch, commit: commit("3") };
    owners.run(ALPHA, Command::Consent(accept));
    owners.run(BETA, push_through_origin("3", "4"));
    let text = "+setup = 'make'".into();
    let ask = ConsentCommand::AskHead { repo: repo(), branch: None, commit: commit("4"), text };
    owners.run(ALPHA, Command::Consent(ask));
    answer(owners, Subject::Head(repo(), None), Answer::Decline);
}

fn trust_and_webhooks(owners: &mut Owners) {
    owners.run(ALPHA, super::ownership::claim(ANNA.1));
    let person = ConsentCommand::TrustPerson { person: ANNA.1.into(), by: BEN.1.into() };
    owners.run(BETA, Command::Consent(person));
    for machine in [Some(ALPHA.0), None] {
        owners.run(BETA, Command::Consent(ConsentCommand::Trust { machine, by: BEN.1.into() }));
    }
    owners.run(ANNA, Command::Agents(AgentCommand::Deny { who: Grantee::Member(TEMPORARY.0) }));
    let url = SecretUrl("https://example.org/hook".into());
    let link = "http://beta:5690".into();
    let webhook = Webhook { url, format: Format::Json, link, omits_text: false, sealed_url: None };
    owners.run(BEN, Command::Notification(NotificationCommand::Add(webhook)));
    owners.register((ALPHA.0, BEN.1));
}

fn settings(setup: &str) -> Command {
    let approvers = Some(vec![Approver { person: BEN.1.into(), node: Some(BEN.0) }]);
    let setup = Some(setup.into());
    let land = LandMode::Push;
    configure(RepoSettings { setup, land, approvers, ..RepoSettings::default() })
}

fn answering(subject: Subject, revision: u64, answer: Answer) -> Command {
    Command::Consent(ConsentCommand::Answer { subject, revision, answer, by: ANNA.1.into() })
}

/// Answers the first machine's open request about a subject.
#[track_caller]
fn answer(owners: &mut Owners, subject: Subject, answer: Answer) {
    let requests = consent::requests(&owners.store, ALPHA.0).unwrap();
    let revision = requests.iter().find(|it| it.subject == subject).unwrap().revision;
    owners.run(ALPHA, answering(subject, revision, answer));
}
