//! The MCP server over stdio, with both versions of the protocol.

use std::time::Duration;

use crate::support::{Action, FakeNode, RawClient, meta, options};
use nexus_adapter::stdio::Options;
use nexus_contract::catalog::ToolSet;
use nexus_contract::{ApiError, ErrorCode, catalog};
use nexus_vendors::hooks::Environment;
use serde_json::{Value, json};

fn text(result: &Value) -> &str {
    let content = result["content"].as_array().unwrap();
    assert_eq!(content.len(), 1, "{result}");
    content[0]["text"].as_str().unwrap()
}

fn sent() -> Value {
    json!({"ok": true, "sentTo": "global", "messageId": 5, "identity": "instance", "message": "ok"})
}

#[tokio::test]
async fn tools_are_listed_while_no_node_runs() {
    let data = tempfile::tempdir().unwrap();
    for version in ["2025-06-18", "2025-11-25"] {
        let mut client = RawClient::initialized(options(data.path()), version).await;
        let answer = client.ask("tools/list", json!({})).await;
        assert_eq!(answer["result"]["tools"], json!(catalog::listed()));
        client.close().await;
    }
    let mut client = RawClient::start(options(data.path()));
    let found = client.ask("server/discover", json!({"_meta": meta(&json!({}))})).await;
    let versions = found["result"]["supportedVersions"].to_string();
    assert!(versions.contains("2026-07-28") && versions.contains("2025-06-18"), "{found}");
    assert!(found["result"]["capabilities"]["tools"].is_object(), "{found}");
    let answer = client.ask("tools/list", json!({"_meta": meta(&json!({}))})).await;
    assert_eq!(answer["result"]["tools"], json!(catalog::listed()));
    assert_eq!(answer["result"]["resultType"], "complete");
    client.close().await;
}

#[tokio::test]
async fn every_client_is_told_to_use_direct_messages() {
    let data = tempfile::tempdir().unwrap();
    for (name, version) in [("claude-code", "2.1.332"), ("pieces", "1.0.0")] {
        let info = json!({"name": name, "version": version});
        let hello =
            json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": info});
        let stateless =
            json!({"_meta": meta(&json!({"io.modelcontextprotocol/clientInfo": info}))});
        for (method, params) in [("initialize", hello), ("server/discover", stateless)] {
            let mut client = RawClient::start(options(data.path()));
            let answer = client.ask(method, params).await;
            let text = answer["result"]["instructions"].as_str().unwrap();
            assert!(text.contains("send writes to one"), "{name} {method}");
            // Codex reads no more than 512 characters.
            assert!(text.contains("peers lists them") && text.len() <= 512, "{text}");
            client.close().await;
        }
    }
}

#[tokio::test]
async fn only_tools_of_the_set_are_listed_and_called() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Result(sent())]).await;
    let core = || Options { tool_set: ToolSet::Core, ..options(data.path()) };
    let older = RawClient::initialized(core(), "2025-11-25").await;
    for mut client in [older, RawClient::start(core())] {
        let with_meta = |params: Value| {
            let mut params = params;
            params["_meta"] = meta(&json!({}));
            params
        };
        let answer = client.ask("tools/list", with_meta(json!({}))).await;
        let listed = answer["result"]["tools"].as_array().unwrap();
        let names: Vec<&str> = listed.iter().map(|tool| tool["name"].as_str().unwrap()).collect();
        let right: Vec<&str> = ToolSet::Core.tools().map(|tool| tool.name).collect();
        assert_eq!(names, right);
        assert!(names.contains(&"send_message") && !names.contains(&"list_events"), "{names:?}");
        let call = json!({"name": "send_message", "arguments": {"message": "x"}});
        let answer = client.ask("tools/call", with_meta(call)).await;
        assert_eq!(answer["result"]["isError"], false, "{answer}");
        let answer = client.ask("tools/call", with_meta(json!({"name": "list_events"}))).await;
        assert_eq!(answer["error"]["code"], -32602, "{answer}");
        let actual = answer["error"]["message"].as_str().unwrap();
        assert!(actual.contains("not in the set \"core\", whose tools are peers,"), "{actual}");
        assert!(actual.contains("--tools all"), "{actual}");
        let answer = client.ask("tools/call", with_meta(json!({"name": 7}))).await;
        let actual = answer["error"]["message"].as_str().unwrap();
        assert!(actual.contains("one of peers,") && !actual.contains("list_events"), "{actual}");
        client.close().await;
    }
    assert_eq!(node.calls().len(), 2, "a tool outside the set does not reach the node");
}

