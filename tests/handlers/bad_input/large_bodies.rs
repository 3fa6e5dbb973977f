//! A client that is still sending a large body gets the error response, not a broken connection.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use nexus_tests::call::Http;
use serde_json::Value;

use super::CheckedNode;

/// More than the buffers of two sockets hold, so that a node that does not read stops the writer.
const LONG: usize = 20 << 20;
/// More than a node drains in order to deliver an error.
const ENDLESS: usize = 256 << 20;

/// A request with a long body: name, first line, whether it has the token, and how it is answered.
const CASES: [(&str, &str, bool, u16, &str); 5] = [
    ("a call that is too long", "POST /api/tools/call", true, 413, "too_large"),
    ("without the token", "POST /api/tools/call", false, 401, "unauthorized"),
    ("to a path that is not served", "POST /api/nothing", true, 404, "not_found"),
    ("by a method that is not taken", "PUT /api/invites", true, 405, "method_not_allowed"),
    (
        "a file of an instance that is none",
        "PUT /api/projects/p/assets/a?instanceId=a:b",
        true,
        400,
        "invalid_arguments",
    ),
];

fn connect(http: &Http) -> TcpStream {
    let stream = TcpStream::connect(http.url().strip_prefix("http://").unwrap()).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream.set_write_timeout(Some(Duration::from_secs(30))).unwrap();
    stream
}

fn head(http: &Http, line: &str, has_token: bool, length: usize) -> String {
    let host = http.url().strip_prefix("http://").unwrap().to_owned();
    let token = if has_token { http.token() } else { String::new() };
    let authorization =
        if has_token { format!("authorization: Bearer {token}\r\n") } else { String::new() };
    format!(
        "{line} HTTP/1.1\r\nhost: {host}\r\n{authorization}content-type: application/json\r\n\
         content-length: {length}\r\n\r\n"
    )
}

/// Writes bytes without reading anything.
fn write(stream: &mut TcpStream, bytes: usize) -> std::io::Result<()> {
    let chunk = vec![b' '; 64 << 10];
    for _ in 0..bytes / chunk.len() {
        stream.write_all(&chunk)?;
    }
    Ok(())
}

/// Reads one answer: its status, and its body.
fn answer(stream: &TcpStream) -> (u16, Value) {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    let mut status = None;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        if status.is_none() {
            status = Some(line.split(' ').nth(1).unwrap().parse().unwrap());
        }
        if let Some(bytes) = line.to_ascii_lowercase().strip_prefix("content-length: ") {
            length = bytes.trim().parse().unwrap();
        }
        if line.trim().is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    (status.unwrap(), serde_json::from_slice(&body).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn client_still_sending_its_body_gets_the_error() {
    let mut intact = CheckedNode::new().await;
    let http = intact.node.http();
    for (name, line, has_token, status, code) in CASES {
        let mut stream = connect(http);
        stream.write_all(head(http, line, has_token, LONG).as_bytes()).unwrap();
        write(&mut stream, LONG).unwrap_or_else(|error| panic!("{name}: {error}"));
        let (said, body) = answer(&stream);
        assert_eq!((said, body["code"].as_str()), (status, Some(code)), "{name}: {body}");
        // The connection is still usable.
        stream.write_all(head(http, "GET /api/cluster", true, 0).as_bytes()).unwrap();
        assert_eq!(answer(&stream).0, 200, "{name}");
    }
    intact.check("long bodies").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endless_body_is_not_read_to_the_end() {
    let mut intact = CheckedNode::new().await;
    let http = intact.node.http();
    let mut stream = connect(http);
    stream.write_all(head(http, CASES[0].1, true, ENDLESS).as_bytes()).unwrap();
    let taken = write(&mut stream, ENDLESS);
    assert!(taken.is_err(), "the node read all {ENDLESS} bytes of a call");
    // With `Expect: 100-continue`, the error comes without the body being requested.
    let mut stream = connect(http);
    let head = head(http, CASES[1].1, false, LONG);
    let head = head.replace("content-type", "expect: 100-continue\r\ncontent-type");
    stream.write_all(head.as_bytes()).unwrap();
    assert_eq!(answer(&stream).0, 401);
    intact.check("endless bodies").await;
}
