//! Identifies the caller of a tool.
//!
//! A call's identity is only a claim. Some agents send the conversation with each call. Others
//! send only a tool use id or their process, which identifies the conversation if a hook on this
//! machine reported it. Any other call is attributed to its instance, unless that instance
//! recently had a conversation. That exception matters only for messaging: other tools accept the
//! instance. Between machines, the node's certificate is the identity.

use std::net::IpAddr;

use nexus_contract::agents::AgentKind;
use nexus_contract::board::Participant;
use nexus_contract::chat::Identity;
use nexus_contract::http::{self, ToolCall};
use nexus_contract::validate::Violation;
use nexus_contract::{CallerId as _, ids};
use nexus_domain::chat::CLUSTER;
use nexus_domain::command::Client;
use nexus_domain::people::address_of;
use nexus_domain::{Fault, NodeId, Read, limits};

use crate::presence::Presence;
use crate::{Context, clients};

/// The maximum length of a rate limit key: that of the longest valid id.
const RATE_LIMIT_KEY_CHARS_MAX: usize = 200;

/// An identified caller: a conversation or an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// A conversation's id, such as `claude:…`, or an instance's id.
    pub id: String,
    /// The client that the caller runs in.
    pub client: Client,
    /// A number that changes whenever results may have been lost, as with a new process.
    pub incarnation: Option<u64>,
    /// Its working directory; empty if unknown.
    pub cwd: String,
}

impl Caller {
    fn new(call: &ToolCall, id: String) -> Self {
        let client = clients::client_of(&id);
        Self { id, client, incarnation: None, cwd: displayable_cwd(call.cwd.clone()) }
    }

    /// Adds the incarnation. A client without hooks may start a process for each call, so there a
    /// new process does not mean a loss.
    fn with_incarnation(self, call: &ToolCall, conversations: &impl KnownConversations) -> Self {
        let named = if clients::confirms_itself(&self.id) { None } else { call.process.as_deref() };
        let process = named.map(process_hash).or_else(|| conversations.run_id(&self.id));
        let incarnation = process.unwrap_or(0).wrapping_add(conversations.last_loss(&self.id));
        Self { incarnation: (incarnation != 0).then_some(incarnation), ..self }
    }

    /// Returns whether the caller is a conversation or an instance.
    pub fn identity(&self) -> Identity {
        if self.client == Client::Instance { Identity::Instance } else { Identity::Session }
    }
}

/// The result of identifying a caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallerState {
    /// A conversation or instance.
    Known(Caller),
    /// The call has no known conversation, but its instance recently had one. Treating the caller
    /// as the instance would use the wrong read cursor.
    LostSession(Caller),
    /// The call has no identity.
    Anonymous,
}

impl CallerState {
    /// Accepts a lost session as its instance, for tools that behave the same for every caller.
    pub fn or_instance(self) -> Self {
        match self {
            Self::LostSession(instance) => Self::Known(instance),
            other @ (Self::Known(_) | Self::Anonymous) => other,
        }
    }
}

/// Gives a call without an instance id one that is derived from its address.
pub fn assign_instance_id(call: &mut ToolCall, from: IpAddr) {
    if call.instance_id.is_none() {
        let id = nexus_adapter::caller::http_instance_id(from, call.client_name.as_deref());
        call.instance_id = Some(id);
        call.instance_given = false;
    }
}

