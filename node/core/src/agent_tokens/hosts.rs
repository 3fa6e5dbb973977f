//! Chooses the machine that serves a token's client.
//!
//! Only the machines of the token's owner have the key of its direct messages. Any other node
//! relays the client to one of them. While none is online, it serves the shared work itself, after
//! it has proved to the log that it was shown the secret.

use std::time::Duration;

use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::cluster::{self, keys};
use nexus_domain::command::TokenCommand;
use nexus_domain::command::presence::NodeState;
use nexus_domain::tokens::{self, Token};
use nexus_domain::{Fault, NodeId, Read, conversations};
use nexus_raft::View;
use nexus_rt::{boxed, next_aligned_tick};

use super::{Bearer, propose};
use crate::{Context, errors};

/// The number of attempts to prove the secret. Another machine may use the same proof first.
const PROOF_ATTEMPTS: usize = 3;
/// The interval at which a wait looks for a machine of the token's owner.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl Bearer {
    /// Returns `None` if this node can encrypt and decrypt the token's direct messages. Otherwise
    /// it returns the other machines of the token's owner that are online, best first.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn hosts_with_key(&self, context: &Context) -> Result<Option<Vec<NodeId>>, ApiError> {
        if self.is_run() {
            return Ok(None);
        }
        let query = |view: &View<'_>| match tokens::by_hash(view, &self.hash)? {
            Some(token) if !has_key(context, view, &token)? => {
                online_hosts(view, &token, context.cluster.node()).map(Some)
            }
            Some(_) | None => Ok(None),
        };
        context.cluster.read_local(query).map_err(errors::read_failed)
    }

    /// Waits until another machine should serve the token's client.
    #[boxed]
    pub async fn wait_for_host_with_key(&self, context: &Context) {
        if !matches!(self.hosts_with_key(context), Ok(Some(_))) {
            return std::future::pending().await;
        }
        loop {
            tokio::time::sleep_until(next_aligned_tick(POLL_INTERVAL)).await;
            if !matches!(self.hosts_with_key(context), Ok(Some(hosts)) if hosts.is_empty()) {
                return;
            }
        }
    }

    /// Checks that this node can serve the token's direct messages.
    ///
    /// # Errors
    /// If only other machines have their key.
    pub fn check_key(&self, context: &Context) -> Result<(), ApiError> {
        if self.hosts_with_key(context)?.is_none() {
            return Ok(());
        }
        let text = format!(
            "the direct messages of agent token {} are encrypted for its owner's machines, and \
             none of them is reachable: retry later; nothing was sent or read, and rooms, meetings \
             and tasks still work",
            self.name
        );
        Err(ApiError::because(Reason::DeviceOffline, text))
    }

    /// Makes the log accept this node's commands for the token.
    ///
    /// # Errors
    /// If the token cannot be used on this machine, or no quorum answers.
    #[boxed]
    pub async fn host_here(&self, context: &Context, secret: &str) -> Result<(), ApiError> {
        let query = |view: &View<'_>| match tokens::by_hash(view, &self.hash)? {
            Some(token) if !token.is_hosted_on(view, context.cluster.node())? => Ok(Some(token)),
            Some(_) | None => Ok(None),
        };
        let mut outcome = Ok(());
        for _ in 0..PROOF_ATTEMPTS {
            let Some(token) = context.cluster.read_local(query).map_err(errors::read_failed)?
            else {
                return Ok(());
            };
            let proof = token.next_proof(secret).ok_or_else(|| self.needs_owner())?;
            let command = TokenCommand::AddHost { name: self.name.clone(), proof };
            outcome = propose(context, "agent token", command).await;
            if outcome.as_ref().err().is_none_or(|error| error.code != ErrorCode::Conflict) {
                break;
            }
        }
        outcome
    }

    fn needs_owner(&self) -> ApiError {
        let text = format!(
            "agent token {} is from an earlier release, or was used on too many machines, so this \
             machine cannot act for it: use a machine of its owner, or create the token again",
            self.name
        );
        ApiError::because(Reason::NotAllowed, text)
    }
}

fn has_key(context: &Context, state: &dyn Read, token: &Token) -> Result<bool, Fault> {
    if !token.is_owned_on(state, context.cluster.node())? {
        return Ok(false);
    }
    // A machine that has just joined gets the key a moment later.
    let Some(owner) = cluster::owner_of(state, token.node)? else { return Ok(true) };
    Ok(keys::current_key(state, &owner)?.is_none_or(|key| context.keyring().has(&key)))
}

/// Returns the online machines of a token's owner. All nodes get the same order, so the token's
/// agents keep their home.
fn online_hosts(state: &dyn Read, token: &Token, except: NodeId) -> Result<Vec<NodeId>, Fault> {
    let mut hosts = Vec::new();
    for member in cluster::members(state)? {
        if member.id != except
            && token.is_owned_on(state, member.id)?
            && conversations::node_state(state, member.id)? == NodeState::Up
        {
            hosts.push(member.id);
        }
    }
    hosts.sort_by_key(|host| *host != token.node);
    Ok(hosts)
}
