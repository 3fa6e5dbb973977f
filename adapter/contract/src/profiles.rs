//! Profiles: names for an agent with its model, instructions and image.
//!
//! They are unrelated to the tool `set_profile`, with which a running agent sets its own name.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::{ReadMarks, is_false};
use crate::schema;

/// `GET` the [`ProfileList`].
///
/// Below it, a name selects one profile: `GET` returns its [`ProfileView`], `PUT` a
/// [`ProfileRequest`] adds it, `POST` one changes it, `DELETE` removes it, and `POST` to `trust`
/// takes a [`TrustRequest`].
pub const PATH_PROFILES: &str = "/api/profiles";

/// The prefix with which the `agent` of a run names a profile, as in `profile:critic`.
pub const PROFILE: &str = nexus_ids::callers::PROFILE;

/// A request to add or change a profile. An absent field keeps its value, and an empty text clears
/// it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProfileRequest {
    /// The requester, as `person:NAME`.
    pub by: String,
    /// The coding agent or added model. A new profile needs one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// The agent's model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// The text that is added to every prompt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instructions: Option<String>,
    /// The container image in which the agent runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// True if the agent may not change files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only: Option<bool>,
    /// The machine on which mentions start it. The default is the one that gets the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The folder on that machine: absolute, or relative to the home folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// True if mentions by agents and by other profiles start it too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answers_agents: Option<bool>,
}

impl Body for ProfileRequest {
    const EXAMPLE: &'static str =
        "{\"by\": \"person:anna\", \"agent\": \"codex\", \"readOnly\": true}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<ProfileRequest>);
        &SCHEMA
    }
}

/// A request to let this machine run a profile that other machines have written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrustRequest {
    /// The requester, as `person:NAME`.
    pub by: String,
    /// The revision that the person has read.
    pub revision: u64,
}

impl Body for TrustRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"revision\": 120}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TrustRequest>);
        &SCHEMA
    }
}

/// A profile.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProfileView {
    /// Its name.
    pub name: String,
    /// The coding agent or added model.
    pub agent: String,
    /// The agent's model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// The text that is added to every prompt.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub instructions: String,
    /// The container image in which the agent runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// True if the agent may not change files.
    #[serde(default, skip_serializing_if = "is_false")]
    pub read_only: bool,
    /// The machine on which mentions start it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The folder on that machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
    /// True if mentions by agents and by other profiles start it too.
    #[serde(default, skip_serializing_if = "is_false")]
    pub answers_agents: bool,
    /// A number that changes with the settings.
    pub revision: u64,
    /// The people from whom the settings may stem, as `person:NAME@MACHINE`.
    pub authors: Vec<String>,
    /// True if the machine that answered runs the profile for everybody who has permission there.
    pub trusted: bool,
    /// The repositories whose first reviewer it is.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reviews: Vec<String>,
    /// The ids of the oldest unfinished tasks that use it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<String>,
}

/// The profiles of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProfileList {
    /// The profiles, by name.
    pub profiles: Vec<ProfileView>,
    /// The freshness of the list.
    #[serde(flatten)]
    pub marks: ReadMarks,
}
