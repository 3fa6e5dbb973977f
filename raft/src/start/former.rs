//! This machine's identity in the cluster from which its current cluster was recovered. The old
//! members still know that key, so they can be notified.

use std::path::Path;

use nexus_rt::error_chain;

use crate::identity::{IdentityError, NodeIdentity};

/// The folder with the key and certificate that a member had in the cluster before.
pub(crate) const FORMER_FOLDER: &str = "former";
/// The consequence of losing that key and certificate.
pub(crate) const MISSING_IDENTITY_EFFECT: &str =
    "members of the old cluster cannot be notified of the new one";

/// Returns the folder's identity in the cluster that it was recovered from, if any. Without a
/// usable key, the only consequence is that the old members are not notified.
pub(crate) fn former_identity(data: &Path) -> Option<NodeIdentity> {
    let former = data.join(FORMER_FOLDER);
    if !former.exists() {
        return None;
    }
    let unusable =
        |error: &IdentityError| tracing::warn!("{MISSING_IDENTITY_EFFECT}: {}", error_chain(error));
    NodeIdentity::load(&former).inspect_err(unusable).ok()
}
