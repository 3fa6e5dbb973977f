//! Tests of TLS and proxies, against local servers.

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

fn client(url: &str, variables: &[(&str, &str)]) -> Result<Client, CallError> {
    build(url, &|wanted| variables.iter().find(|(name, _)| *name == wanted).map(|it| it.1.into()))
}

/// Reads the head of a request, sends a response, and returns the head.
async fn respond(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), response: &str) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
    String::from_utf8(head).unwrap()
}

fn params(name: &str, is_ca: bool) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    if is_ca {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    params
}

/// Sends a request to a TLS 1.2 server, with a bundle that the given variable names.
async fn get_over_tls(
    (certificate, key): (&rcgen::Certificate, &KeyPair),
    variable: &str,
    trusted: &rcgen::Certificate,
) -> Result<u16, String> {
    let folder = tempfile::tempdir().unwrap();
    let bundle = folder.path().join("bundle.pem");
    std::fs::write(&bundle, trusted.pem()).unwrap();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config =
        ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_protocol_versions(&[&rustls::version::TLS12])
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key.into())
            .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    let server = async {
        let (stream, _) = listener.accept().await.unwrap();
        if let Ok(mut stream) = TlsAcceptor::from(Arc::new(config)).accept(stream).await {
            respond(&mut stream, OK).await;
        }
    };
    let client = client(&url, &[(variable, bundle.to_str().unwrap())]).unwrap();
    let (response, ()) = tokio::join!(client.get(&url).send(), server);
    response.map(|it| it.status().as_u16()).map_err(|error| nexus_rt::error_chain(&error))
}

#[tokio::test]
async fn bundle_variables_add_a_private_authority() {
    let [root_key, key] = [(); 2].map(|()| KeyPair::generate().unwrap());
    let root = params("root", true).self_signed(&root_key).unwrap();
    let issuer = Issuer::new(params("root", true), root_key);
    let certificate = params("127.0.0.1", false).signed_by(&key, &issuer).unwrap();
    for variable in ["CURL_CA_BUNDLE", "SSL_CERT_FILE"] {
        assert_eq!(get_over_tls((&certificate, &key), variable, &root).await, Ok(200));
    }
    let other = params("other", true).self_signed(&key).unwrap();
    let error = get_over_tls((&certificate, &key), "SSL_CERT_FILE", &other).await.unwrap_err();
    assert!(error.contains("UnknownIssuer"), "{error}");
}

#[tokio::test]
async fn self_signed_certificate_must_be_trusted_current_and_for_the_host() {
    let key = KeyPair::generate().unwrap();
    let mut expired = params("127.0.0.1", true);
    expired.not_after = rcgen::date_time_ymd(2000, 1, 1);
    let [valid, wrong_host, expired] = [params("127.0.0.1", true), params("other", true), expired]
        .map(|params| params.self_signed(&key).unwrap());
    assert_eq!(get_over_tls((&valid, &key), "CURL_CA_BUNDLE", &valid).await, Ok(200));
    for (served, trusted, cause) in [
        (&valid, &wrong_host, "UnknownIssuer"),
        (&wrong_host, &wrong_host, "not valid for name"),
        (&expired, &expired, "expired"),
    ] {
        let error = get_over_tls((served, &key), "CURL_CA_BUNDLE", trusted).await.unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn missing_bundle_is_an_error_only_for_https() {
    let variables = [("CURL_CA_BUNDLE", "/missing/bundle.pem")];
    let error = client("https://localhost", &variables).unwrap_err().to_string();
    assert!(error.contains("/missing/bundle.pem"), "{error}");
    client("http://localhost", &variables).unwrap();
}

#[tokio::test]
async fn proxy_is_used_except_for_loopback_and_redirects_are_not_followed() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let local = format!("http://{}/", listener.local_addr().unwrap());
    let redirect = "HTTP/1.1 307 Moved\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n";
    for (variable, url, request_line) in [
        ("http_proxy", "http://model.invalid/", "GET http://model.invalid/ "),
        ("ALL_PROXY", "http://model.invalid/", "GET http://model.invalid/ "),
        ("http_proxy", local.as_str(), "GET / "),
    ] {
        let client = client(url, &[(variable, local.as_str())]).unwrap();
        let server = async { respond(&mut listener.accept().await.unwrap().0, redirect).await };
        let (response, head) = tokio::join!(client.get(url).send(), server);
        assert!(head.starts_with(request_line), "{head}");
        assert_eq!(response.unwrap().status(), 307);
    }
}
