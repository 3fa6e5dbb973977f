//! Tools for the global chat and for messages in meetings. Reading unread messages moves the
//! reader's cursor, so it is a write, unless there is nothing to read.
//!
//! Without `meetingId`, sending and reading use the same room: the newest active meeting that the
//! caller has joined, else the global chat. Otherwise one open meeting would take everyone's
//! messages.

mod history;

use std::collections::BTreeMap;
use std::time::Duration;

use nexus_contract::chat::{
    Category, GLOBAL, Identity, Message, ReadMessagesInput, ReadMessagesOutput, ReadMode, Room,
    SendMessageInput, SendMessageOutput,
};
use nexus_contract::mail::Receipt;
use nexus_contract::{ApiError, ErrorCode, ReadMarks, Violation};
use nexus_domain::command::{self, ChatCommand, Confirmation};
use nexus_domain::conversations::{self, caller_row};
use nexus_domain::reply::IdRange;
use nexus_domain::{Command, Fault, MeetingCommand, Reply, chat, limits, meetings, people};
use nexus_node_core::caller::{Caller, display_name};
use nexus_node_core::errors::WriteError;
use nexus_node_core::outbox::{Address, Post, QueuedMessage};
use nexus_node_core::posting::{self, Posted, when_sent};
use nexus_node_core::{Call, Context, ToolOutput, ToolResult, errors, write_marks};
use nexus_node_format::time;
use nexus_raft::{Committed, View};

use super::meetings::{LISTING, guidance, reasons};
use super::unread::{self, Attempt};
use super::{gates, rooms, waiting};
use crate::pagination;

/// The time that a lagging node waits to apply the messages that were just taken.
pub(crate) const APPLY_WAIT_MAX: Duration = Duration::from_secs(5);

/// `send_message`: posts to the given meeting, else to the newest one that the caller has joined,
/// else to the global chat.
pub(crate) async fn send_message(
    context: &Context,
    call: &Call<'_>,
    input: SendMessageInput,
) -> ToolResult {
    let identity = call.require_caller()?.identity();
    let SendMessageInput { message: text, category, meeting_id, draft } = input;
    let meeting_id = meeting_id.as_deref().map(rooms::normalize_name);
    let is_draft = draft == Some(true);
    if is_draft && meeting_id.as_deref() == Some(GLOBAL) {
        let what = "is global, and a draft needs a meeting; give the id of a meeting";
        return Err(ApiError::invalid_arguments(call.tool, Violation::new("meetingId", what)));
    }

    let with_mentions = text.contains('@').then(|| text.clone());
    // Write the delivery marks first, so that the log knows which posts the author has seen.
    context.presence.flush_meeting_marks().await;
    let posted = if is_draft {
        let draft = MeetingCommand::Draft {
            meeting: meeting_id.clone().unwrap_or_default(),
            text,
            reminder_minutes: context.reminder_minutes,
        };
        context.propose(call, Command::Meeting(draft)).await.map(Posted::Sent)
    } else {
        let to = meeting_id.as_deref().map_or(Address::Default, address_of);
        posting::post(context, call, Post::to_room(to, text, category)).await
    };
    let posted =
        posted.map_err(|error| explain_error(error, meeting_id.as_deref().unwrap_or_default()))?;
    let committed = match posted {
        Posted::Sent(committed) => committed,
        Posted::Queued(queued) => return queued_output(context, &queued, identity),
    };

    gates::check_passed(context, call, &committed).await?;
    let (meeting, id) = if let Reply::PostedIn { meeting, id } = &committed.reply {
        (meeting.clone(), *id)
    } else if let Reply::Posted { id } = &committed.reply {
        (meeting_id.clone().filter(|id| id != GLOBAL).unwrap_or_default(), *id)
    } else {
        return Err(errors::unexpected_reply(call.tool));
    };

    let caller = &call.require_caller()?.id;
    let wait = waiting::advice(context, call, id);
    let next = next_step(context, &meeting, caller)?;
    let mut message = match next.map(|next| wait.unwrap_or(next)) {
        Some(next) if is_draft => {
            format!(
                "Message {id} is posted to meeting {meeting}, as a draft that you endorse. {next}"
            )
        }
        Some(next) => format!("Message {id} is posted to meeting {meeting}. {next}"),
        None => describe_posted(context, call, id, &meeting, meeting_id.is_none(), is_draft)?,
    };
    let room = room_of(if meeting.is_empty() { GLOBAL } else { &meeting });
    message.extend(
        with_mentions
            .and_then(|text| rooms::unknown_mention_note(context, &committed, &room, &text)),
    );

    let undecided = if is_draft {
        let found = context.cluster.read_local(|view| meetings::approvals(view, &meeting, id));
        let name_of = |id: &str| display_name(context, id);
        found.map_err(errors::read_failed)?.and_then(|found| reasons::undecidable(&found, name_of))
    } else {
        None
    };

    let meeting_id = (!meeting.is_empty()).then_some(meeting);
    write_marks(&committed).stamp(&SendMessageOutput {
        ok: true,
        sent_to: if meeting_id.is_some() { Room::Meeting } else { Room::Global },
        meeting_id,
        message_id: Some(id),
        state: None,
        identity,
        current_proposal_id: is_draft.then_some(id),
        undecided,
        message,
    })
}

