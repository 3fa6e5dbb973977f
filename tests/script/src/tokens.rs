//! The language of the scripts: agent tokens.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::TokenCommand;
use nexus_domain::command::tokens::TokenSpec;
use nexus_domain::{MemoryStore, clock, cluster, tokens};

use super::team::{given, list, words};
use super::{Result, key};

/// Parses a token command; `None` if the word is not one.
pub(super) fn command(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<TokenCommand>> {
    Ok(Some(match name {
        "token-create" => TokenCommand::Create(TokenSpec {
            name: words(args),
            hash: format!("{:0>64}", given(args, "hash", "1")),
            allows_lan: key(args, "lan")?.unwrap_or(false),
            expires_at: key(args, "expires")?,
            repos: args.take_key("repo").map(|id| vec![id.repeat(40).as_str().into()]),
            rooms: args.take_key("room").map(|name| vec![name.to_owned()]),
            chain_end: args.take_key("secret").and_then(tokens::chain_end),
        }),
        "token-revoke" => TokenCommand::Revoke { name: words(args) },
        "token-listen" => TokenCommand::Listen { addresses: list(args, "addresses", "") },
        "token-process" => {
            TokenCommand::BindProcess { process: words(args), conversation: words(args) }
        }
        _ => return Ok(None),
    }))
}

/// Answers the queries about tokens; `None` for any other word.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut output = String::new();
    match name {
        "tokens" => {
            let now = clock::clock(state)?.at;
            for token in tokens::all(state)? {
                let online = tokens::online_agents(state, &token.spec.name)?;
                let online: Vec<_> = online.into_iter().map(|agent| agent.name).collect();
                let name = &token.spec.name;
                let revoked_at = token.revoked_at;
                let is_valid = token.is_valid(now);
                output.push_str(&format!(
                    "{name}: valid={is_valid} revoked={revoked_at:?} online={online:?}\n"
                ));
            }
        }
        "token-count" => output = format!("{}\n", tokens::all(state)?.len()),
        "token-listeners" => {
            for member in cluster::members(state)? {
                let addresses = tokens::listener(state, member.id)?;
                output.push_str(&format!("{}: {addresses:?}\n", member.name));
            }
        }
        "token-runs" => {
            let token = words(args);
            let process = words(args);
            output = format!("{:?}\n", tokens::conversation_of_process(state, &token, &process)?);
        }
        _ => return Ok(None),
    }
    Ok(Some(output))
}
