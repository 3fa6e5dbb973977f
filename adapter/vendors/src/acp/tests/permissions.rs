//! The decisions on permission requests, and the settings that make agents ask.

use std::fs;
use std::process::Command;
use std::sync::Arc;

use nexus_contract::agents::AgentKind;
use nexus_contract::agents::PermissionMode::{self, Edit, Full, ReadOnly};
use serde_json::{Value, json};

use super::{Fixture, error_of, request, sent, update};
use crate::acp::write_guarded_shell;
use crate::driver::{Decision, Event, Preparation, Turn};

fn call(kind: &str, paths: &[&str]) -> Value {
    let locations: Vec<_> = paths.iter().map(|path| json!({"path": path})).collect();
    json!({"toolCallId": "c", "kind": kind, "title": "t", "locations": locations})
}

/// Returns the option that nexus chooses for a call, or `ask`.
fn answer(fixture: &Fixture, permission_mode: PermissionMode, call: &Value) -> String {
    let (mut protocol, _) = fixture.open(&Turn { permission_mode, ..fixture.turn() });
    let responses = sent(&protocol.on_line(&request(0, call)));
    let option = responses.first().map(|response| &response["result"]["outcome"]["optionId"]);
    option.map_or("ask", |option| option.as_str().unwrap()).to_owned()
}

#[test]
fn acp_agent_needs_approval_outside_its_folder_and_cannot_read_the_data_folder() {
    let fixture = Fixture::new(AgentKind::Gemini).restricted();
    fs::create_dir(fixture.path("data")).unwrap();
    std::os::unix::fs::symlink(fixture.path("data"), fixture.path("shop/keys")).unwrap();
    std::os::unix::fs::symlink(fixture.path("new"), fixture.path("shop/dangling")).unwrap();
    let outside = fixture.path("notes").display().to_string();
    let cases: [(&str, &[&str], [&str; 3]); 14] = [
        ("read", &["cart.txt"], ["yes", "yes", "yes"]),
        ("search", &[], ["yes", "yes", "yes"]),
        ("edit", &["new/cart.txt"], ["ask", "yes", "yes"]),
        ("read", &[&outside], ["ask", "ask", "yes"]),
        ("read", &["keys/token"], ["no", "no", "no"]),
        ("edit", &["cart.txt", &outside], ["ask", "ask", "yes"]),
        ("edit", &["../notes"], ["ask", "ask", "yes"]),
        ("edit", &["dangling"], ["ask", "ask", "yes"]),
        ("edit", &["hooks/pre-commit"], ["ask", "ask", "yes"]),
        ("edit", &["sub/.Gemini/settings.json"], ["ask", "ask", "yes"]),
        ("edit", &[], ["ask", "ask", "yes"]),
        ("edit", &[""], ["ask", "ask", "yes"]),
        ("execute", &["."], ["ask", "ask", "yes"]),
        ("fetch", &[], ["ask", "ask", "yes"]),
    ];
    for (kind, paths, expected) in cases {
        let answers = [ReadOnly, Edit, Full].map(|mode| answer(&fixture, mode, &call(kind, paths)));
        assert_eq!(answers, expected, "{kind} {paths:?}");
    }
}

#[test]
fn data_folder_is_hidden_from_searches_above_it_and_around_a_worktree() {
    let fixture = Fixture::new(AgentKind::Gemini);
    let home = fixture.root.path().to_owned();
    let worktree = fixture.path("data/tasks/1/shop");
    fs::create_dir_all(&worktree).unwrap();
    let fixture = fixture.restricted_to(&home);
    assert_eq!(answer(&fixture, ReadOnly, &call("search", &[])), "ask");
    assert_eq!(answer(&fixture, ReadOnly, &call("search", &["shop"])), "yes");
    let fixture = fixture.restricted_to(&worktree);
    assert_eq!(answer(&fixture, Edit, &call("edit", &["cart.txt"])), "yes");
    let token = fixture.path("data/token").display().to_string();
    assert_eq!(answer(&fixture, Edit, &call("read", &[&token])), "no");
}

