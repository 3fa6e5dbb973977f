//! A log with an instance that becomes a peer, a session that replaces another,
//! messages that were shown, seen or deleted, and loop protection.

use nexus_domain::command::mail::{Destination, MailCommand, SealedMail};
use nexus_domain::command::{Client, Command, ConversationCommand};
use nexus_domain::sealed::{OVERHEAD_BYTES, PublicKey, Sealed};
use nexus_domain::{Entry, Reply};

use super::owners::{ALPHA, ANNA, BETA, Owners, Sender, WORKER};
use super::ownership;

/// The number of commands that only this log has.
pub(crate) const COMMANDS: usize = 9;
/// An instance, which is no peer at the start.
pub(crate) const BOT: Sender = (BETA.0, "mcp-bot");
/// An agent on the other machine than [`WORKER`].
pub(crate) const PEER: Sender = (BETA.0, "claude:peer");
/// A newer session in the folder of [`WORKER`].
pub(crate) const CLEARED: Sender = (ALPHA.0, "claude:cleared");

/// Returns the log.
pub(crate) fn log() -> Vec<Entry> {
    let mut owners = start();
    owners.run(BOT, appear("bot"));
    let shown = send(&mut owners, ANNA, WORKER, "The fee has changed.");
    owners.run(ALPHA, mark_shown(WORKER, &[shown]));

    owners.run(BOT, message(WORKER.1, "Name the fee.", Some(true)));
    send(&mut owners, WORKER, PEER, "Which fee?");
    owners.run(ALPHA, replace(WORKER, CLEARED));

    for _ in 0..8 {
        send(&mut owners, CLEARED, PEER, "Thanks!");
        send(&mut owners, PEER, CLEARED, "Thanks!");
    }
    owners.run(ALPHA, prompted(CLEARED));
    owners.run(BETA, set_turn_limit(true));

    let seen = send(&mut owners, PEER, ANNA, "Done.");
    owners.run(ANNA, mark_seen(&[seen]));
    owners.run(ANNA, delete(PEER, seen));

    let keys = [PublicKey([1; 32]), PublicKey([2; 32])];
    owners.run(ANNA, sealed_message(PEER, sealed("Hello.", keys)));
    owners.run(ALPHA, reseal(seen + 1, sealed("Hello.", keys)));
    owners.entries
}

/// Returns the cluster of [`ownership::start`] with the callers above.
pub(crate) fn start() -> Owners {
    let mut owners = ownership::start();
    owners.register(PEER);
    owners.register(CLEARED);
    register_instance(&mut owners, BOT);
    owners
}

pub(crate) fn register_instance(owners: &mut Owners, instance: Sender) {
    let register = ConversationCommand::Register {
        client: Client::Instance,
        cwd: String::new(),
        incarnation: 7,
    };
    owners.run(instance, Command::Conversation(register));
}

/// Sends a message with the default options, and returns its id.
pub(crate) fn send(owners: &mut Owners, from: Sender, (_, to): Sender, text: &str) -> u64 {
    let sent = owners.run(from, message(to, text, None));
    let Reply::Sent { id, .. } = sent else { panic!("{sent:?}") };
    id
}

pub(crate) fn message(to: &str, text: &str, is_question: Option<bool>) -> Command {
    Command::Mail(MailCommand::Send {
        to: to.into(),
        text: text.into(),
        expects_reply: true,
        wake: true,
        notify_when_idle: false,
        is_question,
    })
}

/// Returns a box of the right length. The state machine never looks inside.
pub(crate) fn sealed(text: &str, [from, to]: [PublicKey; 2]) -> Sealed {
    Sealed { from, to, bytes: [[0; OVERHEAD_BYTES].as_slice(), text.as_bytes()].concat() }
}

pub(crate) fn sealed_message((_, to): Sender, sealed: Sealed) -> Command {
    Command::Mail(MailCommand::SendSealed(SealedMail {
        to: Destination::Peer(to.into()),
        bytes: sealed.text_bytes() as u64,
        boxes: vec![sealed],
        expects_reply: true,
        is_question: true,
        wake: true,
        notify_when_idle: false,
    }))
}

pub(crate) fn reseal(message: u64, sealed: Sealed) -> Command {
    Command::Mail(MailCommand::Reseal { messages: vec![(message, sealed)] })
}

pub(crate) fn appear(name: &str) -> Command {
    Command::Conversation(ConversationCommand::Appear { name: name.into() })
}

pub(crate) fn replace((_, previous): Sender, (_, successor): Sender) -> Command {
    let previous = previous.into();
    let successor = successor.into();
    Command::Conversation(ConversationCommand::Replace { previous, successor })
}

pub(crate) fn mark_shown((_, reader): Sender, messages: &[u64]) -> Command {
    Command::Mail(MailCommand::MarkShown { reader: reader.into(), messages: messages.into() })
}

pub(crate) fn mark_seen(messages: &[u64]) -> Command {
    Command::Mail(MailCommand::MarkSeen { messages: messages.into() })
}

pub(crate) fn delete((_, with): Sender, upto: u64) -> Command {
    Command::Mail(MailCommand::Delete { with: with.into(), upto, is_abandoned: None })
}

pub(crate) fn prompted((_, agent): Sender) -> Command {
    Command::Mail(MailCommand::Prompted { agent: agent.into() })
}

pub(crate) fn set_turn_limit(is_set: bool) -> Command {
    Command::Conversation(ConversationCommand::SetTurnLimit { is_set })
}
