//! The handshake, errors and limits.

use nexus_contract::agents::{AgentKind, Outage};
use serde_json::{Value, json};

use super::{Fixture, chunk, error_of, request, sent};
use crate::acp::errors;
use crate::driver::{Decision, Event, Turn};

/// Answers the driver's requests with these responses, and returns the events of the last one.
fn respond(fixture: &Fixture, turn: &Turn<'_>, responses: &[Value]) -> Vec<Event> {
    let mut protocol = fixture.protocol(turn);
    let mut events = Vec::new();
    protocol.start();
    for (index, response) in responses.iter().enumerate() {
        let mut response = response.clone();
        response["id"] = json!(index + 1);
        events = protocol.on_line(&response);
    }
    assert_eq!(protocol.needs_signal(), matches!(events.last(), Some(Event::Finished(_))));
    events
}

fn initialized(version: &str) -> Value {
    let capabilities = json!({"loadSession": true});
    json!({"result": {
        "protocolVersion": 1, "agentInfo": {"version": version}, "agentCapabilities": capabilities,
    }})
}

#[test]
fn session_gets_the_mcp_server_and_an_added_agent_keeps_its_own_id() {
    let fixture = Fixture::new(AgentKind::Acp);
    let (protocol, requests) = fixture.open(&fixture.turn());
    drop(protocol);
    let file = fixture.context.conversation_file();
    let env = json!([{"name": "NEXUS_CONVERSATION_FILE", "value": file}]);
    let server =
        json!({"name": "n2n-nexus", "command": "/usr/bin/nexus", "args": ["mcp"], "env": env});
    assert_eq!(requests[1]["params"], json!({"cwd": fixture.folder, "mcpServers": [server]}));
    let conversation = std::fs::read_to_string(file).unwrap();
    let id = conversation.strip_prefix("acp:").unwrap();
    assert_eq!(id.len(), 32);
    let (_, requests) = fixture.open(&Turn { session: Some(id), ..fixture.turn() });
    assert_eq!(requests[1]["method"], "session/load");
    assert_eq!(requests[1]["params"]["sessionId"], "s");
}

#[test]
fn agent_without_load_session_resumes_its_session() {
    let fixture = Fixture::new(AgentKind::Gemini);
    let turn = Turn { session: Some("s"), ..fixture.turn() };
    let mut response = initialized("1.0");
    response["result"]["agentCapabilities"] = json!({"sessionCapabilities": {"resume": {}}});
    let request = sent(&respond(&fixture, &turn, &[response])).remove(0);
    assert_eq!([&request["method"], &request["params"]["sessionId"]], ["session/resume", "s"]);
}

#[test]
fn another_protocol_version_and_a_missing_login_end_the_agent() {
    let fixture = Fixture::new(AgentKind::Gemini);
    let newer = respond(&fixture, &fixture.turn(), &[json!({"result": {"protocolVersion": 2}})]);
    assert!(
        error_of(&newer).starts_with("the agent speaks ACP version 2, and nexus only version 1")
    );
    let error = json!({"code": -32000, "message": "Gemini API key is missing or not configured."});
    let login =
        respond(&fixture, &fixture.turn(), &[initialized("0.72.0"), json!({"error": error})]);
    assert_eq!(
        error_of(&login),
        "the agent needs a login (Gemini API key is missing or not configured.): run `gemini` on \
         the agent's machine"
    );
}

#[test]
fn restricted_run_needs_a_known_version_and_its_mode() {
    let fixture = Fixture::new(AgentKind::Opencode).restricted();
    for version in ["1.19.5", "2.1.9", "local"] {
        let events = respond(&fixture, &fixture.turn(), &[initialized(version)]);
        assert!(error_of(&events).contains("cannot be restricted"), "{version}");
    }
    let opened = json!({"result": {"sessionId": "s"}});
    let responses = [initialized("2.10.0"), opened, json!({"error": {"message": "no such mode"}})];
    let events = respond(&fixture, &fixture.turn(), &responses);
    assert_eq!(error_of(&events), "the agent refused the setting mode=build: no such mode");
}

#[test]
fn restricted_prompt_is_no_command_of_the_agent() {
    let prompt = |fixture: Fixture, text: &str| {
        let (_, requests) = fixture.open(&Turn { text, ..fixture.turn() });
        requests.last().unwrap()["params"]["prompt"][0]["text"].clone()
    };
    let gemini = || Fixture::new(AgentKind::Gemini);
    for text in ["/extensions install x", "\u{feff} $restore"] {
        assert_eq!(prompt(gemini().restricted(), text), format!("Prompt: {text}"));
        assert_eq!(prompt(gemini(), text), text);
    }
}

#[test]
fn unknown_sessions_are_told_from_other_failures() {
    let fixture = Fixture::new(AgentKind::Acp);
    let turn = Turn { session: Some("s"), ..fixture.turn() };
    let details = json!({"details": "Invalid session identifier \"s\".\n  Searched for sessions"});
    for (error, is_unknown) in [
        (json!({"code": -32603, "message": "Internal error", "data": details}), true),
        (json!({"code": -32602, "message": "Invalid params: session not found: s"}), true),
        (json!({"code": -32002, "message": "Resource not found: session:s"}), true),
        (json!({"code": -32603, "message": "database is locked"}), false),
    ] {
        let events = respond(&fixture, &turn, &[initialized("1.0"), json!({"error": error})]);
        assert!(error_of(&events).starts_with("the agent cannot"), "{error}");
        assert_eq!(events.contains(&Event::UnknownSession), is_unknown, "{error}");
    }
    let without_load = respond(&fixture, &turn, &[json!({"result": {"protocolVersion": 1}})]);
    assert_eq!(error_of(&without_load), "the agent cannot load the session");
    assert!(without_load.contains(&Event::UnknownSession));
}

