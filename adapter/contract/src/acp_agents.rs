//! Added agents: programs that speak the Agent Client Protocol, each under a name on one machine.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::schema;

/// `POST` an [`AcpAgent`], which is returned once it is added to this machine. It is removed like
/// an added model, at [`crate::endpoints::PATH_ENDPOINTS`].
pub const PATH_ACP_AGENTS: &str = "/api/coding/acp-agents";

/// An added agent. Other machines see only its name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AcpAgent {
    /// The name under which the agent is used. It replaces an added agent with that name.
    pub name: String,
    /// The absolute path of the program.
    pub program: String,
    /// The arguments that start it as an ACP server.
    #[serde(default)]
    pub arguments: Vec<String>,
    /// The variables of the node that the agent inherits although they look like secrets.
    #[serde(default)]
    pub variables: Vec<String>,
}

impl Body for AcpAgent {
    const EXAMPLE: &'static str =
        "{\"name\": \"goose\", \"program\": \"/usr/bin/goose\", \"arguments\": [\"acp\"]}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AcpAgent>);
        &SCHEMA
    }
}
