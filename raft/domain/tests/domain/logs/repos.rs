//! A log with a repository, and two tasks on their way through its merge queue. A
//! second log has the commands that came with version 10.

use nexus_domain::command::board::{Evidence, Move, Placement, Plan};
use nexus_domain::command::landing::{Batch, Candidate, Verdict};
use nexus_domain::command::presence::{NodeChange, NodeState};
use nexus_domain::command::repos::{
    AddRepo, Check, Checkpoint, LandMode, Pause, RepoSettings, Report, Stored, Submission,
    WorkerProblem,
};
use nexus_domain::command::{
    BoardCommand, Client, Command, ConversationCommand, DueKind, RepoCommand, SystemCommand,
};
use nexus_domain::rejection::EntityKind;
use nexus_domain::tasks::Stage;
use nexus_domain::{CommitId, Entry, Epoch, NodeId, Rejection, Reply, RepoId, TaskId};

use super::{Call, base};

/// The number of repository commands, counting each `Report` and `Landing`.
pub(crate) const COMMANDS: usize = 35;

const ANNA: &str = "person:anna";

/// Returns a number for each command.
pub(crate) fn number(command: &RepoCommand) -> usize {
    match command {
        RepoCommand::Add(_) => 0,
        RepoCommand::Remove { .. } => 1,
        RepoCommand::SetAgents { .. } => 3,
        RepoCommand::MoveHead { .. } => 4,
        RepoCommand::PushResult { .. } => 5,
        RepoCommand::SetOrigin { .. } => 6,
        RepoCommand::Rescued { .. } => 7,
        RepoCommand::Pause(_) => 8,
        RepoCommand::Unpause { .. } => 9,
        RepoCommand::SetProblem { .. } => 21,
        RepoCommand::Follow(_) => 24,
        RepoCommand::SetStuck { .. } => 25,
        RepoCommand::DropRescued { .. } => 26,
        RepoCommand::PullRequest { .. } => 27,
        RepoCommand::Revert { .. } => 28,
        RepoCommand::Purge { .. } => 29,
        RepoCommand::KeepCopy { .. } => 30,
        RepoCommand::ReportOrigin { .. } => 30_000,
        RepoCommand::ChooseOrigin { .. } => 30_001,
        RepoCommand::RenameTarget { .. } => 30_100,
        RepoCommand::ReportProject { .. } => 30_101,
        RepoCommand::KeepText(_) => 30_400,
        RepoCommand::Report { report, .. } => match report {
            Report::Prepared { .. } => 10,
            Report::Checkpoint(_) => 11,
            Report::Submitted(_) => 12,
            Report::NotCommitted { .. } => 13,
            Report::Blocked { .. } => 14,
            Report::Interrupted { .. } => 15,
            Report::NeedsPerson { .. } => 16,
            Report::Checked { .. } => 22,
            Report::FollowedUp { .. } => 23,
            Report::Passed(_) => 31,
            Report::Decided { .. } => 32,
            Report::Publishing { .. } => 33,
            Report::AwaitsAnswer { .. } => 30_002,
        },
    }
}

/// Returns the replies that came with repositories.
pub(crate) fn replies() -> [Reply; 1] {
    [Reply::Moved { stage: Stage::Merging, epoch: Epoch(300) }]
}

/// Returns the refusals that came with repositories.
pub(crate) fn refusals() -> [Rejection; 1] {
    [Rejection::NotFound { id: "x".into(), thing: Some(EntityKind::Repository) }]
}

/// Returns the log. All of its commands succeed.
pub(crate) fn log() -> Vec<Entry> {
    let calls = [base::founding(), holders(), by_machine(), by_hand()];
    base::entries((10u64..).zip(calls.concat()), u64::MAX)
}

