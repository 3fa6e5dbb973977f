//! A log with a moderated meeting that decides, is reopened, and runs out of time.

use nexus_domain::command::meetings::{Invitees, Opinion, TurnAnswer};
use nexus_domain::command::profiles::{Host, ProfileSettings};
use nexus_domain::command::{
    Client, Command, ConversationCommand, DueKind, MeetingCommand, ProfileCommand, SystemCommand,
};
use nexus_domain::{Entry, NodeId};

use super::{Call, base};

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 3;

const ANNA: &str = "person:anna";
const CRITIC: &str = "profile:critic";
const AGENT: &str = "codex:1";
/// The meeting that entry 36 starts.
const PLAN: &str = "20231114221320-plan-0010";

/// Returns the log. All of its commands succeed.
pub(crate) fn log() -> Vec<Entry> {
    let client = Client::Codex;
    let cwd = "/data/task-worktrees/task-7-1/shop".into();
    let register = ConversationCommand::Register { client, cwd, incarnation: 1 };
    let host = Some(Host { node: NodeId(1), folder: "/shop".into() });
    let settings = Box::new(ProfileSettings { agent: "codex".into(), host, ..Default::default() });
    let add = ProfileCommand::Add { name: "critic".into(), settings };
    let members = [(AGENT, Command::Conversation(register)), (ANNA, Command::Profile(add))];
    let begin = base::founding().into_iter().chain(members);
    let reopen = (ANNA, Command::Meeting(MeetingCommand::Reopen { meeting: PLAN.into() }));
    let kind = DueKind::Agenda;
    let id = PLAN.into();
    let time_is_up = Command::System(SystemCommand::Fire { kind, id, generation: 1, due: 2_000 });
    let end = [(100, reopen), (200, ("", time_is_up))];
    base::entries((15u64..).zip(begin).chain((36..).zip(meeting())).chain(end), u64::MAX)
}

fn meeting() -> Vec<Call> {
    let invitees =
        Invitees { ids: vec![CRITIC.into(), AGENT.into()], may_start: true, folder: None };
    let topic = "plan".into();
    let question = "REST or RPC?".into();
    let start = MeetingCommand::Convene { topic, question, ticks: 1_000, invitees, in_seat: false };
    let turn = |member: &str, asked, answer| {
        let meeting = PLAN.into();
        let member = member.into();
        ("", Command::Meeting(MeetingCommand::TakeTurn { meeting, member, asked, answer }))
    };
    let meeting = PLAN.into();
    let invitees = Invitees::default();
    let removed = vec![AGENT.into()];
    let opinion = Opinion::Object;
    let note = "too slow".into();
    vec![
        (ANNA, Command::Meeting(start)),
        turn(CRITIC, 2, TurnAnswer::Started("codex:2".into())),
        turn(CRITIC, 2, TurnAnswer::Message("REST".into())),
        turn(AGENT, 2, TurnAnswer::Message("RPC".into())),
        turn(CRITIC, 5, TurnAnswer::Draft("Use REST.".into())),
        turn(AGENT, 6, TurnAnswer::Stance { proposal: 6, opinion, note }),
        turn(CRITIC, 8, TurnAnswer::Failed("its agent failed".into())),
        (ANNA, Command::Meeting(MeetingCommand::ChangeMembers { meeting, invitees, removed })),
    ]
}
