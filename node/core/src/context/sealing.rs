//! Seals direct messages and reminders on their way to the log. Every proposal of a caller passes
//! here, so no entry has the plain text of one.
//!
//! A box in the log cannot be taken back. So a text is sealed for a colleague only from a recent
//! view, and the leader checks its keys (`raft/src/calls/sealed_mail.rs`). In doubt it is sealed
//! for its sender alone, and `resealing` passes it on once the log has decided on the recipient.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::cluster::keys::current_key;
use nexus_domain::command::ReminderCommand;
use nexus_domain::command::bus::{BusAction, BusCommand};
use nexus_domain::command::mail::{Destination, MailCommand, SealedMail};
use nexus_domain::mail::resealing::{BOX_OVERHEAD_BYTES, BOXES_BYTES_MAX};
use nexus_domain::ownership::owner_of_caller;
use nexus_domain::questions::has_question_mark;
use nexus_domain::sealed::PublicKey;
use nexus_domain::{Actor, Command, Fault, Rejection, mail, reminders, requests};
use nexus_node_format::to_u64;
use nexus_raft::{Committed, ProposeError, View};
use tokio::time::Instant;

use super::{Call, Context};
use crate::errors;

/// The time that a message waits for its sender's key, which a new machine gets in a moment.
const KEY_TIMEOUT: Duration = Duration::from_secs(3);
/// The poll interval during that wait.
const KEY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for bringing the local state up to date.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
/// The age up to which the local state needs no catching up. A leader that is cut off checks keys
/// against its old state, so this is less than the 800 ms after which another can be elected.
const VIEW_AGE_MILLIS_MAX: u64 = 750;

/// A direct message or a reminder that is not sealed yet.
pub(super) struct Plain<'a> {
    command: &'a Command,
    text: &'a str,
    /// The message without its boxes.
    mail: SealedMail,
}

impl<'a> Plain<'a> {
    /// Returns the direct message or the reminder of a command, if it has one.
    pub(super) fn of(command: &'a Command) -> Option<Self> {
        if let Command::Reminder(set)
        | Command::Bus(BusCommand::Send { action: BusAction::Remind(set), .. }) = command
            && let ReminderCommand::Set { to, text, at } = set
        {
            let to = Destination::Reminder { to: to.clone(), at: *at };
            return Some(Self::notification(command, to, reminders::trim(text)));
        }
        if let Command::Bus(BusCommand::Send { action: BusAction::Answer(text), .. }) = command {
            return Some(Self::notification(command, Destination::BusAnswer, text));
        }

        let (Command::Mail(mail)
        | Command::Bus(BusCommand::Send { action: BusAction::Mail(mail), .. })) = command
        else {
            return None;
        };
        let (to, text, expects_reply, wake, is_question) = match mail {
            MailCommand::Send { to, text, expects_reply, wake, is_question, .. } => {
                (Destination::Peer(to.clone()), text, *expects_reply, *wake, *is_question)
            }
            MailCommand::Reply { message, text, expects_reply, wake, is_question } => {
                (Destination::Answer(*message), text, *expects_reply, *wake, *is_question)
            }
            MailCommand::Broadcast { text, folder, expects_reply } => {
                (Destination::Folder(folder.clone()), text, *expects_reply, false, Some(true))
            }
            MailCommand::SendSealed(_)
            | MailCommand::Reseal { .. }
            | MailCommand::Take { .. }
            | MailCommand::MarkRead { .. }
            | MailCommand::Unanswered { .. }
            | MailCommand::MarkShown { .. }
            | MailCommand::Prompted { .. }
            | MailCommand::MarkSeen { .. }
            | MailCommand::Delete { .. } => return None,
        };
        let mail = SealedMail {
            to,
            boxes: Vec::new(),
            bytes: to_u64(text.len()),
            expects_reply,
            is_question: expects_reply && (is_question == Some(true) || has_question_mark(text)),
            wake,
            notify_when_idle: matches!(mail, MailCommand::Send { notify_when_idle: true, .. }),
        };
        Some(Self { command, text, mail })
    }

    /// Returns a text that arrives as a notification from nexus.
    fn notification(command: &'a Command, to: Destination, text: &'a str) -> Self {
        let mail = SealedMail {
            to,
            boxes: Vec::new(),
            bytes: to_u64(text.len()),
            expects_reply: false,
            is_question: false,
            wake: true,
            notify_when_idle: false,
        };
        Self { command, text, mail }
    }
}

/// The keys for one message.
struct Keys {
    /// The key of the sender's owner.
    own: PublicKey,
    /// The keys of the recipients' owners, as far as they have one.
    readers: BTreeSet<PublicKey>,
}

impl Context {
    /// Seals a message and proposes it.
    pub(super) async fn propose_sealed(
        &self,
        call: &Call<'_>,
        sender: &str,
        id: Option<String>,
        plain: Plain<'_>,
    ) -> Result<Result<Committed, ProposeError>, ApiError> {
        if let Err(refusal) = mail::check_text(&plain.mail.to, plain.text) {
            return Ok(Err(ProposeError::Rejected(refusal)));
        }
        let Some(mut keys) = self.wait_for_keys(sender, &plain).await? else {
            return self.refuse_without_key().await;
        };
        if keys.readers.iter().any(|key| *key != keys.own) && !self.has_recent_view() {
            keys = self.keys_after_catching_up(sender, &plain, keys.own).await?;
        }

        let command = self.seal(&plain, &keys).ok_or_else(no_key)?;
        let mut outcome = self.propose_as_given(call, id.clone(), &command).await?;
        // The leader knows other keys, and has written nothing.
        if matches!(outcome, Err(ProposeError::Rejected(Rejection::Busy { .. }))) {
            let keys = self.keys_after_catching_up(sender, &plain, keys.own).await?;
            let command = self.seal(&plain, &keys).ok_or_else(no_key)?;
            outcome = self.propose_as_given(call, id.clone(), &command).await?;
        }

        let Some(id) = id else { return Ok(outcome) };
        let checked =
            self.cluster.read_local(|view| self.check(view, sender, &id, &plain, outcome));
        checked.map_err(errors::read_failed)
    }

