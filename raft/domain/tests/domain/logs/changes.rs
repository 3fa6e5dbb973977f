//! A log with a push, a revert, a purge, a pull request, and tasks that are held.

use nexus_domain::command::board::{Move, Plan};
use nexus_domain::command::landing::{
    Batch, Candidate, Change, ChangePlan, Follow, PullRequestNews, Verdict,
};
use nexus_domain::command::repos::{
    AddRepo, Check, LandMode, RepoCommand, RepoSettings, Report, Stored, Submission, TextPart,
};
use nexus_domain::command::{BoardCommand, Command, DueKind, SystemCommand};
use nexus_domain::{CommitId, Entry, Epoch, NodeId, RepoId, TaskId};

use super::{Call, base};

const ANNA: &str = "person:anna";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let calls = base::founding().into_iter().chain(pushed()).chain(proposed());
    base::entries((16u64..).zip(calls), u64::MAX)
}

fn pushed() -> Vec<Call> {
    let candidates = vec![Candidate { task: TaskId(1), result: commit("2"), commit: commit("3") }];
    let batch = Batch { onto: commit("1"), candidates, tip: stored("3"), check: None };
    let follow = Follow {
        repo: repo(),
        branch: "main".into(),
        from: Some(commit("1")),
        to: stored("3"),
        origin_tip: Some(commit("3")),
        accepted: vec![commit("3")],
        lost: vec![commit("4")],
        rescue: Some("origin was rewritten".into()),
        dropped: None,
        pushed: None,
    };
    let release = Follow { branch: "release".into(), from: None, ..follow.clone() };
    let task = TaskId(1);
    let base = commit("3");
    let result = stored("2");
    let kind = DueKind::AssignTasks;
    let id = "board".into();
    vec![
        add(LandMode::Push),
        plan(),
        plan(),
        plan(),
        plan(),
        ("", Command::System(SystemCommand::Fire { kind, id, generation: 1, due: 0 })),
        submit(1, 1),
        accept(1),
        report(1, 2, Report::Passed(Box::new(batch))),
        by_node(RepoCommand::Follow(Box::new(follow))),
        by_node(RepoCommand::Follow(Box::new(release))),
        (ANNA, Command::Repo(RepoCommand::Revert { task, base, result, change: change() })),
        decide(5, 1, Verdict::Refused("main is protected".into())),
        by_node(RepoCommand::KeepText(TextPart {
            task: TaskId(5),
            id: 300,
            position: 1,
            text: "the middle".into(),
        })),
        (ANNA, Command::Repo(RepoCommand::Purge { task: TaskId(5) })),
        by_node(RepoCommand::KeepCopy { repo: repo() }),
        by_node(RepoCommand::DropRescued { repo: repo(), branch: "rescued/head-0000000".into() }),
    ]
}

fn proposed() -> Vec<Call> {
    let url = "https://example.org/pull/7".into();
    let branch = "nexus/task-2".into();
    let news = |news| by_node(RepoCommand::PullRequest { task: TaskId(2), number: 7, news });
    let red = Check { exit_code: Some(1), flake: None, red_base: Some(commit("3")), ..check() };
    let problem = Some("the login has expired".into());
    vec![
        add(LandMode::PullRequest),
        submit(2, 1),
        accept(2),
        decide(2, 2, Verdict::Proposed { url, number: 7, branch, tip: stored("5"), check: None }),
        news(PullRequestNews::Closed("it was closed".into())),
        news(PullRequestNews::Open(Some("it conflicts".into()))),
        news(PullRequestNews::Feedback { text: "CI failed.".into(), keys: vec!["run-1".into()] }),
        news(PullRequestNews::Merged(Some(commit("6")))),
        submit(3, 1),
        accept(3),
        decide(3, 2, Verdict::Conflict(vec!["cart.rs".into()])),
        submit(4, 1),
        accept(4),
        decide(4, 2, Verdict::Conflict(vec!["cart.rs".into()])),
        submit(3, 3),
        decide(3, 4, Verdict::Failed(red.clone())),
        submit(3, 5),
        decide(3, 6, Verdict::Failed(red)),
        by_node(RepoCommand::SetStuck { repo: repo(), branch: None, problem }),
    ]
}

fn repo() -> RepoId {
    RepoId("a".repeat(40))
}

fn commit(digit: &str) -> CommitId {
    CommitId(digit.repeat(40))
}

fn stored(digit: &str) -> Stored {
    Stored { commit: commit(digit), copies: vec![NodeId(1)] }
}

fn change() -> Change {
    Change { id: "c0ffee".into(), message: "Add a cart".into() }
}

fn check() -> Check {
    let command = "make".into();
    let flake = Some("1 failed".into());
    Check { command, commit: commit("2"), exit_code: Some(0), flake, ..Check::default() }
}

fn by_node(command: RepoCommand) -> Call {
    ("", Command::Repo(command))
}

fn add(land: LandMode) -> Call {
    let caches = Some(vec!["target".into()]);
    let has_serial_checks = Some(true);
    let add = AddRepo {
        repo: repo(),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: commit("1"),
        settings: Some(RepoSettings { land, caches, has_serial_checks, ..RepoSettings::default() }),
        agent: "codex".into(),
        max_agents: 4,
        ..AddRepo::default()
    };
    (ANNA, Command::Repo(RepoCommand::Add(Box::new(add))))
}

fn plan() -> Call {
    let branch = Some("main".into());
    let issue = Some("https://example.org/issues/1".into());
    let change = Some(ChangePlan { branch, is_stacked: true, issue, reverts: None });
    let criteria = vec!["it sums".into()];
    let project = "shop".into();
    let plan = Plan { title: "Cart".into(), criteria, project, change, ..Plan::default() };
    (ANNA, Command::Board(BoardCommand::Create(Box::new(plan))))
}

fn report(task: u64, epoch: u64, report: Report) -> Call {
    by_node(RepoCommand::Report {
        task: TaskId(task),
        epoch: Epoch(epoch),
        tokens: None,
        millis: None,
        report,
    })
}

fn submit(task: u64, epoch: u64) -> Call {
    let base = commit("1");
    let result = stored("2");
    let check = Some(check());
    let change = Some(change());
    let submission = Submission { base, result, check, change, ..Submission::default() };
    report(task, epoch, Report::Submitted(Box::new(submission)))
}

fn accept(task: u64) -> Call {
    let task = TaskId(task);
    let text = String::new();
    (
        ANNA,
        Command::Board(BoardCommand::Move {
            task,
            epoch: None,
            text,
            what: Move::Accept,
            revision: None,
        }),
    )
}

fn decide(task: u64, epoch: u64, verdict: Verdict) -> Call {
    let result = commit("2");
    let onto = commit("3");
    let verdict = Box::new(verdict);
    report(task, epoch, Report::Decided { task: TaskId(task), result, onto, verdict })
}
