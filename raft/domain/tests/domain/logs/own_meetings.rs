//! A log with instances, and posts that name no meeting.

use nexus_domain::command::meetings::{Approver, Mode, Since};
use nexus_domain::command::{Category, Client, Command, ConversationCommand};
use nexus_domain::{Entry, MeetingCommand};

use super::{Call, base};

/// The meetings that entries 18, 19 and 21 start.
const OLD: &str = "20231114221320-old-000i";
const REOPENED: &str = "20231114221320-reopened-000j";
const NEW: &str = "20231114221320-new-000l";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let calls = base::founding().into_iter().chain(calls());
    base::entries((13u64..).zip(calls), u64::MAX)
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
