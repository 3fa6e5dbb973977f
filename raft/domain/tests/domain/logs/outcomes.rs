//! A log in which a task's turns end in each outcome and get follow-ups.

use nexus_domain::command::board::{Evidence, Plan};
use nexus_domain::command::repos::{AddRepo, RepoCommand, Report, Stored, Submission};
use nexus_domain::command::{BoardCommand, Command, DueKind, SystemCommand};
use nexus_domain::tasks::{Outcome, Remarks};
use nexus_domain::{CommitId, Entry, Epoch, NodeId, RepoId, TaskId};

use super::{Call, base};

const ANNA: &str = "person:anna";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let outcomes = [Outcome::Answer, Outcome::Question, Outcome::GaveUp, Outcome::Result];
    let turns = (1..).zip(outcomes).flat_map(turn);
    let calls = base::founding().into_iter().chain(start()).chain(turns);
    base::entries((14u64..).zip(calls), u64::MAX)
}

fn start() -> [Call; 3] {
    let add = AddRepo {
        repo: RepoId("a".repeat(40)),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: CommitId("1".repeat(40)),
        agent: "codex".into(),
        max_agents: 1,
        ..AddRepo::default()
    };
    let criteria = vec!["it sums".into()];
    let project = "shop".into();
    let plan = Plan { title: "Cart".into(), criteria, project, ..Plan::default() };
    let kind = DueKind::AssignTasks;
    let id = "board".into();
    [
        (ANNA, Command::Repo(RepoCommand::Add(Box::new(add)))),
        (ANNA, Command::Board(BoardCommand::Create(Box::new(plan)))),
        ("", Command::System(SystemCommand::Fire { kind, id, generation: 1, due: 0 })),
    ]
}

fn turn((epoch, outcome): (u64, Outcome)) -> [Call; 2] {
    let warnings = vec!["A test is gone.".into()];
    let refused_hosts = vec!["example.com".into()];
    let submission = Submission {
        base: CommitId("1".repeat(40)),
        result: Stored { commit: CommitId("2".repeat(40)), copies: vec![NodeId(1)] },
        evidence: Evidence { output: "Gross or net?".into(), ..Evidence::default() },
        remarks: Some(Remarks { outcome, warnings, refused_hosts, ..Remarks::default() }),
        ..Submission::default()
    };
    [Report::Submitted(Box::new(submission)), Report::FollowedUp { text: "Net.".into() }].map(
        |report| {
            (
                "",
                Command::Repo(RepoCommand::Report {
                    task: TaskId(1),
                    epoch: Epoch(epoch),
                    tokens: None,
                    millis: None,
                    report,
                }),
            )
        },
    )
}
