//! The bodies of the invite routes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Role;

/// A request for an invite.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InviteRequest {
    /// The role of the new member. Default: a learner that is promoted once it has been stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The code's lifetime. Default: one hour, or seven days if it is reusable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_seconds: Option<u64>,
    /// The new machine belongs to this machine's owner. If it joins with `--mine`, it and the
    /// owner's other machines grant each other `steer`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mine: bool,
    /// Any number of machines may join with the code. They are learners, and are removed when they
    /// stay offline.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reusable: bool,
    /// The number of machines that may join with a reusable code. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uses: Option<u64>,
    /// The time offline after which a machine that joined with a reusable code is removed. Default:
    /// one hour.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remove_after_seconds: Option<u64>,
}

/// The limits of a reusable invite, and its use so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReusableView {
    /// The number of machines that have joined with it.
    pub uses: u32,
    /// The number of machines that may join with it; null for no limit.
    pub uses_max: Option<u32>,
    /// The time offline after which such a machine is removed.
    pub remove_after_seconds: u64,
}

/// A new invite. Its code is shown only here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NewInvite {
    /// The code, which is valid for one machine unless it is reusable.
    pub code: String,
    /// The id of the invite, for listing and withdrawing it.
    pub id: String,
    /// The role of the new member; null as in [`InviteRequest`].
    pub role: Option<Role>,
    /// True if the invite is for a machine of this machine's owner.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mine: bool,
    /// The code's expiry time.
    pub expires_at: String,
    /// The command to run on the other machine.
    pub command: String,
    /// The same command with this machine's addresses, for a LAN without multicast.
    pub seed_command: String,
    /// The command for a person, which also works while a node runs there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_command: Option<String>,
    /// A shell command for a machine without nexus, which downloads the binary from this machine
    /// and joins the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
    /// The platforms for which `line` has a binary, as `uname -sm` prints them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub platforms: Vec<String>,
    /// A warning for each damaged archive, whose platform is not served, and for an active
    /// firewall.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// This node's addresses, as `host:port`.
    pub addresses: Vec<String>,
    /// Set if the invite is reusable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reusable: Option<ReusableView>,
}

/// The state of an invite.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum InviteState {
    /// Its code can be used.
    Open,
    /// As many machines as it admits have joined with it.
    Used,
    /// The invite has expired.
    Expired,
    /// The invite was withdrawn.
    Withdrawn,
    /// The invite was closed after too many attempts with a wrong secret.
    Burned,
}

/// An invite, without its code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InviteView {
    /// The id of the invite.
    pub id: String,
    /// The role of the new member; null as in [`InviteRequest`].
    pub role: Option<Role>,
    /// Its state.
    pub state: InviteState,
    /// The creation time.
    pub created_at: String,
    /// The code's expiry time.
    pub expires_at: String,
    /// The name of the machine that has joined with it. For a reusable invite, the names of those
    /// that are still members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<String>,
    /// Set if the invite is reusable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reusable: Option<ReusableView>,
}

/// The invites.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InviteList {
    /// The invites, newest first.
    pub invites: Vec<InviteView>,
}
