//! A log with pull requests that are merged during further work.

use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::landing::PullRequestNews;
use nexus_domain::command::repos::{AddRepo, LandMode, RepoSettings};
use nexus_domain::tasks::{PullStatus, PullStep, Stage};
use nexus_domain::{Entry, TaskId};

use super::owners::{ANNA, Owners, add, commit, holding, step};
use super::ownership;
use super::plans::{create, load, titled};
use super::reviews::{begin_round, observe, publish, submit};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = ownership::start();
    let settings = Some(RepoSettings { land: LandMode::PullRequest, ..RepoSettings::default() });
    owners.run(ANNA, add(AddRepo { max_agents: 1, agent: "claude".into(), settings, ..holding() }));

    let fixed = open(&mut owners, "Add the fee", "2");
    let awaited = Some(vec!["test".into()]);
    let status = PullStatus { step: PullStep::Checking, awaited, ..PullStatus::default() };
    observe(&mut owners, fixed, PullRequestNews::Status { status, problem: None });
    observe(&mut owners, fixed, PullRequestNews::Updated { commit: commit("a"), is_rebase: false });
    begin_round(&mut owners, fixed, "failure");
    submit(&mut owners, fixed, ["2", "3"], None);
    merge(&mut owners, fixed);

    let resolved = open(&mut owners, "Add the tax", "4");
    let keys = vec!["conflict".into()];
    let conflict = PullRequestNews::Round { text: "It conflicts.".into(), keys, is_counted: false };
    observe(&mut owners, resolved, conflict);
    submit(&mut owners, resolved, ["5", "6"], None);
    merge(&mut owners, resolved);

    let cancelled = open(&mut owners, "Add the tip", "7");
    begin_round(&mut owners, cancelled, "thread");
    submit(&mut owners, cancelled, ["7", "8"], None);
    observe(&mut owners, cancelled, PullRequestNews::Closed("it was closed".into()));
    owners.run(ANNA, step(cancelled, Move::Cancel));
    merge(&mut owners, cancelled);
    owners.entries
}

/// Returns a task whose result is in a pull request.
fn open(owners: &mut Owners, title: &str, result: &str) -> TaskId {
    let task = create(owners, Plan { project: "shop".into(), ..titled(title) });
    submit(owners, task, ["1", result], None);
    publish(owners, task, ["1", result]);
    task
}

fn merge(owners: &mut Owners, task: TaskId) {
    observe(owners, task, PullRequestNews::Merged(Some(commit("9"))));
    assert_eq!(load(owners, task).stage(), Stage::Done);
}