/// Identifies the caller.
///
/// # Errors
/// If an id is invalid. The error names the field.
pub fn resolve(
    call: &ToolCall,
    node: NodeId,
    conversations: &impl KnownConversations,
) -> Result<CallerState, Violation> {
    let instance = instance(call, node)?;
    let conversation = match &call.caller {
        Some(http::Caller::Session { session_id }) => {
            Some(conversation_id("caller.sessionId", http::Caller::SESSION_AGENT, session_id)?)
        }
        Some(http::Caller::ToolUse { tool_use_id }) => {
            ids::check_request("caller.toolUseId", tool_use_id)?;
            let process = call.client_process.as_deref();
            let bound = conversations.conversation_of(tool_use_id, process);
            bound.or_else(|| named_by_client(call, conversations))
        }
        None => match &call.conversation {
            Some(named) => Some(other_conversation(named)?),
            None => named_by_process(call, conversations),
        },
    };
    Ok(match (conversation, instance) {
        (Some(id), instance) => {
            // Only a call that depends on a hook's report can lose its conversation later.
            if let Some(instance) = instance
                && depends_on_hook(call)
            {
                conversations.note_identified(&instance.id);
            }
            CallerState::Known(Caller::new(call, id).with_incarnation(call, conversations))
        }
        (None, Some(instance)) => {
            // Clients at one address share an instance, and some may never have a conversation. For
            // them, only an unreported tool use shows that a conversation is missing.
            let expects_conversation = call.caller.is_some() || !is_shared_by_address(call);
            if expects_conversation && conversations.was_identified(&instance.id) {
                CallerState::LostSession(instance)
            } else {
                let id = conversations.stored_instance(&instance.id).unwrap_or(instance.id);
                CallerState::Known(Caller { id, ..instance }.with_incarnation(call, conversations))
            }
        }
        (None, None) => CallerState::Anonymous,
    })
}

/// Returns the conversation that the agent itself names, for a tool use that no hook reported.
/// Hook reports about the process take precedence, because an MCP server's session id is from its
/// start.
fn named_by_client(call: &ToolCall, conversations: &impl KnownConversations) -> Option<String> {
    let reported = call
        .client_process
        .as_deref()
        .and_then(|process| conversations.conversation_of_process(process));
    reported.or_else(|| {
        let session = call.client_session.as_deref()?;
        let id = conversation_id("clientSession", http::Caller::CLIENT_SESSION_AGENT, session);
        Some(conversations.conversation_of_session(&id.ok()?))
    })
}

/// Returns the conversation of a call that names only its agent's process. Other agents pass their
/// process on to any program that they run, so theirs identifies nothing.
fn named_by_process(call: &ToolCall, conversations: &impl KnownConversations) -> Option<String> {
    let id = conversations.conversation_of_process(call.client_process.as_deref()?)?;
    clients::is_known_by_process(&id).then_some(id)
}

/// Returns whether only a hook's report can tell the conversation of a call.
fn depends_on_hook(call: &ToolCall) -> bool {
    match call.caller {
        Some(http::Caller::ToolUse { .. }) => true,
        Some(http::Caller::Session { .. }) => false,
        None => call.conversation.is_none(),
    }
}

/// Returns whether the call's instance id is shared by all clients at its address.
pub fn is_shared_by_address(call: &ToolCall) -> bool {
    let id = call.instance_id.as_deref().unwrap_or_default();
    !call.instance_given && nexus_adapter::caller::is_derived_from_address(id)
}

/// Returns whether nexus has made the call's instance id, from a folder or an address.
pub(crate) fn has_derived_instance(call: &ToolCall) -> bool {
    let id = call.instance_id.as_deref().unwrap_or_default();
    is_shared_by_address(call) || (!call.instance_given && id.starts_with("mcp-"))
}

/// Returns the instance that a call names. It is the caller where a call cannot come from a
/// conversation.
///
/// # Errors
/// Same as [`resolve`].
pub fn instance(call: &ToolCall, node: NodeId) -> Result<Option<Caller>, Violation> {
    let Some(given) = &call.instance_id else { return Ok(None) };
    ids::check_instance("instanceId", given)?;
    // Two machines may have the same folder and client, so an id that was made from those gets the
    // node's id as well. An id that a user chose is kept.
    let id = if call.instance_given || !given.starts_with("mcp-") {
        given.clone()
    } else {
        format!("{given}-n{node}")
    };
    ids::check_instance("instanceId", &id)?;
    if id == CLUSTER {
        let what = format!("is {CLUSTER}, which is reserved for nexus itself; give another id");
        return Err(Violation::new("instanceId", what));
    }
    Ok(Some(Caller::new(call, id)))
}

