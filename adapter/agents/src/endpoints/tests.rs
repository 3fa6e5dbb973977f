//! Tests of the relay and the API translation, against a mock endpoint.

use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::relay::Relay;
use super::*;

fn endpoint_request(url: &str) -> EndpointRequest {
    let name = "Own".to_owned();
    let url = url.to_owned();
    let model = "m".to_owned();
    let key = Some(Key("sesame".to_owned()));
    EndpointRequest { name, url, model, key, patience_seconds: Some(2), ..Default::default() }
}

/// Returns the response that Codex gets from an endpoint that sends `first`, and then repeats
/// `again` forever.
async fn relayed(first: &str, again: Option<&str>, token: Option<&str>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1", listener.local_addr().unwrap());
    let endpoint = Endpoint::checked(endpoint_request(&url)).unwrap();
    let relay = Relay::open(&endpoint).await.unwrap();
    let model = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut asked = Vec::new();
        while !asked.ends_with(b"\"model\":") {
            asked.push(stream.read_u8().await.unwrap());
        }
        assert_eq!(&stream.read_u16().await.unwrap().to_be_bytes(), b"\"m");
        stream.write_all(first.as_bytes()).await.unwrap();
        let mut pace = tokio::time::interval(Duration::from_millis(100));
        while let Some(again) = again
            && stream.write_all(again.as_bytes()).await.is_ok()
        {
            pace.tick().await;
        }
        stream.shutdown().await.ok();
        std::future::pending().await
    };
    let codex = async {
        let mut stream = TcpStream::connect(("127.0.0.1", relay.port)).await.unwrap();
        let token = token.unwrap_or(relay.token());
        let mut answer = String::new();
        let head = format!("POST /responses HTTP/1.1\r\nauthorization: Bearer {token}\r\n");
        stream.write_all(format!("{head}content-length: 2\r\n\r\n{{}}").as_bytes()).await.unwrap();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    tokio::select! { answer = relay.during(codex) => answer, never = model => never }
}

#[tokio::test]
async fn relay_ends_every_failed_response_with_the_cause() {
    let ok = |body: &str| format!("HTTP/1.1 200 OK\r\n\r\n{body}");
    let word = "data: {\"choices\": [{\"delta\": {\"content\": \"a\"}}]}\n\n";
    let refused = "HTTP/1.1 401 No\r\n\r\n{\"error\": {\"message\": \"not sesame\"}}";
    let cases = [
        (String::new(), None, "cannot be reached"),
        (String::new(), Some(""), "sent nothing for 2 s"),
        (ok(word), Some(": alive\n\n"), "sent nothing for 2 s"),
        (ok(""), Some(word), "timed out: its response was incomplete"),
        (ok(word), None, "ended its response early"),
        (ok("<html>log in"), None, "returned an invalid response: <html>log in"),
        (ok("data: {\"error\": \"full\"}\n\n"), None, "returned an error: full"),
        (refused.to_owned(), None, "returned status 401 (check the API key): not [key]"),
    ];
    let all = cases.iter().map(|(first, again, _)| relayed(first, *again, None));
    for (answer, (_, _, cause)) in futures::future::join_all(all).await.iter().zip(&cases) {
        assert!(answer.contains(&format!("the API of own {cause}")), "{cause}: {answer}");
    }
    assert!(relayed("", None, Some("another")).await.starts_with("HTTP/1.1 400"));
}

#[tokio::test]
async fn relay_closes_the_model_connection_when_codex_disconnects() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/v1", listener.local_addr().unwrap());
    let request = EndpointRequest { patience_seconds: None, ..endpoint_request(&url) };
    let relay = Relay::open(&Endpoint::checked(request).unwrap()).await.unwrap();
    let interrupt = async {
        let mut codex = TcpStream::connect(("127.0.0.1", relay.port)).await.unwrap();
        let head = format!("POST /responses HTTP/1.1\r\nauthorization: Bearer {}", relay.token());
        codex
            .write_all(format!("{head}\r\ncontent-length: 2\r\n\r\n{{}}").as_bytes())
            .await
            .unwrap();
        let (mut model, _) = listener.accept().await.unwrap();
        let mut received = vec![model.read_u8().await.unwrap()];
        drop(codex);
        model.read_to_end(&mut received).await.unwrap();
        String::from_utf8(received).unwrap()
    };
    let received = tokio::time::timeout(Duration::from_secs(60), relay.during(interrupt)).await;
    assert!(received.unwrap().contains("authorization: Bearer sesame\r\n"));
}

