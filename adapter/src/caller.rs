//! Identifies the caller of an MCP request, and chooses the request id.
//!
//! None of this comes from the model's arguments: the conversation is in the request's `_meta`,
//! which the client writes, and the instance follows from the process that the client started.
//!
//! # Rationale (decision 19)
//!
//! A model must not choose its own identity. Codex names its conversation in each call; Claude Code
//! names a tool use, which a hook has bound to a conversation. An agent whose calls name nothing is
//! known by the process or the environment of the MCP server that it started. Any other caller is
//! an instance, named after its folder and client so that it survives restarts. All its processes
//! share it. An instance id has no colon, so it cannot pass for a conversation.

use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use nexus_contract::http::Caller;
use nexus_contract::limits::ID_CHARS_MAX;
use nexus_contract::{ApiError, Violation, ids};
use nexus_vendors::hooks::{CallIdentity, CallOrigin};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

/// The `_meta` keys under which clients that may have no hooks name their conversation, each with
/// the client's id prefix.
const SESSION_KEYS: [(&str, &str); 3] = [
    ("ai.opencode/sessionID", "opencode"),
    ("sessionID", "opencode"),
    ("vscode.conversationId", "vscode"),
];
/// The key under which any client may give the id of a call, over HTTP.
pub(crate) const IDEMPOTENCY_KEY: &str = "idempotencyKey";
/// The key under which any client may give its instance id, over HTTP.
pub(crate) const INSTANCE_ID: &str = "instanceId";

/// The caller's identity, as claimed in a request's `_meta`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    /// The tool use or the session, if the API has a [`Caller`] for it.
    pub caller: Option<Caller>,
    /// The conversation, as `PROGRAM:ID`, if the client names it and no [`Caller`] fits.
    pub conversation: Option<String>,
    /// The call's id, if the client gives one. It stays the same when the client retries.
    pub call_id: Option<String>,
    /// The subagent of the conversation, if the client names one.
    pub subagent: Option<String>,
}

/// Reads the caller's identity from a request's `_meta`.
pub fn claim(meta: &Map<String, Value>) -> Claim {
    // No known client makes longer ids, and the node would refuse them.
    let text = |key: &str| {
        let text = meta.get(key)?.as_str()?;
        let fits = !text.is_empty()
            && u32::try_from(text.chars().count()).is_ok_and(|count| count <= ID_CHARS_MAX);
        fits.then(|| text.to_owned())
    };

    let identified = nexus_vendors::all_hooks()
        .find_map(|hooks| Some((hooks.info().agent, hooks.identify_call(&text)?)));
    let Some((agent, CallIdentity { origin, call_id, subagent })) = identified else {
        return Claim {
            caller: None,
            call_id: None,
            subagent: None,
            conversation: conversation_without_hooks(meta),
        };
    };

    let (caller, conversation) = match origin {
        CallOrigin::ToolUse(tool_use_id) => (Some(Caller::ToolUse { tool_use_id }), None),
        CallOrigin::Session(session_id) if agent == Caller::SESSION_AGENT => {
            (Some(Caller::Session { session_id }), None)
        }
        CallOrigin::Session(session) => (None, Some(format!("{}:{session}", agent.id()))),
    };
    Claim { caller, conversation, call_id, subagent }
}

/// Returns the conversation of a program without hooks.
fn conversation_without_hooks(meta: &Map<String, Value>) -> Option<String> {
    let named = |(key, program): (&str, &str)| {
        let given = meta.get(key)?.as_str().filter(|given| !given.is_empty())?;
        let id = format!("{program}:{given}");
        // VS Code sometimes sends a URI, which is not a valid id.
        let is_id = ids::check_session(key, &id).is_ok();
        Some(if is_id { id } else { format!("{program}:{}", short_hash(given.as_bytes(), 16)) })
    };
    SESSION_KEYS.into_iter().find_map(named)
}

/// Returns the first `digits` hex digits of a text's SHA-256.
fn short_hash(text: &[u8], digits: usize) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(text)).chars().take(digits).collect()
}