#[tokio::test]
async fn resources_work_with_both_protocols() {
    let data = tempfile::tempdir().unwrap();
    let entry = json!({
        "docId": "plan", "title": "The plan", "lastUpdated": "2026-01-01T00:00:00.000Z",
        "updatedBy": "codex:s",
    });
    let listed = json!({"count": 1, "docs": [entry], "more": true});
    let mut document = entry.clone();
    document["content"] = json!("# Plan");
    document["stale"] = json!(true);
    let missing = ApiError::new(ErrorCode::NotFound, "no document \"none\"");
    let actions = || {
        vec![
            Action::Result(listed.clone()),
            Action::Result(document.clone()),
            Action::Refuse(missing.clone()),
            Action::Refuse(ApiError::rate_limit(2)),
        ]
    };
    for stateless in [false, true] {
        let node = FakeNode::start(data.path(), actions()).await;
        let mut client = if stateless {
            RawClient::start(options(data.path()))
        } else {
            RawClient::initialized(options(data.path()), "2025-11-25").await
        };
        let with_meta = |mut params: Value| {
            if stateless {
                params["_meta"] = meta(&json!({}));
            }
            params
        };
        let cursor = json!({"cursor": "documents/other"});
        let list = client.ask("resources/list", with_meta(cursor)).await;
        assert_eq!(list["result"]["nextCursor"], "documents/plan", "{list}");
        let resources = list["result"]["resources"].as_array().unwrap();
        assert_eq!(resources.len(), 1, "only the first page has the strategy");
        assert_eq!(resources[0]["uri"], "nexus://documents/plan");
        let read =
            client.ask("resources/read", with_meta(json!({"uri": "nexus://documents/plan"}))).await;
        let contents = &read["result"]["contents"][0];
        assert_eq!(
            (&contents["text"], &contents["mimeType"]),
            (&json!("# Plan"), &json!("text/markdown"))
        );
        assert_eq!(contents["_meta"]["nexus/stale"], true, "{read}");
        let uri = json!({"uri": "nexus://documents/none"});
        let answer = client.ask("resources/read", with_meta(uri.clone())).await;
        assert_eq!(answer["error"]["code"], if stateless { -32602 } else { -32002 }, "{answer}");
        let answer = client.ask("resources/read", with_meta(uri)).await;
        assert_eq!(answer["error"]["data"], json!({"code": "rate_limited", "retryAfter": 2}));
        let answer = client.ask("resources/list", with_meta(json!({"cursor": "what"}))).await;
        assert_eq!(answer["error"]["code"], -32602, "{answer}");
        let templates = client.ask("resources/templates/list", with_meta(json!({}))).await;
        let first = &templates["result"]["resourceTemplates"][0];
        assert_eq!(first["uriTemplate"], "nexus://documents/{docId}", "{templates}");
        client.close().await;
        let calls = node.calls();
        let tools: Vec<&Value> = calls.iter().map(|call| &call["tool"]).collect();
        assert_eq!(
            json!(tools),
            json!(["list_global_docs", "get_global_doc", "get_global_doc", "get_global_doc"])
        );
        assert_eq!(calls[0]["args"], json!({"before": "other"}));
    }
}

