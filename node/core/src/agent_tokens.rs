//! Agent tokens on a node: authentication, and the identities that a token may use.
//!
//! There are two kinds. A token of `nexus token create` is in the log and works on every node. A
//! *run token* is for one run in a container; it exists only in this node's memory, so it needs no
//! quorum and ends with the node's process.
//!
//! A request is authenticated as a [`Bearer`] (`bearer.rs`). Its claims are then rewritten, so that
//! they can only name the token's own conversations (`claims.rs`). `failover.rs` moves such a
//! conversation to the node that serves its client, which `hosts.rs` chooses. The routes are in
//! `node/http/src/agents.rs`, and the rules for tools in `node/tools/src/token_rules.rs`.

mod bearer;
mod claims;
mod failover;
mod hosts;
mod local;

use std::path::{Path, PathBuf};
use std::time::Duration;

pub use bearer::{Bearer, Channel};
use data_encoding::{BASE32_NOPAD, HEXLOWER};
pub use local::{ListenerState, LocalTokens, RunGrant};
use nexus_contract::client_url::TOKEN_PREFIX;
use nexus_contract::{ApiError, ErrorCode, Hint};
use nexus_domain::command::TokenCommand;
use nexus_domain::{Actor, Command, Fault, Read, clock, cluster, names};
use nexus_raft::Request;
use nexus_rt::boxed;
use sha2::{Digest as _, Sha256};

use crate::{Context, errors};

/// The file name of the socket in [`socket_folder`].
pub const SOCKET_NAME: &str = "agent.sock";

/// The timeout for a listener to open.
const LISTENER_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum length of the label in a run token's name.
const LABEL_CHARS_MAX: usize = 32;

/// The token of one run.
pub struct RunToken {
    /// Its name, for [`revoke`].
    pub name: String,
    /// Its secret.
    pub secret: String,
}

impl std::fmt::Debug for RunToken {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The secret must never appear in a log.
        out.debug_struct("RunToken").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Returns the folder that holds only the socket, so that it can be mounted. Mount it read-only:
/// a container that could replace the socket would receive the tokens of the others.
pub fn socket_folder(context: &Context) -> PathBuf {
    let folder = context.data.join("sockets");
    std::path::absolute(&folder).unwrap_or(folder)
}

/// Issues a token for a run in a folder of this node, and returns once the socket is open.
///
/// The token works only on this node's socket. Its sessions keep their normal ids, so it may act
/// only as `resumes`, and as a few sessions that the cluster does not know yet. It sees
/// `room`, in which the run answers.
///
/// # Errors
/// If there are too many run tokens, or the socket cannot be opened.
#[boxed]
pub async fn issue_for_run(
    context: &Context,
    folder: &Path,
    resumes: Option<&str>,
    room: Option<&str>,
    valid_for: Duration,
) -> Result<RunToken, ApiError> {
    let label = folder.file_name().unwrap_or_default().to_string_lossy();
    let label: String = names::clean(&label).chars().take(LABEL_CHARS_MAX).collect();
    // The names of other tokens have no dots.
    let name = format!("run.{label}.{}", HEXLOWER.encode(&nexus_rt::unique_bytes::<6>()));
    let secret = new_secret();
    let created_at = context.clock.wall_millis();
    let millis = u64::try_from(valid_for.as_millis()).unwrap_or(u64::MAX);
    let grant = RunGrant {
        name: name.clone(),
        created_at,
        expires_at: created_at.saturating_add(millis),
        sessions: resumes.map(str::to_owned).into_iter().collect(),
        folder: folder.display().to_string(),
        room: room.map(str::to_owned),
    };
    context.tokens.add(hash(&secret), grant)?;
    if let Err(error) = wait_until_open(context, Channel::Socket).await {
        context.tokens.remove(&name);
        return Err(error);
    }
    Ok(RunToken { name, secret })
}

/// Revokes a token of either kind.
///
/// # Errors
/// If there is no such token, or no quorum answers.
#[boxed]
pub async fn revoke(context: &Context, name: &str) -> Result<(), ApiError> {
    if context.tokens.remove(name) {
        return Ok(());
    }
    let listing = || Hint::text("`nexus token list` shows the tokens");
    let missing = || errors::not_found("name", &format!("token {name:.64}"), listing());
    if name.contains('.') {
        return Err(missing());
    }
    match propose(context, "token revoke", TokenCommand::Revoke { name: name.to_owned() }).await {
        Err(error) if error.code == ErrorCode::NotFound => Err(missing()),
        outcome => outcome,
    }
}

/// Writes a command about tokens to the log. `operation` names it in errors.
///
/// # Errors
/// If the log refuses the command, or no quorum answers.
#[boxed]
pub async fn propose(
    context: &Context,
    operation: &str,
    command: TokenCommand,
) -> Result<(), ApiError> {
    let request = Request { actor: Actor::Node, id: None, command: Command::Token(command) };
    let how_to_check = || Hint::text("check with `nexus token list`");
    let outcome = Box::pin(context.cluster.propose(request)).await;
    outcome.map(drop).map_err(|error| errors::admin_write_failed(operation, error, how_to_check()))
}

/// Waits until this node accepts tokens on a channel. A token for it must exist.
///
/// # Errors
/// If the listener cannot be opened.
#[boxed]
pub async fn wait_until_open(context: &Context, channel: Channel) -> Result<(), ApiError> {
    let mut listener = context.tokens.listener(channel).subscribe();
    let is_settled =
        async { listener.wait_for(|state| *state != ListenerState::Closed).await.is_ok() };
    // After a timeout, the state is still closed.
    tokio::time::timeout(LISTENER_TIMEOUT, is_settled).await.ok();
    let state = listener.borrow().clone();
    match state {
        ListenerState::Open => Ok(()),
        ListenerState::Failed(cause) => Err(ApiError::new(ErrorCode::Conflict, cause)),
        ListenerState::Closed => {
            Err(ApiError::busy("the listener for agent tokens did not open in time: try again"))
        }
    }
}

/// Returns a new secret.
pub fn new_secret() -> String {
    let random = BASE32_NOPAD.encode(&nexus_rt::unique_bytes::<32>());
    format!("{TOKEN_PREFIX}{}", random.to_ascii_lowercase())
}

/// Returns the SHA-256 of a secret or certificate, in hex.
pub fn hash(bytes: impl AsRef<[u8]>) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

/// Returns the hash of the cluster's authority certificate, to which clients pin their connections.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn authority_pin(state: &dyn Read) -> Result<String, Fault> {
    Ok(cluster::info(state)?.map(|info| hash(info.authority)).unwrap_or_default())
}

/// Returns the time against which expiries are checked: the later of this machine's and the
/// cluster's, which stands still while nothing is written.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn now(context: &Context, state: &dyn Read) -> Result<u64, Fault> {
    Ok(clock::clock(state)?.at.max(context.clock.wall_millis()))
}

#[cfg(test)]
mod tests {
    use nexus_contract::client_url::ClientUrl;

    use super::*;

    #[test]
    fn new_secret_is_unique_and_fits_into_a_url() {
        let secret = new_secret();
        assert_eq!((secret.len(), hash(&secret).len()), (56, 64));
        assert_ne!(secret, new_secret());
        let url: ClientUrl = format!("nexus://{secret}@?socket=/run/a").parse().unwrap();
        assert_eq!(url.token, secret);
    }
}