#[test]
fn only_the_everyday_tools_of_nexus_need_no_approval() {
    let fixture = Fixture::new(AgentKind::Acp);
    for (field, name, expected) in [
        ("name", "n2n-nexus_send", "yes"),
        ("name", "n2n-nexus_coding_agents", "ask"),
        ("name", "other_send", "ask"),
        ("title", "n2n-nexus_send", "ask"),
    ] {
        let call = json!({"toolCallId": "c", field: name});
        assert_eq!(answer(&fixture, ReadOnly, &call), expected, "{call}");
    }
}

#[test]
fn approval_shows_the_changed_lines_and_covers_only_a_repeat_of_the_same_call() {
    let fixture = Fixture::new(AgentKind::Acp);
    let (mut protocol, _) = fixture.open(&Turn { permission_mode: ReadOnly, ..fixture.turn() });
    let mut edit = call("edit", &["/a"]);
    edit["rawInput"] = json!({"new": "2"});
    edit["content"] =
        json!([{"type": "diff", "path": "/a", "oldText": "a\n1\nz\n", "newText": "a\n2\nz\n"}]);
    let events = protocol.on_line(&request(0, &edit));
    let Some(Event::ApprovalRequested(asked)) = events.last() else { panic!("{events:?}") };
    let changes = json!([{"path": "/a", "diff": {"removed": "1\n", "added": "2\n"}}]);
    assert_eq!(asked.input, json!({"description": "t", "changes": changes}));
    assert!(protocol.answer(&asked.id, &Decision::Allow(Value::Null)).unwrap().contains("yes"));
    assert_eq!(sent(&protocol.on_line(&request(1, &edit))).len(), 1);
    edit["rawInput"] = json!({"new": "3"});
    assert!(matches!(protocol.on_line(&request(2, &edit))[..], [Event::ApprovalRequested(_)]));
}

#[test]
fn restricted_agent_that_does_not_ask_is_ended() {
    let fixture = Fixture::new(AgentKind::Gemini).restricted();
    let (mut protocol, _) = fixture.open(&fixture.turn());
    let mut complete = |mut call: Value| {
        call["sessionUpdate"] = json!("tool_call");
        call["status"] = json!("completed");
        protocol.on_line(&update(&call))
    };
    assert!(matches!(complete(call("edit", &["cart.txt"])).last(), Some(Event::Tool { .. })));
    let events = complete(call("execute", &[]));
    assert!(error_of(&events).starts_with("the agent used a tool without approval (shell)"));
    assert!(protocol.needs_signal());
}