#[tokio::test]
async fn the_prompt_works_with_both_protocols() {
    let data = tempfile::tempdir().unwrap();
    let older = RawClient::initialized(options(data.path()), "2025-11-25").await;
    for mut client in [older, RawClient::start(options(data.path()))] {
        let with_meta = |mut params: Value| {
            params["_meta"] = meta(&json!({}));
            params
        };
        let prompts = client.ask("prompts/list", with_meta(json!({}))).await;
        assert_eq!(prompts["result"]["prompts"][0]["name"], "use-nexus");
        let prompt = client.ask("prompts/get", with_meta(json!({"name": "use-nexus"}))).await;
        let actual = prompt["result"]["messages"][0]["content"]["text"].as_str().unwrap();
        assert!(actual.len() <= 2_000 && actual.contains("send_message"), "{actual}");
        let answer = client.ask("prompts/get", with_meta(json!({"name": "other"}))).await;
        let words = "unknown prompt \"other\": the only prompt is use-nexus";
        assert_eq!(answer["error"]["message"], words);
        client.close().await;
    }
}

#[tokio::test]
async fn the_client_name_decides_between_parent_process_and_variable() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Result(sent())]).await;
    let environment = Environment {
        variable: |name| (name == "COPILOT_AGENT_SESSION_ID").then(|| "s-1".to_owned()),
        parent: Some(std::process::id()),
    };
    for name in ["copilot-cli", "qwen-cli-mcp-client-n2n-nexus", "other"] {
        let mut client = RawClient::start(Options { environment, ..options(data.path()) });
        let info = json!({"io.modelcontextprotocol/clientInfo": {"name": name, "version": "1"}});
        client.ask("tools/call", json!({"name": "peers", "_meta": meta(&info)})).await;
        client.close().await;
    }
    let own = nexus_adapter::process::find(std::process::id()).unwrap().to_string();
    let identity = |call: &Value| json!([call["conversation"], call["clientProcess"]]);
    let identities: Value = node.calls().iter().map(identity).collect();
    assert_eq!(identities, json!([["copilot:s-1", null], [null, own], [null, null]]));
}

#[tokio::test]
async fn a_call_carries_its_caller_and_a_request_id() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Result(sent())]).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-06-18").await;
    let result = client.call("send_message", json!({"message": "hello"})).await;
    assert_eq!(result["structuredContent"], sent());
    assert_eq!(serde_json::from_str::<Value>(text(&result)).unwrap(), sent());
    assert_eq!(result["isError"], false);

    let codex = json!({"name": "peers", "_meta": {"sessionId": "s-1", "callId": "c-1"}});
    client.ask("tools/call", codex).await;
    let chosen = |key: Value| json!({"name": "send", "_meta": {"idempotencyKey": key}});
    client.ask("tools/call", chosen(json!("K9"))).await;
    let refused = client.ask("tools/call", chosen(json!(9))).await;
    assert!(text(&refused["result"]).contains("_meta.idempotencyKey: is not"), "{refused}");
    client.close().await;

    let calls = node.calls();
    let [first, second, third] = calls.as_slice() else { panic!("{calls:?}") };
    assert_eq!(third["requestId"], "K9");
    assert_eq!(first["tool"], "send_message");
    assert_eq!(first["args"], json!({"message": "hello"}));
    assert_eq!(first["cwd"], "/src/app");
    assert_eq!(first["clientName"], "codex-mcp-client");
    let instance = first["instanceId"].as_str().unwrap();
    assert!(instance.starts_with("mcp-") && instance.ends_with("-codex-mcp-client"));
    assert_eq!(first.get("caller"), None);
    assert_eq!(first.get("instanceGiven"), None);
    let process = first["process"].as_str().unwrap();
    assert_eq!(first["requestId"], format!("{process}-0"));
    assert_eq!(second["caller"], json!({"client": "codex", "sessionId": "s-1"}));
    assert_eq!(second["requestId"], "s-1/c-1");
    assert_eq!(second["args"], json!({}));
    assert_eq!((&second["process"], &second["instanceId"]), (&json!(process), &json!(instance)));
}

