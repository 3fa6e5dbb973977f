//! Commands of direct messages: send, broadcast and reply.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::answers::Answer;
use super::inbox::save;
use super::resealing::{self, Unsealed};
use super::{
    Envelope, Inbox, Location, MailTotals, Subject, Text, broadcasts, deletion, loops, reading,
    shown, threads, unread_by_people,
};
use crate::cluster::liveness;
use crate::conversation::conversations::{self, CallerRow, turns};
use crate::conversation::mail::tables;
use crate::conversation::ownership::owner_of_row;
use crate::conversation::questions::{self, QUESTIONS};
use crate::conversation::wording::Refusal;
use crate::conversation::{chat, people, reminders};
use crate::kernel::context::{CommandError, Context, Trigger};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::wording::Text as _;
use crate::protocol::command::Status;
use crate::protocol::command::mail::{Destination, MailCommand, SealedMail};
use crate::protocol::event::Event;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::{IdRange, Reply};
use crate::protocol::sealed::Sealed;
use crate::protocol::{limits, texts};

pub(crate) fn run(context: &mut Context<'_>, command: &MailCommand) -> Result<Reply, CommandError> {
    // A caller without an inbox may remind others.
    let is_reminder = matches!(
        command,
        MailCommand::SendSealed(SealedMail { to: Destination::Reminder { .. }, .. })
    );
    if !is_reminder && context.caller.is_some_and(|caller| !caller.is_peer()) {
        return Err(Rejection::forbidden(Refusal::NoInbox.render()).into());
    }
    match command {
        MailCommand::Send { to, text, expects_reply, wake, notify_when_idle, is_question } => {
            let outgoing = Outgoing::new(text, *expects_reply, *wake).asking(*is_question);
            send(context, to, *notify_when_idle, &outgoing)
        }
        MailCommand::Reply { message, text, expects_reply, wake, is_question } => {
            let outgoing = Outgoing::new(text, *expects_reply, *wake).asking(*is_question);
            reply(context, *message, &outgoing)
        }
        MailCommand::Take { limit, confirmation, is_late } => {
            reading::take(context, *limit, *confirmation, is_late.unwrap_or_default())
        }
        MailCommand::MarkRead { message, is_confirmed } => {
            super::local_reads::mark_read(context, *message, *is_confirmed)
        }
        MailCommand::Unanswered { recipient, asker, message } => {
            questions::report_unanswered(context, recipient, asker, *message)
        }
        MailCommand::MarkShown { reader, messages } => shown::report(context, reader, messages),
        MailCommand::Prompted { agent } => loops::note_prompt(context, agent),
        MailCommand::MarkSeen { messages } => unread_by_people::mark_seen(context, messages),
        MailCommand::Delete { with, upto, is_abandoned } => {
            deletion::delete(context, with, *upto, is_abandoned.unwrap_or_default())
        }
        MailCommand::Broadcast { text, folder, expects_reply } => {
            // A broadcast expects no reply unless its sender says so.
            let outgoing = Outgoing::new(text, *expects_reply, false).asking(Some(true));
            broadcast(context, folder, &outgoing)
        }
        MailCommand::SendSealed(mail) => send_sealed(context, mail),
        MailCommand::Reseal { messages } => resealing::reseal(context, messages),
    }
}

fn send_sealed(context: &mut Context<'_>, mail: &SealedMail) -> Result<Reply, CommandError> {
    let outgoing = Outgoing {
        boxes: &mail.boxes,
        bytes: mail.bytes,
        is_question: mail.expects_reply && mail.is_question,
        ..Outgoing::new("", mail.expects_reply, mail.wake)
    };
    match &mail.to {
        Destination::Peer(to) => send(context, to, mail.notify_when_idle, &outgoing),
        Destination::Answer(message) => reply(context, *message, &outgoing),
        Destination::Folder(folder) => broadcast(context, folder, &outgoing),
        Destination::Reminder { to, at } => {
            reminders::set(context, to.as_deref(), outgoing.only_box()?, *at)
        }
        Destination::BusAnswer => {
            let caller = &context.caller()?.id;
            notify_privately(context, caller, &Subject::Envelope, &outgoing.only_box()?)?;
            Ok(Reply::Done)
        }
    }
}

