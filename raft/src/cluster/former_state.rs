//! Compares the state in a folder that this machine has given up with that of its cluster.

use std::path::Path;

use nexus_domain::Read;

use crate::cluster::Cluster;
use crate::recovery::backup::OpenBackup;
use crate::recovery::rebuild::RebuildError;
use crate::store::state::current_generation;
use crate::store::{StoreError, checksums};

impl Cluster {
    /// Calls `compare` with the state of a stopped data folder and this node's, unless this node is
    /// known to have applied every entry that the folder has. Blocks on the disk.
    ///
    /// # Errors
    /// Fails if either state cannot be read.
    pub fn compare_with_folder<T>(
        &self,
        data: &Path,
        compare: impl FnOnce(&dyn Read, &dyn Read) -> T,
    ) -> Result<Option<T>, RebuildError> {
        let former = OpenBackup::open(&current_generation(data)?)?;
        let applied = former.applied().map_err(StoreError::io(data))?;
        let compared = self.core.state.view(|own| {
            let theirs = checksums::tail(&former, applied)?;
            let is_contained = theirs.first() != Some(&checksums::UNKNOWN)
                && theirs == checksums::tail(own, applied)?;
            Ok((!is_contained).then(|| compare(&former, own)))
        });
        Ok(compared.map_err(|fault| StoreError::damaged(data, fault))?)
    }
}