#[tokio::test]
async fn a_stateless_call_carries_its_client_and_tool_use() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Result(sent())]).await;
    let given = Options { id: Some("builder-7".into()), ..options(data.path()) };
    let mut client = RawClient::start(given);
    let more = meta(&json!({"claudecode/toolUseId": "toolu_9"}));
    let call = json!({"name": "send_message", "arguments": {"message": "x"}, "_meta": more});
    let answer = client.ask("tools/call", call).await;
    assert_eq!(answer["result"]["structuredContent"], sent());
    assert_eq!(answer["result"]["resultType"], "complete");
    client.close().await;
    let call = node.calls().remove(0);
    assert_eq!(call["caller"], json!({"client": "claude", "toolUseId": "toolu_9"}));
    assert_eq!(call["requestId"], "toolu_9");
    assert_eq!(call["clientName"], "claude-code");
    assert_eq!((&call["instanceId"], &call["instanceGiven"]), (&json!("builder-7"), &json!(true)));
}

#[tokio::test]
async fn refusals_are_returned_at_once_with_their_code() {
    let data = tempfile::tempdir().unwrap();
    let refusals = [
        ApiError::invalid_arguments(
            "peers",
            nexus_contract::Violation::new("includeOffline", "is 1; give true or false"),
        ),
        ApiError::new(ErrorCode::NoQuorum, "no majority: desk and lap do not answer"),
        ApiError::rate_limit(2),
        ApiError::new(ErrorCode::Busy, "too many writes wait").with_retry_after(2),
    ];
    let actions = refusals.iter().cloned().map(Action::Refuse).collect();
    let node = FakeNode::start(data.path(), actions).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    let expected = [
        "Invalid arguments for peers: includeOffline: is 1; give true or false",
        "no_quorum: no majority: desk and lap do not answer",
        "Rate limit exceeded: retry after 2s",
        "busy: too many writes wait; retry after 2s",
    ];
    for expected in expected {
        let result = client.call("peers", json!({})).await;
        assert_eq!(text(&result), expected);
        assert_eq!(result["isError"], true);
        assert_eq!(result.get("structuredContent"), None);
    }
    assert_eq!(node.calls().len(), 4, "a refused call is not retried");
    std::fs::write(data.path().join("token"), "wrong").unwrap();
    let result = client.call("peers", json!({})).await;
    assert!(text(&result).starts_with("unauthorized: token is wrong for"), "{result}");
    assert_eq!(node.calls().len(), 4, "a token is sent only to who knows it");
    client.close().await;
}

#[tokio::test]
async fn an_unknown_tool_is_a_protocol_error() {
    let data = tempfile::tempdir().unwrap();
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    let answer = client.ask("tools/call", json!({"name": "launch", "arguments": {}})).await;
    assert_eq!(answer["error"]["code"], -32602);
    let message = answer["error"]["message"].as_str().unwrap();
    assert!(message.starts_with("unknown tool \"launch\": the tools are peers,"), "{message}");
    client.close().await;
}

#[tokio::test]
async fn an_unreachable_node_is_reported_with_what_to_do() {
    let data = tempfile::tempdir().unwrap();
    let options = Options { retry_for: Duration::from_millis(200), ..options(data.path()) };
    let mut client = RawClient::initialized(options, "2025-11-25").await;
    let result = client.call("send_message", json!({"message": "x"})).await;
    assert_eq!(result["isError"], true);
    let actual = text(&result).to_owned();
    assert!(actual.starts_with("node_unreachable: nexus is not running"), "{actual}");
    assert!(actual.contains("nothing was done") && actual.contains("nexus up"), "{actual}");

    // A killed node leaves the address of a port where nobody listens.
    drop(FakeNode::start(data.path(), vec![Action::Hang]).await);
    let actual = text(&client.call("send_message", json!({"message": "x"})).await).to_owned();
    assert!(actual.starts_with("node_unreachable:") && actual.contains("127.0.0.1"), "{actual}");

    // Another program on the port.
    let _foreign = FakeNode::start(data.path(), vec![Action::Foreign]).await;
    let actual = text(&client.call("send_message", json!({"message": "x"})).await).to_owned();
    assert!(
        actual.starts_with("node_unreachable:") && actual.contains("not a nexus node"),
        "{actual}"
    );
    client.close().await;
}