/// A message to be sent.
pub(super) struct Outgoing<'a> {
    /// The plain text, as in [`Text`].
    pub(super) text: &'a str,
    /// The sealed text, for one or more people.
    pub(super) boxes: &'a [Sealed],
    /// The length of the plain text.
    pub(super) bytes: u64,
    pub(super) expects_reply: bool,
    /// True if it asks. `expects_reply` is true unless the sender says otherwise, so it is not
    /// enough.
    pub(super) is_question: bool,
    pub(super) wake: bool,
    pub(super) reply_to: Option<u64>,
    pub(super) subject: Option<&'a Subject>,
    pub(super) broadcast: Option<u64>,
}

impl<'a> Outgoing<'a> {
    pub(super) fn new(text: &'a str, expects_reply: bool, wake: bool) -> Self {
        Self {
            text,
            boxes: &[],
            bytes: u64::try_from(text.len()).unwrap_or(u64::MAX),
            expects_reply,
            is_question: expects_reply && questions::has_question_mark(text),
            wake,
            reply_to: None,
            subject: None,
            broadcast: None,
        }
    }

    /// Returns a copy of a stored text, which neither asks nor wakes.
    pub(super) fn copy(text: &'a Text, bytes: u64) -> Self {
        Self { boxes: text.sealed.as_slice(), bytes, ..Self::new(&text.text, false, false) }
    }

    /// Makes it a question, whatever its text is, if the sender says that it asks.
    fn asking(mut self, is_question: Option<bool>) -> Self {
        self.is_question |= self.expects_reply && is_question == Some(true);
        self
    }

    /// Checks the length of the text. The node that sealed a text has counted its characters.
    fn check(&self) -> Result<(), Rejection> {
        if self.boxes.is_empty() {
            return texts::check_message(self.text);
        }
        let fits = |sealed: &Sealed| u64::try_from(sealed.text_bytes()) == Ok(self.bytes);
        if self.bytes > 0 && self.boxes.iter().all(fits) {
            return Ok(());
        }
        Err(Rejection::invalid("bytes", "must be the length of the sealed text"))
    }

    /// Returns the row of a sealed text that has one recipient.
    fn only_box(&self) -> Result<Text, Rejection> {
        self.check()?;
        Ok(Text { text: String::new(), sealed: self.boxes.first().cloned() })
    }