/// Returns an agent's next step, if it has posted in a moderated meeting.
fn next_step(context: &Context, room: &str, caller: &str) -> Result<Option<String>, ApiError> {
    if room.is_empty() || nexus_domain::rooms::is_named(room) || people::is_person(caller) {
        return Ok(None);
    }
    guidance::next_if_moderated(context, room, caller)
}

/// Adds the field and the hint to an error about a room or meeting.
fn explain_error(error: WriteError, id: &str) -> ApiError {
    if error.code() == ErrorCode::NotFound {
        return room_not_found(&ReadMarks::default(), id);
    }
    super::meetings::explain_error(error, id)
}

/// Returns the error for a room or meeting that does not exist.
fn room_not_found(marks: &ReadMarks, id: &str) -> ApiError {
    errors::missing_room(marks, "meetingId", id).unwrap_or_else(|| {
        errors::not_found_as_of(marks, "meetingId", &format!("meeting {id}"), LISTING)
    })
}

/// Returns the output for a queued message.
fn queued_output(context: &Context, queued: &QueuedMessage, identity: Identity) -> ToolResult {
    let meeting_id = match &queued.to {
        Address::Meeting(id) => Some(id.clone()),
        Address::Conversation(_) | Address::Answer(_) | Address::Global | Address::Default => None,
    };
    let room =
        meeting_id.as_ref().map_or("the global chat".to_owned(), |id| format!("meeting {id}"));
    let when = when_sent(queued, nexus_node_core::problems::catching_up(&context.cluster));
    ReadMarks::default().stamp(&SendMessageOutput {
        ok: true,
        sent_to: if meeting_id.is_some() { Room::Meeting } else { Room::Global },
        meeting_id,
        message_id: None,
        state: Some(Receipt::Queued),
        identity,
        current_proposal_id: None,
        undecided: None,
        message: format!("The message to {room} will be posted {when}."),
    })
}

/// Describes where a message was posted. `meeting` is empty for the global chat.
fn describe_posted(
    context: &Context,
    call: &Call<'_>,
    id: u64,
    meeting: &str,
    is_default: bool,
    is_draft: bool,
) -> Result<String, ApiError> {
    Ok(match meeting {
        "" if is_default => {
            let hint = active_meeting_hint(context, call)?;
            format!("Message {id} is posted to the global chat.{hint}")
        }
        "" => format!("Message {id} is posted to the global chat."),
        room if nexus_domain::rooms::is_named(room) => {
            format!("Message {id} is posted to room {room}.")
        }
        meeting if is_draft => format!(
            "Message {id} is the current draft of meeting {meeting}: each required approver, \
             including you if you are one, now takes a stance on it (stance)."
        ),
        meeting if is_default => {
            format!(
                "Message {id} is posted to meeting {meeting}, your default while it is active; \
                 meetingId {GLOBAL} is the global chat."
            )
        }
        meeting => format!("Message {id} is posted to meeting {meeting}."),
    })
}

