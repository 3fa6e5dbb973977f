//! Finds the local node: at a given address, or through the data folder. An agent token replaces
//! both.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::http::EndpointFile;
use serde::Deserialize;

use crate::remote::Remote;

/// The file in the data folder that holds a running node's address.
pub const ENDPOINT_FILE: &str = "endpoint.json";
/// The file in the data folder with the token of this machine.
pub const TOKEN_FILE: &str = "token";
/// The file in the data folder that a node holds locked as long as it runs.
pub const LOCK_FILE: &str = "lock";

/// The settings for finding the node. They are resolved again for every attempt, since a restarted
/// node may listen on another port.
#[derive(Clone)]
pub struct EndpointSource {
    /// The data folder.
    pub data: PathBuf,
    /// The node's address, if the user gave one (`NEXUS_ENDPOINT`). Then the folder is not read.
    pub endpoint: Option<String>,
    /// The token, if the user gave one (`NEXUS_TOKEN`).
    pub token: Option<String>,
    /// The cluster of an agent token (`NEXUS_URL`). If it is set, the other fields are unused.
    pub remote: Option<Arc<Remote>>,
}

impl std::fmt::Debug for EndpointSource {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The token must never get into a log.
        out.debug_struct("EndpointSource")
            .field("data", &self.data)
            .field("endpoint", &self.endpoint)
            .field("remote", &self.remote)
            .finish_non_exhaustive()
    }
}

/// The node's current address and token.
#[derive(Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// `http://ADDRESS:PORT`, without a slash at the end.
    pub url: String,
    /// The token to send, if there is one.
    pub token: Option<String>,
    /// The node's process id, if the address comes from the data folder.
    pub pid: Option<u32>,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Endpoint")
            .field("url", &self.url)
            .field("pid", &self.pid)
            .finish_non_exhaustive()
    }
}

/// A failure to find the node.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// No node has written its address.
    #[error("no node is running for this data folder")]
    NoFile {
        /// The missing file.
        path: PathBuf,
    },
    /// The file exists but cannot be read.
    #[error("file {} cannot be read", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The file exists but is not valid.
    #[error("file {} is not a valid endpoint file", path.display())]
    Undecodable {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: serde_json::Error,
    },
    /// The token file does not contain a valid token.
    #[error("token file {} has no valid token: delete it and restart the node", .0.display())]
    Token(PathBuf),
    /// The given address is not a valid node address.
    #[error("invalid endpoint {0:?}: give http://ADDRESS:PORT")]
    Unusable(String),
    /// The client has an agent token in place of a node.
    #[error("there is no local node, because NEXUS_URL is set")]
    AgentToken,
}

impl EndpointSource {
    /// Returns the command that starts a node in the data folder. It starts it in the background,
    /// because an agent that runs the command must get its shell back.
    pub fn up_command(&self) -> String {
        self.command("up --detach")
    }

    /// Returns the command to suggest to a person whose node is stopped: `nexus setup` if the data
    /// folder does not exist, or else [`Self::up_command`].
    #[must_use]
    pub fn start_command(&self) -> String {
        if self.data.exists() { self.up_command() } else { self.command("setup") }
    }

    fn command(&self, verb: &str) -> String {
        if default_data().as_ref() == Some(&self.data) {
            return format!("nexus {verb}");
        }
        format!("nexus {verb} --data '{}'", self.data.display())
    }

    /// Returns a source that reads a data folder.
    pub fn folder(data: impl Into<PathBuf>) -> Self {
        Self { data: data.into(), endpoint: None, token: None, remote: None }
    }

    /// Returns a source that uses an agent token.
    #[must_use]
    pub fn with_agent_token(remote: Remote) -> Self {
        Self { remote: Some(Arc::new(remote)), ..Self::folder("") }
    }

