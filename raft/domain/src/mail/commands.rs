//! Commands of direct messages: send, broadcast, reply and take.

use alloc::borrow::ToOwned;
use alloc::format;

use super::expiry::sweep;
use super::inbox::save;
use super::{
    Envelope, Inbox, Location, MailTotals, NextMessages, Subject, Text, broadcasts, numbers,
};
use crate::command::mail::MailCommand;
use crate::command::{Client, Status};
use crate::context::{CommandError, Context};
use crate::conversations::{self, CallerRow, nodes, turns};
use crate::event::Event;
use crate::rejection::{EntityKind, Rejection};
use crate::reply::{IdRange, Reply};
use crate::store::{Direction, Fault, Read};
use crate::wording::Refusal;
use crate::{CallerId as _, Rule, chat};
use crate::{limits, people, questions, tables, tasks, texts};

pub(crate) fn run(context: &mut Context<'_>, command: &MailCommand) -> Result<Reply, CommandError> {
    if context.caller.is_some_and(|caller| caller.client == Client::Instance) {
        return Err(Rejection::forbidden(context.render(&Refusal::NoInbox)).into());
    }
    match command {
        MailCommand::Send { to, text, expects_reply, wake, notify_when_idle } => {
            let outgoing = Outgoing::new(text, *expects_reply, *wake);
            send(context, to, *notify_when_idle, &outgoing)
        }
        MailCommand::Reply { message, text, expects_reply, wake } => {
            let outgoing = Outgoing::new(text, *expects_reply, *wake);
            reply(context, *message, &outgoing)
        }
        MailCommand::Take { limit } => take(context, *limit),
        MailCommand::MarkRead { message, is_confirmed } => {
            super::local_reads::mark_read(context, *message, *is_confirmed)
        }
        MailCommand::Unanswered { recipient, asker, message } => {
            questions::report_unanswered(context, recipient, asker, *message)
        }
        MailCommand::Broadcast { text, folder, expects_reply } => {
            broadcast(context, folder, &Outgoing::new(text, *expects_reply, false))
        }
    }
}

/// A message to be sent.
struct Outgoing<'a> {
    text: &'a str,
    expects_reply: bool,
    wake: bool,
    reply_to: Option<u64>,
    subject: Option<&'a Subject>,
    broadcast: Option<u64>,
}

impl<'a> Outgoing<'a> {
    fn new(text: &'a str, expects_reply: bool, wake: bool) -> Self {
        Self { text, expects_reply, wake, reply_to: None, subject: None, broadcast: None }
    }

    fn bytes(&self) -> u64 {
        u64::try_from(self.text.len()).unwrap_or(u64::MAX)
    }
}

fn send(
    context: &mut Context<'_>,
    to: &str,
    notify_when_idle: bool,
    outgoing: &Outgoing<'_>,
) -> Result<Reply, CommandError> {
    if !(1..=limits::ACTOR_ID_BYTES_MAX).contains(&to.len()) {
        let rule = "must be an agent's id or name, of 1 to 200 characters";
        return Err(Rejection::invalid("to", rule).into());
    }
    texts::check_message(outgoing.text)?;
    let recipient = find_recipient(context.state, to)?;
    let sender = &context.caller()?.id;
    if recipient.id == *sender {
        return Err(
            Rejection::invalid("to", "must be another agent or person, not yourself").into()
        );
    }
    if notify_when_idle
        && let Some(refusal) = turns::check_capacity(context.state, &recipient.id, sender)?
    {
        return Err(refusal.into());
    }
    let capacity = capacity(context.state, &recipient, outgoing)?;
    let caller = conversations::mark_active(context)?;
    let name = context.signature(&caller)?;
    let id = deliver(context, (&caller.id, &name), &recipient, outgoing, capacity)?;
    track_questions(context, &caller.id, &recipient.id, id, outgoing)?;
    if notify_when_idle {
        turns::watch(context, &recipient.id, &caller.id)?;
    }
    Ok(Reply::Sent { id, to: recipient.id })
}

/// Closes the question that a message answers, and opens the one that it asks.
///
/// `expects_reply` is true unless the sender says otherwise. So an answer, or a person's
/// instruction, asks only if it has a question mark.
fn track_questions(
    context: &mut Context<'_>,
    from: &str,
    to: &str,
    id: u64,
    outgoing: &Outgoing<'_>,
) -> Result<(), Fault> {
    let answered = questions::between(context.state, to, from)?;
    if let Some(question) = &answered {
        questions::close(context, question)?;
    }
    let begins = answered.is_none() && outgoing.reply_to.is_none() && !people::is_person(from);
    let asks = begins || questions::has_question_mark(outgoing.text);
    if asks && outgoing.expects_reply && outgoing.wake {
        questions::open(context, from, to, None, id)?;
    }
    Ok(())
}

