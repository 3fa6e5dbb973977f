//! The API accepts the new agent's id, hooks and calls.

use std::ffi::OsString;

use nexus_adapter::caller::claim;
use nexus_adapter::hook::Invocation;
use nexus_contract::agents::AgentKind;
use nexus_contract::catalog;
use nexus_contract::hook::HookCall;
use nexus_contract::http::{self, Body as _, ToolCall};
use nexus_domain::command::Client;
use nexus_node_core::caller::{self, CallerState, KnownConversations};
use nexus_node_core::{clients, hook};
use serde_json::json;

const CONVERSATION: &str = "example:chat-1";

/// A node on which a hook has bound every tool use to [`CONVERSATION`].
struct BoundToolUses;

impl KnownConversations for BoundToolUses {
    fn conversation_of(&self, _tool_use: &str, _process: Option<&str>) -> Option<String> {
        Some(CONVERSATION.to_owned())
    }

    fn conversation_of_process(&self, _process: &str) -> Option<String> {
        None
    }

    fn conversation_of_session(&self, session: &str) -> String {
        session.to_owned()
    }

    fn note_identified(&self, _instance: &str) {}

    fn was_identified(&self, _instance: &str) -> bool {
        false
    }

    fn run_id(&self, _id: &str) -> Option<u64> {
        None
    }
}

#[test]
fn a_new_vendor_is_in_the_schemas_and_errors() {
    let tools = json!(catalog::listed());
    let tool = tools.as_array().unwrap().iter().find(|tool| tool["name"] == "coding_agents");
    let ids = &tool.unwrap()["inputSchema"]["properties"]["agent"]["enum"];
    assert!(ids.as_array().unwrap().contains(&json!("example")), "{ids}");
    assert_eq!("Example CLI".parse(), Ok(AgentKind::Example));
    let unknown = "aider".parse::<AgentKind>().unwrap_err();
    assert!(
        unknown.contains("use claude, codex, ") && unknown.ends_with(" or example"),
        "{unknown}"
    );
}

#[test]
fn hooks_of_a_new_vendor_need_no_new_client_in_the_log() {
    let start = Invocation::parse(["example", "--wait"].into_iter().map(OsString::from));
    assert_eq!(start.unwrap().client, AgentKind::Example);

    let input = json!({"hook_event_name": "Stop", "session_id": "chat-1"});
    let call = HookCall::read(json!({"client": "example", "input": input})).unwrap();
    let event = hook::parse(&call).unwrap();
    assert_eq!((event.id.as_str(), event.client()), (CONVERSATION, Client::Other));
    assert_eq!(clients::agent_with_hooks(CONVERSATION), Some(AgentKind::Example));

    let refusal = clients::check_can_listen(CONVERSATION).unwrap_err().to_string();
    assert!(refusal.contains("listen is not available in Example CLI"), "{refusal}");
}

#[test]
fn calls_of_a_new_vendor_belong_to_its_conversation() {
    let claimed = claim(json!({"example/chat": "chat-1"}).as_object().unwrap());
    let by_session = ToolCall {
        caller: claimed.caller,
        conversation: claimed.conversation,
        ..ToolCall::default()
    };
    let tool_use = http::Caller::ToolUse { tool_use_id: "use-1".to_owned() };
    let by_tool_use = ToolCall { caller: Some(tool_use), ..ToolCall::default() };
    for call in [by_session, by_tool_use] {
        let state = caller::resolve(&call, 7, &BoundToolUses).unwrap();
        let CallerState::Known(known) = state else { panic!("{call:?} is not identified") };
        assert_eq!((known.id.as_str(), known.client), (CONVERSATION, Client::Other));
    }
}