    /// Returns the node's last known endpoint. The node may have exited since.
    ///
    /// # Errors
    /// Fails if no address is known, or a file cannot be read.
    pub fn resolve(&self) -> Result<Endpoint, EndpointError> {
        if self.remote.is_some() {
            return Err(EndpointError::AgentToken);
        }
        let (address, pid) = match &self.endpoint {
            Some(given) => (given.clone(), None),
            None => {
                let file = read_endpoint(&self.data.join(ENDPOINT_FILE))?;
                (file.address, Some(file.pid))
            }
        };
        let token = match &self.token {
            Some(given) => Some(given.clone()),
            None => read_token(&self.data.join(TOKEN_FILE))?,
        };
        Ok(Endpoint { url: normalize(&address)?, token, pid })
    }

    /// Returns whether the process that wrote the endpoint file still runs, and serves at this URL.
    ///
    /// This identifies a node that is too old to prove itself ([`crate::proof`]): no other process
    /// has its port while it runs. It works only for the node of this data folder.
    #[must_use]
    pub fn is_served_by_lock_holder(&self, url: &str) -> bool {
        let Ok(file) = read_endpoint(&self.data.join(ENDPOINT_FILE)) else { return false };
        let is_there = normalize(&file.address).is_ok_and(|address| address == url);
        let is_writer =
            |holder: LockHolder| (holder.pid, holder.since) == (file.pid, file.started_at);
        is_there && holder(&self.data).is_some_and(is_writer)
    }

    /// Returns whether this data folder's node currently serves at this URL, according to its lock
    /// file. No other process has the port then, so the node need not prove itself.
    #[must_use]
    pub(crate) fn is_served_now(&self, url: &str) -> bool {
        holder(&self.data).is_some_and(|holder| holder.http.as_deref() == Some(url))
    }

    /// Returns whether the data folder's node was stopped or never started, as opposed to one that
    /// crashed, hangs or is starting.
    pub(crate) fn is_stopped(&self) -> bool {
        self.endpoint.is_none()
            && matches!(self.data.join(ENDPOINT_FILE).try_exists(), Ok(false))
            && holder(&self.data).is_none()
    }

    /// Returns the address or endpoint file of this source, for messages.
    pub fn location(&self) -> String {
        match &self.endpoint {
            Some(given) => given.clone(),
            None => self.data.join(ENDPOINT_FILE).display().to_string(),
        }
    }
}

/// The contents of a node's lock file.
#[derive(Debug, PartialEq, Eq, Deserialize)]
struct LockHolder {
    pid: u32,
    since: u64,
    /// The node's URL; `None` before it serves, and once it is stopping.
    #[serde(default)]
    http: Option<String>,
}

/// Returns the process that has locked the data folder, if there is one.
fn holder(data: &Path) -> Option<LockHolder> {
    let mut file = std::fs::File::open(data.join(LOCK_FILE)).ok()?;
    match file.try_lock_shared() {
        Err(std::fs::TryLockError::WouldBlock) => {
            let mut text = Vec::new();
            file.read_to_end(&mut text).ok()?;
            serde_json::from_slice(&text).ok()
        }
        // Closing the file releases the shared lock.
        Ok(()) | Err(std::fs::TryLockError::Error(_)) => None,
    }
}

fn read_endpoint(path: &Path) -> Result<EndpointFile, EndpointError> {
    let text = match std::fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            return Err(EndpointError::NoFile { path: path.to_owned() });
        }
        Err(source) => return Err(EndpointError::Unreadable { path: path.to_owned(), source }),
    };
    serde_json::from_slice(&text)
        .map_err(|source| EndpointError::Undecodable { path: path.to_owned(), source })
}

/// Reads the token. A missing file is not an error: if the node needs a token, it will say so.
fn read_token(path: &Path) -> Result<Option<String>, EndpointError> {
    match std::fs::read_to_string(path) {
        // A header cannot carry other characters.
        Ok(text) if !is_token(text.trim()) => Err(EndpointError::Token(path.to_owned())),
        Ok(text) => Ok(Some(text.trim().to_owned()).filter(|token| !token.is_empty())),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(EndpointError::Unreadable { path: path.to_owned(), source }),
    }
}

/// Returns whether a text can be sent as a token.
pub fn is_token(text: &str) -> bool {
    text.chars().all(|letter| letter.is_ascii_graphic())
}

