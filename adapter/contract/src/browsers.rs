//! Browser logins to the web UI, each by a single-use link.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::is_false;
use crate::schema;

/// `GET` lists the browsers, `POST` makes a link, and `DELETE` of `/api/browsers/{id}` revokes a
/// browser's access.
pub const PATH_BROWSERS: &str = "/api/browsers";

/// The prefix of a person's id, as `claude:` is that of a Claude Code conversation.
pub const PERSON: &str = nexus_ids::callers::PERSON;

/// A request for a login link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BrowserRequest {
    /// The person to log in, as `person:NAME`.
    pub person: String,
    /// True for a phone. The web UI is then also served on the LAN, over TLS.
    #[serde(default, skip_serializing_if = "is_false")]
    pub phone: bool,
    /// The host in a phone's link: an address, a full host name, a VPN interface, or `mdns`. The
    /// default is this machine's address on the LAN.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

impl Body for BrowserRequest {
    const EXAMPLE: &'static str = "{\"person\": \"person:anna\"}";

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> =
            LazyLock::new(schema::input::<BrowserRequest>);
        &SCHEMA
    }
}

/// A link that logs in the first browser that opens it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrowserLink {
    /// The link.
    pub url: String,
    /// The expiry time.
    pub expires_at: String,
    /// For a phone, the SHA-256 of the certificate that it is shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// True if the owner has supplied that certificate, which phones may trust.
    #[serde(default, skip_serializing_if = "is_false")]
    pub custom_certificate: bool,
    /// The URL under which the browser reaches the web UI.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_url: Option<String>,
    /// For a phone, the other hosts under which it may reach this machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_hosts: Vec<PhoneHost>,
}

/// An address or a name under which a phone may reach a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhoneHost {
    /// The address or the name.
    pub host: String,
    /// The way in which it is reached.
    pub kind: PhoneHostKind,
    /// The network interface of a VPN.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interface: Option<String>,
}

/// The way in which a phone reaches a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PhoneHostKind {
    /// By its address on the LAN.
    Lan,
    /// By a `.local` name on the LAN, which stays the same when the address changes.
    Mdns,
    /// By its address in a VPN.
    Vpn,
}

/// A logged-in browser.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrowserView {
    /// The id by which its access can be revoked.
    pub id: String,
    /// The logged-in person.
    pub person: String,
    /// The browser's self-description, such as `Firefox on Linux`.
    pub device: String,
    /// The time of the login.
    pub since: String,
    /// The time of its last page request, to the hour.
    pub last_seen_at: String,
    /// For a phone, the URL under which it reaches the web UI.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

/// The browsers that are logged in on this machine, latest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrowserList {
    /// The browsers.
    pub browsers: Vec<BrowserView>,
}
