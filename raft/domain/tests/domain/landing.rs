//! Warnings about branches that stay on origin, and alerts about refused pushes.

use nexus_domain::command::board::Move;
use nexus_domain::command::landing::{PullRequestNews, Verdict};
use nexus_domain::command::repos::{LandMode, RepoSettings, Report};
use nexus_domain::command::{Command, RepoCommand};
use nexus_domain::reply::IdRange;
use nexus_domain::{Cause, Problem, TaskId, mail, repos, tasks};

use crate::logs::owners::{
    ALPHA, ANNA, BEN, BETA, Owners, Sender, commit, configure, step, stored,
};

const BRANCH: &str = "nexus/task-1";

fn queue(owners: &mut Owners) -> TaskId {
    let land = LandMode::PullRequest;
    owners.run(ANNA, configure(RepoSettings { land, ..RepoSettings::default() }));
    let task = owners.submit(ANNA, None);
    owners.run(ANNA, step(task, Move::Accept));
    task
}

fn start_push() -> (Owners, TaskId) {
    let mut owners = Owners::start();
    let task = queue(&mut owners);
    owners.refuse(BETA, owners.publishing(task, Some(BRANCH)), "does not merge it");
    owners.run(ALPHA, owners.publishing(task, Some(BRANCH)));
    (owners, task)
}

fn decide(owners: &mut Owners, task: TaskId, verdict: Verdict) {
    let result = commit("2");
    let onto = commit("1");
    let verdict = Box::new(verdict);
    owners.run(ALPHA, owners.report(task, Report::Decided { task, result, onto, verdict }));
}

fn warnings(owners: &Owners, (_, person): Sender) -> usize {
    let messages = mail::load(&owners.store, person, IdRange { after: 0, upto: 50 }, 50).unwrap();
    messages.iter().filter(|it| it.text.contains("--delete nexus/task-1`")).count()
}

#[test]
fn cancel_or_purge_after_the_push_began_names_the_branch() {
    let (start, task) = start_push();
    let purge = || Command::Repo(RepoCommand::Purge { task });
    for (sender, end, told) in [(BEN, step(task, Move::Cancel), [1, 1]), (ANNA, purge(), [1, 0])] {
        let mut owners = start.clone();
        // The announcement outlasts its merger.
        owners.run(ALPHA, owners.report(task, Report::Interrupted { why: "it crashed".into() }));
        owners.run(sender, end);
        assert_eq!([ANNA, BEN].map(|person| warnings(&owners, person)), told);
        owners.send(ALPHA, owners.publishing(task, Some(BRANCH))).unwrap_err();
        owners.run(ANNA, purge());
        assert!(tasks::steps(&owners.store, task).any(|it| it.unwrap().text.contains(BRANCH)));
    }
}

#[test]
fn recorded_or_refused_branch_gives_no_warning() {
    let (mut recorded, task) = start_push();
    let mut refused = recorded.clone();
    refused.run(ALPHA, refused.publishing(task, None));
    let url = "https://example.org/7".into();
    let branch = BRANCH.into();
    let tip = stored("3");
    decide(&mut recorded, task, Verdict::Proposed { url, number: 7, branch, tip, check: None });
    let news = PullRequestNews::Closed("it was closed".into());
    recorded.run(ALPHA, Command::Repo(RepoCommand::PullRequest { task, number: 7, news }));
    for mut owners in [recorded, refused] {
        owners.run(ANNA, step(task, Move::Cancel));
        assert_eq!(warnings(&owners, ANNA), 0);
    }
}

#[test]
fn switch_to_another_branch_names_the_first() {
    let (mut owners, task) = start_push();
    for (branch, count) in [(BRANCH, 0), ("nexus/task-1-2222222", 1)] {
        owners.run(ALPHA, owners.publishing(task, Some(branch)));
        assert_eq!(warnings(&owners, ANNA), count);
    }
}

#[test]
fn only_refusals_with_the_same_cause_share_an_alert() {
    let mut owners = Owners::start();
    for why in ["over quota by 12 kB", "no secrets", "over quota by 340 kB"] {
        let task = queue(&mut owners);
        let words = format!("origin refused the push to nexus/task-{task}: {why}");
        decide(&mut owners, task, Verdict::Refused(Problem::new(Cause::PushRefused, words)));
    }
    let alerts = repos::alerts(&owners.store).unwrap();
    let [alert] = alerts.as_slice() else { panic!("{alerts:?}") };
    assert!(alert.text.ends_with("`nexus task approve 1 3`"), "{alert:?}");
}
