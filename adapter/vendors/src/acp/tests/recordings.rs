//! Replays the traffic of Gemini CLI 0.72.0, OpenCode 2.2.5, Copilot CLI 1.0.102 and Qwen Code
//! 0.24.4 with a scripted model. Lists of commands and options were removed from the recordings.

use std::collections::VecDeque;
use std::path::Path;

use nexus_contract::agents::{AgentKind, Phase, Role, Usage};
use nexus_contract::timeline::{FileEdit, ToolKind, ToolStatus};
use serde_json::{Value, json};

use super::{Fixture, sent, update};
use crate::driver::{Decision, Event, Turn};
use crate::sessions::{Ledger, Metadata, ToolEvent};

/// Each agent with a new session, and with a second turn in it.
const RECORDINGS: [(AgentKind, &str, &str); 4] = [
    (AgentKind::Gemini, include_str!("gemini-new.jsonl"), include_str!("gemini-load.jsonl")),
    (AgentKind::Opencode, include_str!("opencode-new.jsonl"), include_str!("opencode-load.jsonl")),
    (AgentKind::Copilot, include_str!("copilot-new.jsonl"), include_str!("copilot-load.jsonl")),
    (AgentKind::Qwen, include_str!("qwen-new.jsonl"), include_str!("qwen-load.jsonl")),
];

/// The parts of a turn that do not depend on the agent.
#[derive(Debug, Default)]
struct Replayed {
    session: String,
    deltas: String,
    messages: Vec<String>,
    steps: Vec<String>,
    approvals: Vec<(String, Value)>,
    usage: Usage,
    result: Option<Result<String, String>>,
}

/// Returns the run of a recording: a restricted one, if the agent supports that.
fn fixture(agent: AgentKind) -> Fixture {
    let fixture = Fixture::new(agent);
    let folder = Path::new("/shop");
    if crate::driver_of(agent).unwrap().can_confine() {
        return fixture.restricted_to(folder);
    }
    Fixture { folder: folder.to_owned(), ..fixture }
}

/// Passes the agent's lines to the driver, and checks that the driver sends the client's.
fn replay(fixture: &Fixture, turn: &Turn<'_>, recording: &str, decision: &Decision) -> Replayed {
    let mut protocol = fixture.protocol(turn);
    let mut replayed = Replayed::default();
    let parse = |line: &str| serde_json::from_str::<Value>(line).unwrap();
    let mut pending = VecDeque::from([parse(&protocol.start().unwrap())]);
    for line in recording.lines().map(parse) {
        if let Some(recorded) = line.get("client") {
            let own = pending.pop_front().unwrap_or_default();
            for pointer in ["/id", "/method", "/result", "/error/code", "/params/sessionId"] {
                assert_eq!(own.pointer(pointer), recorded.pointer(pointer), "{own} for {line}");
            }
            if own["method"].as_str().is_some_and(|method| method.starts_with("session/set")) {
                assert_eq!(own["params"], recorded["params"]);
            }
            continue;
        }
        let events = protocol.on_line(&line["agent"]);
        pending.extend(sent(&events));
        for event in events {
            if let Event::ApprovalRequested(request) = &event {
                pending.push_back(parse(&protocol.answer(&request.id, decision).unwrap()));
            }
            replayed.note(event);
        }
    }
    assert!(pending.is_empty(), "{pending:?}");
    replayed
}

impl Replayed {
    fn note(&mut self, event: Event) {
        match event {
            Event::Session { id, .. } => self.session = id,
            Event::Delta(text) => self.deltas.push_str(&text),
            Event::Message(text) => self.messages.push(text),
            Event::Tool { phase: Phase::Started, text, .. } => self.steps.push(text),
            Event::ApprovalRequested(request) => self.approvals.push((request.tool, request.input)),
            Event::Usage(usage) => self.usage.add(usage),
            Event::Finished(result) => self.result = Some(result),
            Event::Tool { .. }
            | Event::Answer(_)
            | Event::FinalMessage(_)
            | Event::Ending(_)
            | Event::StoppedWork(_)
            | Event::UnknownApiError
            | Event::ApprovalWithdrawn(_)
            | Event::Warning(_)
            | Event::Outage(_)
            | Event::UnknownSession
            | Event::CannotResume
            | Event::Send(_) => {}
        }
    }
}