#[tokio::test]
async fn a_call_succeeds_once_the_node_is_back_on_another_port() {
    let data = tempfile::tempdir().unwrap();
    let first = FakeNode::start(data.path(), vec![Action::Hang]).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    let params = json!({"name": "send_message", "arguments": {"message": "x"}});
    let id = client.send("tools/call", params).await;
    first.wait_for_calls(1).await;
    let before = first.calls().remove(0);
    // The node dies during the call, and tools can still be listed.
    drop(first);
    let listed = client.ask("tools/list", json!({})).await;
    assert!(listed["result"]["tools"].is_array());
    let starting = ApiError::new(ErrorCode::Starting, "the node opens its stores");
    let actions = vec![Action::Refuse(starting), Action::Result(sent())];
    let second = FakeNode::start(data.path(), actions).await;
    let answer = client.answer(id).await;
    assert_eq!(answer["result"]["structuredContent"], sent(), "{answer}");
    let calls = second.calls();
    assert_eq!(calls, [before.clone(), before], "the same call with the same request id");
    client.close().await;
}

#[tokio::test]
async fn a_call_without_an_answer_has_an_unknown_outcome() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Hang]).await;
    let options = Options { retry_for: Duration::from_millis(300), ..options(data.path()) };
    let mut client = RawClient::initialized(options, "2025-11-25").await;
    let params = json!({"name": "send_message", "arguments": {"message": "x"}});
    let id = client.send("tools/call", params).await;
    node.wait_for_calls(1).await;
    let request_id = node.calls()[0]["requestId"].as_str().unwrap().to_owned();
    drop(node);
    let answer = client.answer(id).await;
    let actual = text(&answer["result"]);
    assert!(actual.starts_with("unknown_outcome:"), "{actual}");
    assert!(actual.contains("may or may not") && actual.contains(&request_id), "{actual}");
    client.close().await;
}

#[tokio::test]
async fn a_call_with_an_unknown_outcome_is_retried_with_the_same_id() {
    let data = tempfile::tempdir().unwrap();
    let unknown = ApiError::new(ErrorCode::UnknownOutcome, "no answer came").with_request_id("r");
    let busy = ApiError::new(ErrorCode::Busy, "too many writes wait").with_retry_after(1);
    let actions = vec![Action::Refuse(unknown), Action::Refuse(busy), Action::Result(sent())];
    let node = FakeNode::start(data.path(), actions).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    let result = client.call("send_message", json!({"message": "x"})).await;
    assert_eq!(result["structuredContent"], sent(), "{result}");
    let calls = node.calls();
    assert_eq!(calls.len(), 3);
    assert!(calls.iter().all(|call| *call == calls[0]), "{calls:?}");
    client.close().await;
}

