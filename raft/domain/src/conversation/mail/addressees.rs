//! The queries of a node that seals a new message, and of the leader that admits it to the log.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::commands::{find_asker, find_recipient};
use super::{bodies, broadcasts, envelope};
use crate::cluster::keys::current_key;
use crate::conversation::mail::tables;
use crate::conversation::ownership::{owner_of_caller, owner_of_row};
use crate::conversation::{people, reminders};
use crate::kernel::context::CommandError;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::mail::{Destination, SealedMail};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::sealed::PublicKey;
use crate::protocol::{limits, texts};

/// Checks the length of a message or a reminder, which `apply` cannot do once it is sealed.
///
/// # Errors
/// The refusal of a text that is empty or too long.
pub fn check_text(to: &Destination, text: &str) -> Result<(), Rejection> {
    if matches!(to, Destination::Reminder { .. }) {
        return reminders::check_text(text);
    }
    texts::check_message(text)
}

/// Returns the current keys of the owners of a message's recipients, as far as they have one. The
/// caller knows the sender's owner and their key, which saves a read.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn reader_keys(
    state: &dyn Read,
    sender: &str,
    (owner, own): (&str, PublicKey),
    mail: &SealedMail,
) -> Result<BTreeSet<PublicKey>, Fault> {
    let bytes = usize::try_from(mail.bytes).unwrap_or(usize::MAX);
    let mut found = BTreeSet::new();
    for person in addressees(state, sender, &mail.to, bytes)? {
        found.extend(if person == owner { Some(own) } else { current_key(state, &person)? });
    }
    Ok(found)
}

/// Returns whether a key opens a message that is not the current one of its sender or a recipient.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn has_outdated_key(state: &dyn Read, sender: &str, mail: &SealedMail) -> Result<bool, Fault> {
    let Some(owner) = owner_of_caller(state, sender)? else { return Ok(true) };
    let Some(own) = current_key(state, &owner)? else { return Ok(true) };

    let mut current = reader_keys(state, sender, (&owner, own), mail)?;
    current.insert(own);
    Ok(mail.boxes.iter().any(|it| !current.contains(&it.from) || !current.contains(&it.to)))
}

/// Returns the owners of the recipients of a message; none if this state would refuse the address.
fn addressees(
    state: &dyn Read,
    sender: &str,
    to: &Destination,
    bytes: usize,
) -> Result<BTreeSet<String>, Fault> {
    let recipients = match to {
        Destination::Peer(to) if to.len() > limits::ACTOR_ID_BYTES_MAX => Ok(Vec::new()),
        Destination::Peer(to) if people::unregistered_owner(state, to)?.is_some() => {
            return Ok(BTreeSet::from([to.clone()]));
        }
        Destination::Peer(to) => find_recipient(state, to).map(|row| vec![row]),
        Destination::Answer(id) => find_asker(state, sender, *id).map(|(row, _)| vec![row]),
        Destination::Folder(folder) => broadcasts::recipients(state, sender, folder, bytes),
        Destination::Reminder { to, .. } => {
            reminders::find_recipient(state, sender, to.as_deref()).map(|row| vec![row])
        }
        Destination::BusAnswer => Ok(Vec::new()),
    };
    let recipients = match recipients {
        Ok(recipients) => recipients,
        Err(CommandError::Refused(_)) => Vec::new(),
        Err(CommandError::Fault(fault)) => return Err(fault),
    };

    let mut owners = BTreeSet::new();
    for recipient in recipients {
        owners.extend(owner_of_row(state, &recipient)?);
    }
    Ok(owners)
}

/// Returns the text of the message that got a reply from the log; `None` if it is deleted, or this
/// node cannot open it.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn sent_text(state: &dyn Read, sender: &str, reply: &Reply) -> Result<Option<String>, Fault> {
    if let Reply::Numbered { id } = reply {
        return Ok(reminders::REMINDERS.get(state, *id)?.and_then(|it| it.body().open(state)));
    }
    let id = if let Reply::Sent { id, .. } = reply {
        Some(*id)
    } else if let Reply::Broadcast { id, .. } = reply {
        recent_copy(state, sender, *id)?
    } else {
        None
    };
    let Some(id) = id else { return Ok(None) };
    Ok(bodies::by_id(state, id)?.and_then(|text| text.open(state)))
}

/// Returns the id of a copy of a broadcast, among its sender's recent messages.
fn recent_copy(state: &dyn Read, sender: &str, broadcast: u64) -> Result<Option<u64>, Fault> {
    let range = tables::SENT.prefix_range::<String>(sender);
    let keys = tables::SENT.keys(state, range, Direction::Reverse);
    for key in keys.take(limits::TAKE_SCAN_ROWS_MAX) {
        let (_, id) = key?;
        match envelope(state, id)?.and_then(|(_, it)| it.broadcast) {
            Some(other) if other == broadcast => return Ok(Some(id)),
            Some(other) if other < broadcast => break,
            Some(_) | None => {}
        }
    }
    Ok(None)
}