/// Returns the working directory, or an empty string if it is too long for the log or has control
/// characters. It is only used to derive a name, so a bad one is not an error.
pub fn displayable_cwd(given: Option<String>) -> String {
    let fits = |cwd: &String| cwd.len() <= limits::CWD_BYTES_MAX && !cwd.contains(char::is_control);
    given.filter(fits).unwrap_or_default()
}

/// Facts from hooks and earlier calls, used to identify a call that names no conversation.
pub trait KnownConversations {
    /// Returns the conversation that a tool use belongs to.
    fn conversation_of(&self, tool_use: &str, process: Option<&str>) -> Option<String>;
    /// Returns the conversation that a client process is running.
    fn conversation_of_process(&self, process: &str) -> Option<String>;
    /// Returns the conversation that a client session is mapped to.
    fn conversation_of_session(&self, session: &str) -> String;
    /// Records that an instance made a call from a conversation.
    fn note_identified(&self, instance: &str);
    /// Returns whether an instance had a conversation within the last 30 minutes.
    fn was_identified(&self, instance: &str) -> bool;
    /// Returns the id of a conversation's current run, if a hook reported its start.
    fn run_id(&self, id: &str) -> Option<u64>;
    /// Returns a number that changes whenever a result does not reach a caller; 0 at first.
    fn last_loss(&self, id: &str) -> u64;
    /// Returns the id under which an instance is stored, if that is another one.
    fn stored_instance(&self, id: &str) -> Option<String>;
}

impl KnownConversations for Presence {
    fn conversation_of(&self, tool_use: &str, process: Option<&str>) -> Option<String> {
        Presence::conversation_of(self, tool_use, process)
    }

    fn conversation_of_process(&self, process: &str) -> Option<String> {
        Presence::conversation_of_process(self, process)
    }

    fn conversation_of_session(&self, session: &str) -> String {
        Presence::conversation_of_session(self, session)
    }

    fn note_identified(&self, instance: &str) {
        Presence::note_identified(self, instance);
    }

    fn was_identified(&self, instance: &str) -> bool {
        Presence::was_identified(self, instance)
    }

    fn run_id(&self, id: &str) -> Option<u64> {
        Presence::run_id(self, id)
    }

    fn last_loss(&self, id: &str) -> u64 {
        Presence::last_loss(self, id)
    }

    fn stored_instance(&self, id: &str) -> Option<String> {
        Presence::stored_instance(self, id)
    }
}

/// Returns the id of a conversation from the session id that its client uses.
///
/// # Errors
/// If the id is invalid. The error names the field and the valid form.
pub fn conversation_id(field: &str, agent: AgentKind, given: &str) -> Result<String, Violation> {
    ids::check_session(field, given)?;
    let id = format!("{}:{given}", agent.id());
    ids::check_session(field, &id)?;
    Ok(id)
}

/// Checks a conversation id that a call gives as `PROGRAM:ID`. The prefixes of the log's own
/// clients are reserved.
fn other_conversation(named: &str) -> Result<String, Violation> {
    ids::check_session("conversation", named)?;
    let (program, id) = named.caller_kind().conversation().unwrap_or_default();
    if program.is_empty() || id.is_empty() || clients::client_of(named) != Client::Other {
        let reserved = clients::reserved_names();
        let what = format!("is {named}; give PROGRAM:ID, with a PROGRAM other than {reserved}");
        return Err(Violation::new("conversation", what));
    }
    Ok(named.to_owned())
}

