//! Open questions: who waits for whose answer, in direct messages, meetings and tasks.
//!
//! A message that asks opens a question. Its answer closes it, and wakes the asker;
//! `mail/answers.rs` decides which direct message is that answer. If none comes, the asker gets a
//! message from nexus instead: when the recipient has ignored a reminder, when it has ended, or at
//! a time limit. So every wait ends with a message.
//!
//! Each direct message that asks is a question of its own. In a room, one post answers all earlier
//! ones, so an asker has at most one open question to each member there.

mod marks;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::bus::tables::BUS_AGENTS;
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::mail::Subject;
use crate::conversation::pauses::LatestPause;
use crate::conversation::{assignments, mail, meetings, people};
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::{DueKind, Room, Status};
use crate::protocol::limits::questions as limits;
use crate::protocol::reply::Reply;
use crate::protocol::stages::Stage;
pub use marks::has_question_mark;

/// The open questions of each asker.
pub(crate) const QUESTIONS: Table<String, Vec<Question>> = Table::new(TableId::Questions);
/// The askers who wait for each recipient, each of them once.
pub(crate) const ASKERS: Table<String, Vec<String>> = Table::new(TableId::Askers);

/// The id of the timer that looks for ended recipients. Other timers have a `/` in theirs.
const ENDED_TIMER: &str = "ended";

/// A question without an answer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Question {
    /// The id of the agent, person or profile that waits.
    #[n(0)]
    pub asker: String,
    /// The id of the one that was asked.
    #[n(1)]
    pub recipient: String,
    /// The room; `None` for a direct message.
    #[n(2)]
    pub room: Option<Room>,
    /// The direct message's id, or the post's number.
    #[n(3)]
    pub message: u64,
    /// The tick at which the asker is told that no answer has come.
    #[n(4)]
    pub until_tick: u64,
}

impl Question {
    /// Returns its timer, which it shares with those that the same two have asked in the same tick.
    pub(crate) fn timer(&self) -> Due {
        let id = format!("{}/{}", self.asker, self.recipient);
        Due { due: self.until_tick, kind: DueKind::Question, id, generation: 1 }
    }

    /// Returns whether the question was asked in a room.
    #[must_use]
    pub fn is_in(&self, room: &Room) -> bool {
        self.room.as_ref() == Some(room)
    }
}

/// The reason why a question ends without an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Silence {
    /// The recipient has ended a turn in which it had the question.
    #[n(0)]
    Ignored,
    /// The recipient has stopped.
    #[n(1)]
    Ended,
    /// The time limit has passed.
    #[n(2)]
    TimedOut,
}

/// Returns the open questions of an asker.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn asked_by(state: &dyn Read, asker: &str) -> Result<Vec<Question>, Fault> {
    Ok(QUESTIONS.get(state, asker)?.unwrap_or_default())
}

/// Returns the open questions to a recipient.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn asked_of(state: &dyn Read, recipient: &str) -> Result<Vec<Question>, Fault> {
    let mut found = Vec::new();
    for asker in ASKERS.get(state, recipient)?.unwrap_or_default() {
        found.extend(between(state, &asker, recipient)?);
    }
    Ok(found)
}

/// Returns the recipients of an asker's open questions, each of them once.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn awaited_by(state: &dyn Read, asker: &str) -> Result<Vec<String>, Fault> {
    let mut recipients = Vec::new();
    for question in asked_by(state, asker)? {
        if !recipients.contains(&question.recipient) {
            recipients.push(question.recipient);
        }
    }
    Ok(recipients)
}

/// Returns an asker's open questions to a recipient, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn between(state: &dyn Read, asker: &str, recipient: &str) -> Result<Vec<Question>, Fault> {
    let mut questions = asked_by(state, asker)?;
    questions.retain(|question| question.recipient == recipient);
    Ok(questions)
}

/// Returns whether a limit keeps an asker from opening another question to a recipient.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_at_limit(state: &dyn Read, asker: &str, recipient: &str) -> Result<bool, Fault> {
    let askers = ASKERS.get(state, recipient)?.unwrap_or_default();
    let is_crowded = askers.len() >= limits::ASKERS_MAX && askers.iter().all(|it| it != asker);
    Ok(is_crowded || asked_by(state, asker)?.len() >= limits::OPEN_MAX)
}

/// Opens a question, unless its recipient cannot answer or a limit is reached. An open one in the
/// same room stays, so that repeating it does not extend the wait.
pub(crate) fn open(
    context: &mut Context<'_>,
    asker: &str,
    recipient: &str,
    room: Option<&Room>,
    message: u64,
) -> Result<(), Fault> {
    let mut questions = asked_by(context.state, asker)?;
    let is_same = |open: &Question| {
        open.recipient == recipient
            && open.room.as_ref() == room
            && (room.is_some() || open.message == message)
    };
    if questions.iter().any(is_same)
        || is_at_limit(context.state, asker, recipient)?
        || !conversations::is_peer(context.state, asker)?
        || BUS_AGENTS.has(context.state, asker)?
        || !can_answer(context.state, recipient, room)?
    {
        return Ok(());
    }

    let question = Question {
        asker: asker.into(),
        recipient: recipient.into(),
        room: room.cloned(),
        message,
        until_tick: context.now.tick.saturating_add(time_limit(room)),
    };
    context.arm(&question.timer())?;
    questions.push(question);
    QUESTIONS.put(context.state, asker, &questions)?;

    let mut askers = ASKERS.get(context.state, recipient)?.unwrap_or_default();
    if askers.iter().all(|other| other != asker) {
        askers.push(asker.into());
        ASKERS.put(context.state, recipient, &askers)?;
    }
    Ok(())
}