    /// Returns the row of the text for a recipient, and whether the recipient's owner has a box.
    fn text_for(&self, state: &dyn Read, recipient: &CallerRow) -> Result<(Text, bool), Fault> {
        let row =
            |sealed: Option<&Sealed>| Text { text: self.text.to_owned(), sealed: sealed.cloned() };
        let owner = if self.boxes.is_empty() { None } else { owner_of_row(state, recipient)? };
        for sealed in self.boxes {
            if resealing::is_for(state, sealed, owner.as_deref())? {
                return Ok((row(Some(sealed)), true));
            }
        }
        Ok((row(self.boxes.first()), false))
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
    outgoing.check()?;
    let new_owner = conversations::new_owner(context, to)?;
    let recipient = new_owner.clone().map_or_else(|| find_recipient(context.state, to), Ok)?;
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
    let capacity = capacity(context.state, sender, &recipient, outgoing)?;

    // All checks have passed, so the writes begin.
    if let Some(owner) = &new_owner {
        conversations::add_owner(context, owner)?;
    }
    let caller = conversations::mark_active(context)?;
    let id = converse(context, &caller, &recipient, outgoing, None, capacity)?;
    if notify_when_idle {
        turns::watch(context, &recipient.id, &caller.id)?;
    }
    Ok(Reply::Sent { id, to: recipient.id })
}

/// Delivers the message of one peer to another, and returns its id. It closes the question that it
/// answers, and opens the one that it asks. `named` is the message that a reply names.
fn converse(
    context: &mut Context<'_>,
    sender: &CallerRow,
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
    named: Option<u64>,
    capacity: Capacity,
) -> Result<u64, Fault> {
    let answer = Answer::find(context, &sender.id, &recipient.id, named)?;
    let asks = outgoing.is_question;
    let wake = loops::Wake { sender, recipient, asks, answers: answer.ends_wait() };
    let verdict = outgoing.wake.then(|| loops::judge(context, &wake)).transpose()?;

    let name = conversations::signature(context, sender)?;
    let reply_to = answer.reply_to(context.state)?;
    let outgoing = Outgoing { wake: verdict.is_some_and(|it| it.wakes), reply_to, ..*outgoing };
    let id = deliver(context, (&sender.id, &name), recipient, &outgoing, capacity)?;

    answer.record(context, id)?;
    if let Some(verdict) = verdict {
        if asks && verdict.may_ask {
            questions::open(context, &sender.id, &recipient.id, None, id)?;
        }
        loops::record(context, &wake, verdict)?;
    }
    Ok(id)
}

/// Sends a notification from the cluster itself. A recipient that is gone, has no inbox or has
/// filled even the reserve for notifications is skipped, and the command still succeeds.
pub(crate) fn notify(
    context: &mut Context<'_>,
    to: &str,
    subject: &Subject,
    text: &str,
    wake: bool,
) -> Result<(), Fault> {
    send_from_cluster(context, to, Some(subject), text, wake)
}

/// Like [`notify`], for a text that may be sealed. It wakes its reader.
pub(crate) fn notify_privately(
    context: &mut Context<'_>,
    to: &str,
    subject: &Subject,
    text: &Text,
) -> Result<(), Fault> {
    let bytes = text.text.len().saturating_add(text.sealed.as_ref().map_or(0, Sealed::text_bytes));
    let copy = Outgoing::copy(text, u64::try_from(bytes).unwrap_or(u64::MAX));
    deliver_from_cluster(context, to, &Outgoing { subject: Some(subject), wake: true, ..copy })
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
    let text = texts::shorten(text, limits::TEXT_CHARS_MAX, "");
    deliver_from_cluster(context, to, &Outgoing { subject, ..Outgoing::new(&text, false, wake) })
}

fn deliver_from_cluster(
    context: &mut Context<'_>,
    to: &str,
    outgoing: &Outgoing<'_>,
) -> Result<(), Fault> {
    let found = conversations::caller_row(context.state, to)?;
    let Some(recipient) = found.filter(CallerRow::is_peer) else { return Ok(()) };
    let recipient = people::follow_alias(context.state, recipient)?;
    deliver_unless_full(context, (chat::CLUSTER, chat::CLUSTER), &recipient, outgoing).map(drop)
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

    let range = super::numbers(&tables::TEXTS, &alias.id, IdRange { after, upto });
    let rows = tables::TEXTS.rows(&*context.state, range, Direction::Forward);
    let unread = rows.collect::<Result<Vec<_>, _>>()?;
    for ((_, number), text) in unread {
        let envelope = tables::ENVELOPES.require(context.state, (&alias.id, number))?;
        let from = (envelope.from.as_str(), envelope.from_name.as_str());
        // Only its subject marks a reminder as private.
        let subject = envelope.subject.as_ref().filter(|it| matches!(it, Subject::Reminder(_)));
        let copy = Outgoing { subject, ..Outgoing::copy(&text, envelope.bytes) };
        if deliver_unless_full(context, from, person, &copy)?.is_some() {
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
    outgoing.check()?;
    let sender = &context.caller()?.id;
    let bytes = usize::try_from(outgoing.bytes).unwrap_or(usize::MAX);
    let all = broadcasts::recipients(context.state, sender, folder, bytes)?;

    let caller = conversations::mark_active(context)?;
    let id = context.index;
    let mut recipients = 0_u64;
    let name = conversations::signature(context, &caller)?;
    for recipient in &all {
        let wake = recipient.status == Status::Listening;
        let copy = Outgoing { wake, broadcast: Some(id), ..*outgoing };
        if deliver_unless_full(context, (&caller.id, &name), recipient, &copy)?.is_some() {
            recipients = recipients.saturating_add(1);
        }
    }
    Ok(Reply::Broadcast { id, recipients })
}

/// Delivers one of an entry's many messages, and returns its id; `None` if the inbox has no room.
pub(super) fn deliver_unless_full(
    context: &mut Context<'_>,
    from: (&str, &str),
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
) -> Result<Option<u64>, Fault> {
    match capacity(context.state, from.0, recipient, outgoing) {
        Ok(capacity) => deliver(context, from, recipient, outgoing, capacity).map(Some),
        Err(CommandError::Refused(_)) => Ok(None),
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

/// Returns the conversation with an id, offline or not, or the one that has an address.
pub(super) fn find_recipient(state: &dyn Read, to: &str) -> Result<CallerRow, CommandError> {
    // Names have no colon, and the ids of all conversations have one.
    if to.caller_kind().is_conversation() {
        let found = conversations::caller_row(state, to)?;
        let found = found.ok_or_else(|| Rejection::not_found(EntityKind::Conversation, to))?;
        return Ok(people::follow_alias(state, found)?);
    }
    if let Some(holder) = conversations::by_address(state, to)? {
        return Ok(people::follow_alias(state, holder)?);
    }
    match conversations::caller_row(state, to)? {
        Some(instance) if instance.is_peer() => Ok(instance),
        Some(_) => {
            let rule = "has no session, so it cannot receive direct messages";
            Err(Rejection::invalid("to", rule).into())
        }
        None => Err(Rejection::not_found(EntityKind::Conversation, to).into()),
    }
}

/// Returns the recipient of a reply, and the number of the answered message in the inbox of `own`.
pub(super) fn find_asker(
    state: &dyn Read,
    own: &str,
    message: u64,
) -> Result<(CallerRow, u64), CommandError> {
    // Another caller's message looks like a missing one, so that its existence is not revealed.
    let location = tables::MAIL_IDS.get(state, message)?.filter(|location| location.owner == own);
    let Some(Location { owner, number }) = location else {
        return Err(Rejection::not_found(EntityKind::Message, message).into());
    };
    let answered = tables::ENVELOPES.require(state, (&owner, number))?;
    if answered.subject.is_some() || answered.from == chat::CLUSTER {
        let rule = "is a notice from nexus, which does not read replies; its text says what to do";
        return Err(Rejection::invalid("messageId", rule).into());
    }

    let asker = answered.answer_to.as_ref().filter(|id| *id != own).unwrap_or(&answered.from);
    let Some(recipient) = conversations::caller_row(state, asker)? else {
        return Err(Rejection::not_found(EntityKind::Sender, answered.from).into());
    };
    Ok((recipient, number))
}

fn reply(
    context: &mut Context<'_>,
    message: u64,
    outgoing: &Outgoing<'_>,
) -> Result<Reply, CommandError> {
    outgoing.check()?;
    let own = &context.caller()?.id;
    let (recipient, number) = find_asker(context.state, own, message)?;
    let capacity = capacity(context.state, own, &recipient, outgoing)?;

    let caller = conversations::mark_active(context)?;
    let id = converse(context, &caller, &recipient, outgoing, Some(message), capacity)?;

    // A reply shows that the message was read. A bus agent acknowledges its messages itself.
    if !caller.id.caller_kind().is_bus() {
        shown::mark(context, &caller, number)?;
    }
    Ok(Reply::Sent { id, to: recipient.id })
}

/// The recipient's current inbox and the counters.
struct Capacity {
    before: Option<Inbox>,
    totals: MailTotals,
}

/// Checks that there is room for a message. The cluster cannot retry, so it may use the reserve.
fn capacity(
    state: &dyn Read,
    from: &str,
    recipient: &CallerRow,
    outgoing: &Outgoing<'_>,
) -> Result<Capacity, CommandError> {
    let totals = tables::MAIL_TOTALS.get(state, ())?.unwrap_or_default();
    let before = tables::INBOXES.get(state, &recipient.id)?;
    let inbox = before.unwrap_or_default();
    if inbox.last == u64::MAX || totals.last == u64::MAX {
        return Err(Rejection::Impossible { what: "the last number of a message".into() }.into());
    }
    let limit = |max: u64| if from == chat::CLUSTER { limits::with_reserve(max) } else { max };
    let cluster_bytes = totals.bytes.saturating_add(outgoing.bytes);
    if totals.kept >= limit(limits::MAIL_KEPT_MAX) || cluster_bytes > limit(limits::MAIL_BYTES_MAX)
    {
        let what = "mail: the cluster has reached its limit of 2,000,000 messages or 1 GiB of \
            text; agents can read theirs, and people can run `nexus chat --with NAME --delete`";
        return Err(Rejection::full(what).into());
    }

    let inbox_bytes = inbox.bytes.saturating_add(outgoing.bytes);
    if inbox.count >= limit(limits::INBOX_MESSAGES_MAX)
        || inbox_bytes > limit(limits::INBOX_BYTES_MAX)
    {
        let id = &recipient.id;
        let what = if people::is_person(id) {
            format!(
                "to: the inbox of {id} is full (200,000 messages or 256 MiB); its owner can make \
                 room with `nexus chat --with NAME --delete`"
            )
        } else {
            format!(
                "to: the inbox of {id} is full (200,000 messages or 256 MiB); wait until it has \
                 read some, or delete your own with `nexus chat --with NAME --delete`"
            )
        };
        return Err(Rejection::full(what).into());
    }
    Ok(Capacity { before, totals })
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
    let home = liveness::row(context.state, recipient.home)?;
    let Capacity { before, mut totals } = capacity;
    let new = || Inbox { away_mark: home.away(tick), ..Inbox::default() };
    let mut inbox = before.unwrap_or_else(new);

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
        bytes: outgoing.bytes,
        node: context.node,
        incarnation: recipient.incarnation,
        answered_by: None,
        subject: outgoing.subject.cloned(),
        broadcast: outgoing.broadcast,
        local_read: None,
        forwarded_as: None,
        copy_of: None,
        answer_to: None,
        is_question: outgoing.is_question,
        silence: None,
    };

    tables::ENVELOPES.put(context.state, (&recipient.id, number), &envelope)?;
    let (text, is_sealed_for_reader) = outgoing.text_for(context.state, recipient)?;
    tables::TEXTS.put(context.state, (&recipient.id, number), &text)?;
    tables::MAIL_IDS.put(context.state, id, &Location { owner: recipient.id.clone(), number })?;
    tables::SENT.put(context.state, (from, id), &())?;
    threads::add(context.state, recipient, &envelope)?;

    if !is_sealed_for_reader && (envelope.is_private() || text.sealed.is_some()) {
        resealing::add(context.state, id, &Unsealed::default(), &mut totals)?;
        // The sender's node has to act, and background jobs get no event of an inbox.
        if text.sealed.is_some() {
            context.events.push(Event::Conversation { id: recipient.id.clone() });
        }
    }
    totals.last = id;
    totals.kept = totals.kept.saturating_add(1);
    totals.bytes = totals.bytes.saturating_add(outgoing.bytes);
    tables::MAIL_TOTALS.put(context.state, (), &totals)?;

    if people::is_person(&recipient.id) {
        unread_by_people::add(context.state, (&recipient.id, number), &mut inbox, &envelope)?;
        // The cluster needs no notice that its message is unread, and so no timer.
        if from == chat::CLUSTER && inbox.settled() == inbox.last {
            inbox.notified = number;
        }
    }
    inbox.last = number;
    inbox.count = inbox.count.saturating_add(1);
    inbox.bytes = inbox.bytes.saturating_add(outgoing.bytes);
    save(context, recipient.into(), before.as_ref(), inbox)?;
    context.events.push(Event::Inbox { conversation: recipient.id.clone() });

    // The recipient may be the agent of a task that waits.
    if outgoing.wake && QUESTIONS.has(context.state, &recipient.id)? {
        context.trigger(Trigger::WaitEnded)?;
    }
    Ok(id)
}
