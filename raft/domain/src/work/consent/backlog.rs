//! Changes of settings or of a head that are in force, and that one holder has not accepted.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{Block, Trust};
use crate::kernel::context::Context;
use crate::protocol::limits::consent::SOURCES_MAX;
use crate::work::repos::Repository;

/// The stand-in for sources that are not named. No machine trusts it.
pub(super) const UNKNOWN: NodeId = NodeId(0);

/// The changes since the value that a holder last accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Backlog<T> {
    /// That value.
    #[n(0)]
    pub(super) accepted: T,
    /// The machines that have changed it without the holder's trust.
    #[n(1)]
    pub(super) sources: BTreeSet<NodeId>,
    /// The log index of the request's last change.
    #[n(2)]
    pub(super) revision: u64,
    /// The time of that change.
    #[n(3)]
    pub(super) at: u64,
    /// True if the holder has declined this revision.
    #[n(4)]
    pub(super) is_declined: bool,
    /// For a head: the lines that show the change, once the holder has read the commits.
    #[n(5)]
    pub text: Option<String>,
}

impl<T> Backlog<T> {
    pub(super) fn missing(&self, trust: &Trust, holder: NodeId) -> Vec<NodeId> {
        self.sources.iter().copied().filter(|source| !trust.trusts(holder, *source)).collect()
    }

    pub(super) fn block(&self, trust: &Trust, holder: NodeId) -> Option<Block> {
        let block = if self.is_declined { Block::Declined } else { Block::Unanswered };
        (!self.missing(trust, holder).is_empty()).then_some(block)
    }

    /// Returns whether the holder has declined the changes, or denied one of their sources.
    fn is_opposed(&self, trust: &Trust, holder: NodeId) -> bool {
        self.is_declined || self.sources.iter().any(|source| trust.has_denied(holder, *source))
    }

    pub(super) fn add(&mut self, source: NodeId) {
        self.sources.insert(if self.sources.len() < SOURCES_MAX { source } else { UNKNOWN });
    }

    /// Begins a new revision, which needs a new answer.
    pub(super) fn revise(&mut self, context: &Context<'_>) {
        self.revision = context.index;
        self.at = context.now.at;
        self.is_declined = false;
    }
}

/// Makes each temporary holder accept the settings and heads that its inviter has accepted.
pub(super) fn follow_inviters(trust: &Trust, repo: &mut Repository) {
    let before = repo.holders.clone();
    for holder in &mut repo.holders {
        let node = holder.node;
        let Some(id) = trust.inviter_of_temporary(node) else { continue };
        let Some(inviter) = before.iter().find(|it| it.node == id && it.is_added) else { continue };
        if inviter.unaccepted_settings.as_ref().is_none_or(|it| it.block(trust, id).is_none()) {
            holder.unaccepted_settings.take_if(|open| !open.is_opposed(trust, node));
        }
        holder.unaccepted_heads.retain(|branch, open| {
            let theirs = inviter.unaccepted_heads.get(branch);
            open.is_opposed(trust, node) || theirs.is_some_and(|it| it.block(trust, id).is_some())
        });
    }
}
