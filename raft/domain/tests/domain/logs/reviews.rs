//! A log with rounds of feedback on a pull request, and a renamed target branch.

use nexus_domain::command::board::{Evidence, Move, Plan};
use nexus_domain::command::landing::{Change, PullRequestNews, Verdict};
use nexus_domain::command::repos::{AddRepo, LandMode, RepoSettings, Report, Submission};
use nexus_domain::command::{Command, RepoCommand};
use nexus_domain::tasks::{Outcome, PullStatus, PullStep, Remarks, Stage};
use nexus_domain::{Entry, TaskId};

use super::owners::{ALPHA, ANNA, Owners, add, commit, holding, step, stored};
use super::ownership;
use super::plans::{create, fire_timers, load, titled};

/// The number of commands and reports that only this log has.
pub(crate) const COMMANDS: usize = 1;

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = ownership::start();
    let settings = Some(RepoSettings { land: LandMode::PullRequest, ..RepoSettings::default() });
    let repo = AddRepo { max_agents: 1, agent: "claude".into(), settings, ..holding() };
    owners.run(ANNA, add(repo.clone()));
    let task = create(&mut owners, Plan { project: "shop".into(), ..titled("Add the fee") });
    submit(&mut owners, task, ["1", "2"], None);
    publish(&mut owners, task, ["1", "2"]);
    let withheld = vec!["a".into()];
    let status = PullStatus { step: PullStep::Checking, open_threads: 1, withheld, awaited: None };
    observe(&mut owners, task, PullRequestNews::Status { status, problem: None });

    begin_round(&mut owners, task, "praise");
    submit(&mut owners, task, ["2", "2"], None);
    assert_eq!(load(&owners, task).stage(), Stage::Done);
    begin_round(&mut owners, task, "thread");
    submit(&mut owners, task, ["2", "3"], Some(true));
    publish(&mut owners, task, ["2", "3"]);
    let mut pull = load(&owners, task).workflow.unwrap().code.unwrap().pull.unwrap();
    observe(&mut owners, task, PullRequestNews::Posted { step: pull.unposted.pop().unwrap().step });

    let repo = repo.repo;
    let branch = Some("trunk".into());
    owners.run(ANNA, Command::Repo(RepoCommand::RenameTarget { repo, branch, tasks: vec![task] }));
    begin_round(&mut owners, task, "question");
    submit(&mut owners, task, ["3", "3"], Some(true));
    owners.run(ANNA, step(task, Move::Accept));
    begin_round(&mut owners, task, "failure");
    owners.entries
}

pub(super) fn observe(owners: &mut Owners, task: TaskId, news: PullRequestNews) {
    owners.run(ALPHA, Command::Repo(RepoCommand::PullRequest { task, number: 7, news }));
}

pub(super) fn begin_round(owners: &mut Owners, task: TaskId, key: &str) {
    let text = key.into();
    let keys = vec![key.into()];
    observe(owners, task, PullRequestNews::Round { text, keys, is_counted: true });
}

pub(super) fn submit(
    owners: &mut Owners,
    task: TaskId,
    [base, result]: [&str; 2],
    replies: Option<bool>,
) {
    fire_timers(owners);
    let outcome = if base == result { Outcome::Answer } else { Outcome::Result };
    let submission = Submission {
        base: commit(base),
        result: stored(result),
        evidence: Evidence { output: "The fee is in cents.".into(), ..Evidence::default() },
        remarks: Some(Remarks { outcome, has_replies: replies, ..Remarks::default() }),
        change: (base != result).then(|| Change { id: "aa".into(), message: "Add it".into() }),
        ..Submission::default()
    };
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
}

pub(super) fn publish(owners: &mut Owners, task: TaskId, [onto, result]: [&str; 2]) {
    owners.run(ANNA, step(task, Move::Accept));
    let url = "https://example.org/pull/7".into();
    let branch = "nexus/task".into();
    let verdict = Verdict::Proposed { url, number: 7, branch, tip: stored(result), check: None };
    let result = commit(result);
    let onto = commit(onto);
    let verdict = Box::new(verdict);
    owners.run(ALPHA, owners.report(task, Report::Decided { task, result, onto, verdict }));
}
