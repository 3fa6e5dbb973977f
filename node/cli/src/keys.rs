//! The node's part of `nexus restore --keys-only`.

use nexus_contract::http::{Done, KeysRequest, PATH_KEYS};
use nexus_node_config::Folder;
use nexus_rt::boxed;

use crate::{Failure, LocalArgs};

/// Gives the keys of a backup to the node of a folder.
///
/// # Errors
/// If the node is unreachable, or the keys are not of its cluster.
#[boxed]
pub async fn import(folder: &Folder, keys: &[u8]) -> Result<Done, Failure> {
    let request = KeysRequest { keys: String::from_utf8_lossy(keys).into_owned() };
    Ok(LocalArgs::of(folder).node()?.post(PATH_KEYS, &request).await?)
}
