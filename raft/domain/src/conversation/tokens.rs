//! Agent tokens: credentials of clients that have no node of their own.
//!
//! The state has only the hash of a token's secret. A node authenticates a request, and acts for it
//! under an id that ends with `~token.NAME` (see [`token_of`]). The state machine refuses every
//! command of such a caller unless the token is valid. So a revocation takes effect at its place in
//! the log, even for a node that has not seen it yet.
//!
//! The name is the identity: a new token with the name of a revoked one continues its agents, which
//! is how a secret is rotated.

mod callers;
mod hosts;
pub(crate) mod tables;

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::cluster::events;
use crate::conversation::conversations::tables::{CALLERS, NAMES};
pub(crate) use crate::conversation::tokens::callers::{
    bind_process, count_caller, ended, forget_caller, is_counted, may_be_online, refuse_actor,
    refuse_another_agent,
};
pub use crate::conversation::tokens::callers::{
    caller_id, conversation_of_process, online_agents, token_of,
};
pub(crate) use crate::conversation::tokens::hosts::add_host;
pub use crate::conversation::tokens::hosts::{chain_end, is_foreign};
use crate::conversation::tokens::tables::{TOKEN_LISTENERS, TOKEN_NAMES, TOKEN_PROCESSES, TOKENS};
use crate::conversation::{chat, conversations, people, profiles};
use crate::kernel::alarms::{self, Alarm};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::board::TimeSpec;
use crate::protocol::command::tokens::TokenSpec;
use crate::protocol::event::Event;
use crate::protocol::limits::tokens as limits;
use crate::protocol::rejection::Rejection;

/// The instance of a token's client that has not chosen an id.
pub const OWN_INSTANCE: &str = "client";

/// The number of hex digits of a SHA-256 hash.
const HASH_DIGITS: usize = 64;
/// Names under which a token's agents would pass for nexus itself or for a person.
const RESERVED_NAMES: [&str; 3] = [chat::CLUSTER, "nexus", "person"];

/// An agent token.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Token {
    /// The index of the entry that created it.
    #[n(0)]
    pub number: u64,
    /// Its settings.
    #[n(1)]
    pub spec: TokenSpec,
    /// The machine on which it was created. Removing that machine revokes it.
    #[n(2)]
    pub node: NodeId,
    /// The time of its creation, in milliseconds since 1970.
    #[n(3)]
    pub created_at: u64,
    /// The time of its revocation.
    #[n(4)]
    pub revoked_at: Option<u64>,
    /// The machines of other owners that may act for it, each with the proof that it has shown.
    #[n(5)]
    pub hosts: Option<Vec<(NodeId, String)>>,
}

impl Token {
    /// Returns whether the token can be used at a time, in milliseconds since 1970.
    #[must_use]
    pub fn is_valid(&self, at: u64) -> bool {
        self.revoked_at.is_none() && self.spec.expires_at.is_none_or(|expiry| at < expiry)
    }

    /// Returns the time of the alarm that closes the token, while it holds its name.
    pub(crate) fn alarm_at(&self) -> Option<u64> {
        self.revoked_at.or(self.spec.expires_at)
    }
}

/// Returns the token with this hash of its secret, even if it is revoked or expired.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn by_hash(state: &dyn Read, hash: &str) -> Result<Option<Token>, Fault> {
    TOKENS.get(state, hash)
}

/// Returns all stored tokens, oldest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn all(state: &dyn Read) -> Result<Vec<Token>, Fault> {
    let rows = TOKENS.rows(state, TOKENS.all(), Direction::Forward);
    let mut all = rows.map(|row| Ok(row?.1)).collect::<Result<Vec<Token>, Fault>>()?;
    all.sort_by_key(|token| token.number);
    Ok(all)
}

/// Returns the addresses at which a node last accepted tokens over TLS; `None` if it never has.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn listener(state: &dyn Read, node: NodeId) -> Result<Option<Vec<String>>, Fault> {
    TOKEN_LISTENERS.get(state, node)
}