/// Returns the ticks after which a question in a room, or a direct one, is given up.
fn time_limit(room: Option<&Room>) -> u64 {
    if room.is_some() { limits::ROOM_TICKS } else { limits::DIRECT_TICKS }
}

/// Closes a question, and lets a task or a meeting that waits for it continue.
pub(crate) fn close(context: &mut Context<'_>, question: &Question) -> Result<(), Fault> {
    let Question { asker, recipient, room, .. } = question;
    let mut questions = asked_by(context.state, asker)?;
    questions.retain(|other| other != question);
    if questions.is_empty() {
        QUESTIONS.delete(context.state, asker)?;
    } else {
        QUESTIONS.put(context.state, asker, &questions)?;
    }

    // The others to the same recipient may still need the timer, and the asker's index entry.
    questions.retain(|other| other.recipient == *recipient);
    if questions.iter().all(|other| other.until_tick != question.until_tick) {
        due::disarm(context.state, &question.timer())?;
    }
    if questions.is_empty() {
        let mut askers = ASKERS.get(context.state, recipient)?.unwrap_or_default();
        askers.retain(|other| other != asker);
        if askers.is_empty() {
            ASKERS.delete(context.state, recipient)?;
        } else {
            ASKERS.put(context.state, recipient, &askers)?;
        }
    }

    if let Some(Room::Meeting(meeting)) = room {
        meetings::ask_again(context, meeting, asker)?;
    }
    context.trigger(Trigger::WaitEnded)
}

/// Closes a question, and tells its asker why there is no answer.
pub(crate) fn give_up(
    context: &mut Context<'_>,
    question: &Question,
    why: Silence,
) -> Result<(), Fault> {
    let name = people::address_of(context.state, &question.recipient)?;
    let text = describe(why, &name);

    if let Some(Room::Meeting(meeting)) = &question.room {
        if !meetings::is_active(context.state, meeting)? {
            return close(context, question);
        }
        meetings::note_silence(context, meeting, &question.asker, &text)?;
    }

    close(context, question)?;
    // A person may take hours to answer, so their silence does not wake the asker.
    let wake = !people::is_person(&question.recipient);
    if question.room.is_some() {
        return mail::tell(context, &question.asker, &text, wake);
    }
    let id = mail::record_silence(context, question.message, why)?;
    mail::notify(context, &question.asker, &Subject::Unanswered(id), &text, wake)
}

/// Returns the message for an asker who gets no answer. Its reader's node adds a quote.
fn describe(why: Silence, name: &str) -> String {
    match why {
        Silence::Ignored => format!("{name} has ended its turn without answering your question."),
        Silence::Ended => format!("{name} has stopped without answering your question."),
        Silence::TimedOut => format!("{name} has not answered your question yet."),
    }
}

/// Returns the questions to a session that its successor takes over.
pub(crate) fn to_pass_on(state: &dyn Read, previous: &str) -> Result<Vec<Question>, Fault> {
    let mut questions = asked_of(state, previous)?;
    questions.truncate(limits::PASSED_MAX);
    Ok(questions)
}

/// Moves the questions that a session has asked or was asked to its successor. `copies` maps the id
/// of each forwarded message to that of its copy. A question that cannot move ends like any other
/// whose recipient has stopped.
pub(crate) fn pass_on(
    context: &mut Context<'_>,
    previous: &str,
    successor: &str,
    copies: &BTreeMap<u64, u64>,
) -> Result<(), Fault> {
    for question in to_pass_on(context.state, previous)? {
        let Question { asker, room, message, .. } = &question;
        let moved = if room.is_some() { Some(message) } else { copies.get(message) };
        if let Some(message) = moved
            && asker != successor
        {
            close(context, &question)?;
            open(context, asker, successor, room.as_ref(), *message)?;
        }
    }

    for question in asked_by(context.state, previous)? {
        let Question { recipient, room, message, .. } = &question;
        close(context, &question)?;
        if recipient == successor {
            continue;
        }
        open(context, successor, recipient, room.as_ref(), *message)?;
        if room.is_none() {
            mail::redirect_replies(context, *message, successor)?;
        }
    }
    Ok(())
}

/// Closes the questions that a task's agent has asked, and schedules a check of those that it was
/// asked.
pub(crate) fn end_agent(context: &mut Context<'_>, agent: &str) -> Result<(), Fault> {
    for question in asked_by(context.state, agent)? {
        close(context, &question)?;
    }
    watch_ending(context, agent)
}

