//! The owners of machines, and all that other machines may do on this one.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::rights::Grant;
use crate::schema;

/// `GET` the [`PermissionList`] of this machine.
pub const PATH_PERMISSIONS: &str = "/api/coding/permissions";

/// A request to change the owner of a machine. `POST` it to `/api/members/{name}/owner`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OwnerRequest {
    /// The person's name.
    pub owner: String,
}

impl Body for OwnerRequest {
    const EXAMPLE: &'static str = "{\"owner\": \"anna\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<OwnerRequest>);
        &SCHEMA
    }
}

/// The grants and consents of this machine, by the machine that has them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PermissionList {
    /// The other machines, by owner and name.
    pub machines: Vec<MachinePermissions>,
    /// The grants that are bound to no machine of the cluster.
    pub unbound: Vec<Grant>,
    /// True if all permanent machines have consent, unless they are denied.
    pub trusts_all: bool,
}

/// All that one machine may do here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MachinePermissions {
    /// The machine's name.
    pub machine: String,
    /// The name of its owner.
    pub owner: Option<String>,
    /// The grants to it, and to people on it.
    pub grants: Vec<Grant>,
    /// True if its tasks, settings and pushes need no consent.
    pub is_trusted: bool,
    /// True if the machine is denied, which overrides any trust in its owner.
    pub is_denied: bool,
    /// The unfinished tasks whose changes from it have a single consent.
    pub tasks: Vec<String>,
    /// The active meetings in which an agent of this machine may answer for it.
    pub meetings: Vec<AllowedMeeting>,
}

impl MachinePermissions {
    /// Returns whether the machine may do anything here.
    #[must_use]
    pub fn has_any(&self) -> bool {
        self.is_trusted
            || !(self.grants.is_empty() && self.tasks.is_empty() && self.meetings.is_empty())
    }
}

/// A meeting in which a person has let an agent answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowedMeeting {
    /// The meeting's id.
    pub id: String,
    /// Its topic.
    pub topic: String,
    /// The name of the agent or profile.
    pub agent: String,
}
