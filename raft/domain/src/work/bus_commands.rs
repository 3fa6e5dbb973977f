//! The commands of the bus, through which its agents also move tasks. `conversation/bus.rs` has the
//! rows.

use alloc::format;
use alloc::string::String;

use nexus_ids::{CallerId as _, Epoch, TaskId};

use crate::conversation::bus::tables::{BROADCAST_ORDER, BROADCASTS, BUS_AGENTS};
use crate::conversation::bus::{Agent, ROOMS_MAX, agent, rooms_of};
use crate::conversation::conversations::tables::{CALLERS, NAMES};
use crate::conversation::mail::{self, Subject};
use crate::conversation::meetings::tables::{MEETING_MEMBERS, NEWS_INDEX};
use crate::conversation::{chat, conversations, decisions, meetings, reminders, rooms, tokens};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::{names, tally};
use crate::protocol::command::board::Move;
use crate::protocol::command::bus::{BusAction, ReadPositions};
use crate::protocol::command::meetings::Mode;
use crate::protocol::command::{
    BoardCommand, BusCommand, Category, Change, ConversationCommand, MailCommand, MeetingCommand,
    Room, RoomCommand, Status,
};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};
use crate::work::tasks::{self, Stage};

/// The maximum number of agents, since all of them are in one room. Further agents are refused.
pub(crate) const AGENTS_MAX: usize = limits::MEETING_MEMBERS_MAX;
/// The maximum length of a card, since all cards are listed at once.
const CARD_CHARS_MAX: usize = 8_000;
/// The maximum length of a URL or an envelope id.
const LINE_CHARS_MAX: usize = 300;
/// The number of envelope ids remembered per agent for deduplication. A retry arrives long before
/// this many others.
const SENT_MAX: usize = 128;
/// The number of broadcasts that keep their envelopes. Older ones keep only their text.
const BROADCASTS_MAX: u64 = 4_096;

pub(crate) fn run(context: &mut Context<'_>, command: &BusCommand) -> Result<Reply, CommandError> {
    match command {
        BusCommand::Register { name, url, card } => register(context, name, url, card.as_deref()),
        BusCommand::Unregister { is_evicted } => unregister(context, *is_evicted),
        BusCommand::Open { room, channel } => open(context, room, channel),
        BusCommand::Close(room) => close(context, room),
        BusCommand::Send { id, hash, action } => send(context, id, *hash, action),
        BusCommand::Acknowledge(marks) => acknowledge(context, marks),
    }
}

/// Returns the caller's row of the directory, or the refusal.
fn own_agent(context: &Context<'_>) -> Result<Agent, CommandError> {
    let what = "caller: is not on the bus; register it first";
    Ok(agent(context.state, &context.caller()?.id)?.ok_or_else(|| Rejection::forbidden(what))?)
}

fn register(
    context: &mut Context<'_>,
    name: &str,
    url: &str,
    card: Option<&str>,
) -> Result<Reply, CommandError> {
    let id = &context.caller()?.id;
    if !id.caller_kind().is_bus() {
        return Err(Rejection::invalid("caller", "must begin with bus:").into());
    }
    texts::check_length("url", url, LINE_CHARS_MAX)?;
    texts::check_length("card", card.unwrap_or_default(), CARD_CHARS_MAX)?;
    let before = agent(context.state, id)?;
    if before.is_none()
        && BUS_AGENTS.count(context.state, BUS_AGENTS.all(), AGENTS_MAX)? >= AGENTS_MAX
    {
        return Err(Rejection::full("agents: the bus has 200, which is the limit; stop one").into());
    }
    let is_taken = |name: &str| {
        let is_held = NAMES.get(context.state, name)?.is_some_and(|it| it != *id);
        Ok(is_held || tokens::withholds_name(context.state, name, id)?)
    };
    let name = names::free(name, name, '#', limits::NAME_CHARS_MAX, is_taken)?;
    conversations::run(
        context,
        &ConversationCommand::SetProfile { name, note: None, title: None },
    )?;
    let after =
        Agent { url: url.into(), card: card.map(String::from), ..before.unwrap_or_default() };
    BUS_AGENTS.put(context.state, id, &after)?;
    set_status(context, Status::Listening)
}

fn unregister(context: &mut Context<'_>, is_evicted: bool) -> Result<Reply, CommandError> {
    own_agent(context)?;
    let id = &context.caller()?.id;
    for meeting in rooms_of(context.state, id)? {
        // Leaving changes the caller's row.
        let row = CALLERS.require(context.state, id)?;
        let state = &mut *context.state;
        let events = &mut *context.events;
        let context = &mut Context { state, events, caller: Some(&row), ..*context };
        meetings::run(context, &MeetingCommand::Leave { meeting })?;
    }
    BUS_AGENTS.delete(context.state, id)?;
    if is_evicted {
        tally::count(context.state, "bus_evicted")?;
    }
    set_status(context, Status::Offline)
}

fn set_status(context: &mut Context<'_>, status: Status) -> Result<Reply, CommandError> {
    let change = Change { id: context.caller()?.id.clone(), status, title: String::new() };
    conversations::run(context, &ConversationCommand::Transition { changes: [change].into() })
}