/// Returns a hint for a post to the global chat while a meeting is active. In earlier versions,
/// that meeting was the default room.
fn active_meeting_hint(context: &Context, call: &Call<'_>) -> Result<String, ApiError> {
    let active = context.cluster.read_local(|view| meetings::default_meeting(&call.visible(view)));
    let active = active.map_err(errors::read_failed)?;
    let hint = |id| {
        format!(" Meeting {id} is active: to post there, join it (join_meeting) or give its id.")
    };
    Ok(active.map(hint).unwrap_or_default())
}

/// Returns the one-time note for a reader whose unread messages were pruned.
fn gap_note(context: &Context, pruned: u64) -> Result<String, ApiError> {
    let query = |view: &View<'_>| {
        let Some(last) = chat::last_pruning(view)? else { return Ok(None) };
        let name = caller_row(view, &last.by)?.map(|row| row.name);
        Ok(Some((last, name.filter(|name| !name.is_empty()))))
    };
    let last = context.cluster.read_local(query).map_err(errors::read_failed)?;
    let by = last.map(|(last, name)| {
        let who = name.map_or_else(|| last.by.clone(), |name| format!("{name} ({})", last.by));
        format!(" by {who} at {}", time::text(last.at))
    });
    let by = by.unwrap_or_default();
    Ok(format!("{pruned} messages since you last read here were removed (host_maintenance){by}."))
}

/// Returns the address for a meeting id.
fn address_of(id: &str) -> Address {
    if id == GLOBAL { Address::Global } else { Address::Meeting(id.to_owned()) }
}

/// Returns the room that an id names.
pub(crate) fn room_of(id: &str) -> command::Room {
    let id = rooms::normalize_name(id);
    if id == GLOBAL { command::Room::Global } else { command::Room::Meeting(id) }
}

/// `read_messages`: returns unread messages or history, from where `send_message` would post.
pub(crate) async fn read_messages(
    context: &Context,
    call: &Call<'_>,
    input: ReadMessagesInput,
) -> ToolResult {
    match input.mode() {
        ReadMode::History => history::read(context, call, &input).await,
        // Its parent would never see the posts that a subagent takes.
        ReadMode::Unread if call.subagent.is_some() => {
            history::read(context, call, &ReadMessagesInput { latest: Some(true), ..input }).await
        }
        ReadMode::Unread => read_unread(context, call, &input).await,
    }
}

/// The room to read: the global chat or a meeting.
struct ReadSource {
    room: command::Room,
}

impl ReadSource {
    /// Finds the room in a state: the given one, else the caller's meeting, else the global chat.
    fn find_in(view: &View<'_>, call: &Call<'_>, input: &ReadMessagesInput) -> Result<Self, Fault> {
        if let Some(id) = &input.meeting_id {
            return Ok(Self { room: room_of(id) });
        }
        let own = match call.known_caller() {
            Some(caller) => meetings::own_meeting(view, &caller.id)?,
            None => None,
        };
        Ok(Self { room: own.map_or(command::Room::Global, command::Room::Meeting) })
    }

    /// Returns the meeting's id; `None` for the global chat.
    fn meeting_id(&self) -> Option<&str> {
        match &self.room {
            command::Room::Global => None,
            command::Room::Meeting(id) => Some(id),
        }
    }

    /// Returns whether a state has this chat or meeting.
    fn exists_in(&self, view: &View<'_>) -> Result<bool, Fault> {
        match self.meeting_id() {
            None => Ok(true),
            Some(id) => Ok(meetings::meeting(view, id)?.is_some()),
        }
    }

    /// Returns the error for a meeting that is not in the state that was read.
    fn not_found(&self, marks: &ReadMarks) -> ApiError {
        room_not_found(marks, self.meeting_id().unwrap_or_default())
    }