/// The node dies during a call, comes back, and refuses the call before it reaches the log.
#[tokio::test]
async fn a_refusal_after_a_lost_answer_leaves_the_outcome_unknown() {
    for (code, known) in [
        (ErrorCode::NoQuorum, false),
        (ErrorCode::Unidentified, false),
        (ErrorCode::Internal, false),
        (ErrorCode::Conflict, true),
    ] {
        let data = tempfile::tempdir().unwrap();
        let first = FakeNode::start(data.path(), vec![Action::Hang]).await;
        let patient = Options { retry_for: Duration::from_secs(2), ..options(data.path()) };
        let mut client = RawClient::initialized(patient, "2025-11-25").await;
        let params = json!({"name": "send_message", "arguments": {"message": "x"}});
        let id = client.send("tools/call", params).await;
        first.wait_for_calls(1).await;
        drop(first);
        let refusal = ApiError::new(code, "nothing was done");
        let _second = FakeNode::start(data.path(), vec![Action::Refuse(refusal)]).await;
        let answer = client.answer(id).await;
        let actual = text(&answer["result"]);
        let expected = if known { code } else { ErrorCode::UnknownOutcome };
        assert!(actual.starts_with(expected.as_str()), "{code}: {actual}");
        assert_eq!(actual.contains("may have been done"), !known, "{code}: {actual}");
        client.close().await;
    }
}

#[tokio::test]
async fn invalid_lines_do_no_harm_and_calls_run_concurrently() {
    let data = tempfile::tempdir().unwrap();
    let node = FakeNode::start(data.path(), vec![Action::Hang, Action::Result(sent())]).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    client.line("this is not JSON").await;
    client.line("{\"jsonrpc\":\"2.0\",\"id\":").await;
    let params = json!({"name": "send_message", "arguments": {"message": "x"}});
    let slow = client.send("tools/call", params.clone()).await;
    node.wait_for_calls(1).await;
    let quick = client.ask("tools/call", params).await;
    assert_eq!(quick["result"]["structuredContent"], sent());
    let cancel = json!({"jsonrpc": "2.0", "method": "notifications/cancelled",
                        "params": {"requestId": slow}});
    client.line(&cancel.to_string()).await;
    let again = client.call("send_message", json!({"message": "y"})).await;
    assert_eq!(again["structuredContent"], sent());
    client.close().await;
}