#[test]
fn guarded_shell_runs_only_an_approved_command_and_only_once() {
    let fixture = Fixture::new(AgentKind::Opencode).restricted();
    let shell = write_guarded_shell(&fixture.context).unwrap();
    let run = |command: &str| {
        let output = Command::new("/bin/sh").arg(&shell).args(["-c", command]).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let (mut protocol, _) = fixture.open(&fixture.turn());
    let command = "echo 'a  *'\n";
    let refused = (Some(126), String::new());
    let call = json!({"toolCallId": "c", "kind": "execute", "rawInput": {"command": command}});
    protocol.on_line(&request(0, &call));
    assert_eq!(run(command), refused);
    protocol.answer("0", &Decision::Allow(Value::Null)).unwrap();
    assert_eq!(run("echo other"), refused);
    assert_eq!(run(command), (Some(0), "a  *\n".to_owned()));
    assert_eq!(run(command), refused);
}

#[test]
fn node_withdraws_the_approval_of_a_command_that_has_ended() {
    for background in [false, true] {
        let fixture = Fixture::new(AgentKind::Opencode).restricted();
        let approval = fixture.context.scratch.path().join("approved-1");
        let (mut protocol, _) = fixture.open(&fixture.turn());
        let input = json!({"command": "true", "background": background});
        let call = json!({"toolCallId": "c", "kind": "execute", "rawInput": input});
        protocol.on_line(&request(0, &call));
        protocol.answer("0", &Decision::Allow(Value::Null)).unwrap();
        let mut report = |kind: &str, id: &str, status: &str| {
            let fields = json!({"sessionUpdate": kind, "toolCallId": id, "status": status});
            protocol.on_line(&update(&fields));
            approval.exists()
        };
        assert!(report("tool_call", "parallel", "pending"));
        assert_eq!(report("tool_call_update", "c", "completed"), background);
        assert!(!report("tool_call", "next", "pending"));
    }
}

fn prepare(
    fixture: &Fixture,
    permission_mode: PermissionMode,
    inherited: (&str, &str),
) -> Preparation {
    let driver = crate::driver_of(fixture.context.agent).unwrap();
    let environment = [(inherited.0.into(), inherited.1.into())];
    driver.prepare(&Turn { permission_mode, ..fixture.turn() }, &environment).unwrap()
}

#[test]
fn gemini_cli_loads_no_settings_of_the_folder_in_a_restricted_run() {
    let fixture = Fixture::new(AgentKind::Gemini).restricted();
    let trust = || {
        let prepared = prepare(&fixture, Edit, ("GEMINI_CLI_TRUST_WORKSPACE", "true"));
        let policy = prepared.arguments[0].to_str().unwrap().strip_prefix("--admin-policy=");
        assert!(fs::read_to_string(policy.unwrap()).unwrap().contains("ask_user"));
        (prepared.variables[0].1.clone(), prepared.remark.is_some())
    };
    assert_eq!(trust(), ("true".into(), false));
    fs::create_dir(fixture.path("shop/.gemini")).unwrap();
    assert_eq!(trust(), ("false".into(), true));
}

#[test]
fn opencode_asks_unless_it_has_full_access_and_keeps_other_inherited_settings() {
    let config = |fixture: &Fixture, permission_mode| {
        let inherited = r#"{"model": "m", "permission": "allow", "agents": {"build": {}}}"#;
        let prepared = prepare(fixture, permission_mode, ("OPENCODE_CONFIG_CONTENT", inherited));
        let (_, text) = prepared.variables.last().unwrap();
        serde_json::from_str::<Value>(text.to_str().unwrap()).unwrap()
    };
    let fixture = Fixture::new(AgentKind::Opencode);
    assert_eq!(config(&fixture, Full)["permission"], json!({"*": "allow", "question": "deny"}));
    assert_eq!(config(&fixture, Edit)["permission"]["bash"], "ask");
    let strict = config(&fixture.restricted(), ReadOnly);
    let rules = strict["agent"]["build"]["permission"].as_object().unwrap();
    assert_eq!(rules.iter().next(), Some((&"*".to_owned(), &json!("deny"))));
    assert_eq!((&rules["edit"], &strict["agents"]), (&json!("deny"), &Value::Null));
    assert_eq!(strict["model"], "m");
    assert_eq!(strict["mcp"]["n2n-nexus"]["command"], json!(["/usr/bin/nexus", "mcp"]));
}

#[test]
fn container_cannot_append_to_the_transcript_of_another_session() {
    let mut fixture = Fixture::new(AgentKind::Opencode);
    Arc::get_mut(&mut fixture.context).unwrap().is_in_container = true;
    fixture.open(&fixture.turn());
    let transcript = fs::read(fixture.path("transcripts/s.jsonl")).unwrap();
    let mut protocol = fixture.protocol(&fixture.turn());
    protocol.start().unwrap();
    protocol.on_line(&json!({"id": 1, "result": {"protocolVersion": 1}}));
    let events = protocol.on_line(&json!({"id": 2, "result": {"sessionId": "s"}}));
    assert!(error_of(&events).contains("invalid session id"));
    assert_eq!(fs::read(fixture.path("transcripts/s.jsonl")).unwrap(), transcript);
}
