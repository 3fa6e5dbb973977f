//! `/mcp`: MCP over Streamable HTTP on every node, without sessions, in both protocol versions.

use nexus_tests::api::instance;
use nexus_tests::api::mcp::{Client, PROTOCOLS, read, result_text};
use nexus_tests::process::text;
use reqwest::header::{HOST, ORIGIN};
use serde_json::{Value, json};

use crate::node::{Node, three_voters};

/// Replaces a header of a request.
fn with_header(
    request: reqwest::RequestBuilder,
    name: &'static str,
    value: &'static str,
) -> reqwest::RequestBuilder {
    let mut headers = reqwest::header::HeaderMap::new();
    headers.insert(name, value.parse().unwrap());
    request.headers(headers)
}

#[tokio::test(flavor = "multi_thread")]
async fn tool_use_is_bound_only_on_the_node_of_its_hook() {
    let [one, two, three] = three_voters(["one", "two", "three"]).await;
    let meta = |tool_use: &str| json!({"claudecode/toolUseId": tool_use});
    for wire in PROTOCOLS {
        let here = Client::new(&one, wire);
        let elsewhere = Client::new(&two, wire);
        let session = format!("s-{wire}");
        let id = format!("claude:s-{wire}");
        let uses: Vec<String> = (0..3).map(|number| format!("toolu_{wire}_{number}")).collect();
        for tool_use in &uses {
            let input = json!({
                "hook_event_name": "PreToolUse", "session_id": session, "tool_use_id": tool_use,
            });
            one.http().hook("claude", &input).await.unwrap();
        }
        let peers = here.call("peers", json!({}), meta(&uses[0])).await;
        assert_eq!(peers["structuredContent"]["self"]["id"], *id, "{peers}");
        let spoke = here.call("send_message", json!({"message": wire}), meta(&uses[1])).await;
        assert_eq!(spoke["structuredContent"]["identity"], "session", "{spoke}");
        // Only that node knows the binding. Elsewhere, the caller is an instance.
        let other = elsewhere.call("read", json!({}), meta(&uses[0])).await;
        assert!(result_text(&other).starts_with("unidentified: "), "{other}");
        let told = elsewhere.call("send_message", json!({"message": "i"}), meta(&uses[2])).await;
        assert_eq!(told["structuredContent"]["identity"], "instance", "{told}");
        for node in [&one, &two, &three] {
            let history = node.http().history().await.unwrap();
            let from = |text: &str| {
                let found = history.iter().find(|message| message["text"] == text);
                found.unwrap_or_else(|| panic!("{history:?}"))["from"].as_str().unwrap().to_owned()
            };
            assert_eq!(from(wire), id);
            assert!(from("i").starts_with("mcp-"), "{history:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_projects_and_meetings_are_resources() {
    let [leader, follower, _third] = three_voters(["lead", "follow", "third"]).await;
    let list = async |client: &Client<'_>| {
        let listed = client.ask("resources/list", json!({})).await;
        let all = listed["result"]["resources"].as_array().unwrap().clone();
        all.iter().map(|resource| text(&resource["uri"])).collect::<Vec<String>>()
    };
    for wire in PROTOCOLS {
        let client = Client::named(&follower, wire);
        let id = format!("plan-{wire}");
        let uri = format!("nexus://documents/{id}");
        assert!(!list(&client).await.contains(&uri));
        let document = json!({"docId": id, "title": "The plan", "content": "# Plan\n\nÄ"});
        let made = Client::new(&leader, wire).call("sync_global_doc", document, json!({})).await;
        assert_eq!(made["isError"], false, "{made}");
        // Another node shows the document at once.
        let uris = list(&client).await;
        assert_eq!((&uris[0], &uris[1]), (&"nexus://strategy".to_owned(), &uri));
        let read = client.ask("resources/read", json!({"uri": uri})).await;
        let contents = &read["result"]["contents"][0];
        assert_eq!(contents["text"], "# Plan\n\nÄ", "{read}");
        assert_eq!(
            (&contents["uri"], &contents["mimeType"]),
            (&json!(uri), &json!("text/markdown"))
        );
        assert_eq!(contents["_meta"]["nexus/title"], "The plan", "{read}");
        let empty = client.ask("resources/read", json!({"uri": "nexus://strategy"})).await;
        assert_eq!(empty["result"]["contents"][0]["text"], "", "{empty}");
        for (uri, words) in [
            ("nexus://documents/none", "none"),
            ("nexus://documents/", "resources/list"),
            ("file:///etc/passwd", "resources/list"),
        ] {
            let answer = client.ask("resources/read", json!({"uri": uri})).await;
            let right = if client.is_stateless() { -32602 } else { -32002 };
            assert_eq!(answer["error"]["code"], right, "{answer}");
            assert!(answer["error"]["message"].as_str().unwrap().contains(words), "{answer}");
        }
        let wrong = json!({"uri": "nexus://documents/a%2Fb"});
        let answer = client.ask("resources/read", wrong).await;
        assert_eq!(answer["error"]["code"], -32602, "{answer}");
        assert!(answer["error"]["message"].as_str().unwrap().contains("docId"), "{answer}");
        // Projects follow the documents.
        let project = format!("web_{}", wire.replace('-', "_"));
        let mut manifest = nexus_contract::testing::manifest();
        manifest["id"] = json!(project);
        let arguments = json!({"manifest": manifest, "internalDocs": "# Notes"});
        let made = client.call("sync_project_assets", arguments, json!({})).await;
        assert_eq!(made["isError"], false, "{made}");
        let listed = client.ask("resources/list", json!({"cursor": "projects"})).await;
        let uri = format!("nexus://projects/{project}");
        let resources = listed["result"]["resources"].as_array().unwrap();
        assert!(resources.iter().any(|resource| resource["uri"] == uri), "{listed}");
        let read = client.ask("resources/read", json!({"uri": uri})).await;
        let read = text(&read["result"]["contents"][0]["text"]);
        let read: Value = serde_json::from_str(&read).unwrap();
        assert_eq!(
            (&read["manifest"]["id"], &read["internalDocs"]),
            (&json!(project), &json!("# Notes"))
        );
        assert_eq!(listed["result"]["nextCursor"], "meetings", "{listed}");
        meetings(&Client::new(&leader, wire), &client).await;
        let prompt = client.ask("prompts/get", json!({"name": "use-nexus"})).await;
        let said = &prompt["result"]["messages"][0]["content"]["text"];
        assert!(said.as_str().unwrap().contains("send_message"), "{prompt}");
    }
}

/// Starts a meeting on another node, and reads it as a resource without marking it read.
async fn meetings(other: &Client<'_>, client: &Client<'_>) {
    let topic = format!("plan of {}", client.wire);
    let made = other.call("start_meeting", json!({"topic": topic}), json!({})).await;
    let id = text(&made["structuredContent"]["meetingId"]);
    let say = json!({"message": "hello, ü", "meetingId": id});
    other.call("send_message", say, json!({})).await;
    let uri = format!("nexus://meetings/{id}");
    let listed = client.ask("resources/list", json!({"cursor": "meetings"})).await;
    let newest = &listed["result"]["resources"][0];
    assert_eq!((&newest["uri"], &newest["title"]), (&json!(uri), &json!(topic)));
    assert!(text(&newest["description"]).starts_with("active, started by "), "{newest}");
    let read = client.ask("resources/read", json!({"uri": uri})).await;
    let contents = &read["result"]["contents"][0];
    assert_eq!(contents["mimeType"], "application/json", "{read}");
    let read: Value = serde_json::from_str(&text(&contents["text"])).unwrap();
    assert_eq!((&read["mode"], &read["count"]), (&json!("history"), &json!(1)), "{read}");
    assert_eq!(read["messages"][0]["text"], "hello, ü", "{read}");
    let answer = client.ask("resources/read", json!({"uri": "nexus://meetings/none"})).await;
    let right = if client.is_stateless() { -32602 } else { -32002 };
    assert_eq!(answer["error"]["code"], right, "{answer}");
    let templates = client.ask("resources/templates/list", json!({})).await;
    let templates = templates["result"]["resourceTemplates"].as_array().unwrap().clone();
    let forms = templates.iter().map(|template| text(&template["uriTemplate"]));
    assert_eq!(
        forms.collect::<Vec<String>>(),
        [
            "nexus://documents/{docId}",
            "nexus://projects/{projectId}",
            "nexus://meetings/{meetingId}"
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_host_origin_token_and_method_are_rejected() {
    let node = Node::bootstrap("guarded").await;
    let client = Client::new(&node, PROTOCOLS[1]);
    let list = || client.request("tools/list", json!({}));
    for (request, code, status) in [
        (list().header(HOST, "evil.example"), "foreign_host", 421),
        (list().header(ORIGIN, "http://evil.example"), "foreign_origin", 403),
        (list().header(ORIGIN, "null"), "foreign_origin", 403),
    ] {
        let (found, body) = read(request).await;
        assert_eq!((found, body["code"].as_str()), (status, Some(code)), "{body}");
    }
    let http = node.http();
    let bare = http.client().post(format!("{}/mcp", http.url()));
    let response = bare.json(&json!({})).send().await.unwrap();
    assert_eq!(response.status(), 401);
    assert_eq!(response.headers()["www-authenticate"], "Bearer");
    for method in [reqwest::Method::GET, reqwest::Method::DELETE] {
        let request = http.client().request(method.clone(), format!("{}/mcp", http.url()));
        let request = request.bearer_auth(http.token()).header("content-type", "application/json");
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), 405, "{method}");
        assert_eq!(response.headers()["allow"], "POST", "{method}");
    }
    // By address and by the names that every node has.
    let port = http.url().rsplit(':').next().unwrap();
    for host in [format!("localhost:{port}"), format!("10.1.2.3:{port}")] {
        assert_eq!(read(list().header(HOST, host)).await.0, 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http_specific_errors_have_clear_messages() {
    let node = Node::bootstrap("strict").await;
    let client = Client::new(&node, PROTOCOLS[0]);
    let stateless = Client::new(&node, PROTOCOLS[1]);
    let unknown = r#"{"jsonrpc":"2.0","id":7,"method":"tools/nothing"}"#;
    for (request, status, words) in [
        (client.post(""), 400, "the body is empty"),
        (client.post(vec![b' '; 6 * 1024 * 1024 + 1]), 413, "message is over 6291456 bytes"),
        (client.post("[".repeat(10_000)), 400, "recursion limit"),
        (stateless.request("initialize", json!({})), 404, "method not found: initialize;"),
        (stateless.post(unknown), 404, "method not found: tools/nothing; this server has"),
        (
            with_header(client.request("ping", json!({})), "accept", "text/html"),
            406,
            "Not Acceptable",
        ),
        (
            with_header(client.request("ping", json!({})), "mcp-protocol-version", "1999-01-01"),
            400,
            "Unsupported MCP-Protocol-Version",
        ),
    ] {
        let (found, answer) = read(request).await;
        let said = answer["error"]["message"].as_str().unwrap_or_else(|| panic!("{answer}"));
        assert_eq!(found, status, "{said}");
        assert!(said.contains(words), "{said}");
    }
    assert!(node.http().history().await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn call_with_an_idempotency_key_has_one_effect() {
    let node = Node::bootstrap("once").await;
    for (wire, at) in PROTOCOLS.into_iter().zip([1, 3]) {
        let client = Client::new(&node, wire);
        let key = json!({"idempotencyKey": format!("key-{wire}")});
        assert_eq!(client.say("once", key.clone()).await, at);
        assert_eq!(client.say("once", key.clone()).await, at);
        // Without a key, a repeated call is a new call.
        assert_eq!(client.say("once", json!({})).await, at + 1);
        let other = client.call("send_message", json!({"message": "other"}), key).await;
        assert!(result_text(&other).starts_with("conflict: "), "{other}");
        for wrong in [json!(7), json!(""), json!("a\nb"), json!("x".repeat(300))] {
            let meta = json!({"idempotencyKey": wrong});
            let refused = client.call("send_message", json!({"message": "x"}), meta).await;
            let words = "Invalid arguments for send_message: _meta.idempotencyKey";
            assert!(result_text(&refused).starts_with(words), "{refused}");
        }
        let meta = json!({"instanceId": "a/b"});
        let refused = client.call("send_message", json!({"message": "x"}), meta).await;
        let words = "Invalid arguments for send_message: _meta.instanceId";
        assert!(result_text(&refused).starts_with(words), "{refused}");
        // Codex names its conversation and its call, on this wire too.
        let codex = json!({"sessionId": "s-1", "callId": format!("c-{wire}")});
        let result = client.call("peers", json!({}), codex).await;
        assert_eq!(result["structuredContent"]["self"]["id"], "codex:s-1", "{result}");
    }
    let history = node.http().history().await.unwrap();
    assert_eq!(history.len(), 4, "{history:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_choose_the_tools() {
    let settings = json!({"tools": "core", "rateLimit": 1, "rateBurst": 2});
    let node = Node::with_settings("short", &settings).await;
    for wire in PROTOCOLS {
        let client = Client { node: &node, wire, query: &format!("?instance=in-{wire}") };
        let list = client.ask("tools/list", json!({})).await;
        let tools = list["result"]["tools"].to_string();
        assert!(tools.contains("\"send_message\"") && !tools.contains("\"list_events\""));
        let answer = client.ask("tools/call", json!({"name": "list_events"})).await;
        let words = answer["error"]["message"].as_str().unwrap();
        assert!(words.contains("not in the set \"core\""), "{answer}");
        // The limits of calls hold here too, a bucket for each caller.
        let mut refused = None;
        for _ in 0..200 {
            let result = client.call("send_message", json!({"message": "x"}), json!({})).await;
            if result["isError"] == true {
                refused = Some(result);
                break;
            }
        }
        let refused = refused.expect("one of 200 calls is too many");
        assert_eq!(result_text(&refused), "Rate limit exceeded: retry after 1s");
    }
    let listed = node.http().call_as(&instance("script"), "list_events", json!({}), None).await;
    assert!(listed.is_ok(), "what a script calls by HTTP has every tool: {listed:?}");
}
