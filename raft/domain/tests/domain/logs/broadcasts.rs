//! A log with a broadcast, the user's seat, and retention.

use nexus_domain::Entry;
use nexus_domain::command::meetings::{Approver, Mode, Opinion, Since};
use nexus_domain::command::retention::{Periods, RetentionCommand};
use nexus_domain::command::{
    Client, Command, ConversationCommand, DueKind, MailCommand, MeetingCommand, SystemCommand,
};

use super::{Call, base};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 5;

/// The index of the entry that starts the meeting.
const FIRST_INDEX: u64 = 36;
/// The meeting that this entry starts.
const PLAN: &str = "20231114221320-plan-0010";

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let register = |id| {
        let client = Client::Codex;
        let cwd = "/shop".into();
        (id, Command::Conversation(ConversationCommand::Register { client, cwd, incarnation: 1 }))
    };
    let begin = base::founding().into_iter().chain(["codex:1", "codex:2"].map(register));
    base::entries((12u64..).zip(begin).chain((FIRST_INDEX..).zip(calls())), u64::MAX)
}

fn calls() -> Vec<Call> {
    let draft = |text: &str| {
        let meeting = PLAN.into();
        let text = text.into();
        Command::Meeting(MeetingCommand::Draft { meeting, text, reminder_minutes: 0 })
    };
    let stance = |proposal, opinion| {
        let meeting = PLAN.into();
        let note = "why".into();
        Command::Meeting(MeetingCommand::Stance { meeting, proposal, opinion, note })
    };
    let mode = Mode::Active;
    let approver = Approver::Required;
    let since = Since::After(0);
    let join = MeetingCommand::JoinInSeat { meeting: PLAN.into(), mode, approver, since };
    let end = MeetingCommand::End { meeting: PLAN.into(), summary: String::new() };
    let text = "to all".into();
    let folder = "/shop".into();
    let periods =
        Periods { days: 7, meeting_days: 30, room_days: 1, vote_days: 2, revision_days: 3 };
    // The tick of the entry that starts the cleanup.
    let due = (FIRST_INDEX + 9) * 10;
    let kind = DueKind::Retention;
    let id = "cleanup".into();
    vec![
        ("codex:1", Command::Meeting(MeetingCommand::StartInSeat { topic: "plan".into() })),
        ("codex:2", draft("first")),
        ("codex:1", stance(2, Opinion::Endorse)),
        ("person:anna", Command::Meeting(join)),
        ("codex:2", draft("second")),
        ("person:anna", stance(6, Opinion::Object)),
        ("person:anna", Command::Meeting(end)),
        ("codex:1", Command::Mail(MailCommand::Broadcast { text, folder, expects_reply: true })),
        ("person:anna", Command::Retention(RetentionCommand::Set(periods))),
        ("person:anna", Command::Retention(RetentionCommand::CleanUp)),
        ("", Command::System(SystemCommand::Fire { due, kind, id, generation: 1 })),
    ]
}
