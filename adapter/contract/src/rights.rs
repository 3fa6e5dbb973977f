//! Permissions for a machine's coding agents.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::str::FromStr;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::agents::AgentKind;
use crate::http::Body;
use crate::marks::is_false;
use crate::schema;

/// `GET` the [`GrantList`] of this machine. `POST` a [`GrantRequest`]; returns the new list.
pub const PATH_GRANTS: &str = "/api/coding/grants";
/// `POST` a [`RightsRequest`]; returns the new [`GrantList`].
pub const PATH_RIGHTS: &str = "/api/coding/rights";
/// `POST` a [`RightsRequest`] to approve an access request; returns the new [`GrantList`]. The
/// permissions are added to those that the machine has.
pub const PATH_ACCESS: &str = "/api/coding/access";

/// A permission for the coding agents of a machine.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Access {
    /// List and read sessions.
    Read,
    /// Start runs, and follow and stop them.
    Send,
    /// Stop the runs of others.
    Stop,
    /// Start runs that need no approval for any action.
    Full,
    /// Approve access requests from another machine.
    Approve,
    /// All permissions except `Approve`; also answer the agents' approval requests, and move
    /// sessions.
    Steer,
}

impl Access {
    /// All permissions.
    pub const ALL: [Self; 6] =
        [Self::Read, Self::Send, Self::Stop, Self::Full, Self::Approve, Self::Steer];

    /// Returns the permission's name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Send => "send",
            Self::Stop => "stop",
            Self::Full => "full",
            Self::Approve => "approve",
            Self::Steer => "steer",
        }
    }

    /// Returns whether this permission implies the other one.
    #[must_use]
    pub fn includes(self, other: Self) -> bool {
        self == other || (self == Self::Steer && other != Self::Approve)
    }
}

impl FromStr for Access {
    type Err = String;

    fn from_str(word: &str) -> Result<Self, String> {
        let is_it = |access: &Self| access.as_str().eq_ignore_ascii_case(word.trim());
        let found = Self::ALL.into_iter().find(is_it);
        found.ok_or_else(|| "use read, steer, or a list of read,send,stop,full,approve".to_owned())
    }
}

/// Permissions and their scope.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The permissions.
    pub rights: BTreeSet<Access>,
    /// The agents; none means all. An added model counts as Codex, and an added agent as `acp`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub agents: BTreeSet<AgentKind>,
    /// The folders, with symlinks resolved, including their subfolders; none means all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
}

impl From<Access> for Terms {
    fn from(access: Access) -> Self {
        Self { rights: BTreeSet::from([access]), ..Self::default() }
    }
}

impl Terms {
    /// Returns whether the terms include a permission, in any scope.
    #[must_use]
    pub fn has(&self, access: Access) -> bool {
        self.rights.iter().any(|right| right.includes(access))
    }

    /// Returns whether the terms apply only to some agents or folders.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        !self.agents.is_empty() || !self.folders.is_empty()
    }

    /// Returns whether the terms apply to an agent.
    #[must_use]
    pub fn is_for(&self, agent: AgentKind) -> bool {
        self.agents.is_empty() || self.agents.contains(&agent)
    }

    /// Returns whether the terms apply in a folder whose links are resolved; `None` is a folder
    /// that does not exist.
    #[must_use]
    pub fn is_in(&self, folder: Option<&Path>) -> bool {
        let is_below = |root: &String| folder.is_some_and(|folder| folder.starts_with(root));
        self.folders.is_empty() || self.folders.iter().any(is_below)
    }

    /// Checks that the terms are meaningful, and contain no limit that cannot be enforced.
    ///
    /// # Errors
    /// Returns the problem and its fix.
    pub fn check(&self) -> Result<(), &'static str> {
        if self.has(Access::Full) && !self.has(Access::Send) {
            Err("the permission full applies only to prompts that are sent: grant send as well")
        } else if self.is_limited() && (self.has(Access::Steer) || self.has(Access::Approve)) {
            Err("steer and approve cover all agents and folders: to limit a grant, use \
                read,send,stop")
        } else if self.is_limited() && self.rights.is_empty() {
            Err("a grant for specific agents or folders needs permissions, such as read,send")
        } else {
            Ok(())
        }
    }
}

impl fmt::Display for Terms {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rights: Vec<_> = self.rights.iter().map(|right| right.as_str()).collect();
        let agents: Vec<_> = self.agents.iter().map(|agent| agent.name()).collect();
        formatter.write_str(&rights.join(", "))?;
        if !agents.is_empty() {
            write!(formatter, " with {}", agents.join(", "))?;
        }
        if !self.folders.is_empty() {
            write!(formatter, " in {}", self.folders.join(", "))?;
        }
        Ok(())
    }
}

/// A request to grant one permission, or to revoke all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GrantRequest {
    /// A machine, a person as `person:NAME`, or `all`.
    pub who: String,
    /// The permission that replaces the current ones; `None` revokes all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// The granting person, as `person:NAME`. Default: the node's owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for GrantRequest {
    const EXAMPLE: &'static str = "{\"who\": \"laptop\", \"access\": \"read\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<GrantRequest>);
        &SCHEMA
    }
}

