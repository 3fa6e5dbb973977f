//! Agent tokens: the bodies with which a machine's owner creates, lists and revokes them, and those
//! with which a token fetches the code of a task.

use std::path::PathBuf;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::is_false;
use crate::schema;

/// `POST` a [`TokenRequest`]; returns a [`NewToken`]. `GET` the [`TokenList`]; with `?all=true` it
/// includes revoked and expired tokens, and those of this machine's runs. `DELETE` a token at
/// `/api/tokens/{name}`; returns [`crate::http::Done`].
pub const PATH_TOKENS: &str = "/api/tokens";
/// The code of a task that an agent token has in progress. `GET /{task}` returns its
/// [`TaskBranches`]. `POST` a [`PackRequest`] to `/{task}/fetch` for a git pack. `POST` a pack that
/// is not thin to `/{task}/push/{commit}` to set the task's result.
pub const PATH_TASK_CODE: &str = "/api/task-code";
/// The maximum size of a pack that a token pushes.
pub const PUSH_BYTES_MAX: usize = 64 << 20;

/// A request for a new token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenRequest {
    /// The name, which the token's agents carry.
    pub name: String,
    /// The lifetime in seconds. Without one, the token is valid until it is revoked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_seconds: Option<u64>,
    /// True if the token also works over the LAN, and not only on Unix sockets.
    #[serde(default, skip_serializing_if = "is_false")]
    pub lan: bool,
    /// The names of the repositories whose tasks its agents may claim, clone and push.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repos: Vec<String>,
    /// The names of the rooms that its agents may read and join.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<String>,
}

impl Body for TokenRequest {
    const EXAMPLE: &'static str = "{\"name\": \"ci\", \"ttlSeconds\": 86400, \"lan\": true}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TokenRequest>);
        &SCHEMA
    }
}

/// A new token. Its secret is returned only here.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NewToken {
    /// The token's name.
    pub name: String,
    /// The value of [`crate::client_url::ENV_URL`], which contains the secret.
    pub url: String,
    /// The time at which the token expires; null if it does not.
    pub expires_at: Option<String>,
    /// The TLS listeners in the URL; none unless the token works over the LAN.
    pub addresses: Vec<String>,
    /// The mount that gives a container the socket in the URL; null if it has no socket.
    pub mount: Option<Mount>,
}

impl std::fmt::Debug for NewToken {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The secret must never appear in a log.
        out.debug_struct("NewToken").field("name", &self.name).finish_non_exhaustive()
    }
}

/// A folder to mount into a container, read-only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The folder on the node's machine.
    pub source: PathBuf,
    /// The folder in the container. It is the same, unless that path is too long for a socket.
    pub target: PathBuf,
}

/// The state of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TokenState {
    /// The token can be used.
    Valid,
    /// The token was revoked, or the machine on which it was created was removed.
    Revoked,
    /// The token has expired.
    Expired,
}

/// A token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TokenView {
    /// Its name.
    pub name: String,
    /// Its state.
    pub state: TokenState,
    /// True if it also works over the LAN.
    pub lan: bool,
    /// The names of the repositories whose tasks it may work on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub repos: Vec<String>,
    /// The names of the rooms that it was created with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rooms: Vec<String>,
    /// True if nexus issued it for a run in a container.
    pub run: bool,
    /// The machine on which it was created.
    pub machine: String,
    /// The time of its creation.
    pub created_at: String,
    /// The time at which it expires; null if it does not.
    pub expires_at: Option<String>,
    /// The names of its agents that are online.
    pub agents: Vec<String>,
}

/// The tokens of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenList {
    /// The tokens, oldest first.
    pub tokens: Vec<TokenView>,
    /// The `ca` that URLs need. It changes when a machine that held the cluster's key is removed.
    pub ca: String,
}

/// The branches that a token may fetch for a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskBranches {
    /// The repository's name.
    pub repository: String,
    /// The name of the task's target branch.
    pub target: String,
    /// The tip of that branch.
    pub head: String,
    /// The task's latest result.
    pub result: Option<String>,
}

/// A request for the objects of a task's branches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PackRequest {
    /// The commits to send.
    pub commits: Vec<String>,
    /// Commits that the client has with their whole history.
    pub haves: Vec<String>,
}

impl Body for PackRequest {
    const EXAMPLE: &'static str = "{\"commits\": [\"COMMIT\"], \"haves\": []}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<PackRequest>);
        &SCHEMA
    }
}