/// Schedules a search for recipients that have ended, if this one has an open question.
pub(crate) fn watch_ending(context: &mut Context<'_>, recipient: &str) -> Result<(), Fault> {
    if ASKERS.has(context.state, recipient)? { context.arm(&ended_timer()) } else { Ok(()) }
}

fn ended_timer() -> Due {
    Due { due: 0, kind: DueKind::Question, id: ENDED_TIMER.into(), generation: 1 }
}

/// Returns whether a recipient runs, or will run again without a person's help.
pub(crate) fn can_answer(
    state: &dyn Read,
    recipient: &str,
    room: Option<&Room>,
) -> Result<bool, Fault> {
    if let Some(Room::Meeting(meeting)) = room
        && meetings::is_run_by_node(state, meeting, recipient)?
    {
        return Ok(true);
    }
    let Some(row) = conversations::caller_row(state, recipient)? else { return Ok(false) };
    if !row.is_peer() || BUS_AGENTS.has(state, recipient)? {
        return Ok(false);
    }
    Ok(match stage_of_own_task(state, &row)? {
        Some(stage) => matches!(stage, Stage::Waiting | Stage::Ready | Stage::InProgress),
        None => people::is_person(recipient) || row.status != Status::Offline,
    })
}

/// Returns the stage of the task for which nexus has started an agent.
fn stage_of_own_task(state: &dyn Read, agent: &CallerRow) -> Result<Option<Stage>, Fault> {
    let Some(id) = conversations::workspace_task(agent) else { return Ok(None) };
    let Some(assignment) = assignments::of_task(state, id)? else { return Ok(None) };
    let is_own = assignment.worker.is_some() && assignment.owner.as_ref() == Some(&agent.id);
    Ok(is_own.then_some(assignment.stage))
}

/// Applies a node's report that one of its agents has ignored a reminder.
pub(crate) fn report_unanswered(
    context: &mut Context<'_>,
    recipient: &str,
    asker: &str,
    message: u64,
) -> Result<Reply, CommandError> {
    conversations::check_id_in("recipient", recipient)?;
    conversations::check_id_in("asker", asker)?;
    let home = conversations::caller_row(context.state, recipient)?.map(|row| row.home);
    let open = between(context.state, asker, recipient)?;
    if let Some(question) = open.iter().find(|it| it.message == message)
        && home == Some(context.node)
    {
        give_up(context, question, Silence::Ignored)?;
    }
    Ok(Reply::Done)
}

/// Handles a question's time limit, or the search for recipients that have ended.
pub(crate) fn fire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Some((asker, recipient)) = due.id.split_once('/') else {
        let ended = first_with_ended_recipient(context.state)?;
        for question in &ended {
            give_up(context, question, Silence::Ended)?;
        }
        if !ended.is_empty() {
            context.arm(&ended_timer())?;
        }
        return Ok(Reply::fired(ended.len()));
    };

    let open = between(context.state, asker, recipient)?;
    let mut expired = open.iter().filter(|question| question.timer() == *due);
    let question = expired.next().ok_or_else(|| due.misnamed("a question"))?;
    if !extend_after_pause(context, question)? {
        give_up(context, question, Silence::TimedOut)?;
    }
    if expired.next().is_some() {
        context.arm(due)?;
    }
    Ok(Reply::fired(1))
}

/// Restarts the time limit of a question whose asker or meeting was paused meanwhile. Returns
/// `false` if neither was.
fn extend_after_pause(context: &mut Context<'_>, question: &Question) -> Result<bool, Fault> {
    let ticks = time_limit(question.room.as_ref());
    let meeting = match &question.room {
        Some(Room::Meeting(id)) => meetings::meeting(context.state, id)?,
        Some(Room::Global) | None => None,
    };
    let moderated = meeting.filter(|meeting| meeting.agenda.is_some());
    let caller = moderated.as_ref().map_or(&question.asker, |meeting| &meeting.initiator);
    let pause = LatestPause::of_caller(context.state, caller)?;
    if !pause.was_active_within(context.now, ticks) {
        return Ok(false);
    }

    let mut questions = asked_by(context.state, &question.asker)?;
    for open in questions.iter_mut().filter(|open| *open == question) {
        open.until_tick = context.now.tick.saturating_add(ticks);
        context.arm(&open.timer())?;
    }
    QUESTIONS.put(context.state, &question.asker, &questions)?;
    Ok(true)
}

/// Returns some of the questions that the first ended recipient cannot answer.
fn first_with_ended_recipient(state: &dyn Read) -> Result<Vec<Question>, Fault> {
    let mut found = Vec::new();
    for recipient in ASKERS.keys(state, ASKERS.all(), Direction::Forward).take(limits::SCANNED_MAX)
    {
        for question in asked_of(state, &recipient?)? {
            if !can_answer(state, &question.recipient, question.room.as_ref())? {
                found.push(question);
            }
        }
        if !found.is_empty() {
            break;
        }
    }
    found.truncate(limits::ENDED_MAX);
    Ok(found)
}