/// Sends a notification from the cluster itself. A recipient that is gone, has no inbox or has a
/// full one is skipped, and the command still succeeds.
pub(crate) fn notify(
    context: &mut Context<'_>,
    to: &str,
    subject: &Subject,
    text: &str,
    wake: bool,
) -> Result<(), Fault> {
    send_from_cluster(context, to, Some(subject), text, wake)
}

/// Like [`notify`], for a message that has no subject and wakes no agent.
pub(crate) fn inform(context: &mut Context<'_>, to: &str, text: &str) -> Result<(), Fault> {
    send_from_cluster(context, to, None, text, false)
}

/// Like [`notify`], for a message that has no subject.
pub(crate) fn tell(
    context: &mut Context<'_>,
    to: &str,
    text: &str,
    wake: bool,
) -> Result<(), Fault> {
    send_from_cluster(context, to, None, text, wake)
}

fn send_from_cluster(
    context: &mut Context<'_>,
    to: &str,
    subject: Option<&Subject>,
    text: &str,
    wake: bool,
) -> Result<(), Fault> {
    let found = conversations::caller_row(context.state, to)?;
    let Some(recipient) = found.filter(|row| row.client != Client::Instance) else { return Ok(()) };
    let recipient = people::follow_alias(context.state, recipient)?;
    let text = texts::truncate(text, limits::TEXT_CHARS_MAX.saturating_sub(1));
    let outgoing = Outgoing { subject, ..Outgoing::new(&text, false, wake) };
    deliver_unless_full(context, (chat::CLUSTER, chat::CLUSTER), &recipient, &outgoing).map(drop)
}

/// Copies the oldest unread messages of a second name to its person, and says where the rest are.
pub(crate) fn forward_unread(
    context: &mut Context<'_>,
    alias: &CallerRow,
    person: &CallerRow,
) -> Result<(), Fault> {
    let inbox = tables::INBOXES.get(context.state, &alias.id)?.unwrap_or_default();
    let after = inbox.cursor.seen;
    let upto = inbox.last.min(after.saturating_add(limits::FORWARDED_MAX));
    let mut left = inbox.last.saturating_sub(after);

    for message in super::load(context.state, &alias.id, IdRange { after, upto }, usize::MAX)? {
        let from = (message.envelope.from.as_str(), message.envelope.from_name.as_str());
        if deliver_unless_full(context, from, person, &Outgoing::new(&message.text, false, false))?
        {
            left = left.saturating_sub(1);
        }
    }

    if left > 0 {
        let name = &alias.name;
        let text = format!(
            "{name} was a second name of yours, and has {left} more unread messages. To read them, \
             run `nexus inbox --as {name}`."
        );
        inform(context, &person.id, &text)?;
    }
    Ok(())
}

/// Sends a copy of a message to each recipient whose inbox has room. A copy wakes only an agent
/// that is waiting for messages.
fn broadcast(
    context: &mut Context<'_>,
    folder: &str,
    outgoing: &Outgoing<'_>,
) -> Result<Reply, CommandError> {
    texts::check_message(outgoing.text)?;
    let sender = &context.caller()?.id;
    let all = broadcasts::recipients(context.state, sender, folder, outgoing.text.len())?;
    let caller = conversations::mark_active(context)?;
    let (id, mut recipients) = (context.index, 0_u64);
    let name = context.signature(&caller)?;
    for recipient in &all {
        let wake = recipient.status == Status::Listening;
        let copy = Outgoing { wake, broadcast: Some(id), ..*outgoing };
        if deliver_unless_full(context, (&caller.id, &name), recipient, &copy)? {
            recipients = recipients.saturating_add(1);
        }
    }
    Ok(Reply::Broadcast { id, recipients })
}

