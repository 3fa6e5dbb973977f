//! A log with profiles, their mentions, a task and its first review.

use nexus_domain::command::board::{Comment, Placement, Plan};
use nexus_domain::command::profiles::{FirstReview, Host, ProfileSettings, Verdict};
use nexus_domain::command::repos::{AddRepo, Report, Stored, Submission};
use nexus_domain::command::{
    BoardCommand, Category, ChatCommand, Client, Command, ConversationCommand, DueKind,
    ProfileCommand, RepoCommand, Room, SystemCommand,
};
use nexus_domain::{CommitId, Entry, Epoch, NodeId, RepoId, TaskId};

use super::{Call, base};

/// The number of commands about profiles.
pub(crate) const COMMANDS: usize = 12;

const ANNA: &str = "person:anna";
const ADA: &str = "claude:ada";
const NAME: &str = "critic";

/// Returns a number for each command.
pub(crate) fn number(command: &ProfileCommand) -> usize {
    match command {
        ProfileCommand::Add { .. } => 0,
        ProfileCommand::Set { .. } => 1,
        ProfileCommand::Trust { .. } => 2,
        ProfileCommand::Remove { .. } => 3,
        ProfileCommand::SetReviewer { .. } => 4,
        ProfileCommand::Admit { .. } => 5,
        ProfileCommand::Claim { .. } => 6,
        ProfileCommand::Answer { .. } => 7,
        ProfileCommand::Fail { .. } => 8,
        ProfileCommand::Reviewed { .. } => 9,
        ProfileCommand::AwaitPermission { .. } => 20_000,
        ProfileCommand::CountReview { .. } => 10,
        ProfileCommand::BeginReview { .. } => 11,
    }
}

/// Returns the log. All of its commands succeed.
pub(crate) fn log() -> Vec<Entry> {
    let mut calls = base::founding();
    let added = (12u64..).nth(calls.len()).unwrap();
    calls.extend([settings(added), mentions(), reviews()].concat());
    base::entries((12u64..).zip(calls), u64::MAX)
}

fn person(command: ProfileCommand) -> Call {
    (ANNA, Command::Profile(command))
}

fn node(command: ProfileCommand) -> Call {
    ("", Command::Profile(command))
}

/// Adds and changes a profile. `added` is the index of the first of these entries.
fn settings(added: u64) -> Vec<Call> {
    let plain =
        || Box::new(ProfileSettings { agent: "codex".into(), ..ProfileSettings::default() });
    let settings = Box::new(ProfileSettings {
        agent: "codex".into(),
        model: Some("small".into()),
        instructions: "Be brief.".into(),
        image: Some("localhost/tools".into()),
        is_read_only: true,
        host: Some(Host { node: NodeId(1), folder: "/shop".into() }),
        answers_agents: true,
    });
    vec![
        person(ProfileCommand::Add { name: NAME.into(), settings: plain() }),
        person(ProfileCommand::Trust { name: NAME.into(), revision: added }),
        person(ProfileCommand::Set { name: NAME.into(), revision: added, settings }),
        person(ProfileCommand::Add { name: "spare".into(), settings: plain() }),
        person(ProfileCommand::Remove { name: "spare".into() }),
    ]
}

fn mentions() -> Vec<Call> {
    let client = Client::Claude;
    let cwd = "/shop".into();
    let register = ConversationCommand::Register { client, cwd, incarnation: 7 };
    let mention = |by| {
        let room = Room::Global;
        let text = format!("@{NAME} look");
        (by, Command::Chat(ChatCommand::Send { room, text, category: Category::None }))
    };
    vec![
        (ADA, Command::Conversation(register)),
        mention(ADA),
        node(ProfileCommand::Admit { mention: 1 }),
        node(ProfileCommand::Claim { mention: 1, process: 70_000 }),
        node(ProfileCommand::Answer { mention: 1, text: "It is fine.".into() }),
        mention(ANNA),
        node(ProfileCommand::Fail { mention: 2, why: "codex is not installed".into() }),
        mention(ANNA),
        node(ProfileCommand::Claim { mention: 3, process: 70_000 }),
    ]
}

fn reviews() -> Vec<Call> {
    let commit = |digit: &str| digit.repeat(40);
    let add = AddRepo {
        repo: RepoId(commit("a")),
        name: "shop".into(),
        folder: "/shop".into(),
        branch: "main".into(),
        head: CommitId(commit("1")),
        agent: "codex".into(),
        max_agents: 3,
        ..AddRepo::default()
    };
    let plan = Plan {
        title: "Cart".into(),
        criteria: vec!["it sums".into()],
        project: "shop".into(),
        placement: Some(Placement { profile: Some(NAME.into()), ..Placement::default() }),
        ..Plan::default()
    };
    let plan = || (ANNA, Command::Board(BoardCommand::Create(Box::new(plan.clone()))));
    let submit = |task, epoch| {
        let result = Stored { commit: CommitId(commit("2")), copies: vec![NodeId(1)] };
        let submission =
            Submission { base: CommitId(commit("1")), result, ..Submission::default() };
        let report = Report::Submitted(Box::new(submission));
        ("", Command::Repo(RepoCommand::Report { task, epoch, tokens: None, millis: None, report }))
    };
    let review = |task, epoch, verdict| {
        let comment = Comment { text: "why?".into(), file: Some("cart.rs".into()), line: Some(3) };
        let review = FirstReview { verdict, text: "See this.".into(), comments: vec![comment] };
        node(ProfileCommand::Reviewed { task, epoch, review })
    };
    let kind = DueKind::AssignTasks;
    let id = "board".into();
    vec![
        (ANNA, Command::Repo(RepoCommand::Add(Box::new(add)))),
        person(ProfileCommand::SetReviewer {
            repo: RepoId(commit("a")),
            profile: Some(NAME.into()),
        }),
        plan(),
        plan(),
        plan(),
        ("", Command::System(SystemCommand::Fire { due: 0, kind, id, generation: 1 })),
        submit(TaskId(1), Epoch(1)),
        review(TaskId(1), Epoch(1), Verdict::ChangesRequested),
        submit(TaskId(1), Epoch(2)),
        review(TaskId(1), Epoch(2), Verdict::Passed),
        submit(TaskId(2), Epoch(1)),
        review(TaskId(2), Epoch(1), Verdict::Failed),
        submit(TaskId(3), Epoch(1)),
        node(ProfileCommand::BeginReview { task: TaskId(3) }),
        node(ProfileCommand::CountReview { task: TaskId(3), tokens: Some(700), millis: Some(9) }),
    ]
}
