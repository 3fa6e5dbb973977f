//! The HTTP client for an endpoint: proxy and trusted certificates.
//!
//! The environment variables are those of curl, with the same precedence. The client follows no
//! redirects, so the API key goes only to the configured URL.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use reqwest::{Client, NoProxy, Proxy};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, RootCertStore, SignatureScheme};
use rustls_native_certs::{load_certs_from_paths, load_native_certs};

use super::call::CallError;

/// The hosts that are always reached without a proxy.
const LOOPBACK: &str = "127.0.0.1,localhost,::1";
/// The default of `SSL_CERT_DIR`. As with curl, a bundle does not replace this folder.
const CERTIFICATE_FOLDER: &str = "/etc/ssl/certs";
const USER_AGENT: &str = concat!("nexus/", env!("CARGO_PKG_VERSION"));

/// Looks up an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<OsString>;

/// Looks up a variable among the secrets and in the environment of this process.
pub(super) fn process_variable(name: &str) -> Option<OsString> {
    nexus_rt::secrets::variable(name)
}

/// Builds the client for a base URL. Certificates are loaded only if TLS is used.
pub(super) fn build(url: &str, variables: Variables<'_>) -> Result<Client, CallError> {
    let is_https = url.starts_with("https:");
    let names: &[&str] = match is_https {
        true => &["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"],
        false => &["http_proxy", "all_proxy", "ALL_PROXY"],
    };
    let direct_hosts = direct_hosts(variables);
    let proxy = if direct_hosts != "*" { first_set(variables, names) } else { None };
    let mut builder = if is_https || proxy.as_ref().is_some_and(|it| it.starts_with("https:")) {
        let verifier = Arc::new(Verifier::new(trusted_certificates(variables)?)?);
        let config = nexus_rt::http::tls_config().dangerous();
        let config = config.with_custom_certificate_verifier(verifier).with_no_client_auth();
        nexus_rt::http::tls_client(config)
    } else {
        nexus_rt::http::plain_client()
    };
    if let Some(proxy) = proxy {
        // The value is not shown, because it may contain a password.
        let proxy = Proxy::all(proxy).map_err(|_invalid| {
            CallError::Setup(format!("invalid proxy URL: check {}", names.join(", ")))
        })?;
        builder = builder.proxy(proxy.no_proxy(NoProxy::from_string(&direct_hosts)));
    }
    let builder = builder.redirect(reqwest::redirect::Policy::none()).user_agent(USER_AGENT);
    // A pooled connection may have died during a long tool call, and the request would then hang.
    let client = builder.pool_max_idle_per_host(0).build();
    client.map_err(|error| CallError::Setup(nexus_rt::error_chain(&error)))
}

/// Returns a value for `no_proxy`: the user's list, extended by the loopback addresses.
pub(super) fn direct_hosts(variables: Variables<'_>) -> String {
    match first_set(variables, &["no_proxy", "NO_PROXY"]) {
        // The wildcard matches all hosts only if it stands alone.
        Some(hosts) if hosts == "*" => hosts,
        Some(hosts) => format!("{LOOPBACK},{hosts}"),
        None => LOOPBACK.to_owned(),
    }
}

fn first_set(variables: Variables<'_>, names: &[&str]) -> Option<String> {
    let value = names.iter().filter_map(|name| variables(name)).find(|value| !value.is_empty())?;
    Some(value.to_string_lossy().into_owned())
}

fn trusted_certificates(
    variables: Variables<'_>,
) -> Result<Vec<CertificateDer<'static>>, CallError> {
    let Some(bundle) = first_set(variables, &["CURL_CA_BUNDLE", "SSL_CERT_FILE"]) else {
        return Ok(load_native_certs().certs);
    };
    let mut certificates = load_certs_from_paths(Some(bundle.as_ref()), None).certs;
    if certificates.is_empty() {
        return Err(CallError::Setup(format!(
            "cannot read a PEM certificate from {bundle}: check CURL_CA_BUNDLE and SSL_CERT_FILE"
        )));
    }
    let folders = variables("SSL_CERT_DIR").unwrap_or_else(|| CERTIFICATE_FOLDER.into());
    let load = |folder: PathBuf| load_certs_from_paths(None, Some(&folder)).certs;
    certificates.extend(std::env::split_paths(&folders).flat_map(load));
    Ok(certificates)
}

/// Standard certificate verification, which also accepts a trusted root as the server's own
/// certificate. `openssl req -x509` creates such certificates, and webpki alone rejects them.
#[derive(Debug)]
struct Verifier {
    standard: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl Verifier {
    fn new(trusted: Vec<CertificateDer<'static>>) -> Result<Self, CallError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build();
        let standard = standard.map_err(|error| {
            CallError::Setup(format!("{error}: install ca-certificates or set SSL_CERT_FILE"))
        })?;
        Ok(Self { standard, trusted })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let result = self.standard.verify_server_cert(certificate, intermediates, name, ocsp, now);
        // webpki reports this error only after it has checked the validity period.
        let is_root = matches!(
            &result,
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(error)))
                if matches!(error.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity))
        );
        if !is_root {
            return result;
        }
        if !self.trusted.iter().any(|root| root.as_ref() == certificate.as_ref()) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        rustls::client::verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.standard.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests;
