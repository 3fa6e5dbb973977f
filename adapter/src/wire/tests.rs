//! The reply to every kind of line, and that no line or reply is lost.

use std::time::Duration;

use super::*;
use tokio::io::AsyncReadExt as _;

const INVALID: i64 = -32600;
const UNKNOWN: i64 = -32601;
const PARAMS: i64 = -32602;
const PARSE: i64 = -32700;

fn replies(line: &[u8]) -> Vec<Value> {
    match jsonrpc::parse(line, ToolSet::All, false) {
        Parsed::Replies(replies) => replies,
        Parsed::Message(message) => panic!("passed on to rmcp: {message:?}"),
    }
}

#[test]
fn invalid_messages_get_an_error_under_their_id() {
    for (text, id, code, words) in [
        ("not json", json!(null), PARSE, "expected ident at line 1 column 2"),
        ("{\"jsonrpc\":\"2.0\",\"id\":1", json!(1), PARSE, "EOF while parsing"),
        ("7", json!(null), INVALID, "the message is 7; give a JSON object"),
        ("\"ping\"", json!(null), INVALID, "the message is a string"),
        ("{}", json!(null), INVALID, "jsonrpc is missing"),
        (r#"{"id":1,"method":"ping"}"#, json!(1), INVALID, "give \"2.0\""),
        (r#"{"jsonrpc":"1.0","id":"a","method":"ping"}"#, json!("a"), INVALID, "jsonrpc"),
        (r#"{"jsonrpc":2.0,"id":2,"method":"ping"}"#, json!(2), INVALID, "jsonrpc"),
        (r#"{"jsonrpc":"2.0","id":3}"#, json!(3), INVALID, "method is missing"),
        (r#"{"jsonrpc":"2.0","id":4,"method":5}"#, json!(4), INVALID, "method is 5"),
        (r#"{"jsonrpc":"2.0","id":null,"method":"ping"}"#, json!(null), INVALID, "id is null"),
        (r#"{"jsonrpc":"2.0","id":{},"method":"ping"}"#, json!(null), INVALID, "id is an object"),
        (r#"{"jsonrpc":"2.0","id":1.5,"method":"ping"}"#, json!(1.5), INVALID, "id is 1.5"),
        (r#"{"jsonrpc":"2.0","id":6,"method":"ping","result":{}}"#, json!(6), INVALID, "one of"),
        (r#"{"jsonrpc":"2.0","id":7,"method":"tools/nothing"}"#, json!(7), UNKNOWN, "this server"),
        (r#"{"jsonrpc":"2.0","id":8,"method":"a","params":[1]}"#, json!(8), UNKNOWN, "found: a;"),
        (
            r#"{"jsonrpc":"2.0","id":9,"method":"tools/call","params":{"name":"a","name":"b"}}"#,
            json!(9),
            INVALID,
            "the message has the key \"name\" twice at line 1 column 73: give each key once",
        ),
        (r#"{"id":{},"id":{},"method":"ping"}"#, json!(null), INVALID, "the key \"id\" twice"),
        (r#"{"id":1,"id":1,"method":}"#, json!(1), INVALID, "the key \"id\" twice"),
        (r#"{"id":1,"id":2,"method":}"#, json!(null), INVALID, "the key \"id\" twice"),
    ] {
        let found = replies(text.as_bytes());
        let [found] = found.as_slice() else { panic!("{text}: {found:?}") };
        assert_eq!((&found["id"], &found["error"]["code"]), (&id, &json!(code)), "{text}: {found}");
        assert_eq!(found["jsonrpc"], "2.0");
        let actual = found["error"]["message"].as_str().unwrap();
        assert!(actual.contains(words), "{text}: {actual}");
    }
}

/// Some clients put the id first, others last, and the fault can be anywhere between.
#[test]
fn id_is_recovered_from_any_malformed_message() {
    let start = r#""jsonrpc":"2.0","id":7"#;
    let end = r#""method":"tools/call","params":"#;
    let params = r#"{"name":"send_message","arguments":{"message":"he said \"id\"","n":[1]}}"#;
    let mut count = 0;
    for at in 0..=params.len() {
        let (before, after) = params.split_at(at);
        for noise in ["\"", "{", "}", "[", "]", ",", ":", "\\", "\t", "x", "\\ud83d", "\u{0}"] {
            let params = format!("{before}{noise}{after}");
            for text in [format!("{{{start},{end}{params}}}"), format!("{{{end}{params},{start}}}")]
            {
                match jsonrpc::parse(text.as_bytes(), ToolSet::All, false) {
                    Parsed::Message(_) => continue,
                    Parsed::Replies(replies) => {
                        let [reply] = replies.as_slice() else { panic!("{text}: {replies:?}") };
                        assert_eq!(reply["id"], 7, "{text}: {reply}");
                        count += 1;
                    }
                }
            }
        }
    }
    assert!(count > 900, "{count}");
    let latin_1 =
        b"{\"jsonrpc\":\"2.0\",\"method\":\"tools/call\",\"params\":{\"a\":\"f\xfcr\"},\"id\":7}";
    let found = replies(latin_1);
    assert_eq!(found[0]["id"], 7);
    let actual = found[0]["error"]["message"].as_str().unwrap();
    assert!(actual.contains("send it as UTF-8"), "{actual}");
    let deep = format!(r#"{{{end}{}{},"id":7}}"#, "[".repeat(200), "]".repeat(200));
    assert_eq!(replies(deep.as_bytes())[0]["id"], 7);
}

#[test]
fn lone_surrogate_in_arguments_is_replaced() {
    let arguments = r#""{\"message\":\"done \\ud83d\"}""#;
    let params = format!(r#"{{"name":"send_message","arguments":{arguments}}}"#);
    let text = format!(r#"{{"jsonrpc":"2.0","id":7,"method":"tools/call","params":{params}}}"#);
    let Parsed::Message(message) = jsonrpc::parse(text.as_bytes(), ToolSet::All, false) else {
        panic!("not passed on");
    };
    let message = serde_json::to_value(message).unwrap();
    assert_eq!(message["params"]["arguments"], json!({"message": "done \u{fffd}"}));
}

#[test]
fn a_message_with_too_many_values_gets_an_error() {
    let many = format!("[{}0]", "{},".repeat(nexus_contract::json::VALUES_MAX));
    let call = |head: &str| {
        format!(r#"{{"jsonrpc":"2.0",{head}"method":"tools/call","params":{{"a":{many}}}}}"#)
    };
    let too_many = "has over 32768 values at line 1";
    for (text, id, words) in [
        (call(r#""id":7,"#), json!(7), too_many),
        (call(r#""id":"seven","#), json!("seven"), too_many),
        (call(&format!(r#""id":{many},"#)), json!(null), too_many),
        (call(r#""id":1,"id":2,"#), json!(null), "the key \"id\" twice"),
        (many.clone(), json!(null), too_many),
        (call(r#""id":9,"x":1,"x":2,"#), json!(9), "the key \"x\" twice"),
    ] {
        let found = replies(text.as_bytes());
        let [found] = found.as_slice() else { panic!("{text:.80}: {found:?}") };
        assert_eq!((&found["id"], &found["error"]["code"]), (&id, &json!(INVALID)), "{found}");
        let actual = found["error"]["message"].as_str().unwrap();
        // Of several errors, the first one in the message is reported.
        assert!(actual.contains(words), "{actual}");
    }
    assert!(replies(call("").as_bytes()).is_empty(), "a notification");
}

#[test]
fn errors_name_the_invalid_parameter() {
    for (method, params, words) in [
        ("tools/call", json!({}), "params.name is missing; give a tool's name: one of peers,"),
        ("tools/call", json!(null), "params.name is missing"),
        ("tools/call", json!({"arguments": {}}), "params.name is missing"),
        ("tools/call", json!({"name": 7}), "params.name is 7"),
        ("tools/call", json!({"name": "peers", "arguments": [1]}), "params.arguments is an array"),
        ("tools/call", json!({"name": "peers", "_meta": 1}), "params._meta is 1; give an object"),
        ("tools/call", json!(["peers"]), "params is an array; give an object"),
        ("tools/list", json!({"cursor": 7}), "params.cursor is 7; give a string"),
        ("tools/list", json!("x"), "params is a string"),
        ("resources/list", json!({"cursor": 7}), "params.cursor is 7; give a string"),
        ("resources/read", json!({}), "params.uri is missing; give a resource's uri, such as"),
        ("prompts/get", json!({"name": 7}), "params.name is 7; give a prompt's name"),
        ("prompts/get", json!({"name": "x", "arguments": 1}), "params.arguments is 1"),
        ("initialize", json!({}), "params.protocolVersion is missing"),
        ("initialize", json!({"protocolVersion": "2025-11-25"}), "params.capabilities is missing"),
        (
            "initialize",
            json!({"protocolVersion": "2025-11-25", "capabilities": {}}),
            "params.clientInfo is missing",
        ),
        (
            "initialize",
            json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": {}}),
            "params.clientInfo.name is missing",
        ),
    ] {
        let line = json!({"jsonrpc": "2.0", "id": 9, "method": method, "params": params});
        let found = replies(line.to_string().as_bytes());
        let [found] = found.as_slice() else { panic!("{line}: {found:?}") };
        assert_eq!((&found["id"], &found["error"]["code"]), (&json!(9), &json!(PARAMS)), "{found}");
        let actual = found["error"]["message"].as_str().unwrap();
        let begin = format!("invalid params of {method}: ");
        assert!(actual.starts_with(&begin) && actual.contains(words), "{line}: {actual}");
    }
}

#[test]
fn each_request_of_a_batch_gets_an_error() {
    for (text, ids) in [
        ("[]", json!([null])),
        ("[1, 2]", json!([null])),
        (r#"[{"id":1,"method":"ping","method":"ping"}]"#, json!([1])),
        (r#"[{"jsonrpc":"2.0","method":"notifications/initialized"}]"#, json!([null])),
        (
            r#"[{"id":1,"method":"ping"},{"method":"a"},{"id":"b","method":"ping"},{"id":3}]"#,
            json!([1, "b"]),
        ),
    ] {
        let found = replies(text.as_bytes());
        let found_ids: Vec<&Value> = found.iter().map(|reply| &reply["id"]).collect();
        assert_eq!(json!(found_ids), ids, "{text}");
        assert!(found.iter().all(|reply| reply["error"]["code"] == INVALID), "{found:?}");
    }
    let many: Vec<Value> = (0..1_000).map(|id| json!({"id": id, "method": "ping"})).collect();
    assert_eq!(replies(json!(many).to_string().as_bytes()).len(), 1_000);
}

#[test]
fn notifications_responses_and_empty_lines_get_no_reply() {
    for text in [
        "",
        "  \t\r",
        r#"{"jsonrpc":"2.0","id":1,"result":7}"#,
        r#"{"id":1,"error":"what?"}"#,
        r#"{"jsonrpc":"2.0","id":null,"error":{"code":-32700,"message":"parse error"}}"#,
        r#"{"jsonrpc":"2.0","method":"notifications/cancelled","params":5}"#,
        r#"{"jsonrpc":"2.0","method":"tools/call","params":{}}"#,
        r#"{"jsonrpc":"2.0","method":"$/setTrace","params":["x"]}"#,
        r#"{"jsonrpc":"2.0","method":"notifications/cancelled","method":"ping"}"#,
        r#"{"jsonrpc":"2.0","id":1,"result":7,"result":8}"#,
    ] {
        match jsonrpc::parse(text.as_bytes(), ToolSet::All, false) {
            Parsed::Replies(replies) => assert_eq!(replies, Vec::<Value>::new(), "{text}"),
            Parsed::Message(message) => {
                assert!(!matches!(*message, JsonRpcMessage::Request(_)), "{text}: {message:?}");
            }
        }
    }
}

#[test]
fn valid_messages_are_passed_on() {
    for text in [
        r#"{"jsonrpc":"2.0","id":1,"method":"ping"}"#,
        r#"{"jsonrpc":"2.0","id":1.0,"method":"tools/list","params":null}"#,
        "\u{feff}{\"jsonrpc\":\"2.0\",\"id\":\"a\",\"method\":\"tools/list\",\"params\":{}}\r",
        r#"{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"x","more":1}}"#,
        r#"{"jsonrpc":"2.0","id":1,"method":"resources/read","params":{"uri":"x"}}"#,
        r#"{"jsonrpc":"2.0","method":"notifications/initialized"}"#,
    ] {
        let parsed = jsonrpc::parse(text.as_bytes(), ToolSet::All, false);
        assert!(matches!(parsed, Parsed::Message(_)), "{text}");
    }
}

/// Sends bytes through the transport until the input ends. Returns what was written to the client
/// and which messages reached rmcp.
async fn run(input: &[u8]) -> (Vec<Value>, Vec<ClientJsonRpcMessage>) {
    let (mut near, far) = tokio::io::duplex(64 * 1024);
    let (mut transport, writer) = open(input, far, ToolSet::All);
    let mut reached = Vec::new();
    let read = async {
        while let Some(message) = transport.receive().await {
            reached.push(message);
        }
        transport.close().await.unwrap();
    };
    let mut text = String::new();
    let all = async {
        let (_, written, _) = tokio::join!(read, writer.run(), near.read_to_string(&mut text));
        written.unwrap();
    };
    tokio::time::timeout(Duration::from_secs(60), all).await.unwrap();
    (text.lines().map(|line| serde_json::from_str(line).unwrap()).collect(), reached)
}

#[tokio::test]
async fn a_line_that_is_too_long_is_refused_and_the_next_one_is_read() {
    let long = "x".repeat(LINE_BYTES_MAX);
    for (line, id) in [
        (format!("{long}x"), json!(null)),
        (format!(r#"{{"id":7,"method":"a","params":"{long}"}}"#), json!(7)),
        (format!(r#"{{"method":"a","params":"{long}","jsonrpc":"2.0","id":"b"}}"#), json!("b")),
    ] {
        let input = format!("{line}\n{{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}}\n");
        let (actual, reached) = run(input.as_bytes()).await;
        let [actual] = actual.as_slice() else { panic!("{actual:?}") };
        assert_eq!((&actual["id"], &actual["error"]["code"]), (&id, &json!(INVALID)));
        assert!(
            actual["error"]["message"].as_str().unwrap().contains("line is over 8388608 bytes")
        );
        assert_eq!(reached.len(), 1);
    }
    // A line of exactly the limit is still read.
    let (actual, _) = run(&vec![b'x'; LINE_BYTES_MAX]).await;
    assert_eq!(actual[0]["error"]["code"], PARSE);
}

#[tokio::test]
async fn the_last_line_needs_no_newline_and_every_reply_is_written() {
    let mut input = b"{\"jsonrpc\":\"2.0\",\"method\":\"notifications/initialized\"}\n".to_vec();
    for _ in 0..1_000 {
        input.extend_from_slice(b"noise\n");
    }
    input.extend_from_slice(b"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"ping\"}");
    let (actual, reached) = run(&input).await;
    assert_eq!(actual.len(), 1_000);
    // The notification came before the handshake, and rmcp would end the session over it.
    let [JsonRpcMessage::Request(_)] = reached.as_slice() else { panic!("{reached:?}") };
}

#[tokio::test]
async fn a_request_before_the_handshake_is_told_what_to_send_first() {
    let (actual, reached) =
        run(b"{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"tools/list\"}\n").await;
    assert!(reached.is_empty(), "{reached:?}");
    assert_eq!((&actual[0]["id"], &actual[0]["error"]["code"]), (&json!(1), &json!(PARAMS)));
    let text = actual[0]["error"]["message"].as_str().unwrap();
    assert!(text.contains("tools/list came before") && text.contains("initialize"), "{text}");
}
