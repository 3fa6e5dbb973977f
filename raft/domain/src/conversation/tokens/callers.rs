//! The conversations and instances of agent tokens: their ids, their limits and their processes.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::CallerId as _;

use super::{by_name, is_name};
use crate::conversation::conversations::tables::{CALLERS, NAMES};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::people;
use crate::conversation::tokens::tables::{TOKEN_CALLERS, TOKEN_PROCESSES};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read, Store};
use crate::protocol::command::Status;
use crate::protocol::entry::Actor;
use crate::protocol::limits::tokens as limits;
use crate::protocol::rejection::Rejection;

/// The text between the id that a client claims and the name of its token.
const SEPARATOR: &str = "~token.";

/// Returns the id under which a token acts when its client claims the id `claimed`.
///
/// The token's name comes last and cannot contain the separator. So whatever a client claims, the
/// result belongs to its own token.
#[must_use]
pub fn caller_id(claimed: &str, token: &str) -> String {
    format!("{claimed}{SEPARATOR}{token}")
}

/// Returns the name of the token that a conversation or instance belongs to, if any.
#[must_use]
pub fn token_of(id: &str) -> Option<&str> {
    // A name has no `~`, and a search for one character needs no preparation.
    let suffix = id.get(id.rfind('~')?..)?;
    suffix.strip_prefix(SEPARATOR).filter(|name| is_name(name))
}

/// Returns the agents of a token that are not offline. They are named `NAME`, `NAME#2` and so on.
///
/// # Errors
/// A fault if the state cannot be read, or an index refers to a missing row.
pub fn online_agents(state: &dyn Read, token: &str) -> Result<Vec<CallerRow>, Fault> {
    let mut ids = Vec::from_iter(NAMES.get(state, token)?);
    let numbered = NAMES.text_prefix_range(&format!("{token}#"));
    for row in NAMES
        .rows(state, numbered, Direction::Forward)
        .take(crate::protocol::limits::PEERS_SCAN_MAX)
    {
        ids.push(row?.1);
    }
    let own = ids.iter().filter(|id| token_of(id) == Some(token)).take(limits::ONLINE_MAX);
    own.map(|id| CALLERS.require(state, id)).collect()
}

/// Returns the conversation that a process of a token's client runs.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn conversation_of_process(
    state: &dyn Read,
    token: &str,
    process: &str,
) -> Result<Option<String>, Fault> {
    let bound = TOKEN_PROCESSES.get(state, token)?.unwrap_or_default();
    Ok(bound.into_iter().find(|(known, _)| known == process).map(|(_, id)| id))
}

pub(crate) fn bind_process(
    context: &mut Context<'_>,
    process: &str,
    conversation: &str,
) -> Result<(), CommandError> {
    conversations::check_id_in("process", process)?;
    conversations::check_id_in("conversation", conversation)?;
    let no_token = || Rejection::invalid("conversation", "must belong to an agent token");
    let token = token_of(conversation).ok_or_else(no_token)?;
    if !is_valid(context, token)? {
        return Err(ended(token).into());
    }
    let mut bound = TOKEN_PROCESSES.get(context.state, token)?.unwrap_or_default();
    bound.retain(|(known, _)| known != process);
    bound.insert(0, (process.into(), conversation.into()));
    bound.truncate(limits::PROCESSES_MAX);
    Ok(TOKEN_PROCESSES.put(context.state, token, &bound)?)
}

/// Returns the refusal of any command whose actor belongs to a token and may not act.
pub(crate) fn refuse_actor(context: &Context<'_>) -> Result<Option<Rejection>, Fault> {
    let Actor::Caller(id) = context.actor else { return Ok(None) };
    refusal(context, id, context.caller)
}

/// Returns whether a node's report may keep or bring a caller online.
pub(crate) fn may_be_online(context: &Context<'_>, caller: &CallerRow) -> Result<bool, Fault> {
    Ok(refusal(context, &caller.id, Some(caller))?.is_none())
}

fn refusal(
    context: &Context<'_>,
    id: &str,
    row: Option<&CallerRow>,
) -> Result<Option<Rejection>, Fault> {
    let Some(token) = token_of(id) else { return Ok(None) };
    if people::is_person(id) {
        return Ok(Some(Rejection::forbidden("caller: an agent token cannot act as a person")));
    }
    if !is_valid(context, token)? {
        return Ok(Some(ended(token)));
    }
    if row.is_none() && caller_count(context.state, token)? >= limits::CALLERS_MAX {
        return Ok(Some(Rejection::full(format!(
            "token {token}: has had 5,000 sessions in the last 30 days, which is the limit; use \
             another token"
        ))));
    }
    let comes_online = match row {
        Some(row) => row.is_peer() && row.status == Status::Offline,
        None => id.caller_kind().is_conversation(),
    };
    if comes_online { refuse_another_agent(context.state, token) } else { Ok(None) }
}

/// Returns the refusal for one more online agent of a token that has the most.
pub(crate) fn refuse_another_agent(
    state: &dyn Read,
    token: &str,
) -> Result<Option<Rejection>, Fault> {
    let is_full = online_agents(state, token)?.len() >= limits::ONLINE_MAX;
    Ok(is_full.then(|| {
        Rejection::full(format!(
            "token {token}: has 100 agents online, which is the limit; end one, or use another \
             token"
        ))
    }))
}

fn is_valid(context: &Context<'_>, name: &str) -> Result<bool, Fault> {
    Ok(by_name(context.state, name)?.is_some_and(|token| token.is_valid(context.now.at)))
}

pub(crate) fn ended(token: &str) -> Rejection {
    Rejection::forbidden(format!(
        "token {token}: was revoked, has expired or does not exist; create one with `nexus token \
         create`"
    ))
}

fn caller_count(state: &dyn Read, token: &str) -> Result<u64, Fault> {
    Ok(TOKEN_CALLERS.get(state, token)?.unwrap_or_default())
}

/// Counts a new conversation or instance of a token.
pub(crate) fn count_caller(state: &mut dyn Store, token: &str) -> Result<(), Fault> {
    let count = caller_count(state, token)?.saturating_add(1);
    TOKEN_CALLERS.put(state, token, &count)
}

/// Returns whether removing a caller changes the count of a token.
pub(crate) fn is_counted(state: &dyn Read, id: &str) -> Result<bool, Fault> {
    token_of(id).map_or(Ok(false), |token| TOKEN_CALLERS.has(state, token))
}

/// Stops counting a caller that is removed.
pub(crate) fn forget_caller(state: &mut dyn Store, id: &str) -> Result<(), Fault> {
    let Some(token) = token_of(id) else { return Ok(()) };
    match caller_count(state, token)?.checked_sub(1) {
        None => Ok(()),
        Some(0) => TOKEN_CALLERS.delete(state, token),
        Some(count) => TOKEN_CALLERS.put(state, token, &count),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_claimed_id_belongs_to_the_token_that_claims_it() {
        for token in ["ci", "token"] {
            for claimed in ["claude:a", "", "codex:b~token.other", "a~token.", "a~token", "~"] {
                assert_eq!(token_of(&caller_id(claimed, token)), Some(token), "{claimed}");
            }
        }
        for id in ["claude:a", "token.ci", "a~token.", "a~token.CI", "a~token.ci-n7.b"] {
            assert_eq!(token_of(id), None, "{id}");
        }
    }
}