    /// Returns the keys for a message; `None` if this machine lacks the secret of its sender.
    fn keys(&self, sender: &str, plain: &Plain<'_>) -> Result<Option<Keys>, ApiError> {
        let query = |view: &View<'_>| {
            let Some(owner) = owner_of_caller(view, sender)? else { return Ok(None) };
            let own = current_key(view, &owner)?.filter(|key| self.keyring().has(key));
            let Some(own) = own else { return Ok(None) };

            let readers = mail::reader_keys(view, sender, (&owner, own), &plain.mail)?;
            Ok(Some(Keys { own, readers }))
        };
        self.cluster.read_local(query).map_err(errors::read_failed)
    }

    /// Returns the keys that a quorum confirms, or else only the sender's.
    async fn keys_after_catching_up(
        &self,
        sender: &str,
        plain: &Plain<'_>,
        own: PublicKey,
    ) -> Result<Keys, ApiError> {
        let is_current = self.cluster.ready(CATCH_UP_TIMEOUT).await;
        let current = if is_current { self.keys(sender, plain)? } else { None };
        Ok(current.unwrap_or(Keys { own, readers: BTreeSet::new() }))
    }

    async fn wait_for_keys(
        &self,
        sender: &str,
        plain: &Plain<'_>,
    ) -> Result<Option<Keys>, ApiError> {
        let since = Instant::now();
        loop {
            let keys = self.keys(sender, plain)?;
            if keys.is_some() || since.elapsed() >= KEY_TIMEOUT {
                return Ok(keys);
            }
            tokio::time::sleep(KEY_POLL_INTERVAL).await;
        }
    }

    /// Returns the error for a missing key. Without a quorum, the message can wait in the outbox.
    async fn refuse_without_key(&self) -> Result<Result<Committed, ProposeError>, ApiError> {
        if self.cluster.ready(CATCH_UP_TIMEOUT).await {
            return Err(no_key());
        }
        let missing =
            self.cluster.unavailable_reason().unwrap_or_else(|| "no leader answers".into());
        Ok(Err(ProposeError::NoQuorum { missing, retry_after: CATCH_UP_TIMEOUT }))
    }

    fn has_recent_view(&self) -> bool {
        let as_of = self.cluster.read_stale(|_| Ok(())).ok().and_then(|fresh| fresh.stale?.as_of);
        as_of.is_some_and(|at| self.clock.wall_millis().abs_diff(at) <= VIEW_AGE_MILLIS_MAX)
    }

    /// Returns the command for the log, with as many boxes as fit into an entry.
    fn seal(&self, plain: &Plain<'_>, Keys { own, readers }: &Keys) -> Option<Command> {
        let fitting = BOXES_BYTES_MAX / plain.text.len().saturating_add(BOX_OVERHEAD_BYTES);
        let readers = readers.iter().chain(readers.is_empty().then_some(own));
        let boxes = readers.take(fitting.max(1)).map(|to| self.keyring().seal(own, to, plain.text));
        let boxes = boxes.collect::<Option<_>>()?;
        let sealed = MailCommand::SendSealed(SealedMail { boxes, ..plain.mail.clone() });

        let Command::Bus(BusCommand::Send { id, hash, .. }) = plain.command else {
            return Some(Command::Mail(sealed));
        };
        // Anybody could test guesses of the text against the envelope's own hash.
        let hash = self.keyring().disguise(own, *hash)?;
        Some(Command::Bus(BusCommand::Send {
            id: id.clone(),
            hash,
            action: BusAction::Mail(sealed),
        }))
    }

    /// Corrects the answer to a repeated request id. The log cannot compare sealed texts.
    fn check(
        &self,
        view: &View<'_>,
        sender: &str,
        id: &str,
        plain: &Plain<'_>,
        outcome: Result<Committed, ProposeError>,
    ) -> Result<Result<Committed, ProposeError>, Fault> {
        if let Ok(committed) = &outcome
            && mail::sent_text(view, sender, &committed.reply)?.is_some_and(|it| it != plain.text)
        {
            return Ok(Err(ProposeError::Rejected(Rejection::RequestReused)));
        }
        if !matches!(outcome, Err(ProposeError::Rejected(Rejection::RequestReused))) {
            return Ok(outcome);
        }

        // The first attempt may be from before the upgrade, and was then recorded as a plain one.
        let actor = Actor::Caller(sender.to_owned());
        let node = self.cluster.node();
        let request = nexus_raft::request_id(id);
        let given = std::iter::once(plain.command.clone());
        if requests::answered_command(view, &actor, node, &request, given)?.is_some()
            && let Some(reply) = requests::reply(view, &actor, node, &request)?
        {
            // No entry has to be awaited, because this node has the record.
            return Ok(Ok(Committed { reply, index: 0, applied_here: true, request }));
        }
        Ok(outcome)
    }
}

fn no_key() -> ApiError {
    let text = "nothing was sent: this machine does not have your key for direct messages yet. It \
                arrives when another machine of yours is online";
    ApiError::new(ErrorCode::Busy, text).with_retry_after(1)
}