/// Delivers one of an entry's many messages; returns whether the inbox had room.
fn deliver_unless_full(
    context: &mut Context<'_>,
    from: (&str, &str),
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
) -> Result<bool, Fault> {
    match capacity(context.state, recipient, outgoing) {
        // One entry may reach many recipients, and has no room for sweeping their inboxes.
        Ok(capacity) if capacity.sweep_upto == capacity.before.unwrap_or_default().swept => {
            deliver(context, from, recipient, outgoing, capacity).map(|_| true)
        }
        Ok(_) | Err(CommandError::Refused(_)) => Ok(false),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

/// Returns the conversation with an id, offline or not, or the one that has an address.
fn find_recipient(state: &dyn Read, to: &str) -> Result<CallerRow, CommandError> {
    // Names have no colon, and the ids of all conversations have one.
    if to.caller_kind().is_conversation() {
        let found = conversations::caller_row(state, to)?;
        let found = found.ok_or_else(|| Rejection::not_found(EntityKind::Conversation, to))?;
        return Ok(people::follow_alias(state, found)?);
    }
    if let Some(holder) = conversations::by_address(state, to)? {
        return Ok(people::follow_alias(state, holder)?);
    }
    if conversations::caller_row(state, to)?.is_some() {
        let rule = "has no session, so it cannot receive direct messages";
        return Err(Rejection::invalid("to", rule).into());
    }
    Err(Rejection::not_found(EntityKind::Conversation, to).into())
}

fn reply(
    context: &mut Context<'_>,
    message: u64,
    outgoing: &Outgoing<'_>,
) -> Result<Reply, CommandError> {
    texts::check_message(outgoing.text)?;
    let own = &context.caller()?.id;
    // Another caller's message looks like a missing one, so that its existence is not revealed.
    let location =
        tables::MAIL_IDS.get(context.state, message)?.filter(|location| location.owner == *own);
    let Some(Location { owner, number }) = location else {
        return Err(Rejection::not_found(EntityKind::Message, message).into());
    };
    let mut answered = tables::ENVELOPES.require(context.state, (&owner, number))?;
    if answered.subject.is_some()
        || (context.has(Rule::NoticesTakeNoReplies) && answered.from == chat::CLUSTER)
    {
        let rule = "is a notice from nexus, which does not read replies; its text says what to do";
        return Err(Rejection::invalid("messageId", rule).into());
    }
    let Some(recipient) = conversations::caller_row(context.state, &answered.from)? else {
        return Err(Rejection::not_found(EntityKind::Sender, answered.from).into());
    };
    let capacity = capacity(context.state, &recipient, outgoing)?;
    let caller = conversations::mark_active(context)?;
    let outgoing = Outgoing { reply_to: Some(message), ..*outgoing };
    let name = context.signature(&caller)?;
    let id = deliver(context, (&caller.id, &name), &recipient, &outgoing, capacity)?;
    track_questions(context, &caller.id, &recipient.id, id, &outgoing)?;
    if answered.answered_by.is_none() {
        answered.answered_by = Some(id);
        tables::ENVELOPES.put(context.state, (&owner, number), &answered)?;
    }
    Ok(Reply::Sent { id, to: recipient.id })
}

/// The recipient's current inbox and the counters, and the last text to delete to make room for a
/// message.
struct Capacity {
    before: Option<Inbox>,
    totals: MailTotals,
    sweep_upto: u64,
}

/// Checks that there is room for a message. If the inbox is full, texts that were seen are deleted
/// early.
fn capacity(
    state: &dyn Read,
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
) -> Result<Capacity, CommandError> {
    let totals = tables::MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    let before = tables::INBOXES.get(state, &recipient.id)?;
    let inbox = before.unwrap_or_default();
    if inbox.last == u64::MAX || totals.last == u64::MAX {
        return Err(Rejection::Impossible { what: "the last number of a message".into() }.into());
    }
    let cluster_bytes = totals.bytes.saturating_add(outgoing.bytes());
    if totals.kept >= limits::MAIL_KEPT_MAX || cluster_bytes > limits::MAIL_BYTES_MAX {
        let what = "mail: the cluster has reached its limit of 1,000,000 messages or 1 GiB of \
            text; wait until some are read";
        return Err(Rejection::full(what).into());
    }
    let mut sweep_upto = inbox.swept;
    let mut bytes = inbox.bytes.saturating_add(outgoing.bytes());
    let is_full = |upto: u64, bytes: u64| {
        bytes > limits::INBOX_BYTES_MAX
            || inbox.last.saturating_sub(upto) >= limits::INBOX_MESSAGES_MAX
    };
    for _ in 0..limits::MAIL_SWEPT_MAX {
        if sweep_upto >= inbox.cursor.seen || !is_full(sweep_upto, bytes) {
            break;
        }
        sweep_upto = sweep_upto.saturating_add(1);
        bytes = bytes
            .saturating_sub(tables::ENVELOPES.require(state, (&recipient.id, sweep_upto))?.bytes);
    }
    if is_full(sweep_upto, bytes) {
        let what = format!(
            "to: the inbox of {} is full (200,000 messages or 256 MiB); wait until some are read",
            recipient.id
        );
        return Err(Rejection::full(what).into());
    }
    Ok(Capacity { before, totals, sweep_upto })
}

/// Delivers a message to an inbox that has room; returns its id.
fn deliver(
    context: &mut Context<'_>,
    (from, from_name): (&str, &str),
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
    capacity: Capacity,
) -> Result<u64, Fault> {
    let tick = context.now.tick;
    let home = nodes::row(context.state, recipient.home)?;
    let Capacity { before, mut totals, sweep_upto } = capacity;
    let new = || Inbox { away_mark: home.away(tick), ..Inbox::default() };
    let mut inbox = before.unwrap_or_else(new);
    sweep(context.state, &recipient.id, &mut inbox, &mut totals, sweep_upto, tick)?;
    let number = inbox.last.saturating_add(1);
    let id = totals.last.saturating_add(1);
    let envelope = Envelope {
        id,
        from: from.into(),
        from_name: from_name.into(),
        reply_to: outgoing.reply_to,
        at: context.now.at,
        tick,
        away: inbox.away(&home, tick),
        expects_reply: outgoing.expects_reply,
        wake: outgoing.wake,
        bytes: outgoing.bytes(),
        node: context.node,
        incarnation: recipient.incarnation,
        answered_by: None,
        subject: outgoing.subject.cloned(),
        broadcast: outgoing.broadcast,
        local_read: None,
    };
    tables::ENVELOPES.put(context.state, (&recipient.id, number), &envelope)?;
    let text = Text { text: outgoing.text.to_owned() };
    tables::TEXTS.put(context.state, (&recipient.id, number), &text)?;
    tables::MAIL_IDS.put(context.state, id, &Location { owner: recipient.id.clone(), number })?;
    tables::SENT.put(context.state, (from, id), &())?;
    totals.last = id;
    totals.kept = totals.kept.saturating_add(1);
    totals.bytes = totals.bytes.saturating_add(outgoing.bytes());
    tables::MAIL_TOTALS.put(context.state, (), &totals)?;
    inbox.last = number;
    inbox.bytes = inbox.bytes.saturating_add(outgoing.bytes());
    save(context, recipient.into(), before.as_ref(), inbox)?;
    context.events.push(Event::Inbox { conversation: recipient.id.clone() });
    // The recipient may be the agent of a task that waits.
    if outgoing.wake && tables::QUESTIONS.has(context.state, &recipient.id)? {
        tasks::schedule_release(context)?;
    }
    Ok(id)
}

fn take(context: &mut Context<'_>, limit: u32) -> Result<Reply, CommandError> {
    if !(1..=limits::MAIL_READ_MAX).contains(&limit) {
        return Err(Rejection::invalid("limit", "must be 1 to 50").into());
    }
    let reader = conversations::mark_active(context)?;
    let Some(before) = tables::INBOXES.get(context.state, &reader.id)? else {
        let nothing = IdRange::default();
        return Ok(Reply::Taken { again: nothing, fresh: nothing, first: false });
    };
    let mut after = before;
    let NextMessages { again, fresh } =
        next_messages(context.state, &reader.id, reader.incarnation, &before, limit)?;
    after.cursor.taken = fresh.upto;
    after.cursor.incarnation = reader.incarnation;
    after.cursor.offered = before.cursor.offered.max(fresh.upto);
    if after != before {
        save(context, (&*reader).into(), Some(&before), after)?;
    }
    Ok(Reply::Taken { again, fresh, first: false })
}

/// Returns the messages that a reader's process gets next, without moving the cursor.
pub(super) fn next_messages(
    state: &dyn Read,
    reader: &str,
    incarnation: u64,
    inbox: &Inbox,
    limit: u32,
) -> Result<NextMessages, Fault> {
    let after = chat::resume_point(&inbox.cursor, incarnation);
    let upto = last_to_take(state, reader, IdRange { after, upto: inbox.last }, limit)?;
    let middle = inbox.cursor.offered.clamp(after, upto);
    Ok(NextMessages {
        again: IdRange { after, upto: middle },
        fresh: IdRange { after: middle, upto },
    })
}

/// Returns the number of the last message that a reader takes, within the limits on count and size.
/// The reader always gets at least one message.
fn last_to_take(state: &dyn Read, reader: &str, range: IdRange, limit: u32) -> Result<u64, Fault> {
    let (mut upto, mut bytes) = (range.after, 0u64);
    let most = usize::try_from(limit).unwrap_or(usize::MAX);
    let rows = numbers(&tables::ENVELOPES, reader, range);
    for row in tables::ENVELOPES.rows(state, rows, Direction::Forward).take(most) {
        let ((_, number), envelope) = row?;
        bytes = bytes.saturating_add(envelope.bytes);
        if upto > range.after && bytes > limits::MAIL_TAKE_BYTES_MAX {
            break;
        }
        upto = number;
    }
    Ok(upto)
}
