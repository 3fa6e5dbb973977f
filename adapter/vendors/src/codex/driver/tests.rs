//! Talks with a server of Codex, as the real one has led them.

use nexus_contract::approvals::QUESTION_TOOL;

use super::super::Wish;
use super::*;

/// A talk whose turn goes on, and how the server was brought there.
fn begun(session: Option<&str>) -> (Box<dyn Talk>, Vec<Value>) {
    let folder = std::path::Path::new("/w");
    let mut talk = Codex.talk(&Turn {
        session,
        folder,
        freedom: Freedom::Edit,
        text: "mend it",
        is_shared: false,
        confinement: None,
    });
    let mut told = vec![parsed(&talk.begin().unwrap())];
    for answer in [
        json!({"id": 1, "result": {"userAgent": "x"}}),
        json!({"id": 2, "result": {"thread": {"id": "t-1"}, "model": "m"}}),
        json!({"id": 3, "result": {"turn": {"id": "u-1"}}}),
    ] {
        told.extend(expected(&talk.hear(&answer)));
    }
    (talk, told)
}

fn parsed(line: &str) -> Value {
    serde_json::from_str(line).unwrap()
}

fn expected(said: &[Said]) -> Vec<Value> {
    let lines = said
        .iter()
        .filter_map(|said| if let Said::Expects(line) = said { Some(parsed(line)) } else { None });
    lines.collect()
}

fn methods(told: &[Value]) -> Vec<&str> {
    told.iter().map(|line| text_at(line, "/method")).collect()
}

/// Something that the server tells about the thread.
fn event(method: &str, more: &Value) -> Value {
    let mut params = json!({"threadId": "t-1", "turnId": "u-1"});
    params.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({"method": method, "params": params})
}

fn completed(status: &str) -> Value {
    event("turn/completed", &json!({"turn": {"id": "u-1", "status": status}}))
}

/// Ends a talk after its turn: the server lets the thread go first.
fn leave(talk: &mut dyn Talk, said: &[Said]) -> Vec<Said> {
    let told = expected(said);
    assert_eq!(methods(&told), ["thread/unsubscribe"]);
    talk.hear(&json!({"id": told[0]["id"], "result": {}}))
}

#[test]
fn a_session_begins_in_its_folder_and_goes_on_by_its_id() {
    let (_, told) = begun(None);
    assert_eq!(methods(&told), ["initialize", "initialized", "thread/start", "turn/start"]);
    let thread = json!({"sandbox": "workspace-write", "approvalPolicy": "on-request", "cwd": "/w"});
    assert_eq!(told[2]["params"], thread);
    assert_eq!(told[3]["params"]["threadId"], "t-1");
    assert_eq!(told[3]["params"]["input"], json!([{"type": "text", "text": "mend it"}]));
    let (_, told) = begun(Some("t-1"));
    assert_eq!(methods(&told)[2], "thread/resume");
    assert_eq!(told[2]["params"]["threadId"], "t-1");
    assert_eq!(told[2]["params"]["sandbox"], "workspace-write");
}

#[test]
fn a_server_that_terminals_share_keeps_what_they_have_allowed() {
    let folder = std::path::Path::new("/w");
    let freedom = Freedom::Full;
    let turn = Turn {
        session: Some("t-1"),
        folder,
        freedom,
        text: "x",
        is_shared: true,
        confinement: None,
    };
    let mut talk = Codex.talk(&turn);
    talk.begin();
    let told = expected(&talk.hear(&json!({"id": 1, "result": {}})));
    assert_eq!(told[1]["params"], json!({"threadId": "t-1", "excludeTurns": true}));
    talk.hear(&json!({"id": 2, "result": {"thread": {"id": "t-1"}}}));
    let params = json!({"threadId": "t-1"});
    let asked = json!({"id": 7, "method": "item/tool/requestUserInput", "params": params});
    assert_eq!(talk.hear(&asked), [], "that is heard elsewhere");
}

#[test]
fn a_server_names_the_threads_that_are_open() {
    let mut talk = Codex.ask(Ask::Open).unwrap();
    assert!(talk.begin().unwrap().contains("initialize"));
    let told = expected(&talk.hear(&json!({"id": 1, "result": {}})));
    assert_eq!(methods(&told), ["initialized", "thread/loaded/list"]);
    let open = |id: &str| Said::Session { id: id.to_owned(), model: None };
    let said = talk.hear(&json!({"id": 2, "result": {"data": ["a", "b"]}}));
    assert_eq!(said, [open("a"), open("b"), Said::Over(Ok(String::new()))]);
}