    fn output(
        &self,
        mode: ReadMode,
        identity: Option<Identity>,
        messages: Vec<Message>,
        note: Option<String>,
    ) -> ReadMessagesOutput {
        let count = u32::try_from(messages.len()).unwrap_or(u32::MAX);
        let meeting_id = self.meeting_id().map(str::to_owned);
        let source = if meeting_id.is_some() { Room::Meeting } else { Room::Global };
        ReadMessagesOutput { source, mode, identity, meeting_id, messages, count, note }
    }
}

async fn read_unread(context: &Context, call: &Call<'_>, input: &ReadMessagesInput) -> ToolResult {
    // A read that names its start gives the same posts again, so it needs no request id.
    let named = input.confirm.map(Confirmation::Upto);
    let request_id = if named.is_some() { None } else { call.request_id };
    let call = &Call { confirmation: named.or(call.confirmation), request_id, ..call.clone() };

    let preview = peek(context, call, input);
    let source = context.cluster.read_local(|view| ReadSource::find_in(view, call, input));
    let source = source.map_err(errors::read_failed)?;
    let take = |attempt| take(context, call, input, attempt);
    unread::read_unread(context, call, source.meeting_id().unwrap_or(GLOBAL), take, preview).await
}

/// Returns the unread messages and moves the reader's cursor; `None` if no majority answers.
async fn take(
    context: &Context,
    call: &Call<'_>,
    input: &ReadMessagesInput,
    attempt: Attempt,
) -> Result<Option<ToolOutput>, ApiError> {
    let call = &attempt.call(call);
    let caller = call.require_caller()?;
    match context.ensure_registered(call, caller).await {
        Ok(()) => {}
        Err(error) if error.code == ErrorCode::NoQuorum => return Ok(None),
        Err(error) => return Err(error),
    }

    let query = |view: &View<'_>| {
        let source = ReadSource::find_in(view, call, input)?;
        if !source.exists_in(view)? {
            return Ok((source, None));
        }
        // A retry must propose the same command as its first attempt, or the log rejects its id.
        let earlier = attempt.limits(call, input.count, limits::READ_MESSAGES_MAX).into_iter();
        let earlier = earlier.map(|limit| take_from(call, &source.room, limit));
        let command = match context.first_command(view, call, caller, earlier)? {
            Some(first) => Some(first),
            None => take_command(context, view, call, &source.room, caller, input.count)?,
        };
        Ok((source, Some(command)))
    };
    // Look before writing, so that a read with nothing to take costs no log entry.
    let fresh = context.read(query).await?;
    if fresh.stale.is_some() {
        return Ok(None);
    }

    let (source, found) = fresh.value;
    let identity = Some(caller.identity());
    let Some(take) = found.ok_or_else(|| source.not_found(&ReadMarks::default()))? else {
        let output = source.output(ReadMode::Unread, identity, Vec::new(), None);
        return ReadMarks::default().stamp(&output).map(Some);
    };

    let committed = match context.propose(call, take).await {
        Ok(committed) => committed,
        Err(error) if error.code() == ErrorCode::NoQuorum => return Ok(None),
        Err(error) => return Err(explain_error(error, source.meeting_id().unwrap_or_default())),
    };
    let (again, fresh, first, pruned) =
        if let Reply::Taken { again, fresh, first } = committed.reply {
            (again, fresh, first, 0)
        } else if let Reply::TakenWithGap { again, fresh, pruned } = committed.reply {
            (again, fresh, false, pruned)
        } else {
            return Err(errors::unexpected_reply(call.tool));
        };

    let (messages, more) = load_taken(context, call, &source, &committed, again, fresh).await?;
    let note = if first {
        Some(
            "This is your first read here, so it starts at the newest message. Use latest or \
             afterId for older ones.",
        )
    } else {
        // A reader that got as many as it asked for knows that there may be more.
        let few = messages.len() < usize::try_from(input.count).unwrap_or(usize::MAX);
        (few && more).then_some(
            "There are more unread messages than fit in one answer: call again for the rest.",
        )
    };

    let gap = if pruned > 0 { Some(gap_note(context, pruned)?) } else { None };
    let confirm = call.confirmation.and(messages.last()).map(|last| {
        format!(
            "In your next read here, pass confirm {}, so that none of these comes again.",
            last.id
        )
    });
    let notes: Vec<String> =
        [gap, note.map(str::to_owned), confirm].into_iter().flatten().collect();
    let note = (!notes.is_empty()).then(|| notes.join(" "));
    let output = source.output(ReadMode::Unread, identity, messages, note);
    ReadMarks::default().stamp(&output).map(Some)
}

