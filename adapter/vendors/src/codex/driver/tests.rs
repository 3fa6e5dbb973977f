//! Exchanges with Codex's server, as recorded from the real one.

use nexus_contract::agents::Outage;
use nexus_contract::approvals::QUESTION_TOOL;

use super::*;
use crate::driver::{ApprovalRequest, ServerRequest};

/// Returns a protocol in the middle of a turn, and the lines that it has sent.
fn mid_turn(session: Option<&str>) -> (Box<dyn Protocol>, Vec<Value>) {
    let folder = Path::new("/w");
    let mut protocol = CodexDriver.protocol(&Turn {
        session,
        folder,
        permission_mode: PermissionMode::Edit,
        text: "fix it",
        is_shared: false,
        is_fork: false,
        model: None,
        confinement: None,
        gate: None,
        sandbox: None,
        is_task: false,
        schema: None,
        context: None,
    });
    let mut sent = vec![parsed(&protocol.start().unwrap())];
    for answer in [
        json!({"id": 1, "result": {"userAgent": "x"}}),
        json!({"id": 2, "result": {"thread": {"id": "t-1"}, "model": "m"}}),
        json!({"id": 3, "result": {"turn": {"id": "u-1"}}}),
    ] {
        sent.extend(sent_lines(&protocol.on_line(&answer)));
    }
    (protocol, sent)
}

fn parsed(line: &str) -> Value {
    serde_json::from_str(line).unwrap()
}

fn sent_lines(events: &[Event]) -> Vec<Value> {
    let lines = events.iter().filter_map(|events| {
        if let Event::Send(line) = events { Some(parsed(line)) } else { None }
    });
    lines.collect()
}

fn methods(sent: &[Value]) -> Vec<&str> {
    sent.iter().map(|line| text_at(line, "/method")).collect()
}

/// Returns a notification about the thread.
fn event(method: &str, more: &Value) -> Value {
    let mut params = json!({"threadId": "t-1", "turnId": "u-1"});
    params.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({"method": method, "params": params})
}

fn completed(status: &str) -> Value {
    event("turn/completed", &json!({"turn": {"id": "u-1", "status": status}}))
}

/// Completes the exchange after a turn: the server releases the thread first.
fn leave(protocol: &mut dyn Protocol, events: &[Event]) -> Vec<Event> {
    let sent = sent_lines(events);
    assert_eq!(methods(&sent), ["thread/unsubscribe"]);
    protocol.on_line(&json!({"id": sent[0]["id"], "result": {}}))
}

#[test]
fn a_thread_starts_in_its_folder_and_resumes_by_id() {
    let (_, sent) = mid_turn(None);
    assert_eq!(methods(&sent), ["initialize", "initialized", "thread/start", "turn/start"]);
    let thread = json!({"sandbox": "workspace-write", "approvalPolicy": "on-request", "cwd": "/w"});
    assert_eq!(sent[2]["params"], thread);
    assert_eq!(sent[3]["params"]["threadId"], "t-1");
    assert_eq!(sent[3]["params"]["input"], json!([{"type": "text", "text": "fix it"}]));
    let (_, sent) = mid_turn(Some("t-1"));
    assert_eq!(methods(&sent)[2], "thread/resume");
    assert_eq!(sent[2]["params"]["threadId"], "t-1");
    assert_eq!(sent[2]["params"]["sandbox"], "workspace-write");
}