#[test]
fn a_thread_is_followed_for_as_long_as_it_waits() {
    let mut talk = Codex.ask(Ask::Wishes).unwrap();
    talk.begin();
    talk.hear(&json!({"id": 1, "result": {}}));
    let told = expected(&talk.hear(&json!({"id": 2, "result": {"data": ["t-1"]}})));
    assert_eq!(methods(&told), ["thread/read"]);
    let status = |flags: Value| json!({"type": "active", "activeFlags": flags});
    let thread = |flags| json!({"thread": {"id": "t-1", "status": status(flags), "cwd": "/w"}});
    assert_eq!(talk.hear(&json!({"id": 3, "result": thread(json!([]))})), []);
    let changed = |flags| event("thread/status/changed", &json!({"status": status(flags)}));
    let told = expected(&talk.hear(&changed(json!(["waitingOnApproval"]))));
    assert_eq!(methods(&told), ["thread/resume"]);
    assert_eq!(talk.hear(&changed(json!(["waitingOnApproval"]))), [], "it is followed already");
    talk.hear(&json!({"id": told[0]["id"], "result": thread(json!(["waitingOnApproval"]))}));
    let mut request = event("item/commandExecution/requestApproval", &json!({"command": "make"}));
    request["id"] = json!(0);
    let Some(Said::Asks(wish)) = talk.hear(&request).pop() else { panic!("it asks nothing") };
    assert_eq!(wish.place, Some(("t-1".to_owned(), "/w".into())));
    let answer = parsed(&talk.answer(&wish.id, &Decision::Allow(Value::Null)).unwrap());
    assert_eq!(answer, json!({"id": 0, "result": {"decision": "accept"}}));
    let told = expected(&talk.hear(&changed(json!([]))));
    assert_eq!(methods(&told), ["thread/unsubscribe"]);
}

#[test]
fn it_speaks_in_parts_and_other_threads_are_not_heard() {
    let (mut talk, _) = begun(None);
    let part = event("item/agentMessage/delta", &json!({"delta": "Do"}));
    assert_eq!(talk.hear(&part), [Said::Part("Do".to_owned())]);
    let whole = json!({"item": {"type": "agentMessage", "text": "Done."}});
    let whole = event("item/completed", &whole);
    assert_eq!(talk.hear(&whole), [Said::Message("Done.".to_owned())]);
    let mut other = whole;
    other["params"]["threadId"] = json!("t-2");
    assert_eq!(talk.hear(&other), []);
    let command = json!({"item": {"type": "commandExecution", "command": "bash -lc 'make'",
        "commandActions": [{"command": "make"}]}});
    let tool = Said::Tool {
        phase: Phase::Started,
        text: "shell: bash -lc 'make'".to_owned(),
        counts: false,
    };
    assert_eq!(talk.hear(&event("item/started", &command)), [tool]);
    let said = talk.hear(&completed("completed"));
    assert_eq!(leave(talk.as_mut(), &said), [Said::Over(Ok(String::new()))]);
}

#[test]
fn a_message_joins_the_turn_or_begins_another_one() {
    let (mut talk, _) = begun(None);
    let added = parsed(&talk.add("and that").unwrap());
    assert_eq!(
        (text_at(&added, "/method"), &added["params"]["expectedTurnId"]),
        ("turn/steer", &json!("u-1"))
    );
    // The turn ended before the message came: nothing is over until that is known.
    assert_eq!(talk.hear(&completed("completed")), []);
    let late = json!({"id": added["id"], "error": {"message": "no active turn to steer"}});
    let told = expected(&talk.hear(&late));
    assert_eq!(methods(&told), ["turn/start"]);
    assert_eq!(told[0]["params"]["input"][0]["text"], "and that");
    talk.hear(&json!({"id": told[0]["id"], "result": {"turn": {"id": "u-2"}}}));
    let said = talk.hear(&completed("completed"));
    assert_eq!(leave(talk.as_mut(), &said), [Said::Over(Ok(String::new()))]);
}

#[test]
fn a_turn_can_be_interrupted_also_before_it_has_an_id() {
    let (mut talk, _) = begun(None);
    let stop = parsed(&talk.interrupt().unwrap());
    assert_eq!(text_at(&stop, "/params/turnId"), "u-1");
    let said = talk.hear(&completed("interrupted"));
    assert!(matches!(leave(talk.as_mut(), &said).as_slice(), [Said::Over(Err(_))]));
    let folder = std::path::Path::new("/w");
    let mut early = Codex.talk(&Turn {
        session: None,
        folder,
        freedom: Freedom::Full,
        text: "x",
        is_shared: false,
        confinement: None,
    });
    early.begin();
    assert_eq!(early.interrupt(), None);
}

