//! Node-local files: the peer records and the peers' last known addresses.
//!
//! They are small, and each is written atomically. Losing one costs a check or a dial, never data.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use minicbor::{Decode, Encode};
use nexus_domain::NodeId;
use nexus_rt::state_file::StateFile;

use super::StoreError;
use super::folder::write_file;
use crate::wire::{seal, unseal};

/// This node's record of a peer (decision 60).
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PeerRecord {
    /// Its highest boot number.
    #[n(0)]
    pub(crate) boot: u64,
    /// The nonce of that boot.
    #[n(1)]
    pub(crate) nonce: u64,
    /// Term and index of the highest log id that it acknowledged to this node as leader.
    #[n(2)]
    pub(crate) acknowledged: Option<(u64, u64)>,
    /// The address that last worked.
    #[n(3)]
    pub(crate) address: Option<String>,
}

/// The records of all peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PeerRecords {
    #[n(0)]
    pub(crate) nodes: BTreeMap<NodeId, PeerRecord>,
}

/// The folder `local/`.
#[derive(Clone, Debug)]
pub(crate) struct Local {
    root: PathBuf,
}

impl Local {
    /// Opens the folder, or creates it.
    ///
    /// # Errors
    /// Fails if it cannot be made.
    pub(crate) fn open(data: &Path) -> Result<Self, StoreError> {
        let root = data.join("local");
        fs::create_dir_all(&root).map_err(StoreError::io(&root))?;
        Ok(Self { root })
    }

    /// Reads a value, or the default if its file is missing or had to be set aside as damaged.
    pub(crate) fn read<T: Default + for<'b> Decode<'b, ()>>(&self, name: &str) -> T {
        StateFile::new(self.root.join(name)).load(|bytes| unseal::<T>(bytes)).unwrap_or_default()
    }

    /// Reads a value as [`Self::read`] does, and deletes its file.
    pub(crate) fn take<T: Default + for<'b> Decode<'b, ()>>(&self, name: &str) -> T {
        let value = self.read(name);
        let path = self.root.join(name);
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!("{}: cannot be deleted: {error}", path.display());
        }
        value
    }

    /// Writes a value atomically.
    ///
    /// # Errors
    /// Fails if disk I/O fails.
    pub(crate) fn write<T: Encode<()>>(&self, name: &str, value: &T) -> io::Result<()> {
        write_file(&self.root.join(name), &seal(value))
    }
}
