//! Asks the node whom an address means: a name, `NAME@MACHINE` or a task.

use nexus_adapter::LocalNode;
use nexus_contract::conversations::Profile;
use nexus_contract::http::PATH_PEERS;
use nexus_contract::spelling;
use serde::Deserialize;

use crate::{Failure, percent_encoded};

/// The node's answer about an address.
#[derive(Debug, Deserialize)]
pub(crate) struct Lookup {
    /// The ids of the agents or people that have or had the address, the current one first.
    #[serde(default)]
    pub(crate) holders: Vec<String>,
    peers: Vec<Profile>,
}

impl Lookup {
    /// Looks up an address.
    pub(crate) async fn fetch(node: &LocalNode, address: &str) -> Result<Self, Failure> {
        let path = format!("{PATH_PEERS}?includeOffline=true&address={}", percent_encoded(address));
        Ok(node.get(&path).await?)
    }

    /// Suggests the known address that is closest to a misspelled one.
    pub(crate) fn suggestion(&self, address: &str) -> Option<String> {
        let nearest = spelling::nearest(address, self.peers.iter().map(Profile::shown_address))?;
        Some(format!("did you mean {nearest}?"))
    }
}