/// Returns the rate limit key of a call: its conversation, else its instance, else its address,
/// which anonymous callers share. Instance ids have no colon, so the kinds cannot collide.
pub fn rate_limit_key(
    call: &ToolCall,
    from: IpAddr,
    conversations: &impl KnownConversations,
) -> String {
    let bound = match &call.caller {
        Some(http::Caller::ToolUse { tool_use_id }) => {
            conversations.conversation_of(tool_use_id, call.client_process.as_deref())
        }
        Some(http::Caller::Session { session_id }) => {
            Some(format!("{}:{session_id}", http::Caller::SESSION_AGENT.id()))
        }
        None => call.conversation.clone().or_else(|| named_by_process(call, conversations)),
    };
    let name = bound.or_else(|| call.instance_id.clone());
    let name = name.unwrap_or_else(|| format!("address:{}", from.to_canonical()));
    name.chars().take(RATE_LIMIT_KEY_CHARS_MAX).collect()
}

/// Hashes a process id with FNV-1a. The result must be stable across versions, and need not resist
/// collisions.
fn process_hash(process: &str) -> u64 {
    process.bytes().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Returns a person as the caller of a tool.
pub fn person_caller(person: &str) -> Caller {
    Caller { id: person.to_owned(), client: Client::Other, incarnation: None, cwd: String::new() }
}

/// Returns an id together with its current name.
///
/// # Errors
/// If the local state cannot be read.
pub fn participant(state: &dyn Read, id: &str) -> Result<Participant, Fault> {
    Ok(Participant { id: id.to_owned(), name: address_of(state, id)? })
}

/// Returns the name of a conversation or person, or else its id.
pub fn display_name(context: &Context, id: &str) -> String {
    context.cluster.read_local(|view| address_of(view, id)).unwrap_or_else(|_error| id.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake with one bound tool use, which records the instances that had a conversation.
    #[derive(Debug, Default)]
    struct FakeConversations(std::cell::RefCell<Vec<String>>);

    impl KnownConversations for FakeConversations {
        fn conversation_of(&self, tool_use: &str, _process: Option<&str>) -> Option<String> {
            (tool_use == "toolu_1").then(|| "claude:c-1".to_owned())
        }

        fn conversation_of_process(&self, process: &str) -> Option<String> {
            (process == "p/1/1").then(|| "claude:after-clear".to_owned())
        }

        fn conversation_of_session(&self, session: &str) -> String {
            session.to_owned()
        }

        fn note_identified(&self, instance: &str) {
            self.0.borrow_mut().push(instance.to_owned());
        }

        fn was_identified(&self, instance: &str) -> bool {
            ["mcp-lost-n7", "mcp-http-client-n7"].contains(&instance)
        }

        fn run_id(&self, id: &str) -> Option<u64> {
            (id == "claude:c-1").then_some(3)
        }

        fn last_loss(&self, _id: &str) -> u64 {
            0
        }

        fn stored_instance(&self, _id: &str) -> Option<String> {
            None
        }
    }

    fn call(instance: Option<&str>, given: bool, caller: Option<http::Caller>) -> ToolCall {
        ToolCall {
            instance_id: instance.map(str::to_owned),
            instance_given: given,
            caller,
            process: Some("p".to_owned()),
            ..ToolCall::default()
        }
    }

    fn codex(session_id: &str) -> Option<http::Caller> {
        Some(http::Caller::Session { session_id: session_id.to_owned() })
    }

    fn claude(tool_use_id: &str) -> Option<http::Caller> {
        Some(http::Caller::ToolUse { tool_use_id: tool_use_id.to_owned() })
    }

    fn known(call: &ToolCall) -> (String, Identity) {
        match resolve(call, NodeId(7), &FakeConversations::default()).unwrap() {
            CallerState::Known(caller) => (caller.id.clone(), caller.identity()),
            other @ (CallerState::LostSession(_) | CallerState::Anonymous) => {
                panic!("{call:?}: {other:?}")
            }
        }
    }

    #[test]
    fn conversation_takes_precedence_over_instance() {
        let session = |id: &str| (id.to_owned(), Identity::Session);
        let instance = |id: &str| (id.to_owned(), Identity::Instance);
        let with = |caller| call(Some("mcp-a"), false, caller);
        assert_eq!(known(&with(codex("s-1"))), session("codex:s-1"));
        assert_eq!(known(&with(claude("toolu_1"))), session("claude:c-1"));
        assert_eq!(known(&with(claude("toolu_2"))), instance("mcp-a-n7"));
        assert_eq!(known(&call(None, false, claude("toolu_1"))), session("claude:c-1"));
        let anonymous = call(None, false, claude("toolu_2"));
        assert_eq!(
            resolve(&anonymous, NodeId(7), &FakeConversations::default()),
            Ok(CallerState::Anonymous)
        );
    }

    #[test]
    fn without_hooks_the_client_names_its_conversation_itself() {
        let named = |session: &str, process: &str| {
            let call = call(Some("mcp-a"), false, claude("toolu_2"));
            let process = Some(process.to_owned());
            let session = Some(session.to_owned());
            known(&ToolCall { client_process: process, client_session: session, ..call }).0
        };
        assert_eq!(named("c-2", "p/2/1"), "claude:c-2");
        assert_eq!(named("c-2", "p/1/1"), "claude:after-clear", "a hook report takes precedence");
        assert_eq!(named("a/b", "p/2/1"), "mcp-a-n7", "the session id is invalid");
    }

    #[test]
    fn hookless_client_cannot_impersonate_other_clients() {
        let named = |id: &str| ToolCall {
            conversation: Some(id.to_owned()),
            ..call(Some("mcp-a"), false, None)
        };
        assert_eq!(known(&named("opencode:ses_1")), ("opencode:ses_1".into(), Identity::Session));
        for wrong in ["claude:c-1", "codex:s", "a", ":a", "a:", "a:b/c", ""] {
            let refused = resolve(&named(wrong), NodeId(7), &FakeConversations::default());
            assert!(refused.is_err_and(|what| what.to_string().starts_with("conversation: ")));
        }
        let both = ToolCall { caller: codex("s"), ..named("opencode:ses_1") };
        assert_eq!(known(&both).0, "codex:s");
    }

    #[test]
    fn instance_with_recent_conversation_is_a_lost_session() {
        let with = |caller| call(Some("mcp-lost"), false, caller);
        for unnamed in [with(None), with(claude("toolu_2"))] {
            let state = resolve(&unnamed, NodeId(7), &FakeConversations::default()).unwrap();
            assert!(matches!(state, CallerState::LostSession(_)), "{state:?}");
            let CallerState::Known(instance) = state.or_instance() else { panic!("{unnamed:?}") };
            assert_eq!(instance.id, "mcp-lost-n7");
        }
        assert_eq!(known(&with(claude("toolu_1"))).0, "claude:c-1");
        // Only a call with a reported tool use marks its instance.
        let memory = FakeConversations::default();
        for caller in [claude("toolu_1"), codex("s-1"), claude("toolu_2"), None] {
            resolve(&call(Some("mcp-a"), false, caller), NodeId(7), &memory).unwrap();
        }
        assert_eq!(*memory.0.borrow(), ["mcp-a-n7"]);
    }

    #[test]
    fn lost_session_spares_other_clients_at_the_address() {
        let with = |caller| call(Some("mcp-http-client"), false, caller);
        assert_eq!(known(&with(None)).0, "mcp-http-client-n7");
        let expects_one =
            resolve(&with(claude("toolu_2")), NodeId(7), &FakeConversations::default());
        assert!(matches!(expects_one, Ok(CallerState::LostSession(_))), "{expects_one:?}");
    }

    #[test]
    fn anonymous_call_gets_an_instance_from_its_address() {
        let instance_for = |mut call: ToolCall, from: &str| {
            assign_instance_id(&mut call, from.parse().unwrap());
            known(&call).0
        };
        assert_eq!(instance_for(call(None, true, None), "127.0.0.1"), "mcp-http-client-n7");
        assert_eq!(instance_for(call(None, false, None), "10.0.0.9"), "http-10.0.0.9-client");
        assert_eq!(instance_for(call(Some("mine"), true, None), "10.0.0.9"), "mine");
        assert_eq!(instance_for(call(None, false, codex("s")), "10.0.0.9"), "codex:s");
    }

    #[test]
    fn run_id_replaces_a_missing_process_id() {
        let incarnation =
            |call: &ToolCall| match resolve(call, NodeId(7), &FakeConversations::default()) {
                Ok(CallerState::Known(caller)) => caller.incarnation,
                other => panic!("{other:?}"),
            };
        let named = call(None, false, claude("toolu_1"));
        assert_eq!(incarnation(&named), Some(process_hash("p")));
        assert_eq!(incarnation(&ToolCall { process: None, ..named }), Some(3));
        assert_eq!(incarnation(&ToolCall { process: None, ..call(None, false, codex("s")) }), None);
    }

    #[test]
    fn each_caller_has_its_own_rate_limit_key() {
        let from = "::ffff:10.0.0.9".parse().unwrap();
        let of = |instance, caller| {
            rate_limit_key(&call(instance, true, caller), from, &FakeConversations::default())
        };
        assert_eq!(of(Some("a"), None), "a");
        assert_eq!(of(Some("a"), codex("a")), "codex:a");
        assert_eq!(of(Some("a"), claude("toolu_1")), "claude:c-1");
        assert_eq!(of(Some("a"), claude("toolu_2")), "a");
        assert_eq!(of(None, claude("toolu_2")), "address:10.0.0.9");
        assert_eq!(of(None, None), "address:10.0.0.9");
        assert_eq!(of(Some(&"x".repeat(999)), None).len(), RATE_LIMIT_KEY_CHARS_MAX);
    }

    #[test]
    fn only_generated_instance_ids_include_the_node() {
        let id = |instance, given| known(&call(Some(instance), given, None)).0;
        assert_eq!(id("mcp-a", false), "mcp-a-n7");
        assert_eq!(id("mcp-a", true), "mcp-a");
        assert_eq!(id("script", false), "script");
    }

    #[test]
    fn instance_cannot_use_a_conversation_id() {
        let refused =
            |call: &ToolCall| resolve(call, NodeId(7), &FakeConversations::default()).is_err();
        for wrong in ["codex:s", "claude:s", "", "a b", "a/b", "ä", &"x".repeat(201)] {
            assert!(refused(&call(Some(wrong), true, None)), "{wrong}");
        }
        for wrong in ["", "a b", &"x".repeat(201), &"x".repeat(195)] {
            assert!(refused(&call(None, true, codex(wrong))), "{wrong}");
        }
        for wrong in ["", "a\nb", &"x".repeat(201)] {
            assert!(refused(&call(Some("a"), true, claude(wrong))), "{wrong}");
        }
    }

    #[test]
    fn caller_cannot_use_the_cluster_id() {
        for given in [true, false] {
            let error = resolve(
                &call(Some(CLUSTER), given, None),
                NodeId(7),
                &FakeConversations::default(),
            );
            let text = error.unwrap_err().to_string();
            assert!(text.starts_with("instanceId: is n2n-nexus, which is reserved"), "{text}");
            assert!(text.ends_with("; give another id"), "{text}");
        }
    }

    #[test]
    fn undisplayable_cwd_is_dropped() {
        let of = |given: &str| displayable_cwd(Some(given.to_owned()));
        assert_eq!(of("/home/ü/a b"), "/home/ü/a b");
        for bad in ["/tmp/\u{1b}[31mred\u{7}", "/a\nb", "/a\0", "/\u{9b}31m", &"x".repeat(9_999)] {
            assert_eq!(of(bad), "", "{bad:?}");
        }
        assert_eq!(displayable_cwd(None), "");
    }

    #[test]
    fn process_hash_is_stable() {
        assert_eq!(process_hash(""), 0xcbf2_9ce4_8422_2325);
        assert_eq!(process_hash("a"), 0xaf63_dc4c_8601_ec8c);
        assert_ne!(process_hash("a"), process_hash("b"));
    }
}