/// Returns the request id of a call: the idempotency key in `_meta`, or else the client's call id,
/// if there is one.
///
/// # Errors
/// Returns `invalid_arguments` if the idempotency key is not a valid id.
pub(crate) fn request_id(
    tool: &str,
    meta: &Map<String, Value>,
    call_id: Option<String>,
) -> Result<Option<String>, ApiError> {
    let Some(given) = meta.get(IDEMPOTENCY_KEY) else { return Ok(call_id) };
    let field = "_meta.idempotencyKey";
    let Some(id) = given.as_str() else {
        let text = "is not a string; give a unique id for this call";
        return Err(ApiError::invalid_arguments(tool, Violation::new(field, text)));
    };
    ids::check_request(field, id)
        .map_err(|violation| ApiError::invalid_arguments(tool, violation))?;
    Ok(Some(id.to_owned()))
}

/// The identity of this process towards the node, and the source of its request ids.
#[derive(Debug)]
pub struct Process {
    id: String,
    calls: AtomicU64,
    renewals: AtomicU64,
}

impl Process {
    /// Returns a process with a random id.
    pub fn random() -> Self {
        let bytes: [u8; 16] = nexus_rt::unique_bytes();
        Self {
            id: data_encoding::HEXLOWER.encode(&bytes),
            calls: AtomicU64::new(0),
            renewals: AtomicU64::new(0),
        }
    }

    /// Returns the process's random id.
    pub fn id(&self) -> String {
        match self.renewals.load(Ordering::Relaxed) {
            0 => self.id.clone(),
            renewals => format!("{}.{renewals}", self.id),
        }
    }

