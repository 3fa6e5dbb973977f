//! The places to which a person's notifications are sent: webhooks, commands and the desktop.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::schema;

/// `GET` with `by=person:NAME` returns a [`TargetList`]. `POST` an [`AddRequest`] for an
/// [`AddedTarget`]. `DELETE` below it, with the id and `by`, removes a target.
pub const PATH_NOTIFICATIONS: &str = "/api/notifications";
/// `POST` a [`TestRequest`] for a [`TestReport`].
pub const PATH_NOTIFICATION_TEST: &str = "/api/notifications/test";
/// `POST` a [`DesktopRequest`] for the new [`DesktopView`].
pub const PATH_DESKTOP: &str = "/api/notifications/desktop";

/// The id of the desktop in a [`TestRequest`] and a [`TestResult`].
pub const DESKTOP: &str = "desktop";

/// The format of a webhook's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// A message for an ntfy topic.
    Ntfy,
    /// A message for an incoming webhook of Slack.
    Slack,
    /// A JSON object.
    Json,
}

impl Format {
    /// Returns the name that JSON and the command line use.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ntfy => "ntfy",
            Self::Slack => "slack",
            Self::Json => "json",
        }
    }

    /// Returns the format with a name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Ntfy, Self::Slack, Self::Json].into_iter().find(|format| format.as_str() == name)
    }
}

/// A request to add a webhook or a command. It has no `Debug` of its fields, which may be secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AddRequest {
    /// The person to notify, as `person:NAME`.
    pub by: String,
    /// The URL of a webhook.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// A shell command to run on this machine, in place of a URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The format of the webhook. By default it is guessed from the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// The base URL of the links to the web UI.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// True to send only the kind of an item, and a link to the Inbox.
    #[serde(default)]
    pub no_text: bool,
}

impl std::fmt::Debug for AddRequest {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("AddRequest").field("by", &self.by).finish_non_exhaustive()
    }
}

impl Body for AddRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"url\": \"https://ntfy.sh/TOPIC\"}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<AddRequest>);
        &SCHEMA
    }
}

/// A target that was added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AddedTarget {
    /// The target.
    pub target: TargetView,
    /// The origin of its base URL for links.
    pub link_source: LinkSource,
}

/// The origin of a base URL for links.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LinkSource {
    /// The request.
    Given,
    /// The address at which a phone reaches this machine.
    Phone,
    /// The node's own address, which usually works only on this machine.
    Local,
}

/// A person's targets, as one machine knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetList {
    /// The person's webhooks, and their commands on this machine.
    pub targets: Vec<TargetView>,
    /// The desktop of this machine.
    pub desktop: DesktopView,
}

/// A webhook or a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetView {
    /// The id, such as `1` or `command-1`.
    pub id: String,
    /// The URL's scheme and host, or the command's program. The rest may be a secret.
    pub address: String,
    /// The machine on which it was added.
    #[serde(default)]
    pub machine: String,
    /// The format of a webhook; none for a command.
    pub format: Option<Format>,
    /// The base URL of the links to the web UI.
    pub link: String,
    /// True if notifications have no names and titles.
    pub no_text: bool,
    /// The last attempt to send to it.
    pub last_attempt: Option<AttemptView>,
}

/// An attempt to send a notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AttemptView {
    /// Its time (RFC 3339).
    pub at: String,
    /// The machine that made it.
    pub machine: String,
    /// The reason why it failed.
    pub error: Option<String>,
}

/// The desktop notifications of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DesktopView {
    /// Their state.
    pub state: DesktopState,
    /// The id of the person whose Inbox they are about.
    pub person: String,
    /// The last attempt to show one.
    pub last_attempt: Option<AttemptView>,
}

/// The state of desktop notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DesktopState {
    /// They are shown.
    On,
    /// They were turned off.
    Off,
    /// They are turned on, but the node has found no desktop.
    Unavailable,
}

/// A request to turn this machine's desktop notifications on or off.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DesktopRequest {
    /// The person to notify, as `person:NAME`.
    pub by: String,
    /// True to turn them on.
    pub on: bool,
}

impl Body for DesktopRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"on\": false}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<DesktopRequest>);
        &SCHEMA
    }
}

/// A request to send a test notification from this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TestRequest {
    /// The person to notify, as `person:NAME`.
    pub by: String,
    /// The id of a target. The default is all of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
}

impl Body for TestRequest {
    const EXAMPLE: &'static str = "{\"by\": \"person:anna\", \"id\": \"1\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TestRequest>);
        &SCHEMA
    }
}

/// The results of a test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestReport {
    /// One result for each target.
    pub results: Vec<TestResult>,
}

/// The result of testing one target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResult {
    /// The target's id, or [`DESKTOP`].
    pub id: String,
    /// The target's address, as in [`TargetView`], or [`DESKTOP`].
    pub address: String,
    /// The reason why it failed.
    pub error: Option<String>,
}
