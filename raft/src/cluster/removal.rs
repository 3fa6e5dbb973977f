//! The removal of a member, which may be this node.

use nexus_domain::NodeId;
use nexus_domain::command::ClusterCommand;
use nexus_rt::boxed;

use crate::calls::propose::ProposeError;
use crate::cluster::Cluster;

impl Cluster {
    /// Removes a member for good; its key is refused as soon as the removal is applied.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn remove(&self, node: NodeId) -> Result<(), ProposeError> {
        let removal = self.act(ClusterCommand::Remove { node });
        if node != self.node() {
            return removal.await;
        }

        // The others close the connection on which the answer would arrive, so their refusal
        // counts as one.
        tokio::select! {
            removed = removal => removed,
            () = self.core.refused_as_removed() => Ok(()),
        }
    }

    /// Removes a member that may not trust this one, if it is offline or most machines deny it.
    ///
    /// # Errors
    /// See [`ProposeError`].
    #[boxed]
    pub async fn remove_lost(&self, node: NodeId) -> Result<(), ProposeError> {
        let trusts = self.read_local(|view| nexus_domain::consent::trusts(view, node, self.node()));
        if !trusts.unwrap_or(true) {
            return self.act(ClusterCommand::RemoveLost { node }).await;
        }
        self.remove(node).await
    }
}