/// Returns the command that takes the reader's unread messages; `None` if there are none.
fn take_command(
    context: &Context,
    view: &View<'_>,
    call: &Call<'_>,
    room: &command::Room,
    caller: &Caller,
    count: u32,
) -> Result<Option<Command>, Fault> {
    let next = chat::next(view, room, &caller.id, 1, call.confirmation)?;
    let confirms = chat::cursor(view, room, &caller.id)?.is_some_and(|it| it.seen < next.after);
    let has_posts = !chat::load(view, room, next, &caller.id, 1)?.is_empty();
    let must_take = confirms || has_posts || context.is_repeated(view, call, caller)?;
    if !must_take && !chat::unread(view, room, &caller.id)? {
        return Ok(None);
    }
    Ok(Some(take_from(call, room, take_limit(view, call, room, caller, count)?)))
}

fn take_from(call: &Call<'_>, room: &command::Room, limit: u32) -> Command {
    Command::Chat(ChatCommand::Take { room: room.clone(), limit, confirmation: call.confirmation })
}

/// Returns the number of messages to take, limited to those that fit into the result.
fn take_limit(
    view: &View<'_>,
    call: &Call<'_>,
    room: &command::Room,
    caller: &Caller,
    count: u32,
) -> Result<u32, Fault> {
    let Some(bytes_max) = call.bytes_max else { return Ok(count) };
    let range = chat::next(view, room, &caller.id, count, call.confirmation)?;
    let waiting = chat::load(view, room, range, &caller.id, usize::MAX)?;
    Ok(pagination::fitting(&to_messages(view, waiting, false)?, bytes_max).unwrap_or(count))
}

/// Loads the messages that were taken, from a state that has them. Also returns whether more are
/// unread there.
async fn load_taken(
    context: &Context,
    call: &Call<'_>,
    source: &ReadSource,
    committed: &Committed,
    again: IdRange,
    fresh: IdRange,
) -> Result<(Vec<Message>, bool), ApiError> {
    let caller = call.require_caller()?;
    if !committed.applied_here
        && !context.cluster.wait_applied(committed.index, APPLY_WAIT_MAX).await
    {
        return Err(errors::messages_not_visible(call.request_id));
    }

    let load = |view: &View<'_>, range: IdRange, is_again: bool| {
        if range.after == range.upto {
            return Ok(Vec::new());
        }
        to_messages(view, chat::load(view, &source.room, range, &caller.id, usize::MAX)?, is_again)
    };
    let found = context.cluster.read_local(|view| {
        let mut messages = load(view, again, true)?;
        messages.append(&mut load(view, fresh, false)?);
        Ok((messages, chat::unread(view, &source.room, &caller.id)?))
    });
    found.map_err(errors::read_failed)
}

