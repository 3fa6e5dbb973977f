//! The machines that may act for a token: those of its owner, and those that have seen its secret.
//!
//! Every machine has the hash of the secret, so knowing that proves nothing, and the secret itself
//! must stay out of the log. A machine shows a one-time password instead, as in S/KEY (RFC 1760).
//! The secret starts a chain of hashes, whose end is stored with the token. Each machine reveals
//! the link before the last known one, from which no other machine can compute the next.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::NodeId;
use sha2::{Digest as _, Sha256};

use super::{Token, by_name, check_name, ended};
use crate::cluster;
use crate::conversation::tokens::tables::TOKENS;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Fault, Read};
use crate::protocol::limits::tokens::HOSTS_MAX;
use crate::protocol::rejection::Rejection;

impl Token {
    /// Returns whether a machine belongs to the owner of the one that created the token.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn is_owned_on(&self, state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
        Ok(node == self.node
            || cluster::owner_of(state, node)? == cluster::owner_of(state, self.node)?)
    }

    /// Returns whether a machine may act for the token.
    ///
    /// # Errors
    /// A fault if the state cannot be read.
    pub fn is_hosted_on(&self, state: &dyn Read, node: NodeId) -> Result<bool, Fault> {
        Ok(self.hosts.iter().flatten().any(|(host, _)| *host == node)
            || self.is_owned_on(state, node)?)
    }

    /// Returns the proof that the next machine has to show; `None` if the token has no chain, or
    /// has used it up.
    #[must_use]
    pub fn next_proof(&self, secret: &str) -> Option<String> {
        let last = self.last_link()?;
        chain(secret).take(HOSTS_MAX).find(|proof| hash(proof.as_bytes()) == last)
    }

    fn last_link(&self) -> Option<&str> {
        let revealed = self.hosts.iter().flatten().next_back().map(|(_, proof)| proof);
        revealed.or(self.spec.chain_end.as_ref()).map(String::as_str)
    }
}

/// Returns the end of a secret's chain, for a new token.
#[must_use]
pub fn chain_end(secret: &str) -> Option<String> {
    chain(secret).nth(HOSTS_MAX)
}

/// Returns the links of a secret's chain. The prefix keeps them apart from the stored hash.
fn chain(secret: &str) -> impl Iterator<Item = String> + use<> {
    let first = hash(format!("host/{secret}").as_bytes());
    core::iter::successors(Some(first), |link| Some(hash(link.as_bytes())))
}

fn hash(bytes: &[u8]) -> String {
    let digits: Vec<String> = Sha256::digest(bytes).iter().map(|it| format!("{it:02x}")).collect();
    digits.concat()
}

/// Returns whether a caller belongs to a token of another owner than that of `node`.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_foreign(state: &dyn Read, caller: &str, node: NodeId) -> Result<bool, Fault> {
    let Some(name) = super::token_of(caller) else { return Ok(false) };
    by_name(state, name)?.map_or(Ok(false), |token| Ok(!token.is_owned_on(state, node)?))
}

/// Lets the proposing machine act for a token, if it proves that it has seen the secret.
pub(crate) fn add_host(
    context: &mut Context<'_>,
    name: &str,
    proof: &str,
) -> Result<(), CommandError> {
    check_name(name)?;
    let valid = by_name(context.state, name)?.filter(|token| token.is_valid(context.now.at));
    let mut token = valid.ok_or_else(|| ended(name))?;
    if token.hosts.iter().flatten().any(|(host, _)| *host == context.node) {
        return Ok(());
    }

    // The length and the count bound the row, whatever chain the token was created with.
    let has_room = token.hosts.as_ref().map_or(0, Vec::len) < HOSTS_MAX;
    let is_next = proof.len() == super::HASH_DIGITS
        && token.last_link() == Some(hash(proof.as_bytes()).as_str());
    if !has_room || !is_next {
        let what = format!("token {name}: this machine has not proved that it has the secret");
        return Err(Rejection::conflict(what).into());
    }

    token.hosts.get_or_insert_default().push((context.node, proof.into()));
    Ok(TOKENS.put(context.state, &token.spec.hash, &token)?)
}
