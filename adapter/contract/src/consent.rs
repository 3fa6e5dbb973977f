//! The consent of a machine's owner to code that another machine chose.

use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::http::Body;
use crate::marks::{ReadMarks, is_false};
use crate::schema;

/// `GET` the [`ConsentList`] of this machine.
pub const PATH_CONSENT: &str = "/api/consent";
/// `POST` a [`ConsentAnswer`]; returns the [`ConsentRequest`] that it answered.
pub const PATH_CONSENT_ANSWER: &str = "/api/consent/answer";
/// `POST` a [`TrustRequest`]; returns the [`ConsentList`].
pub const PATH_CONSENT_TRUST: &str = "/api/consent/trust";

/// The action that needs consent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConsentKind {
    /// Running a task.
    Task,
    /// Pushing an approved task to origin.
    Push,
    /// Using a repository's changed settings.
    Settings,
    /// Running or pushing the new commits of a target branch.
    Head,
}

/// An open request for consent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsentRequest {
    /// The id. Each revision of the subject has another one.
    pub id: String,
    /// The action that needs consent.
    pub kind: ConsentKind,
    /// The machines that chose the code.
    pub from: Vec<String>,
    /// The people to whom those machines belong. A machine without an owner has its own name.
    pub people: Vec<String>,
    /// The machines for which an answer counts.
    pub machines: Vec<String>,
    /// The id of the task, if the request is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// The task's title, or the repository's name.
    pub title: String,
    /// The lines that show the change.
    pub change: String,
    /// The time of the change (RFC 3339).
    pub at: String,
}

/// The open requests of a machine, and its owner's standing answers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsentList {
    /// The requests, including those of the owner's other machines.
    pub requests: Vec<ConsentRequest>,
    /// The machines that need no consent.
    pub trusted: Vec<String>,
    /// The people to whom the owner always consents.
    pub trusted_people: Vec<String>,
    /// The denied machines. A denial overrides any trust in their owners.
    pub denied: Vec<String>,
    /// True if permanent machines need no consent, unless they are denied.
    pub trusts_all: bool,
    /// The freshness of the list.
    #[serde(flatten)]
    pub marks: ReadMarks,
}

/// The choice of a machine's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Consent to this change.
    Once,
    /// Consent to this change, and to all later ones from the same people.
    Always,
    /// No consent to this change.
    Decline,
}

/// The answer to one request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConsentAnswer {
    /// The request's id.
    pub id: String,
    /// The choice.
    pub answer: Answer,
    /// The person who answers, as `person:NAME`. The default is the node's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for ConsentAnswer {
    const EXAMPLE: &'static str = "{\"id\": \"task-12-1\", \"answer\": \"once\"}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<ConsentAnswer>);
        &SCHEMA
    }
}

/// A request to always consent to a person, to one machine, or to all permanent machines.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TrustRequest {
    /// The name of a machine, or else of a person. `person:NAME` is always a person.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// True for all permanent machines, including those that join later.
    #[serde(default, skip_serializing_if = "is_false")]
    pub all: bool,
    /// The person who consents, as `person:NAME`. The default is the node's user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

impl Body for TrustRequest {
    const EXAMPLE: &'static str = "{\"machine\": \"desk\"}";
    const IS_STRICT: bool = true;

    fn schema() -> &'static Map<String, Value> {
        static SCHEMA: LazyLock<Map<String, Value>> = LazyLock::new(schema::input::<TrustRequest>);
        &SCHEMA
    }
}