#[test]
fn model_is_chosen_by_its_option_or_else_by_set_model() {
    let fixture = Fixture::new(AgentKind::Acp);
    let turn = Turn { model: Some("large"), ..fixture.turn() };
    let choices = json!([{"value": "$runtime|openai|large", "name": "large"}]);
    let option = json!({"id": "m", "category": "model", "options": [{"options": choices}]});
    let opened = json!({"result": {"sessionId": "s", "configOptions": [option]}});
    let params = json!({"sessionId": "s", "configId": "m", "value": "$runtime|openai|large"});
    assert_eq!(sent(&respond(&fixture, &turn, &[initialized("1.0"), opened]))[0]["params"], params);

    let mut responses = vec![initialized("1.0"), json!({"result": {"sessionId": "s"}})];
    assert_eq!(sent(&respond(&fixture, &turn, &responses))[0]["params"]["modelId"], "large");
    responses.push(json!({"error": {"message": "model not found"}}));
    let refused = respond(&fixture, &turn, &responses);
    assert_eq!(error_of(&refused), "the agent refused the model \"large\": model not found");
}

#[test]
fn errors_of_the_model_fail_the_turn_and_name_an_outage() {
    let body = json!({"type": "error", "error": {"message": "slow down"}}).to_string();
    let internal = |details: &str| {
        let data = json!({"details": details});
        json!({"code": -32603, "message": "Internal error", "data": data})
    };
    for (error, text, outage) in [
        (json!({"code": 429, "message": body}), "slow down", Some(Outage::usage_limit(None))),
        (internal("503 try later"), "503 try later", Some(Outage::UNAVAILABLE)),
        (internal("400 the script refuses this"), "400 the script refuses this", None),
    ] {
        assert_eq!((errors::text(&error).as_str(), errors::outage(&error)), (text, outage));
    }
    // Copilot CLI reports them as a message, and then ends its turn as usual.
    let fixture = Fixture::new(AgentKind::Copilot);
    let (mut protocol, requests) = fixture.open(&fixture.turn());
    protocol.on_line(&chunk("Error: 400 the script refuses this"));
    let end = json!({"id": requests.len(), "result": {"stopReason": "end_turn"}});
    assert_eq!(error_of(&protocol.on_line(&end)), "400 the script refuses this");
}

#[test]
fn reason_of_a_denial_reaches_the_model_in_a_further_prompt() {
    let fixture = Fixture::new(AgentKind::Acp);
    let (mut protocol, requests) = fixture.open(&fixture.turn());
    assert_eq!(protocol.steer("more"), None, "the engine queues further prompts");
    protocol.on_line(&request(0, &json!({"toolCallId": "c", "kind": "execute", "title": "make"})));
    protocol.answer("0", &Decision::DenyWithReason("Use cargo.".to_owned())).unwrap();
    protocol.on_line(&chunk("I was not allowed."));
    let end = |id| json!({"id": id, "result": {"stopReason": "end_turn"}});
    let further = sent(&protocol.on_line(&end(requests.len())));
    assert!(further[0]["params"]["prompt"].to_string().contains("Use cargo."), "{further:?}");
    assert_eq!(protocol.on_line(&end(requests.len() + 1)), [Event::Finished(Ok(String::new()))]);
}

#[test]
fn cancelling_answers_the_open_requests() {
    let fixture = Fixture::new(AgentKind::Acp);
    let (mut protocol, requests) = fixture.open(&fixture.turn());
    protocol.on_line(&request(7, &json!({"toolCallId": "c", "kind": "execute", "title": "make"})));
    let lines = protocol.interrupt().unwrap();
    let lines: Vec<Value> = lines.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    assert_eq!((&lines[0]["method"], &lines[1]["id"]), (&json!("session/cancel"), &json!(7)));
    assert_eq!(lines[1]["result"], json!({"outcome": {"outcome": "cancelled"}}));
    assert_eq!(protocol.answer("7", &Decision::Allow(Value::Null)), None);
    let end = json!({"id": requests.len(), "result": {"stopReason": "cancelled"}});
    assert_eq!(error_of(&protocol.on_line(&end)), "the turn was interrupted");
}

#[test]
fn too_many_open_requests_end_the_agent() {
    let fixture = Fixture::new(AgentKind::Acp);
    let (mut protocol, _) = fixture.open(&fixture.turn());
    let ask = |id: usize| protocol.on_line(&request(id, &json!({"toolCallId": id.to_string()})));
    let events: Vec<_> = (0..40).flat_map(ask).collect();
    assert!(error_of(&events).starts_with("the agent sent over 32 approval requests at once"));
    assert!(protocol.needs_signal());
}

#[test]
fn values_of_the_wrong_type_do_not_panic() {
    let fixture = Fixture::new(AgentKind::Opencode).restricted();
    let values = [json!(null), json!(-1), json!("x"), json!([{}, 1]), json!({"path": 1})];
    let keys = ["kind", "title", "status", "rawInput", "locations", "content", "_meta", "cost"];
    for (key, value) in keys.into_iter().flat_map(|key| values.iter().map(move |it| (key, it))) {
        let (mut protocol, requests) = fixture.open(&fixture.turn());
        for kind in ["agent_message_chunk", "tool_call", "usage_update"] {
            protocol.on_line(&super::update(&json!({"sessionUpdate": kind, key: value})));
        }
        protocol.on_line(&request(0, &json!({key: value})));
        let end = json!({"id": requests.len(), "result": {"usage": value, "stopReason": value}});
        assert!(error_of(&protocol.on_line(&end)).starts_with("the agent stopped for the reason"));
    }
}