/// Sends invalid requests of every kind, and checks the error of each.
async fn check_invalid_requests(client: &mut RawClient, meta: &Value) {
    for (line, id, code, words) in [
        ("{\"jsonrpc\":\"2.0\",", json!(null), -32700, "parse error: EOF"),
        ("true", json!(null), -32600, "the message is true"),
        (r#"{"jsonrpc":"2.0","id":"a","method":3}"#, json!("a"), -32600, "method is 3"),
        (r#"[{"jsonrpc":"2.0","id":"b","method":"ping"}]"#, json!("b"), -32600, "a batch"),
    ] {
        client.line(line).await;
        let answer = client.answer(id).await;
        assert_eq!(answer["error"]["code"], code, "{answer}");
        assert!(answer["error"]["message"].as_str().unwrap().contains(words), "{answer}");
    }
    for (method, params, code, words) in [
        ("tools/call", json!({"arguments": {}}), -32602, "params.name is missing; give a tool's"),
        ("tools/call", json!({"name": "peers", "arguments": 1}), -32602, "params.arguments is 1"),
        ("tools/nothing", json!({}), -32601, "method not found: tools/nothing; this server has"),
        // rmcp knows this method, but this server does not have it.
        (
            "completion/complete",
            json!({
                "ref": {"type": "ref/prompt", "name": "x"}, "argument": {"name": "a", "value": "b"},
            }),
            -32601,
            "method not found: completion/complete; this server has",
        ),
    ] {
        let mut params = params;
        params["_meta"] = meta.clone();
        let answer = client.ask(method, params).await;
        assert_eq!(answer["error"]["code"], code, "{answer}");
        assert!(answer["error"]["message"].as_str().unwrap().contains(words), "{answer}");
    }
    let listed = client.ask("tools/list", json!({"_meta": meta})).await;
    assert_eq!(listed["result"]["tools"], json!(catalog::listed()));
}

#[tokio::test]
async fn invalid_requests_get_an_error_under_their_id() {
    let data = tempfile::tempdir().unwrap();
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    check_invalid_requests(&mut client, &json!({})).await;
    client.close().await;
    let mut client = RawClient::start(options(data.path()));
    let found = client.ask("server/discover", json!({"_meta": meta(&json!({}))})).await;
    assert!(found["result"].is_object(), "{found}");
    let listed = client.ask("tools/list", json!({"_meta": meta(&json!({}))})).await;
    assert!(listed["result"].is_object(), "{listed}");
    check_invalid_requests(&mut client, &meta(&json!({}))).await;
    client.close().await;
}

#[tokio::test]
async fn messages_before_the_handshake_do_not_end_the_session() {
    let data = tempfile::tempdir().unwrap();
    let mut client = RawClient::start(options(data.path()));
    client.line(r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#).await;
    client.line(r#"{"jsonrpc":"2.0","id":9,"result":{}}"#).await;
    let early = client.ask("tools/list", json!({})).await;
    assert_eq!(early["error"]["code"], -32602, "{early}");
    let actual = early["error"]["message"].as_str().unwrap();
    assert!(actual.contains("before the handshake: send initialize first"), "{actual}");
    let other = json!({"_meta": meta(&json!({
        "io.modelcontextprotocol/protocolVersion": "1999-01-01"
    }))});
    let answer = client.ask("tools/list", other).await;
    assert!(answer["error"]["message"].is_string(), "{answer}");
    client.line(r#"{"jsonrpc":"2.0","method":"notifications/cancelled"}"#).await;
    let listed = client.ask("tools/list", json!({"_meta": meta(&json!({}))})).await;
    assert_eq!(listed["result"]["tools"], json!(catalog::listed()));
    client.close().await;
}

#[tokio::test]
async fn a_client_may_leave_at_once() {
    let data = tempfile::tempdir().unwrap();
    RawClient::start(options(data.path())).close().await;
}

/// Claude Code shows no tools before it has all lists, and asks again after an error.
#[tokio::test]
async fn lists_are_answered_at_once_while_no_node_runs() {
    let data = tempfile::tempdir().unwrap();
    // A list that waited for the node, as a call does, would outlast the test's timeout.
    let patient = Options { retry_for: Duration::from_secs(3_600), ..options(data.path()) };
    let mut client = RawClient::initialized(patient, "2025-11-25").await;
    let listed = client.ask("resources/list", json!({})).await;
    assert_eq!(listed["result"]["resources"][0]["uri"], "nexus://strategy", "{listed}");
    assert!(listed["result"].get("nextCursor").is_none(), "{listed}");
    for (method, list) in
        [("resources/templates/list", "resourceTemplates"), ("prompts/list", "prompts")]
    {
        let answer = client.ask(method, json!({})).await;
        assert!(!answer["result"][list].as_array().unwrap().is_empty(), "{answer}");
    }
    client.close().await;
}

#[tokio::test]
async fn a_cancelled_read_is_reported_to_the_node() {
    let data = tempfile::tempdir().unwrap();
    let nothing = json!({"messages": [], "remaining": 0});
    let actions = vec![Action::Hang, Action::Result(json!({})), Action::Result(nothing)];
    let node = FakeNode::start(data.path(), actions).await;
    let mut client = RawClient::initialized(options(data.path()), "2025-11-25").await;
    let id = client.send("tools/call", json!({"name": "read", "arguments": {}})).await;
    node.wait_for_calls(1).await;
    let cancel = json!({"jsonrpc": "2.0", "method": "notifications/cancelled",
                        "params": {"requestId": id}});
    client.line(&cancel.to_string()).await;
    node.wait_for_calls(2).await;
    client.call("read", json!({})).await;
    let calls = node.calls();
    assert_eq!(
        (calls[1]["undelivered"].as_bool(), calls[2].get("undelivered")),
        (Some(true), None)
    );
    assert_eq!(calls[0]["process"], calls[1]["process"]);
    // To the node, it is another process that calls now.
    assert_ne!(calls[0]["process"], calls[2]["process"]);
    assert_eq!(calls[0]["resultBytesMax"], 30_000);
    client.close().await;
}
