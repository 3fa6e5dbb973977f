//! A log that is upgraded to state version 12 while it has instances and active meetings.

use nexus_domain::command::meetings::{Approver, Mode, Since};
use nexus_domain::command::{Category, Client, Command, ConversationCommand, SystemCommand};
use nexus_domain::{Entry, MeetingCommand};

use super::{Call, base, v4};

/// The meetings that entries 17, 18 and 21 start.
const OLD: &str = "20231114221320-old-000h";
const REOPENED: &str = "20231114221320-reopened-000i";
const NEW: &str = "20231114221320-new-000l";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let upgrades = (5..=11).map(upgrade);
    let calls = v4::begin(12).into_iter().chain(upgrades).chain(calls());
    base::entries((2u64..).zip(calls), u64::MAX)
}

fn upgrade(to: u32) -> Call {
    ("", Command::System(SystemCommand::Upgrade { to }))
}

fn calls() -> Vec<Call> {
    let register = |client| {
        let cwd = String::new();
        Command::Conversation(ConversationCommand::Register { client, cwd, incarnation: 1 })
    };
    let start = |topic: &str| Command::Meeting(MeetingCommand::Start { topic: topic.into() });
    let join = |meeting: &str| {
        let mode = Mode::Async;
        let approver = Approver::Optional;
        let since = Since::Latest;
        Command::Meeting(MeetingCommand::Join { meeting: meeting.into(), mode, approver, since })
    };
    let post =
        || Command::Meeting(MeetingCommand::Post { text: "here".into(), category: Category::None });
    let end = MeetingCommand::End { meeting: REOPENED.into(), summary: String::new() };
    vec![
        ("mcp-old", register(Client::Instance)),
        ("codex:2", register(Client::Codex)),
        ("mcp-old", start("old")),
        ("codex:2", start("reopened")),
        upgrade(12),
        ("mcp-new", register(Client::Instance)),
        ("mcp-new", start("new")),
        ("mcp-new", join(OLD)),
        ("codex:2", join(NEW)),
        ("codex:2", Command::Meeting(end)),
        ("codex:2", Command::Meeting(MeetingCommand::Reopen { meeting: REOPENED.into() })),
        ("codex:2", Command::Meeting(MeetingCommand::Leave { meeting: NEW.into() })),
        ("mcp-old", post()),
        ("mcp-new", post()),
        ("codex:2", post()),
    ]
}