#[test]
fn invalid_endpoints_are_refused() {
    let good = || endpoint_request("https://example.org/v1/chat/completions/");
    let endpoint = Endpoint::checked(good()).unwrap();
    assert_eq!(endpoint.view.url, "https://example.org/v1");
    assert!(!format!("{endpoint:?}").contains("sesame"));
    let names =
        ["", "Codex", "a.b", "-a"].map(|name| EndpointRequest { name: name.into(), ..good() });
    let urls = ["file:///a", "http://", "http://a b", "http://a:b@c", "http://a?key=b"]
        .map(endpoint_request);
    let keys = ["", "a\nb"].map(|key| EndpointRequest { key: Some(Key(key.into())), ..good() });
    for wrong in names.into_iter().chain(urls).chain(keys) {
        assert!(Endpoint::checked(wrong.clone()).is_err(), "{wrong:?}");
    }
}

#[test]
fn streamed_tool_calls_round_trip() {
    let mut asked = json!({"instructions": "a", "tools": [
        {"type": "namespace", "name": "mcp", "tools": [{"type": "function", "name": "peers"}]},
        {"type": "custom", "name": "patch"}, {"type": "web_search"},
    ]});
    let part = |index: u8, id: &str, name: &str, arguments: &str| {
        let call =
            json!({"index": index, "id": id, "function": {"name": name, "arguments": arguments}});
        json!({"choices": [{"delta": {"tool_calls": [call]}}]})
    };
    let chunks = [
        json!({"choices": [{"delta": {"reasoning_content": "hm"}, "finish_reason": "tool_calls"}]}),
        part(0, "c0", "patch", "{\"input\":"),
        part(1, "c1", "mcp__peers", ""),
        part(0, "", "", "\"+a\"}"),
    ];
    let events = |chunks: &[Value]| {
        let mut reply = chat::Reply::to(&asked);
        chunks.iter().for_each(|chunk| drop(reply.push_chunk(chunk).unwrap()));
        reply.end()
    };
    assert!(matches!(events(&chunks[..3]), Err(CallError::InvalidResponse(_))));
    let events = events(&chunks).unwrap();
    assert_eq!(events[1]["item"]["input"], "+a");
    assert_eq!(events[2]["item"]["namespace"], "mcp");
    assert_eq!(events[3]["response"]["usage"], Value::Null);
    asked["input"] = json!([
        {"role": "developer", "content": "b"},
        events[0]["item"], events[1]["item"], events[2]["item"],
        {"role": "developer", "content": [{"text": "news"}]},
        {"type": "custom_tool_call_output", "call_id": "c0", "output": "done"},
    ]);
    let request = chat::request(&asked);
    let call = |id, name, with| {
        let function = json!({"name": name, "arguments": with});
        json!({"type": "function", "id": id, "function": function})
    };
    let calls = [call("c0", "patch", "{\"input\":\"+a\"}"), call("c1", "mcp__peers", "{}")];
    let messages = json!([
        {"role": "system", "content": "a\n\nb"},
        {"role": "assistant", "content": "", "reasoning_content": "hm", "tool_calls": calls},
        {"role": "tool", "content": "done", "tool_call_id": "c0"},
        {"role": "user", "content": "news"},
    ]);
    assert_eq!(request["messages"], messages);
    assert_eq!(request["tools"].as_array().unwrap().len(), 2);
}

/// Returns the finished items for a stream of deltas.
fn items(deltas: &[Value]) -> Vec<Value> {
    let asked = json!({});
    let mut reply = chat::Reply::to(&asked);
    let chunks = deltas.iter().map(|delta| json!({"choices": [{"delta": delta}]}));
    let chunks = chunks.chain([json!({"choices": [{"finish_reason": "stop"}]})]);
    let mut events: Vec<Value> =
        chunks.flat_map(|chunk| reply.push_chunk(&chunk).unwrap()).collect();
    events.extend(reply.end().unwrap());
    let done = events.iter().filter(|event| event["type"] == "response.output_item.done");
    done.map(|event| event["item"].clone()).collect()
}

#[test]
fn reasoning_is_kept_out_of_the_answer_in_every_form() {
    for deltas in [
        [json!({"content": "<thi"}), json!({"content": "nk>hm</think>\n\nok"})],
        [json!({"reasoning": "hm"}), json!({"content": [{"type": "text", "text": "ok"}]})],
        [json!({"reasoning": "hm", "reasoning_content": "hm"}), json!({"content": "ok"})],
    ] {
        let found = items(&deltas);
        let shown: Value =
            found.iter().map(|it| json!([it["type"], it["content"][0]["text"]])).collect();
        assert_eq!(shown, json!([["reasoning", "hm"], ["message", "ok"]]), "{deltas:?}");
    }
}

#[test]
fn tool_arguments_may_be_an_object() {
    let part = |arguments: Value| {
        let function = json!({"name": "run", "arguments": arguments});
        json!({"tool_calls": [{"index": 0, "function": function}]})
    };
    for last in [json!({"cmd": "ls"}), json!(r#"{"cmd":"ls"}"#)] {
        let found = items(&[part(json!({})), part(last)]);
        assert_eq!(found[0]["arguments"], r#"{"cmd":"ls"}"#);
    }
}