#[test]
fn each_agent_streams_a_turn_in_which_only_the_command_needs_a_person() {
    for (agent, new, _) in RECORDINGS {
        let fixture = fixture(agent);
        let turn = replay(&fixture, &fixture.turn(), new, &Decision::Allow(Value::Null));
        assert_eq!(turn.result, Some(Ok(String::new())), "{agent}");
        assert_eq!(turn.messages, ["Looking.", "Made the cart."], "{agent}");
        assert_eq!(turn.deltas, turn.messages.concat(), "{agent}");
        assert!(turn.steps[0].contains("peers"), "{turn:?}");
        assert_eq!(turn.steps[1..], ["edit: cart.txt", "shell: touch made"], "{agent}");
        let [(tool, input)] = turn.approvals.as_slice() else { panic!("{turn:?}") };
        assert_eq!((tool.as_str(), &input["command"]), ("shell", &json!("touch made")), "{agent}");
        assert_eq!((turn.usage.input_tokens, turn.usage.output_tokens), (400, 40), "{agent}");
        let conversation = std::fs::read_to_string(fixture.context.conversation_file()).unwrap();
        assert_eq!(conversation, format!("{}:{}", agent.id(), turn.session));
    }
}

#[test]
fn loaded_history_is_no_output_and_a_turn_continues_after_a_denial() {
    for (agent, new, load) in RECORDINGS {
        let fixture = fixture(agent);
        let first = replay(&fixture, &fixture.turn(), new, &Decision::Allow(Value::Null));
        let resume = Turn { session: Some(&first.session), ..fixture.turn() };
        let turn = replay(&fixture, &resume, load, &Decision::Deny("No.".to_owned()));
        assert_eq!((&turn.session, &turn.result), (&first.session, &Some(Ok(String::new()))));
        assert_eq!(turn.messages, ["Not allowed."], "{agent}");
        assert_eq!(turn.steps, ["shell: touch denied"], "{agent}");
        assert_eq!((turn.usage.input_tokens, turn.usage.output_tokens), (400, 40), "{agent}");
    }
}

#[test]
fn transcript_has_the_messages_tool_calls_and_usage_of_a_run() {
    let (agent, recording, _) = RECORDINGS[1];
    let fixture = fixture(agent);
    let turn = replay(&fixture, &fixture.turn(), recording, &Decision::Allow(Value::Null));
    let reader = crate::of(agent).unwrap().sessions();
    let [file] = reader.list(&fixture.path("transcripts")).try_into().unwrap();
    assert_eq!((&file.id, file.agent()), (&turn.session, agent));
    let mut metadata = Metadata::default();
    let mut ledger = Ledger::default();
    let mut texts = Vec::new();
    let mut calls = Vec::new();
    for line in std::fs::read_to_string(&file.path).unwrap().lines().map(str::as_bytes) {
        let record = reader.parse(&mut metadata, line).unwrap();
        texts.extend(record.filter(|it| !it.text.is_empty()).map(|it| (it.role, it.text)));
        reader.usage_parser().unwrap()(&mut ledger, &file, line).unwrap();
        for (_, event) in reader.parse_tools(line, "/shop").unwrap().events {
            match event {
                ToolEvent::Call(call) | ToolEvent::Completed(call) => calls.push(call),
                ToolEvent::Result(result) => result.apply_to(calls.last_mut().unwrap()),
            }
        }
    }
    let expected = [
        (Role::User, "Make a cart"),
        (Role::Assistant, "Looking."),
        (Role::Assistant, "Made the cart."),
    ];
    assert_eq!(texts, expected.map(|(role, text)| (role, text.to_owned())));
    assert_eq!((metadata.folder.as_str(), metadata.is_in_turn), ("/shop", false));
    let kinds: Vec<_> = calls.iter().map(|call| call.kind).collect();
    assert_eq!(kinds, [ToolKind::Nexus, ToolKind::Edit, ToolKind::Command]);
    assert!(calls.iter().all(|call| call.status == ToolStatus::Succeeded));
    let path = "cart.txt".to_owned();
    let old = String::new();
    let new = "one\n".to_owned();
    assert_eq!(calls[1].edits, [FileEdit::Replace { path, old, new }]);
    assert_eq!(ledger.answers[0].cost.usage, Some(turn.usage));
}

#[test]
fn transcript_has_a_large_edit_and_output_whole() {
    let fixture = Fixture::new(AgentKind::Opencode);
    let (mut protocol, _requests) = fixture.open(&fixture.turn());
    let new = "n".repeat(100_000);
    let output = "o".repeat(100_000);
    let _events = protocol.on_line(&update(&json!({
        "sessionUpdate": "tool_call", "toolCallId": "1", "kind": "edit", "title": "Write",
        "status": "completed", "content": [
            {"type": "diff", "path": "cart.txt", "oldText": "", "newText": new},
            {"type": "content", "content": {"type": "text", "text": output}},
        ],
    })));

    let reader = crate::of(AgentKind::Opencode).unwrap().sessions();
    let [file] = reader.list(&fixture.path("transcripts")).try_into().unwrap();
    let transcript = std::fs::read_to_string(&file.path).unwrap();
    assert!(transcript.contains(&new) && transcript.contains(&output));
}