/// A request to replace a grantee's permissions. Limits that it omits stay until a revocation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RightsRequest {
    /// A machine, a person as `person:NAME`, or `all`.
    pub who: String,
    /// The permissions; an empty list revokes all.
    pub rights: Vec<Access>,
    /// The agents to which the grant is limited.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub agents: Vec<AgentKind>,
    /// The folders to which the grant is limited, including their subfolders.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub folders: Vec<String>,
    /// The duration of a temporary grant, after which the previous permissions apply again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_592_000))]
    pub seconds: Option<u32>,
    /// The machine that has an access request from `who`, to approve that request remotely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
    /// The granting person, as in [`GrantRequest::by`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl RightsRequest {
    /// Returns its terms, with the folders as they were given.
    #[must_use]
    pub fn terms(&self) -> Terms {
        Terms {
            rights: self.rights.iter().copied().collect(),
            agents: self.agents.iter().copied().collect(),
            folders: self.folders.clone(),
        }
    }
}

impl From<GrantRequest> for RightsRequest {
    fn from(GrantRequest { who, access, by }: GrantRequest) -> Self {
        Self { who, rights: access.into_iter().collect(), by, ..Self::default() }
    }
}

impl Body for RightsRequest {
    const EXAMPLE: &'static str =
        "{\"who\": \"laptop\", \"rights\": [\"read\", \"send\"], \"folders\": [\"/srv/shop\"]}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<RightsRequest>);
        &SCHEMA
    }
}

/// The grants and access requests for a machine's coding agents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantList {
    /// The current grants.
    #[serde(deserialize_with = "crate::newer_agents::known_terms")]
    pub grants: Vec<Grant>,
    /// The pending access requests.
    pub requests: Vec<AccessRequestView>,
}

/// The permissions of one grantee.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// A machine, a person as `person:NAME`, or `all`.
    pub who: String,
    /// The last of the grantee's permissions.
    pub access: Access,
    /// All permissions, with their scope.
    #[serde(flatten)]
    pub terms: Terms,
    /// The expiry time of a temporary grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// The permanent permissions that apply again when a temporary grant expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub afterwards: Option<Terms>,
    /// True if the grant is in the machine's settings, and can be revoked only there.
    #[serde(default, skip_serializing_if = "is_false")]
    pub in_settings: bool,
    /// True if the grant is for a person on any machine. Every member can claim a person's name.
    #[serde(default, skip_serializing_if = "is_false")]
    pub any_machine: bool,
}

impl Grant {
    /// Returns a permanent grant; `None` if the terms have no permission.
    #[must_use]
    pub fn new(who: String, terms: Terms) -> Option<Self> {
        Some(Self {
            who,
            access: *terms.rights.last()?,
            terms,
            until: None,
            afterwards: None,
            in_settings: false,
            any_machine: false,
        })
    }

    /// Describes the permitted actions.
    #[must_use]
    pub fn describe(&self) -> String {
        self.terms.to_string()
    }
}

/// An access request: a machine asks to see or control another machine's coding agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRequestView {
    /// The requesting machine.
    pub machine: String,
    /// The requester, as reported by the requesting machine.
    pub by: String,
    /// The missing permission.
    pub access: Access,
    /// The only folder that the request covers, with symlinks resolved; `None` means all folders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_steer_includes_other_rights_and_never_approve() {
        for one in Access::ALL {
            assert_eq!(format!(" {} ", one.as_str().to_uppercase()).parse(), Ok(one));
            let included = Access::ALL.into_iter().filter(|other| one.includes(*other)).count();
            assert_eq!(included, if one == Access::Steer { 5 } else { 1 }, "{one:?}");
        }
        assert!(!Access::Steer.includes(Access::Approve));
    }

    #[test]
    fn folder_scope_covers_subfolders_but_not_name_prefixes() {
        let terms = Terms { folders: vec!["/srv/shop".into()], ..Access::Read.into() };
        let is_in = |folder| terms.is_in(Some(Path::new(folder)));
        assert!(is_in("/srv/shop") && is_in("/srv/shop/cart"));
        assert!(!is_in("/srv/shopping") && !is_in("/srv") && !terms.is_in(None));
        assert!(Terms::from(Access::Read).is_in(None));
    }

    #[test]
    fn misspelt_or_unenforceable_scopes_are_refused() {
        let read = |body| RightsRequest::read(body);
        let misspelt = read(json!({"who": "a", "rights": ["read"], "folder": "/srv"}));
        assert!(misspelt.unwrap_err().contains("unknown field folder"));
        assert!(read(json!({"who": "a", "rights": ["read"], "seconds": 0})).is_err());
        for rights in [json!(["steer"]), json!(["approve"]), json!(["full"]), json!([])] {
            let request = read(json!({"who": "a", "rights": rights, "agents": ["codex"]}));
            assert!(request.unwrap().terms().check().is_err(), "{rights}");
        }
    }
}
