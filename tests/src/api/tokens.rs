//! Agent tokens, and clients that use them on a node's Unix socket.

use std::ops::Deref;
use std::path::Path;

use nexus_contract::client_url::ClientUrl;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::Endpoint;
use crate::call::{CallError, Http};
use crate::process::{TIMEOUT, text};
use crate::wait;

/// A node as the holder of an agent token sees it.
#[derive(Debug)]
pub struct TokenClient {
    endpoint: Endpoint,
    /// Holds a link to the socket's folder, whose own path may be too long.
    _mount: TempDir,
}

impl TokenClient {
    /// Waits until the node of a data folder answers on its socket, whatever it says to the secret.
    pub async fn connect(data: &Path, secret: &str) -> Self {
        let mount = tempfile::tempdir_in("/tmp").unwrap();
        let folder = mount.path().join("nexus");
        std::os::unix::fs::symlink(data.join("sockets"), &folder).unwrap();
        let http = Http::on_socket(&folder.join("agent.sock"), secret);
        wait::until("the socket for agent tokens", TIMEOUT, async || {
            match http.get("/health").await {
                Err(CallError::Lost(why)) => Err(why),
                Ok(_) | Err(CallError::Refused { .. }) => Ok(()),
            }
        })
        .await;
        Self { endpoint: Endpoint::new("the socket", http), _mount: mount }
    }
}

impl Deref for TokenClient {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}

/// Creates a token for Unix sockets, and returns its secret.
pub async fn create(node: &Endpoint, name: &str) -> String {
    let made = node.http().post("/api/tokens", &json!({"name": name})).await;
    url_of(&made.unwrap_or_else(|failed| panic!("token {name}: {failed}"))).token
}

/// Returns the URL of a new token.
pub fn url_of(made: &Value) -> ClientUrl {
    text(&made["url"]).parse().unwrap()
}

/// Revokes a token.
pub async fn revoke(node: &Endpoint, name: &str) {
    let http = node.http();
    let request = http.client().delete(format!("{}/api/tokens/{name}", http.url()));
    let done = http.send(request.bearer_auth(http.token())).await;
    done.unwrap_or_else(|failed| panic!("token {name}: {failed}"));
}

/// Asserts that a request was refused with a code and these words.
#[track_caller]
pub fn assert_refused(outcome: Result<Value, CallError>, code: &str, words: &str) {
    let error = outcome.unwrap_err();
    assert!(error.code() == code && error.to_string().contains(words), "{words}: {error}");
}