/// Returns the unread messages that this node knows of, without moving the reader's cursor, and
/// whether they are stale.
async fn peek(
    context: &Context,
    call: &Call<'_>,
    input: &ReadMessagesInput,
) -> Result<(ToolOutput, bool), ApiError> {
    let caller = call.require_caller()?;
    let fresh = context
        .read(|view| {
            let source = ReadSource::find_in(view, call, input)?;
            if !source.exists_in(view)? {
                return Ok((source, None));
            }

            let room = &source.room;
            let after = match (chat::cursor(view, room, &caller.id)?, room) {
                (Some(cursor), _) if input.confirm == Some(0) => cursor.seen,
                (Some(cursor), _) => input.confirm.unwrap_or(cursor.taken),
                // A new reader of a meeting starts at its first message.
                (None, command::Room::Meeting(_)) => 0,
                (None, command::Room::Global) => return Ok((source, Some(None))),
            };
            let upto = chat::last_id(view, room)?;
            let range = IdRange { after, upto: upto.max(after) };
            let count = take_limit(view, call, room, caller, input.count)?;
            let count = usize::try_from(count).unwrap_or(usize::MAX);
            let found = chat::load(view, room, range, &caller.id, count)?;
            Ok((source, Some(Some(to_messages(view, found, false)?))))
        })
        .await?;

    let mut marks = context.marks(call, &fresh);
    let is_stale = fresh.stale.is_some();
    let (source, found) = fresh.value;
    let messages = found.ok_or_else(|| source.not_found(&marks))?;
    let cause = match marks.catching_up {
        Some(_) => "This machine is catching up",
        None => "No majority of the machines is reachable",
    };
    let note = match &messages {
        Some(_) => format!(
            "{cause}. These are the messages that this machine has, and they will be shown again."
        ),
        None => format!(
            "{cause}, and you have not read here before. Use latest or afterId for older messages."
        ),
    };
    marks.cursor_moved = Some(false);
    let identity = Some(caller.identity());
    let messages = messages.unwrap_or_default();
    let output = source.output(ReadMode::Unread, identity, messages, Some(note));
    Ok((marks.stamp(&output)?, is_stale))
}

/// Converts messages for their reader, with the current names of their authors, since those are
/// what `send` accepts.
pub(crate) fn to_messages(
    view: &View<'_>,
    found: Vec<chat::Message>,
    again: bool,
) -> Result<Vec<Message>, Fault> {
    let mut names: BTreeMap<String, String> = BTreeMap::new();
    let mut messages = Vec::with_capacity(found.len());
    for message in found {
        if let Some(old_name) = message.sender_name.clone()
            && !names.contains_key(&message.from)
        {
            names.insert(message.from.clone(), author_address(view, &message.from, old_name)?);
        }
        messages.push(Message {
            id: message.id,
            sender_name: message
                .sender_name
                .and_then(|_old_name| names.get(&message.from).cloned()),
            from: message.from,
            text: message.text,
            category: from_command(message.category),
            timestamp: time::text(message.at),
            again,
        });
    }
    Ok(messages)
}

/// Returns an address of a message's author that `send` accepts: the current name, or the id if the
/// name has gone to another agent. A later session in the author's terminal is the same agent.
fn author_address(view: &View<'_>, author: &str, old_name: String) -> Result<String, Fault> {
    let row = caller_row(view, author)?;
    let terminal = row.as_ref().map_or(author, |row| row.terminal());
    // A late report of its status can rename a session that was replaced, as in `billing#2`.
    if let Some(holder) = conversations::by_address(view, &old_name)?
        && holder.terminal() == terminal
    {
        return conversations::shown_address(view, &holder);
    }

    let name = match &row {
        Some(row) => conversations::shown_address(view, row)?,
        None => old_name,
    };
    match conversations::by_address(view, &name)? {
        Some(holder) if holder.id == author => Ok(name),
        Some(holder) if holder.terminal() == terminal => {
            conversations::shown_address(view, &holder)
        }
        Some(_) => Ok(author.to_owned()),
        None => Ok(name),
    }
}

/// Converts a message's category.
pub fn from_command(category: command::Category) -> Option<Category> {
    match category {
        command::Category::None => None,
        command::Category::Proposal => Some(Category::Proposal),
        command::Category::Decision => Some(Category::Decision),
        command::Category::Update => Some(Category::Update),
        command::Category::Chat => Some(Category::Chat),
        command::Category::MeetingStart => Some(Category::MeetingStart),
    }
}