/// Returns the log of state version 10. All of its commands succeed.
pub(crate) fn checks_log() -> Vec<Entry> {
    let problem = Some(WorkerProblem { why: "not installed".into(), agent: Some("codex".into()) });
    let mut calls = base::founding();
    calls.push(add(LandMode::Merge));
    calls.push(node(RepoCommand::SetProblem { repo: RepoId(commit("a").0), problem }));
    let push = RepoCommand::PushResult {
        task: TaskId(1),
        from: None,
        base: commit("1"),
        result: stored("2"),
        token: None,
    };
    let submit = || step(ANNA, TaskId(1), Move::Submit(Evidence::default()));
    let checked =
        |epoch, code| report(TaskId(1), epoch, Report::Checked { check: Some(check("2", code)) });
    calls.extend([
        plan(Plan { project: "shop".into(), ..Plan::default() }),
        step(ANNA, TaskId(1), Move::Claim),
        node(push),
        submit(),
        checked(Epoch(1), 1),
        submit(),
        checked(Epoch(2), 0),
        step(ANNA, TaskId(1), Move::Assign { owner: Some(ANNA.into()), tokens_max: None }),
        submit(),
    ]);
    base::entries((11u64..).zip(calls), u64::MAX)
}

fn commit(digit: &str) -> CommitId {
    CommitId(digit.repeat(40))
}

pub(super) fn stored(digit: &str) -> Stored {
    Stored { commit: commit(digit), copies: vec![NodeId(1)] }
}

fn check(digit: &str, exit_code: i32) -> Check {
    let command = "make test".into();
    let output = "2 tests".into();
    let exit_code = Some(exit_code);
    Check { command, commit: commit(digit), exit_code, output, millis: 70_000, ..Check::default() }
}

pub(super) fn add(land: LandMode) -> Call {
    let setup = Some("make".into());
    let check = Some("make test".into());
    let add = AddRepo {
        repo: RepoId(commit("a").0),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: commit("1"),
        settings: Some(RepoSettings {
            setup,
            check,
            check_timeout_seconds: Some(300),
            land,
            ..RepoSettings::default()
        }),
        agent: "codex".into(),
        other_agents: vec!["opencode".into()],
        max_agents: 2,
        skips_approvals: true,
        container: None,
    };
    (ANNA, Command::Repo(RepoCommand::Add(Box::new(add))))
}

fn node(command: RepoCommand) -> Call {
    ("", Command::Repo(command))
}

pub(super) fn report(task: TaskId, epoch: Epoch, report: Report) -> Call {
    node(RepoCommand::Report { task, epoch, tokens: Some(70), millis: None, report })
}

fn step(by: &'static str, task: TaskId, what: Move) -> Call {
    (
        by,
        Command::Board(BoardCommand::Move {
            task,
            epoch: None,
            text: "checked".into(),
            what,
            revision: None,
        }),
    )
}

fn plan(plan: Plan) -> Call {
    let plan = Plan { title: "Cart".into(), criteria: vec!["it sums".into()], ..plan };
    (ANNA, Command::Board(BoardCommand::Create(Box::new(plan))))
}

fn fire(kind: DueKind, id: &str, generation: u64) -> Call {
    ("", Command::System(SystemCommand::Fire { due: 0, kind, id: id.into(), generation }))
}

fn node_state(state: NodeState) -> Call {
    let changes = vec![NodeChange { node: NodeId(1), state }];
    ("", Command::Conversation(ConversationCommand::Nodes { changes }))
}

fn holders() -> Vec<Call> {
    let repo = || commit("a");
    let pause = |agent: &str| {
        node(RepoCommand::Pause(Pause { agent: agent.into(), until: 70_000, why: "limit".into() }))
    };
    let problem = Some("origin was rewritten".into());
    vec![
        add(LandMode::Branch),
        add(LandMode::Push),
        add(LandMode::Merge),
        (ANNA, Command::Repo(RepoCommand::Remove { repo: RepoId(repo().0) })),
        add(LandMode::Merge),
        node(RepoCommand::SetAgents {
            repo: RepoId(repo().0),
            other_agents: vec!["claude".into()],
        }),
        node(RepoCommand::MoveHead { repo: RepoId(repo().0), from: commit("1"), to: stored("2") }),
        node(RepoCommand::SetOrigin { repo: RepoId(repo().0), tip: Some(commit("2")), problem }),
        pause("codex"),
        pause("claude"),
        node(RepoCommand::Unpause { agent: "claude".into() }),
    ]
}

