//! The certificate that phones are shown.
//!
//! By default it is the node's. That one names no host, so it stays the same when an address
//! changes. It is signed by the cluster's authority, which browsers do not trust, so each phone
//! warns once. The owner can supply a trusted one instead, such as that of `tailscale cert`.

use std::io;
use std::path::Path;
use std::sync::Arc;

use data_encoding::HEXUPPER;
use nexus_node_http::tls;
use nexus_raft::identity::NodeIdentity;
use rustls::ServerConfig;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use sha2::{Digest as _, Sha256};

/// The owner's certificate chain in the data folder, as PEM.
const CHAIN_FILE: &str = "phone.crt";
/// Its private key, as PEM.
const KEY_FILE: &str = "phone.key";

/// A certificate with its key.
#[derive(Debug)]
pub(crate) struct Certificate {
    /// The TLS settings that present it.
    pub(super) config: Arc<ServerConfig>,
    /// True if the owner has supplied it.
    pub(crate) is_custom: bool,
    leaf: Vec<u8>,
}

impl Certificate {
    /// Reads the owner's certificate if there is one, or else the node's.
    pub(super) fn load(data: &Path) -> io::Result<Self> {
        if !data.join(CHAIN_FILE).exists() {
            let identity = NodeIdentity::load(data).map_err(io::Error::other)?;
            let own = Self::new(identity.chain().to_vec(), identity.key().private_der(), false);
            return own.map_err(io::Error::other);
        }
        let invalid = |cause: String| {
            io::Error::other(format!(
                "cannot use {CHAIN_FILE} and {KEY_FILE} in {} ({cause}): save a certificate and \
                 its key there as PEM, or remove both files",
                data.display()
            ))
        };
        let (chain, key) = read_pem(data).map_err(|error| invalid(error.to_string()))?;
        Self::new(chain, key, true).map_err(|error| invalid(error.to_string()))
    }

    fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        is_custom: bool,
    ) -> Result<Self, rustls::Error> {
        let leaf = chain.first().ok_or(rustls::Error::NoCertificatesPresented)?.to_vec();
        Ok(Self { config: tls::server_config(chain, key)?, is_custom, leaf })
    }

    /// Returns the SHA-256 fingerprint as browsers show it: colon-separated hex pairs.
    pub(crate) fn fingerprint(&self) -> String {
        let pairs: Vec<String> =
            Sha256::digest(&self.leaf).iter().map(|byte| HEXUPPER.encode(&[*byte])).collect();
        pairs.join(":")
    }
}

fn read_pem(
    data: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), pem::Error> {
    let chain = CertificateDer::pem_file_iter(data.join(CHAIN_FILE))?.collect::<Result<_, _>>()?;
    Ok((chain, PrivateKeyDer::from_pem_file(data.join(KEY_FILE))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_custom_certificate_is_reported_with_its_files() {
        let data = tempfile::tempdir().unwrap();
        std::fs::write(data.path().join(CHAIN_FILE), b"\xff not PEM").unwrap();
        let error = Certificate::load(data.path()).unwrap_err().to_string();
        assert!(error.contains("cannot use phone.crt and phone.key"), "{error}");
    }
}
