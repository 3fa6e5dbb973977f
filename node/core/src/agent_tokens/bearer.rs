//! Authenticates agent tokens, and notices when they end.
//!
//! The local state may lag, but it never has an entry without the ones before it. So an answer
//! holds nothing from after a revocation if [`Bearer::check`] passes once the answer is ready. A
//! node that cannot reach a quorum refuses the tokens in the log altogether, which also sends their
//! clients to another node.

use std::time::Duration;

use nexus_contract::client_url::TOKEN_PREFIX;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::Fault;
use nexus_domain::tokens::{self, Token};
use nexus_node_format::time;
use nexus_raft::View;
use nexus_rt::{boxed, next_aligned_tick};

use super::{hash, now};
use crate::{Context, errors, problems};

/// The interval at which an open request checks for an expiry or the loss of the quorum.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The way by which a client reaches a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Channel {
    /// The Unix socket.
    Socket,
    /// The TLS listener.
    Lan,
}

/// The authenticated holder of an agent token.
#[derive(Debug, Clone)]
pub struct Bearer {
    pub(super) hash: String,
    pub(super) name: String,
    is_run: bool,
    allows_lan: bool,
}

impl Bearer {
    /// Looks up a secret. A token that this node does not know may be new, so the cluster is asked.
    ///
    /// # Errors
    /// `unauthorized` with the reason, or `no_quorum` if the token is unknown and no quorum
    /// answers.
    #[boxed]
    pub async fn authenticate(
        context: &Context,
        secret: &str,
        channel: Channel,
    ) -> Result<Self, ApiError> {
        if !secret.starts_with(TOKEN_PREFIX) {
            return Err(unauthorized(
                "agent token is missing: send \"Authorization: Bearer nxa_…\", with the token \
                 from `nexus token create`",
            ));
        }
        let hash = hash(secret);
        let bearer = match context.tokens.run(&hash) {
            Some(grant) => Self { hash, name: grant.name, is_run: true, allows_lan: false },
            None => {
                let Token { spec, .. } = find(context, &hash).await?;
                Self { hash, name: spec.name, is_run: false, allows_lan: spec.allows_lan }
            }
        };
        bearer.check(context)?;
        if channel == Channel::Lan && !bearer.allows_lan {
            return Err(unauthorized(format!(
                "agent token {} works only on a node's Unix socket: create one with --lan",
                bearer.name
            )));
        }
        Ok(bearer)
    }

    /// Returns the token's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the hash of the token's secret, which identifies it.
    pub fn key(&self) -> &str {
        &self.hash
    }

    /// Returns whether it is the token of a run on this node.
    pub fn is_run(&self) -> bool {
        self.is_run
    }

    /// Returns whether the token works over TLS.
    pub fn allows_lan(&self) -> bool {
        self.allows_lan
    }

    /// Checks that the token is valid, as far as this node knows.
    ///
    /// # Errors
    /// `unauthorized` with the reason.
    pub fn check(&self, context: &Context) -> Result<(), ApiError> {
        let name = &self.name;
        let (is_revoked, expires_at, at) = if self.is_run {
            let expires_at = context.tokens.run(&self.hash).map(|grant| grant.expires_at);
            (expires_at.is_none(), expires_at, context.clock.wall_millis())
        } else {
            let query =
                |view: &View<'_>| Ok((tokens::by_hash(view, &self.hash)?, now(context, view)?));
            let (token, at) = context.cluster.read_local(query).map_err(errors::read_failed)?;
            let Token { spec, revoked_at, .. } = token.ok_or_else(unknown)?;
            (revoked_at.is_some(), spec.expires_at, at)
        };
        let ended = match expires_at.filter(|expiry| *expiry <= at) {
            _ if is_revoked => "was revoked".to_owned(),
            Some(expiry) => format!("expired at {}", time::text(expiry)),
            None => return Ok(()),
        };
        Err(unauthorized(format!(
            "agent token {name} {ended}: get a new one with `nexus token create`"
        )))
    }

    /// Checks that the token is valid after every revocation that has been acknowledged.
    ///
    /// # Errors
    /// `unauthorized` with the reason, or `no_quorum`.
    #[boxed]
    pub async fn confirm(&self, context: &Context) -> Result<(), ApiError> {
        let is_current =
            self.is_run || Box::pin(context.read(|_view| Ok(()))).await?.stale.is_none();
        self.check(context)?;
        if is_current { Ok(()) } else { Err(no_quorum(context)) }
    }

    /// Like [`Self::confirm`], but trusts the local state while this node hears from a leader. This
    /// is for hooks, which cannot wait for a round trip at every step of a turn.
    ///
    /// # Errors
    /// Same as [`Self::confirm`].
    #[boxed]
    pub async fn confirm_if_cut_off(&self, context: &Context) -> Result<(), ApiError> {
        if context.cluster.unavailable_reason().is_some() {
            self.confirm(context).await
        } else {
            Ok(())
        }
    }

    /// Waits until the token is revoked or has expired, and returns the error for its client.
    #[boxed]
    pub async fn ended(&self, context: &Context) -> ApiError {
        let mut log = context.cluster.members_changed();
        let mut runs = context.tokens.runs_changed();
        loop {
            if let Err(error) = self.check(context) {
                return error;
            }
            tokio::select! {
                Ok(()) = log.changed() => {}
                Ok(()) = runs.changed() => {}
                () = tokio::time::sleep_until(next_aligned_tick(POLL_INTERVAL)) => {}
            }
        }
    }

    /// Waits until this node can no longer confirm the token, and returns the error for its client.
    #[boxed]
    pub async fn cut_off(&self, context: &Context) -> ApiError {
        loop {
            tokio::time::sleep_until(next_aligned_tick(POLL_INTERVAL)).await;
            if let Err(error) = self.confirm_if_cut_off(context).await {
                return error;
            }
        }
    }
}

/// Returns the token in the log with this hash.
async fn find(context: &Context, hash: &str) -> Result<Token, ApiError> {
    let query = |view: &View<'_>| -> Result<_, Fault> { tokens::by_hash(view, hash) };
    if let Some(token) = context.cluster.read_local(query).map_err(errors::read_failed)? {
        return Ok(token);
    }
    let fresh = Box::pin(context.read(query)).await?;
    let is_stale = fresh.stale.is_some();
    fresh.value.ok_or_else(|| if is_stale { no_quorum(context) } else { unknown() })
}

fn unauthorized(text: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::Unauthorized, text)
}

fn unknown() -> ApiError {
    unauthorized(
        "agent token is unknown: it is mistyped, from another cluster, or from a run that has \
         ended; get a new one with `nexus token create`",
    )
}

fn no_quorum(context: &Context) -> ApiError {
    let text = format!(
        "this node cannot check the agent token, because {}: use another node, or retry later; \
         nothing was done",
        problems::stale_cause(&context.cluster)
    );
    ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
}