    /// Changes the process's id, so that the node takes it for a new process and delivers
    /// unconfirmed messages again.
    pub fn renew(&self) {
        self.renewals.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a new request id, for a call whose client gives none.
    pub fn next_request_id(&self) -> String {
        format!("{}-{}", self.id, self.calls.fetch_add(1, Ordering::Relaxed))
    }
}

/// Returns the instance id for a client over stdio. It stays the same after a restart, and differs
/// between clients and folders. The node adds its own id: a host name may change at any time.
pub fn instance_id(cwd: &Path, client: Option<&str>) -> String {
    let hash = short_hash(cwd.as_os_str().as_encoded_bytes(), 8);
    format!("mcp-{hash}-{}", client_part(client))
}

/// Returns the instance id for a client over HTTP that did not choose one.
///
/// It is made of the client's address, which is the same for every node, and its name. Loopback
/// addresses are the same on every machine, so the node adds its own id to those.
pub fn http_instance_id(from: IpAddr, client: Option<&str>) -> String {
    let client = client_part(client);
    let from = from.to_canonical();
    if from.is_loopback() {
        format!("{LOOPBACK_PREFIX}{client}")
    } else {
        format!("{ADDRESS_PREFIX}{}-{client}", sanitize(&from.to_string()))
    }
}

/// The prefix of [`http_instance_id`] for clients on the node's own machine.
const LOOPBACK_PREFIX: &str = "mcp-http-";
/// The prefix of [`http_instance_id`] for clients on other machines.
const ADDRESS_PREFIX: &str = "http-";

/// Returns whether [`http_instance_id`] made an instance id. Several clients may share such an id.
pub fn is_derived_from_address(instance: &str) -> bool {
    [LOOPBACK_PREFIX, ADDRESS_PREFIX].iter().any(|prefix| instance.starts_with(prefix))
}

/// Returns the part of an instance id that stands for the client's name.
fn client_part(name: Option<&str>) -> String {
    name.map(sanitize).filter(|name| !name.is_empty()).unwrap_or_else(|| "client".to_owned())
}

/// Shortens a name, and replaces characters that are not allowed in an id.
fn sanitize(name: &str) -> String {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    name.trim().chars().take(64).map(|c| if allowed(c) { c } else { '-' }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn claim_of(meta: &Value) -> Claim {
        claim(meta.as_object().unwrap())
    }

    #[test]
    fn claim_reads_the_meta_keys_of_each_client() {
        let claude = claim_of(&json!({"claudecode/toolUseId": "toolu_1", "sessionId": "s"}));
        assert_eq!(claude.call_id.as_deref(), Some("toolu_1"));
        assert_eq!(claude.caller, Some(Caller::ToolUse { tool_use_id: "toolu_1".into() }));
        let codex = claim_of(&json!({"sessionId": "s", "callId": "c", "threadId": "t"}));
        assert_eq!(codex.call_id.as_deref(), Some("s/c"));
        assert_eq!(codex.caller, Some(Caller::Session { session_id: "s".into() }));
        assert_eq!(codex.subagent.as_deref(), Some("t"));
        assert_eq!(claim_of(&json!({"sessionId": "s", "threadId": "s"})).subagent, None);
        let older = claim_of(&json!({"sessionId": "s"}));
        assert_eq!((older.call_id, older.caller.is_some()), (None, true));
        for nobody in [
            json!({}),
            json!({"callId": "c"}),
            json!({"sessionId": 7}),
            json!({"sessionId": ""}),
            json!({"claudecode/toolUseId": "x".repeat(201)}),
        ] {
            let nothing = Claim { caller: None, call_id: None, conversation: None, subagent: None };
            assert_eq!(claim_of(&nobody), nothing, "{nobody}");
        }
    }

    #[test]
    fn programs_without_hooks_name_their_conversation() {
        let named = |meta: &Value| claim_of(meta).conversation;
        let opencode = json!({"sessionID": "ses_5c1", "progressToken": 1});
        assert_eq!(named(&opencode).as_deref(), Some("opencode:ses_5c1"));
        let namespaced = json!({"ai.opencode/sessionID": "ses_5c1"});
        assert_eq!(named(&namespaced).as_deref(), Some("opencode:ses_5c1"));
        let vscode =
            |id: &str| named(&json!({"vscode.conversationId": id, "vscode.requestId": "r"}));
        assert_eq!(vscode("3f1c-2b").as_deref(), Some("vscode:3f1c-2b"));
        let one = vscode("chat-session://remote/a");
        let other = vscode("chat-session://remote/b");
        assert!(one != other && one.is_some_and(|id| id.len() == "vscode:".len() + 16));
        for nobody in [json!({"sessionID": ""}), json!({"sessionID": 7}), json!({})] {
            assert_eq!(named(&nobody), None, "{nobody}");
        }
    }

    #[test]
    fn clients_over_http_are_told_apart_by_address_and_name() {
        let id = |from: &str, client| http_instance_id(from.parse().unwrap(), client);
        assert_eq!(id("127.0.0.1", None), "mcp-http-client");
        assert_eq!(id("::ffff:127.0.0.1", Some("Claude Code")), "mcp-http-Claude-Code");
        assert_eq!(id("10.0.0.9", Some("x")), "http-10.0.0.9-x");
        assert_eq!(id("::ffff:10.0.0.9", Some("x")), "http-10.0.0.9-x");
        assert_eq!(id("fe80::1", None), "http-fe80--1-client");
    }

    #[test]
    fn instance_ids_are_stable_and_distinct() {
        let id = |cwd, client| instance_id(Path::new(cwd), client);
        // The migration of stored ids depends on this form.
        assert_eq!(id("/", Some("Some IDE/ü\n")), "mcp-8a5edab2-Some-IDE--");
        let one = id("/src/app", Some("claude-code"));
        for other in [
            id("/src/app", Some("codex")),
            id("/src/other", Some("claude-code")),
            id("/src/app", None),
        ] {
            assert_ne!(one, other);
        }
    }

    #[test]
    fn request_ids_are_unique() {
        let one = Process::random();
        let other = Process::random();
        assert_ne!(one.id(), other.id());
        assert_ne!(one.next_request_id(), one.next_request_id());
    }
}
