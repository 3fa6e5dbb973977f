//! Builders for every HTTP client of the workspace.
//!
//! Cargo unifies features, so all clients have reqwest's TLS support, which only added models need.
//! Left to its defaults, reqwest would need a process-wide crypto provider and would read the
//! system's root certificates for each client. These builders need neither.

use std::sync::Arc;

use reqwest::ClientBuilder;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

/// Returns a builder for plain HTTP to a node: it uses no proxy and trusts no certificate.
pub fn plain_client() -> ClientBuilder {
    tls_client(tls_config().with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

/// Returns a builder with the given TLS settings. It ignores the proxies of the environment.
#[expect(clippy::disallowed_methods, reason = "the one place that configures TLS for reqwest")]
pub fn tls_client(config: ClientConfig) -> ClientBuilder {
    reqwest::Client::builder().tls_backend_preconfigured(config).no_proxy()
}

/// Starts a TLS configuration with ring, for TLS 1.2 and 1.3.
#[must_use]
pub fn tls_config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("ring supports the default protocol versions")
}

#[cfg(test)]
mod tests {
    #[test]
    fn plain_client_needs_no_default_crypto_provider() {
        super::plain_client().build().unwrap();
        assert!(rustls::crypto::CryptoProvider::get_default().is_none());
    }
}
