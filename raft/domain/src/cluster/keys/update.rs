//! The command with which a machine publishes keys, and adds copies of their secrets.

use alloc::format;
use alloc::vec::Vec;

use super::{
    KeyRow, MACHINE_KEYS, PERSON_KEYS, PUBLISHED_KEYS, PersonRow, distribution, is_owners_key,
};
use crate::cluster::owner_of;
use crate::kernel::context::{CommandError, Context};
use crate::protocol::command::keys::{KeyCopy, KeyUpdate};
use crate::protocol::event::Event;
use crate::protocol::limits::keys::{COPIES_MAX, COPY_BYTES, KEYS_MAX};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::sealed::PublicKey;

/// Applies an update. It names no person: a machine can change only the keys of its owner.
pub(crate) fn update(context: &mut Context<'_>, update: &KeyUpdate) -> Result<Reply, CommandError> {
    let KeyUpdate { machine, new_key, copies } = update;
    if copies.len() > COPIES_MAX || copies.iter().any(|copy| copy.bytes.len() != COPY_BYTES) {
        return Err(Rejection::invalid("copies", "must be at most 256, of 80 bytes each").into());
    }
    let Some(person) = owner_of(context.state, context.node)? else {
        return Err(Rejection::conflict("key: this machine has no owner yet").into());
    };

    // Each step is checked against the result of the one before. A refusal discards them all.
    MACHINE_KEYS.put(context.state, context.node, machine)?;
    if let Some(key) = new_key {
        if !copies.iter().any(|copy| copy.key == *key && copy.to == *machine) {
            return Err(Rejection::invalid("copies", "must have one for this machine").into());
        }
        publish(context, &person, key)?;
    }

    let now = distribution(context.state, &person)?;
    let machines: Vec<PublicKey> = now.machines.iter().map(|it| it.key).collect();
    for copy in copies {
        let is_allowed = if now.current == Some(copy.key) {
            machines.contains(&copy.to)
        } else {
            now.current == Some(copy.to) && is_owners_key(context.state, context.node, &copy.key)?
        };
        if !is_allowed {
            let what = format!("key: {person} can pass on only their own keys, to their machines");
            return Err(Rejection::forbidden(what).into());
        }
        add_copy(context, copy, &machines)?;
    }

    context.events.push(Event::Members { node: context.node });
    Ok(Reply::Done)
}

/// Makes a key the person's current one. Of two machines that try this at once, the first wins.
fn publish(context: &mut Context<'_>, person: &str, key: &PublicKey) -> Result<(), CommandError> {
    if !distribution(context.state, person)?.accepts_new_key() {
        return Err(Rejection::conflict(format!("key: {person} already has one")).into());
    }
    if PUBLISHED_KEYS.has(context.state, key)? {
        return Err(Rejection::conflict("key: was published before").into());
    }
    if PUBLISHED_KEYS.count(context.state, PUBLISHED_KEYS.all(), KEYS_MAX)? >= KEYS_MAX {
        return Err(Rejection::full("keys: the cluster has 65,536, which is the limit").into());
    }

    let row = KeyRow { person: person.into(), copies: Vec::new() };
    PUBLISHED_KEYS.put(context.state, key, &row)?;
    let row = PersonRow { current: *key, must_replace: false };
    Ok(PERSON_KEYS.put(context.state, person, &row)?)
}

/// Stores a copy, and deletes those that it makes needless. `machines` are those of the owner.
fn add_copy(
    context: &mut Context<'_>,
    copy: &KeyCopy,
    machines: &[PublicKey],
) -> Result<(), CommandError> {
    let KeyRow { person, copies: before } = PUBLISHED_KEYS.require(context.state, &copy.key)?;

    // Once a later key opens this one, no machine needs a copy of its own.
    let is_for_machine = machines.contains(&copy.to);
    let mut copies = Vec::from([copy.clone()]);
    for old in before.into_iter().filter(|old| old.to != copy.to) {
        let is_needed = is_for_machine && machines.contains(&old.to);
        if is_needed || PUBLISHED_KEYS.has(context.state, &old.to)? {
            copies.push(old);
        }
    }
    Ok(PUBLISHED_KEYS.put(context.state, &copy.key, &KeyRow { person, copies })?)
}
