//! A log with a follow-up in the worktree of an offer.

use nexus_domain::command::board::{Move, Offer, Plan};
use nexus_domain::command::repos::{Report, Stored, Submission};
use nexus_domain::command::{BoardCommand, Command, RepoCommand};
use nexus_domain::tasks::Stage;
use nexus_domain::{Entry, TaskId};

use super::owners::{ALPHA, ANNA, BETA, Owners, commit, repo, step};
use super::plans::{create, fire_timers, load, titled};

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let (mut owners, task) = in_review();
    owners.run(ALPHA, follow_up(&owners, task));
    submit(&mut owners, task, "3");
    owners.run(ANNA, step(task, Move::Accept));
    owners.entries
}

fn in_review() -> (Owners, TaskId) {
    let mut owners = Owners::start();
    let project = String::from("bank");
    let folder = String::from("/bank");
    let offer = Offer {
        project: project.clone(),
        folder: folder.clone(),
        agent: "codex".into(),
        max_agents: 1,
        ..Offer::default()
    };
    owners.run(ANNA, Command::Board(BoardCommand::Offer(offer)));
    let attach = RepoCommand::Attach { repo: repo(), name: project.clone(), folder };
    owners.run(ALPHA, Command::Repo(attach));
    let task = create(&mut owners, Plan { project, ..titled("Add interest") });
    fire_timers(&mut owners);
    let prepared = Report::Prepared { repo: repo(), base: here("1"), notes: Vec::new() };
    owners.run(ALPHA, owners.report(task, prepared));
    submit(&mut owners, task, "2");
    (owners, task)
}

fn here(digit: &str) -> Stored {
    Stored { commit: commit(digit), copies: vec![ALPHA.0] }
}

fn submit(owners: &mut Owners, task: TaskId, digit: &str) {
    let submission = Submission { base: commit("1"), result: here(digit), ..Submission::default() };
    owners.run(ALPHA, owners.report(task, Report::Submitted(Box::new(submission))));
    assert_eq!(load(owners, task).stage(), Stage::Review);
}

fn follow_up(owners: &Owners, task: TaskId) -> Command {
    owners.report(task, Report::FollowedUp { text: "anna@alpha changed files".into() })
}

#[test]
fn only_the_worker_of_an_offer_reports_a_follow_up() {
    let (mut owners, task) = in_review();
    owners.refuse(BETA, follow_up(&owners, task), "not on this machine");
    owners.run(ALPHA, follow_up(&owners, task));
    assert_eq!(load(&owners, task).stage(), Stage::InProgress);
}