#[test]
fn a_gated_thread_trusts_only_its_own_hook_and_opens_without_hooks_too() {
    let turn = Turn {
        session: None,
        sandbox: None,
        is_task: false,
        schema: None,
        folder: Path::new("/w"),
        permission_mode: PermissionMode::Full,
        text: "x",
        is_shared: false,
        is_fork: false,
        model: None,
        confinement: None,
        gate: Some(r#"cat "$GATE""#),
        context: None,
    };
    let hook = r#"{type="command",command="cat \"$GATE\"",timeout=604800}"#;
    let setting = format!("hooks.PreToolUse=[{{hooks=[{hook}]}}]");
    assert_eq!(CodexDriver.arguments(&turn), ["-c", setting.as_str(), "app-server"]);
    let hooks = [("user", "u"), ("sessionFlags", "s")].map(|(source, key)| {
        json!({"source": source, "key": key, "command": turn.gate, "currentHash": "sha256:1"})
    });
    let listed = json!({"id": 2, "result": {"data": [{"hooks": hooks}]}});
    let trusted = json!({"hooks.state": {"s": {"trusted_hash": "sha256:1", "enabled": true}}});
    let unknown = json!({"id": 2, "error": {"message": "Invalid request"}});
    for (answer, config) in [(listed, trusted), (unknown, Value::Null)] {
        let mut protocol = CodexDriver.protocol(&turn);
        protocol.start();
        let sent = sent_lines(&protocol.on_line(&json!({"id": 1, "result": {}})));
        assert_eq!(methods(&sent), ["initialized", "hooks/list"]);
        let sent = sent_lines(&protocol.on_line(&answer));
        assert_eq!(methods(&sent), ["thread/start"]);
        assert_eq!(sent[0]["params"]["config"], config);
    }
}

#[test]
fn a_usage_limit_is_reported_with_its_reset_time() {
    let (mut protocol, _) = mid_turn(None);
    let limits = json!({"rateLimits": {"primary": {"usedPercent": 100, "resetsAt": 7}}});
    protocol.on_line(&json!({"method": "account/rateLimits/updated", "params": limits}));
    let error = json!({"message": "limit", "codexErrorInfo": "usageLimitExceeded"});
    let turn = json!({"turn": {"id": "u-1", "status": "failed", "error": error}});
    let events = protocol.on_line(&event("turn/completed", &turn));
    assert_eq!(events[0], Event::Outage(Outage::usage_limit(Some(7))));
    assert_eq!(leave(protocol.as_mut(), &events), [Event::Finished(Err("limit".to_owned()))]);
}

#[test]
fn a_shared_thread_keeps_its_own_permissions() {
    let folder = Path::new("/w");
    let permission_mode = PermissionMode::Full;
    let turn = Turn {
        session: Some("t-1"),
        folder,
        permission_mode,
        text: "x",
        is_shared: true,
        is_fork: false,
        model: None,
        confinement: None,
        gate: None,
        sandbox: None,
        is_task: false,
        schema: None,
        context: None,
    };
    let mut protocol = CodexDriver.protocol(&turn);
    protocol.start();
    let sent = sent_lines(&protocol.on_line(&json!({"id": 1, "result": {}})));
    assert_eq!(sent[1]["params"], json!({"threadId": "t-1", "excludeTurns": true}));
    protocol.on_line(&json!({"id": 2, "result": {"thread": {"id": "t-1"}}}));
    let params = json!({"threadId": "t-1"});
    let asked = json!({"id": 7, "method": "item/tool/requestUserInput", "params": params});
    assert_eq!(protocol.on_line(&asked), [], "that is heard elsewhere");
}

#[test]
fn the_server_lists_open_threads() {
    let mut protocol = server::Daemon.request(ServerRequest::ListOpen);
    assert!(protocol.start().unwrap().contains("initialize"));
    let sent = sent_lines(&protocol.on_line(&json!({"id": 1, "result": {}})));
    assert_eq!(methods(&sent), ["initialized", "thread/loaded/list"]);
    let open = |id: &str| Event::Session { id: id.to_owned(), model: None };
    let events = protocol.on_line(&json!({"id": 2, "result": {"data": ["a", "b"]}}));
    assert_eq!(events, [open("a"), open("b"), Event::Finished(Ok(String::new()))]);
}

#[test]
fn a_thread_is_subscribed_to_while_it_waits() {
    let mut protocol = server::Daemon.request(ServerRequest::WatchApprovals);
    protocol.start();
    protocol.on_line(&json!({"id": 1, "result": {}}));
    let sent = sent_lines(&protocol.on_line(&json!({"id": 2, "result": {"data": ["t-1"]}})));
    assert_eq!(methods(&sent), ["thread/read"]);
    let status = |flags: Value| json!({"type": "active", "activeFlags": flags});
    let thread = |flags| json!({"thread": {"id": "t-1", "status": status(flags), "cwd": "/w"}});
    assert_eq!(protocol.on_line(&json!({"id": 3, "result": thread(json!([]))})), []);
    let changed = |flags| event("thread/status/changed", &json!({"status": status(flags)}));
    let sent = sent_lines(&protocol.on_line(&changed(json!(["waitingOnApproval"]))));
    assert_eq!(methods(&sent), ["thread/resume"]);
    assert_eq!(
        protocol.on_line(&changed(json!(["waitingOnApproval"]))),
        [],
        "it is followed already"
    );
    protocol.on_line(&json!({"id": sent[0]["id"], "result": thread(json!(["waitingOnApproval"]))}));
    let mut request = event("item/commandExecution/requestApproval", &json!({"command": "make"}));
    request["id"] = json!(0);
    let Some(Event::ApprovalRequested(request)) = protocol.on_line(&request).pop() else {
        panic!("it asks nothing")
    };
    assert_eq!(request.origin, Some(("t-1".to_owned(), "/w".into())));
    let answer = parsed(&protocol.answer(&request.id, &Decision::Allow(Value::Null)).unwrap());
    assert_eq!(answer, json!({"id": 0, "result": {"decision": "accept"}}));
    let sent = sent_lines(&protocol.on_line(&changed(json!([]))));
    assert_eq!(methods(&sent), ["thread/unsubscribe"]);
}

#[test]
fn deltas_are_streamed_and_other_threads_ignored() {
    let (mut protocol, _) = mid_turn(None);
    let part = event("item/agentMessage/delta", &json!({"delta": "Do"}));
    assert_eq!(protocol.on_line(&part), [Event::Delta("Do".to_owned())]);
    let whole = json!({"item": {"type": "agentMessage", "text": "Done."}});
    let whole = event("item/completed", &whole);
    assert_eq!(protocol.on_line(&whole), [Event::Message("Done.".to_owned())]);
    let mut other = whole;
    other["params"]["threadId"] = json!("t-2");
    assert_eq!(protocol.on_line(&other), []);
    let command = json!({"item": {"type": "commandExecution", "command": "bash -lc 'make'",
        "commandActions": [{"command": "make"}]}});
    let tool = Event::Tool {
        phase: Phase::Started,
        text: "shell: bash -lc 'make'".to_owned(),
        counts: false,
    };
    assert_eq!(protocol.on_line(&event("item/started", &command)), [tool]);
    let events = protocol.on_line(&completed("completed"));
    assert_eq!(leave(protocol.as_mut(), &events), [Event::Finished(Ok(String::new()))]);
}

#[test]
fn a_message_joins_the_turn_or_begins_another_one() {
    let (mut protocol, _) = mid_turn(None);
    let added = parsed(&protocol.steer("and that").unwrap());
    assert_eq!(
        (text_at(&added, "/method"), &added["params"]["expectedTurnId"]),
        ("turn/steer", &json!("u-1"))
    );
    // The turn ended before the message arrived, so the run waits for the steer response.
    assert_eq!(protocol.on_line(&completed("completed")), []);
    let late = json!({"id": added["id"], "error": {"message": "no active turn to steer"}});
    let sent = sent_lines(&protocol.on_line(&late));
    assert_eq!(methods(&sent), ["turn/start"]);
    assert_eq!(sent[0]["params"]["input"][0]["text"], "and that");
    protocol.on_line(&json!({"id": sent[0]["id"], "result": {"turn": {"id": "u-2"}}}));
    let events = protocol.on_line(&completed("completed"));
    assert_eq!(leave(protocol.as_mut(), &events), [Event::Finished(Ok(String::new()))]);
}

#[test]
fn a_turn_can_be_interrupted_also_before_it_has_an_id() {
    let (mut protocol, _) = mid_turn(None);
    let stop = parsed(&protocol.interrupt().unwrap());
    assert_eq!(text_at(&stop, "/params/turnId"), "u-1");
    let events = protocol.on_line(&completed("interrupted"));
    assert!(matches!(leave(protocol.as_mut(), &events).as_slice(), [Event::Finished(Err(_))]));
    let folder = Path::new("/w");
    let mut early = CodexDriver.protocol(&Turn {
        session: None,
        folder,
        permission_mode: PermissionMode::Full,
        text: "x",
        is_shared: false,
        is_fork: false,
        model: None,
        confinement: None,
        gate: None,
        sandbox: None,
        is_task: false,
        schema: None,
        context: None,
    });
    early.start();
    assert_eq!(early.interrupt(), None);
}

#[test]
fn approvals_are_answered_in_the_format_of_their_request() {
    let allow = |input: Value| Decision::Allow(input);
    let deny = Decision::Deny("no".to_owned());
    let ask = |method: &str, params: &Value, decision: &Decision| {
        let (mut protocol, _) = mid_turn(None);
        let change =
            json!({"item": {"id": "i-1", "type": "fileChange", "changes": [{"path": "a"}]}});
        protocol.on_line(&event("item/started", &change));
        let mut request = event(method, params);
        request["id"] = json!(0);
        let Some(Event::ApprovalRequested(request)) = protocol.on_line(&request).pop() else {
            panic!("it asks nothing")
        };
        let answer = parsed(&protocol.answer(&request.id, decision).unwrap());
        assert_eq!(answer["id"], 0);
        assert_eq!(protocol.answer(&request.id, decision), None, "it is answered once");
        (request, answer["result"].clone())
    };
    let command = json!({"command": "bash -lc 'rm a'", "commandActions": [{"command": "rm a"}]});
    let method = "item/commandExecution/requestApproval";
    let (ApprovalRequest { tool, input, .. }, answer) = ask(method, &command, &allow(Value::Null));
    assert_eq!((tool.as_str(), &input["command"]), ("shell", &json!("bash -lc 'rm a'")));
    assert_eq!(answer, json!({"decision": "accept"}));
    assert_eq!(ask(method, &command, &deny).1, json!({"decision": "decline"}));
    let (request, _) = ask("item/fileChange/requestApproval", &json!({"itemId": "i-1"}), &deny);
    assert_eq!(request.input["changes"], json!([{"path": "a"}]));
    let rights = json!({"permissions": {"network": {"enabled": true}}});
    let method = "item/permissions/requestApproval";
    assert_eq!(ask(method, &rights, &allow(Value::Null)).1, rights);
    assert_eq!(ask(method, &rights, &deny).1, json!({"permissions": {}}));
    let question = json!({"questions": [{"id": "q", "question": "Which?", "header": "h"}]});
    let chosen = allow(json!({"answers": {"Which?": "the blue one"}}));
    let (request, answer) = ask("item/tool/requestUserInput", &question, &chosen);
    assert_eq!(request.tool, QUESTION_TOOL);
    assert_eq!(answer, json!({"answers": {"q": {"answers": ["the blue one"]}}}));
    let form = json!({"serverName": "files", "message": "Sure?"});
    let answer = ask("mcpServer/elicitation/request", &form, &deny).1;
    assert_eq!(answer, json!({"action": "decline"}));
}

#[test]
fn resolved_requests_are_withdrawn_and_unknown_ones_rejected() {
    let (mut protocol, _) = mid_turn(None);
    let request = json!({"id": 7, "method": "item/commandExecution/requestApproval", "params": {}});
    protocol.on_line(&request);
    let resolved = event("serverRequest/resolved", &json!({"requestId": 7}));
    assert_eq!(protocol.on_line(&resolved), [Event::ApprovalWithdrawn("7".to_owned())]);
    assert_eq!(protocol.on_line(&resolved), []);
    let strange = json!({"id": "x", "method": "item/tool/call", "params": {}});
    let sent = sent_lines(&protocol.on_line(&strange));
    assert_eq!((&sent[0]["id"], &sent[0]["error"]["code"]), (&json!("x"), &json!(-32601)));
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config {
        cases: 2_000,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(7),
        ..Default::default()
    })]

    #[test]
    fn arbitrary_lines_do_not_panic(
        method in proptest::sample::select(vec![
            "turn/started", "turn/completed", "item/started", "item/completed", "error",
            "item/tool/requestUserInput", "item/fileChange/requestApproval", "x",
        ]),
        key in proptest::sample::select(vec!["item", "turn", "questions", "requestId", "error"]),
        value in r#"(null|1|"x"|\[\]|\{\}|\[\{\}, 1\]|\{"type": "fileChange", "changes": 1\})"#,
        id in r#"(|"id": (1|2|3|9|"x"|null|\{\}), )"#,
    ) {
        let (mut protocol, _) = mid_turn(None);
        let line = format!(
            "{{{id}\"method\":\"{method}\",\"params\":{{\"threadId\":\"t-1\",\"{key}\":{value}}}}}"
        );
        for events in protocol.on_line(&parsed(&line)) {
            if let Event::ApprovalRequested(request) = events {
                protocol.answer(&request.id, &Decision::Allow(Value::Null));
            }
        }
    }
}