/// Returns the default data folder; `None` if the system has no location for it.
pub fn default_data() -> Option<PathBuf> {
    Some(directories::BaseDirs::new()?.data_local_dir().join("n2n-nexus"))
}

/// Checks an address that a user gave.
///
/// # Errors
/// Fails if the address is not `HOST:PORT` or `http://HOST:PORT`.
pub fn check_address(address: &str) -> Result<(), EndpointError> {
    normalize(address).map(drop)
}

/// Returns an address as `http://HOST:PORT`.
fn normalize(address: &str) -> Result<String, EndpointError> {
    let unusable = || EndpointError::Unusable(address.to_owned());
    let rest = match address.trim().split_once("://") {
        Some(("http", rest)) => rest,
        Some(_) => return Err(unusable()),
        None => address.trim(),
    };
    let rest = rest.trim_end_matches('/');
    if rest.is_empty() || rest.contains(['/', '?', '#', '@', ' ']) {
        return Err(unusable());
    }
    Ok(format!("http://{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_normalized_or_refused() {
        for (given, url) in [
            ("127.0.0.1:5688", "http://127.0.0.1:5688"),
            ("http://[::1]:5688/", "http://[::1]:5688"),
            (" http://desk:1 ", "http://desk:1"),
        ] {
            assert_eq!(normalize(given).unwrap(), url);
        }
        for given in ["", "https://127.0.0.1:1", "http://", "http://u@h", "http://h/path", "a b"] {
            let text = normalize(given).unwrap_err().to_string();
            assert!(text.ends_with("give http://ADDRESS:PORT"), "{text}");
        }
    }

    #[test]
    fn lock_file_address_counts_only_while_locked() {
        let data = tempfile::tempdir().unwrap();
        let source = EndpointSource::folder(data.path());
        let url = "http://127.0.0.1:1";
        assert!(!source.is_served_now(url));
        let path = data.path().join(LOCK_FILE);
        let write = |text: &str| std::fs::write(&path, text).unwrap();
        write(r#"{"pid": 7, "since": 1, "http": "http://127.0.0.1:1"}"#);
        assert!(!source.is_served_now(url), "that node has gone");
        let lock = std::fs::File::open(&path).unwrap();
        lock.lock().unwrap();
        assert!(source.is_served_now(url) && !source.is_served_now("http://127.0.0.1:2"));
        write(r#"{"pid": 7, "since": 1, "http": null}"#);
        assert!(!source.is_served_now(url), "it stops");
    }

    #[test]
    fn the_folder_is_read_again_each_time() {
        let data = tempfile::tempdir().unwrap();
        let source = EndpointSource::folder(data.path());
        assert!(matches!(source.resolve(), Err(EndpointError::NoFile { .. })));
        let write = |name: &str, text: &str| std::fs::write(data.path().join(name), text).unwrap();
        write(ENDPOINT_FILE, "{");
        assert!(matches!(source.resolve(), Err(EndpointError::Undecodable { .. })));
        write(ENDPOINT_FILE, r#"{"address":"http://127.0.0.1:1","pid":7,"startedAt":1,"x":2}"#);
        let found = source.resolve().unwrap();
        assert_eq!(
            (found.url.as_str(), found.pid, found.token),
            ("http://127.0.0.1:1", Some(7), None)
        );
        write(TOKEN_FILE, "secret\n");
        let found = source.resolve().unwrap();
        assert_eq!(found.token.as_deref(), Some("secret"));
        assert!(!format!("{found:?} {source:?}").contains("secret"));
        write(TOKEN_FILE, "two\nlines");
        let text = source.resolve().unwrap_err().to_string();
        assert!(text.contains(TOKEN_FILE) && !text.contains("lines"), "{text}");
        let given = EndpointSource {
            endpoint: Some("127.0.0.1:2".into()),
            token: Some("other".into()),
            ..source
        };
        let found = given.resolve().unwrap();
        assert_eq!((found.url.as_str(), found.pid), ("http://127.0.0.1:2", None));
        assert_eq!(found.token.as_deref(), Some("other"));
    }
}