#[test]
fn what_it_asks_is_answered_in_its_own_words() {
    let allow = |input: Value| Decision::Allow(input);
    let deny = Decision::Deny("no".to_owned());
    let ask = |method: &str, params: &Value, decision: &Decision| {
        let (mut talk, _) = begun(None);
        let change =
            json!({"item": {"id": "i-1", "type": "fileChange", "changes": [{"path": "a"}]}});
        talk.hear(&event("item/started", &change));
        let mut request = event(method, params);
        request["id"] = json!(0);
        let Some(Said::Asks(wish)) = talk.hear(&request).pop() else { panic!("it asks nothing") };
        let answer = parsed(&talk.answer(&wish.id, decision).unwrap());
        assert_eq!(answer["id"], 0);
        assert_eq!(talk.answer(&wish.id, decision), None, "it is answered once");
        (wish, answer["result"].clone())
    };
    let command = json!({"command": "bash -lc 'rm a'", "commandActions": [{"command": "rm a"}]});
    let method = "item/commandExecution/requestApproval";
    let (Wish { tool, input, .. }, answer) = ask(method, &command, &allow(Value::Null));
    assert_eq!((tool.as_str(), &input["command"]), ("shell", &json!("bash -lc 'rm a'")));
    assert_eq!(answer, json!({"decision": "accept"}));
    assert_eq!(ask(method, &command, &deny).1, json!({"decision": "decline"}));
    let (wish, _) = ask("item/fileChange/requestApproval", &json!({"itemId": "i-1"}), &deny);
    assert_eq!(wish.input["changes"], json!([{"path": "a"}]));
    let rights = json!({"permissions": {"network": {"enabled": true}}});
    let method = "item/permissions/requestApproval";
    assert_eq!(ask(method, &rights, &allow(Value::Null)).1, rights);
    assert_eq!(ask(method, &rights, &deny).1, json!({"permissions": {}}));
    let question = json!({"questions": [{"id": "q", "question": "Which?", "header": "h"}]});
    let chosen = allow(json!({"answers": {"Which?": "the blue one"}}));
    let (wish, answer) = ask("item/tool/requestUserInput", &question, &chosen);
    assert_eq!(wish.tool, QUESTION_TOOL);
    assert_eq!(answer, json!({"answers": {"q": {"answers": ["the blue one"]}}}));
    let form = json!({"serverName": "files", "message": "Sure?"});
    let answer = ask("mcpServer/elicitation/request", &form, &deny).1;
    assert_eq!(answer, json!({"action": "decline"}));
}

#[test]
fn a_request_that_is_answered_elsewhere_is_withdrawn_and_a_strange_one_refused() {
    let (mut talk, _) = begun(None);
    let request = json!({"id": 7, "method": "item/commandExecution/requestApproval", "params": {}});
    talk.hear(&request);
    let resolved = event("serverRequest/resolved", &json!({"requestId": 7}));
    assert_eq!(talk.hear(&resolved), [Said::Withdraws("7".to_owned())]);
    assert_eq!(talk.hear(&resolved), []);
    let strange = json!({"id": "x", "method": "item/tool/call", "params": {}});
    let told = expected(&talk.hear(&strange));
    assert_eq!((&told[0]["id"], &told[0]["error"]["code"]), (&json!("x"), &json!(-32601)));
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config {
        cases: 2_000,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(7),
        ..Default::default()
    })]

    #[test]
    fn no_line_is_too_strange(
        method in proptest::sample::select(vec![
            "turn/started", "turn/completed", "item/started", "item/completed", "error",
            "item/tool/requestUserInput", "item/fileChange/requestApproval", "x",
        ]),
        key in proptest::sample::select(vec!["item", "turn", "questions", "requestId", "error"]),
        value in r#"(null|1|"x"|\[\]|\{\}|\[\{\}, 1\]|\{"type": "fileChange", "changes": 1\})"#,
        id in r#"(|"id": (1|2|3|9|"x"|null|\{\}), )"#,
    ) {
        let (mut talk, _) = begun(None);
        let line = format!(
            "{{{id}\"method\":\"{method}\",\"params\":{{\"threadId\":\"t-1\",\"{key}\":{value}}}}}"
        );
        for said in talk.hear(&parsed(&line)) {
            if let Said::Asks(wish) = said {
                talk.answer(&wish.id, &Decision::Allow(Value::Null));
            }
        }
    }
}

#[test]
fn a_thread_with_a_wider_sandbox_than_was_asked_is_told_nothing() {
    let (folder, kinds) =
        (std::path::Path::new("/w"), ["readOnly", "workspaceWrite", "dangerFullAccess"]);
    for (freedom, is_shared, widest) in [
        (Freedom::ReadOnly, false, 0),
        (Freedom::Edit, false, 1),
        (Freedom::Full, false, 2),
        (Freedom::Edit, true, 2),
    ] {
        for (width, kind) in kinds.into_iter().enumerate() {
            let mut talk = Codex.talk(&Turn {
                session: Some("t"),
                folder,
                freedom,
                text: "x",
                is_shared,
                confinement: None,
            });
            talk.begin();
            talk.hear(&json!({"id": 1, "result": {}}));
            let opened = json!({"thread": {"id": "t"}, "sandbox": {"type": kind}});
            let said = talk.hear(&json!({"id": 2, "result": opened}));
            let is_refused = matches!(said[..], [Said::Over(Err(_))]);
            assert_eq!(is_refused, width > widest, "{freedom:?} {kind}: {said:?}");
        }
    }
}