#[test]
fn a_thread_with_a_wider_sandbox_gets_no_prompt() {
    let folder = Path::new("/w");
    let kinds = ["readOnly", "workspaceWrite", "dangerFullAccess"];
    for (permission_mode, is_shared, widest) in [
        (PermissionMode::ReadOnly, false, 0),
        (PermissionMode::Edit, false, 1),
        (PermissionMode::Full, false, 2),
        (PermissionMode::Edit, true, 2),
    ] {
        for (width, kind) in kinds.into_iter().enumerate() {
            let mut protocol = CodexDriver.protocol(&Turn {
                session: Some("t"),
                folder,
                permission_mode,
                text: "x",
                is_shared,
                is_fork: false,
                model: None,
                confinement: None,
                gate: None,
                sandbox: None,
                is_task: false,
                schema: None,
                context: None,
            });
            protocol.start();
            protocol.on_line(&json!({"id": 1, "result": {}}));
            let opened = json!({"thread": {"id": "t"}, "sandbox": {"type": kind}});
            let events = protocol.on_line(&json!({"id": 2, "result": opened}));
            let is_refused = matches!(events[..], [Event::Finished(Err(_))]);
            assert_eq!(is_refused, width > widest, "{permission_mode:?} {kind}: {events:?}");
        }
    }
}