/// Returns the token that holds a name. It may have ended since, until its alarm closes it.
pub(crate) fn by_name(state: &dyn Read, name: &str) -> Result<Option<Token>, Fault> {
    TOKEN_NAMES.get(state, name)?.map(|hash| TOKENS.require(state, &hash)).transpose()
}

/// Returns whether a token holds a name.
pub(crate) fn has_name(state: &dyn Read, name: &str) -> Result<bool, Fault> {
    TOKEN_NAMES.has(state, name)
}

/// Returns whether a token holds a name, and the caller `id` does not belong to that token.
pub(crate) fn withholds_name(state: &dyn Read, name: &str, id: &str) -> Result<bool, Fault> {
    Ok(token_of(id) != Some(name) && has_name(state, name)?)
}

/// Returns the tokens that hold a name.
pub(crate) fn open(state: &dyn Read) -> Result<Vec<Token>, Fault> {
    let rows = TOKEN_NAMES.rows(state, TOKEN_NAMES.all(), Direction::Forward);
    rows.map(|row| TOKENS.require(state, &row?.1)).collect()
}

fn is_name(name: &str) -> bool {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.len() <= limits::NAME_CHARS_MAX
        && name.bytes().all(is_allowed)
}

pub(crate) fn check_name(name: &str) -> Result<(), Rejection> {
    let rule = "must have 1 to 32 characters of a-z 0-9 - _, and begin with a letter or digit";
    if is_name(name) { Ok(()) } else { Err(Rejection::invalid("name", rule)) }
}

pub(crate) fn check_spec(context: &Context<'_>, spec: &TokenSpec) -> Result<(), CommandError> {
    let TokenSpec { name, hash, expires_at, .. } = spec;
    check_name(name)?;
    if RESERVED_NAMES.contains(&name.as_str()) {
        return Err(Rejection::invalid("name", "is reserved; choose another name").into());
    }
    let is_hex = hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    if !is_hex || hash.len() != HASH_DIGITS || TOKENS.has(context.state, hash)? {
        return Err(Rejection::invalid("hash", "must be the SHA-256 of a new secret").into());
    }
    if spec.chain_end.as_ref().is_some_and(|end| end.len() != HASH_DIGITS) {
        return Err(Rejection::invalid("chainEnd", "must be a SHA-256 hash").into());
    }
    if let Some(millis) = *expires_at {
        let at = alarms::resolve_time(context.now, TimeSpec { millis, is_from_now: false });
        if !at.is_ok_and(|at| at > context.now.at) {
            let rule = "must be in the future, and within ten years";
            return Err(Rejection::invalid("expiry", rule).into());
        }
    }
    if CALLERS.has(context.state, &format!("{}{name}", people::PERSON))?
        || profiles::profile(context.state, name)?.is_some()
    {
        let what = format!("name: {name} is taken by a person or a profile; choose another name");
        return Err(Rejection::conflict(what).into());
    }
    // An offline agent holds no name. It returns with a numeric suffix.
    if NAMES.get(context.state, name)?.is_some_and(|id| token_of(&id) != Some(name.as_str())) {
        let what = format!("name: {name} is taken by an agent; choose another name");
        return Err(Rejection::conflict(what).into());
    }
    Ok(())
}

/// Creates a token that has passed [`check_spec`].
pub(crate) fn create(context: &mut Context<'_>, spec: &TokenSpec) -> Result<(), CommandError> {
    let count = TOKEN_NAMES.count(context.state, TOKEN_NAMES.all(), limits::TOKENS_MAX)?;
    match by_name(context.state, &spec.name)? {
        Some(earlier) if earlier.is_valid(context.now.at) => {
            let what = format!(
                "name: a token named {} exists; revoke it first, or choose another name",
                spec.name
            );
            return Err(Rejection::conflict(what).into());
        }
        Some(earlier) => close(context, &earlier, earlier.alarm_at())?,
        None if count >= limits::TOKENS_MAX => {
            let what = "tokens: the cluster has 100, which is the limit; revoke one first";
            return Err(Rejection::full(what).into());
        }
        None => {}
    }
    make_room(context.state)?;
    let number = context.index;
    let node = context.node;
    let created_at = context.now.at;
    let token =
        Token { number, spec: spec.clone(), node, created_at, revoked_at: None, hosts: None };
    TOKENS.put(context.state, &spec.hash, &token)?;
    TOKEN_NAMES.put(context.state, &spec.name, &spec.hash)?;
    alarms::set(context, Alarm::Token, number, None, token.alarm_at())?;
    let detail = spec.allows_lan.then(|| String::from("for the LAN"));
    events::record(context, "token.create", Some(spec.name.clone()), detail)?;
    context.events.push(Event::Members { node });
    Ok(())
}

