//! `/mcp` across restarts and lost answers, and compared with `nexus mcp`.

use std::io::Write as _;
use std::process::Stdio;

use nexus_tests::api::mcp::{Client, PROTOCOLS, read, result_text};
use nexus_tests::command;
use nexus_tests::process::{Node, TIMEOUT, every_role, text, three_voters};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;

#[tokio::test(flavor = "multi_thread")]
async fn any_request_may_go_to_any_node() {
    let [leader, mut follower, other, learner] =
        every_role(["lead", "follow", "third", "learn"]).await;
    // It reads what comes from now on.
    Client::named(&other, PROTOCOLS[1]).call("read_messages", json!({}), json!({})).await;
    let mut sent = 0;
    for wire in PROTOCOLS {
        for node in [&leader, &follower, &other, &learner] {
            let client = Client::new(node, wire);
            let begun = if client.is_stateless() {
                let found = client.ask("server/discover", json!({})).await;
                let versions = found["result"]["supportedVersions"].to_string();
                assert!(PROTOCOLS.iter().all(|wire| versions.contains(wire)), "{found}");
                found
            } else {
                let hello = json!({
                    "protocolVersion": wire, "capabilities": {},
                    "clientInfo": {"name": "raw", "version": "1"},
                });
                let request = client.request("initialize", hello);
                let response = request.send().await.unwrap();
                assert!(response.headers().get("mcp-session-id").is_none());
                let answer: Value = response.json().await.unwrap();
                assert_eq!(answer["result"]["protocolVersion"], wire, "{answer}");
                let body = r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#;
                assert_eq!(read(client.post(body)).await, (202, Value::Null));
                answer
            };
            let info = "io.modelcontextprotocol/serverInfo";
            let result = &begun["result"];
            let own =
                if client.is_stateless() { &result["_meta"][info] } else { &result["serverInfo"] };
            assert_eq!(own["name"], "n2n-nexus", "{begun}");
            let list = client.ask("tools/list", json!({})).await;
            let listed = node.http().get("/api/tools").await.unwrap();
            assert_eq!(list["result"]["tools"], listed["tools"], "{}", node.name());
            // An unknown MCP session id is ignored.
            let call = json!({"name": "send_message", "arguments": {"message": "hello"}});
            let request = client.request("tools/call", call);
            let (status, answer) = read(request.header("mcp-session-id", "stale")).await;
            sent += 1;
            assert_eq!((status, &answer["result"]["isError"]), (200, &json!(false)), "{answer}");
            assert_eq!(answer["result"]["structuredContent"]["messageId"], sent, "{answer}");
            let same: Value = serde_json::from_str(result_text(&answer["result"])).unwrap();
            assert_eq!(same, answer["result"]["structuredContent"]);
        }
    }
    // One instance moves from node to node, and keeps its cursor.
    let mut seen = Vec::new();
    for (node, wire) in
        [(&leader, PROTOCOLS[0]), (&learner, PROTOCOLS[1]), (&follower, PROTOCOLS[0])]
    {
        let roamer = Client::named(node, wire);
        let input = json!({"count": 3, "confirm": seen.last()});
        let result = roamer.call("read_messages", input, json!({})).await;
        let messages = result["structuredContent"]["messages"].as_array().unwrap();
        seen.extend(messages.iter().map(|message| message["id"].as_u64().unwrap()));
    }
    assert_eq!(seen, [1, 2, 3, 4, 5, 6, 7, 8]);
    // A restarted node needs no new handshake.
    follower.kill();
    follower.start(&[]).await;
    for wire in PROTOCOLS {
        sent += 1;
        let id = Client::named(&follower, wire).say("after the restart", json!({})).await;
        assert_eq!(id, sent);
    }
    let history = leader.http().history().await.unwrap();
    let from: Vec<String> = history.iter().map(|message| text(&message["from"])).collect();
    assert_eq!(from[8..], ["roamer", "roamer"]);
    assert!(from[..4].iter().all(|from| from.starts_with("mcp-http-client-n")), "{from:?}");
    assert!(from[4..8].iter().all(|from| from.starts_with("mcp-http-raw-n")), "{from:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_requests_get_the_same_errors_as_over_stdio() {
    let node = Node::bootstrap("strict").await;
    let completion = json!({
        "jsonrpc": "2.0", "id": 11, "method": "completion/complete",
        "params": {
            "ref": {"type": "ref/prompt", "name": "x"}, "argument": {"name": "a", "value": "b"},
        },
    });
    let completion = completion.to_string();
    let lines = [
        "not json",
        "[1, 2",
        "7",
        "{}",
        r#"{"id":1,"method":"ping"}"#,
        r#"{"jsonrpc":"2.0","id":{},"method":"ping"}"#,
        r#"{"jsonrpc":"2.0","id":3}"#,
        r#"{"jsonrpc":"2.0","id":7,"method":"tools/nothing"}"#,
        r#"{"jsonrpc":"2.0","id":9,"method":"tools/call","params":{"name":"x","name":"y"}}"#,
        r#"{"jsonrpc":"2.0","id":9,"method":"tools/call","params":{}}"#,
        r#"{"jsonrpc":"2.0","id":10,"method":"tools/call","params":{"name":"launch"}}"#,
        completion.as_str(),
        r#"[{"jsonrpc":"2.0","id":1,"method":"ping"},{"jsonrpc":"2.0","id":2,"method":"ping"}]"#,
    ];
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let path = folder.path().join("stdout");
    let mut command = node.command(&["mcp"]);
    command.stdin(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.stdout(std::fs::File::create(&path).unwrap()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let hello = json!({
        "jsonrpc": "2.0", "id": 0, "method": "initialize",
        "params": {
            "protocolVersion": "2025-11-25", "capabilities": {},
            "clientInfo": {"name": "raw", "version": "1"},
        },
    });
    writeln!(input, "{hello}").unwrap();
    for line in lines {
        writeln!(input, "{line}").unwrap();
    }
    // Each line has one answer, the batch has two, and so has the handshake its own.
    let written = wait::until("every answer over standard output", TIMEOUT, async || {
        let written = std::fs::read_to_string(&path).unwrap();
        let whole = written.matches('\n').count();
        if whole == lines.len() + 2 { Ok(written) } else { Err(written) }
    });
    let written = written.await;
    drop(input);
    child.wait().unwrap();
    let parsed = written.lines().map(|line| serde_json::from_str(line).unwrap());
    let near: Vec<Value> = parsed.filter(|answer: &Value| answer["id"] != 0).collect();
    let client = Client::new(&node, PROTOCOLS[0]);
    let mut far = Vec::new();
    for line in lines {
        let (status, answer) = read(client.post(line.to_owned())).await;
        assert!(matches!(status, 200 | 400), "{line}: {status}");
        match answer.as_array() {
            Some(answers) => far.extend(answers.iter().cloned()),
            None => far.push(answer),
        }
    }
    // rmcp answers out of order.
    let sorted = |mut answers: Vec<Value>| {
        answers.sort_by_key(Value::to_string);
        answers
    };
    assert_eq!(sorted(far), sorted(near));
}

#[tokio::test(flavor = "multi_thread")]
async fn identical_retry_after_a_lost_response_has_one_effect() {
    let [leader, second, third] = three_voters(["lead", "second", "third"]).await;
    let client = Client::named(&leader, PROTOCOLS[0]);
    assert_eq!(client.say("first", json!({})).await, 1);
    let last = async || {
        let http = leader.http();
        let metrics = http.client().get(format!("{}/metrics", http.url()));
        let text = metrics.bearer_auth(http.token()).send().await.unwrap().text().await.unwrap();
        let line = text.lines().find(|line| line.starts_with("nexus_log_last_index"));
        line.unwrap_or_else(|| panic!("{text}")).to_owned()
    };
    // The write reaches the leader's log but cannot commit, so the client gives up.
    second.freeze();
    third.freeze();
    let before = last().await;
    let call = json!({"name": "send_message", "arguments": {"message": "lost"}});
    let body = json!({"jsonrpc": "2.0", "id": 7, "method": "tools/call", "params": call});
    let body = body.to_string();
    let http = leader.http();
    let host = http.url().strip_prefix("http://").unwrap();
    let head = format!(
        "POST /mcp?instance=roamer HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {}\r\n\
         content-type: application/json\r\naccept: application/json, text/event-stream\r\n\
         mcp-protocol-version: 2025-11-25\r\ncontent-length: {}\r\n\r\n{body}",
        http.token(),
        body.len()
    );
    let mut socket = tokio::net::TcpStream::connect(host).await.unwrap();
    socket.write_all(head.as_bytes()).await.unwrap();
    wait::until("the write in the leader's log", TIMEOUT, async || {
        let now = last().await;
        if now == before { Err(now) } else { Ok(()) }
    })
    .await;
    drop(socket);
    wait::until("the leader's word that the answer was lost", TIMEOUT, async || {
        let log = leader.log();
        if log.contains("the response to a call was lost") { Ok(()) } else { Err(log) }
    })
    .await;
    second.thaw();
    third.thaw();
    wait::until("the same call again", TIMEOUT, async || {
        let result = client.call("send_message", json!({"message": "lost"}), json!({})).await;
        if result["isError"] == false { Ok(()) } else { Err(result.to_string()) }
    })
    .await;
    let texts = async || -> Vec<String> {
        let history = leader.http().history().await.unwrap();
        history.iter().map(|message| text(&message["text"])).collect()
    };
    assert_eq!(texts().await, ["first", "lost"]);
    // Only the first identical call is a retry. Later ones are new calls.
    client.say("lost", json!({})).await;
    client.say("lost", json!({})).await;
    assert_eq!(texts().await, ["first", "lost", "lost", "lost"]);
}