fn by_machine() -> Vec<Call> {
    let agent = Some("claude".into());
    let model = Some("small".into());
    let machine = Some("alpha".into());
    let placement = Placement { agent, model, machine, profile: None, needs: None };
    let submitted = |epoch, digit, exit_code| {
        let evidence = Evidence { files: vec!["cart.rs".into()], ..Evidence::default() };
        let base = commit("2");
        let result = stored(digit);
        let check = Some(check(digit, exit_code));
        let submission = Submission {
            base,
            result,
            check,
            text: "Here.".into(),
            evidence,
            ..Submission::default()
        };
        report(TaskId(1), epoch, Report::Submitted(Box::new(submission)))
    };
    let notes = vec!["a submodule is missing".into()];
    let changed = vec!["cart.rs".into()];
    let checkpoint = Checkpoint { files: stored("3"), session: Some(commit("e")), changed };
    let branch = "rescued/1-alpha-4444444".into();
    let candidates = vec![Candidate { task: TaskId(1), result: commit("8"), commit: commit("9") }];
    let batch =
        Batch { onto: commit("2"), candidates, tip: stored("9"), check: Some(check("9", 0)) };
    vec![
        plan(Plan { project: "shop".into(), placement: Some(placement), ..Plan::default() }),
        fire(DueKind::AssignTasks, "board", 1),
        report(
            TaskId(1),
            Epoch(1),
            Report::Prepared { repo: RepoId(commit("a").0), base: stored("2"), notes },
        ),
        report(TaskId(1), Epoch(1), Report::Checkpoint(checkpoint)),
        report(TaskId(1), Epoch(1), Report::Blocked { why: Some("index.lock is held".into()) }),
        node_state(NodeState::Asleep),
        fire(DueKind::Failover, "repos", 1),
        node_state(NodeState::Up),
        fire(DueKind::AssignTasks, "board", 0),
        node(RepoCommand::Rescued { task: TaskId(1), branch, commit: stored("4") }),
        report(TaskId(1), Epoch(2), Report::NotCommitted { why: "a merge is unfinished".into() }),
        submitted(Epoch(3), "5", 1),
        submitted(Epoch(4), "6", 0),
        step(ANNA, TaskId(1), Move::Accept),
        report(
            TaskId(1),
            Epoch(5),
            decided(TaskId(1), "6", Verdict::Conflict(vec!["cart.rs".into()])),
        ),
        submitted(Epoch(6), "7", 0),
        step(ANNA, TaskId(1), Move::Accept),
        report(TaskId(1), Epoch(7), decided(TaskId(1), "7", Verdict::Failed(check("f", 2)))),
        submitted(Epoch(8), "8", 0),
        step(ANNA, TaskId(1), Move::Accept),
        report(TaskId(1), Epoch(9), Report::Interrupted { why: "the disk is full".into() }),
        report(TaskId(1), Epoch(10), Report::Passed(Box::new(batch))),
    ]
}

fn decided(task: TaskId, result: &str, verdict: Verdict) -> Report {
    Report::Decided { task, result: commit(result), onto: commit("2"), verdict: Box::new(verdict) }
}

fn by_hand() -> Vec<Call> {
    let ben = "person:ben";
    let client = Client::Other;
    let cwd = String::new();
    let register = ConversationCommand::Register { client, cwd, incarnation: 7 };
    let accepted = |task| {
        let base = commit("9");
        let result = stored("c");
        let push = RepoCommand::PushResult { task, from: None, base, result, token: None };
        [
            plan(Plan { needs: vec![TaskId(1)], owner: Some(ben.into()), ..Plan::default() }),
            node(push),
            step(ben, task, Move::Submit(Evidence::default())),
            step(ANNA, task, Move::Accept),
        ]
    };
    let url = "https://example.org/pull/1".into();
    let branch = "nexus/task-2".into();
    let proposed = Verdict::Proposed { url, number: 1, branch, tip: stored("c"), check: None };
    let mut calls = vec![(ben, Command::Conversation(register)), add(LandMode::PullRequest)];
    calls.extend((2..=4).map(TaskId).flat_map(accepted));
    calls.push(report(TaskId(2), Epoch(2), decided(TaskId(2), "c", proposed)));
    calls.push(report(
        TaskId(3),
        Epoch(2),
        Report::NeedsPerson { why: "gh is not signed in".into() },
    ));
    calls
}