/// Deletes the oldest closed token, if the table is full.
fn make_room(state: &mut dyn Store) -> Result<(), Fault> {
    let stored = all(state)?;
    if stored.len() < limits::STORED_MAX {
        return Ok(());
    }
    for Token { spec, .. } in stored {
        if TOKEN_NAMES.get(state, &spec.name)?.as_ref() != Some(&spec.hash) {
            return TOKENS.delete(state, &spec.hash);
        }
    }
    Ok(())
}

/// Revokes a token that holds its name.
pub(crate) fn revoke(context: &mut Context<'_>, before: &Token) -> Result<(), CommandError> {
    let revoked_at = before.revoked_at.or(Some(context.now.at));
    let token = Token { revoked_at, ..before.clone() };
    TOKENS.put(context.state, &token.spec.hash, &token)?;
    Ok(close(context, &token, before.alarm_at())?)
}

/// Frees the name of a token that has ended, and takes its agents offline. `alarm` is the time of
/// the alarm that is set for it.
fn close(context: &mut Context<'_>, token: &Token, alarm: Option<u64>) -> Result<(), Fault> {
    let name = &token.spec.name;
    TOKEN_NAMES.delete(context.state, name)?;
    TOKEN_PROCESSES.delete_if_present(context.state, name)?;
    alarms::set(context, Alarm::Token, token.number, alarm, None)?;
    let agents = online_agents(context.state, name)?;
    conversations::set_offline(context, &agents)?;
    let action = if token.revoked_at.is_some() { "token.revoke" } else { "token.expire" };
    events::record(context, action, Some(name.clone()), None)?;
    context.events.push(Event::Members { node: token.node });
    Ok(())
}

/// Handles the alarm of a token that has expired, or whose machine was removed.
pub(crate) fn fire_alarm(context: &mut Context<'_>, number: u64) -> Result<(), Fault> {
    let ended = open(context.state)?.into_iter().find(|token| token.number == number);
    ended.map_or(Ok(()), |token| close(context, &token, None))
}

/// Revokes the tokens that were created on a removed machine, which may have kept their secrets.
/// Their alarms take the agents offline, one token at a time.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    TOKEN_LISTENERS.delete_if_present(context.state, node)?;
    let at = context.now.at;
    for before in open(context.state)? {
        if before.node == node && before.is_valid(at) {
            alarms::set(context, Alarm::Token, before.number, before.alarm_at(), Some(at))?;
            let token = Token { revoked_at: Some(at), ..before };
            TOKENS.put(context.state, &token.spec.hash, &token)?;
        }
    }
    Ok(())
}

pub(crate) fn record_listener(
    context: &mut Context<'_>,
    addresses: &[String],
) -> Result<(), CommandError> {
    let is_address = |address: &String| {
        (1..=crate::protocol::limits::ADDRESS_BYTES_MAX).contains(&address.len())
            && address.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:-[]".contains(&byte))
    };
    if addresses.len() > crate::protocol::limits::ADDRESSES_MAX || !addresses.iter().all(is_address)
    {
        return Err(Rejection::invalid("addresses", "must be at most 16, each HOST:PORT").into());
    }
    TOKEN_LISTENERS.put(context.state, context.node, &addresses.to_vec())?;
    context.events.push(Event::Members { node: context.node });
    Ok(())
}