fn open(context: &mut Context<'_>, room: &str, channel: &str) -> Result<Reply, CommandError> {
    let id = &context.caller()?.id;
    if !id.caller_kind().is_bus() {
        return rooms::open(context, room, channel).map(|()| Reply::Done);
    }
    own_agent(context)?;
    let joined = rooms_of(context.state, id)?;
    if joined.len() >= ROOMS_MAX && !joined.iter().any(|other| other == room) {
        return Err(
            Rejection::full("channel: an agent can join at most 64; leave one first").into()
        );
    }
    let name = room.into();
    let topic = channel.into();
    rooms::run(context, &RoomCommand::Enter { name, topic, mode: Mode::Active })
}

fn close(context: &mut Context<'_>, room: &str) -> Result<Reply, CommandError> {
    if !rooms::is_named(room) {
        return Err(Rejection::invalid("channel", "must be a named room").into());
    }
    meetings::end(context, room, "")?;
    for member in rooms::members(context.state, room)?.iter().filter(|id| id.caller_kind().is_bus())
    {
        MEETING_MEMBERS.delete(context.state, (room, member))?;
        NEWS_INDEX.delete_if_present(context.state, (member, room))?;
    }
    Ok(Reply::Done)
}

fn send(
    context: &mut Context<'_>,
    id: &str,
    hash: u64,
    action: &BusAction,
) -> Result<Reply, CommandError> {
    let mut agent = own_agent(context)?;
    let caller = &context.caller()?.id;
    texts::check_length("id", id, LINE_CHARS_MAX)?;
    if let Some((.., reply)) = agent.sent.iter().find(|it| it.0 == id && it.1 == hash) {
        return Ok(reply.clone());
    }
    let reply = match action {
        BusAction::Say { room, text, envelope } => post(context, room, text, envelope.as_deref())?,
        BusAction::Mail(command) => mail::run(context, command)?,
        BusAction::Move { task, epoch, text, what } => {
            move_task(context, *task, *epoch, text, what)?
        }
        BusAction::Decide(command) => decisions::run(context, command)?,
        BusAction::Remind(command) => reminders::run(context, command)?,
        BusAction::Answer(envelope) => {
            mail::notify(context, caller, &Subject::Envelope, envelope, true)?;
            Reply::Done
        }
    };
    if matches!(reply, Reply::Held { .. }) {
        return Ok(reply);
    }
    if !matches!(action, BusAction::Say { envelope: Some(_), .. }) {
        tally::count(context.state, "bus_relays")?;
    }
    if !id.is_empty() {
        agent.sent.push((id.into(), hash, reply.clone()));
        agent.sent.drain(..agent.sent.len().saturating_sub(SENT_MAX));
        BUS_AGENTS.put(context.state, caller, &agent)?;
    }
    Ok(reply)
}

fn post(
    context: &mut Context<'_>,
    room: &Room,
    text: &str,
    envelope: Option<&str>,
) -> Result<Reply, CommandError> {
    texts::check_length("envelope", envelope.unwrap_or_default(), limits::TEXT_CHARS_MAX)?;
    let id = match chat::send(context, room, text, Category::Chat)? {
        Ok(id) => id,
        Err(held) => return Ok(held),
    };
    if let Some(envelope) = envelope {
        let count = tally::count(context.state, "bus_broadcasts")?;
        let slot = count.checked_rem(BROADCASTS_MAX).unwrap_or_default();
        if let Some((at, id, room)) = BROADCAST_ORDER.get(context.state, slot)? {
            BROADCASTS.delete(context.state, (at, id, &room))?;
        }
        let at = context.now.at;
        let room = rooms::id_of(room);
        BROADCAST_ORDER.put(context.state, slot, &(at, id, room.into()))?;
        BROADCASTS.put(context.state, (at, id, room), &envelope.into())?;
    }
    Ok(Reply::Posted { id })
}

fn move_task(
    context: &mut Context<'_>,
    task: TaskId,
    epoch: Option<Epoch>,
    text: &str,
    what: &Move,
) -> Result<Reply, CommandError> {
    let command =
        BoardCommand::Move { task, epoch, text: text.into(), what: what.clone(), revision: None };
    let reply = tasks::run_board(context, &command)?;
    if let (Move::Submit(_), Reply::Moved { stage: Stage::InProgress, epoch }) = (what, &reply) {
        // An agent does not read the reply to its response, and works only on request.
        let to = &context.caller()?.id;
        let text = format!("Task {task} needs evidence.");
        mail::notify(context, to, &Subject::Work(task, *epoch), &text, true)?;
    }
    Ok(reply)
}

/// Moves cursors forward only, so a repetition changes nothing.
fn acknowledge(context: &mut Context<'_>, marks: &ReadPositions) -> Result<Reply, CommandError> {
    own_agent(context)?;
    let reader = context.caller()?;
    let count =
        marks.mail.saturating_sub(mail::next(context.state, &reader.id, 1, None)?.again.after);
    if count > 0 {
        mail::run(
            context,
            &MailCommand::Take {
                limit: u32::try_from(count).unwrap_or(u32::MAX),
                confirmation: None,
                is_late: None,
            },
        )?;
        mail::mark_arrived(context, reader)?;
    }
    for (room, upto) in marks.rooms.iter().take(ROOMS_MAX) {
        let room = Room::Meeting(room.clone());
        let upto = chat::last_id(context.state, &room)?.min(*upto);
        if chat::cursor(context.state, &room, &reader.id)?.is_some_and(|it| it.taken < upto) {
            chat::move_reader(context.state, &room, reader, upto)?;
        }
    }
    Ok(Reply::Done)
}
