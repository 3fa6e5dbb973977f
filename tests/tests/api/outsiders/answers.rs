//! Makes one request or runs one command, and judges whether that call has tested anything.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use nexus_tests::call::Http;
use nexus_tests::command::Running;
use nexus_tests::process::TIMEOUT;
use reqwest::RequestBuilder;
use serde_json::json;
use tokio::time::{Instant, timeout, timeout_at};
use tungstenite::Message;

use super::table::Mode;

/// The time for which the test listens to a call that may never end.
const LISTEN_TIME: Duration = Duration::from_secs(1);
/// The most that it reads of such a call.
const LISTEN_BYTES: usize = 1 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The exit code for an invalid command line.
const USAGE_ERROR: i32 = 2;

pub(super) struct Answer {
    /// All that the caller has received.
    pub(super) output: Vec<u8>,
    /// The reason why the call has tested nothing.
    pub(super) fault: Option<String>,
}

/// Sends a request, and returns the headers and the body of the response.
pub(super) async fn request(request: RequestBuilder, mode: Mode) -> Answer {
    let limit = if mode == Mode::Wait { LISTEN_TIME } else { TIMEOUT };
    let mut response = match timeout(limit, request.send()).await {
        Ok(Ok(response)) => response,
        failure => {
            let fault = (mode == Mode::Plain).then(|| format!("no response: {failure:?}"));
            return Answer { output: Vec::new(), fault };
        }
    };

    let headers = format!("{:?}", response.headers());
    let is_endless = mode == Mode::Wait || headers.contains("text/event-stream");
    let deadline = Instant::now() + if is_endless { LISTEN_TIME } else { TIMEOUT };
    let mut output = Vec::new();
    while let Ok(Ok(Some(chunk))) = timeout_at(deadline, response.chunk()).await {
        output.extend_from_slice(&chunk);
        if is_endless && output.len() > LISTEN_BYTES {
            break;
        }
    }

    let status = response.status().as_u16();
    let is_rejected = [400, 405, 413, 414, 415, 422, 429].contains(&status);
    let fault = is_rejected.then(|| format!("{status} {:.300}", String::from_utf8_lossy(&output)));
    output.extend(headers.into_bytes());
    Answer { output, fault }
}

/// Opens a node's web socket, and returns its first messages.
pub(super) fn websocket(http: &Http) -> Answer {
    let address = http.url().trim_start_matches("http://");
    let stream = TcpStream::connect(address).unwrap();
    let (mut socket, _) = tungstenite::client(format!("ws://{address}/ws"), stream).unwrap();
    socket.get_ref().set_read_timeout(Some(LISTEN_TIME)).unwrap();
    let hello = json!({"kind": "auth", "token": http.token()});
    socket.send(Message::text(hello.to_string())).unwrap();

    let mut output = Vec::new();
    let deadline = Instant::now() + LISTEN_TIME;
    while Instant::now() < deadline
        && let Ok(message) = socket.read()
    {
        output.extend_from_slice(&message.into_data());
    }
    Answer { output, fault: None }
}

/// Runs a command, and returns both of its output streams.
pub(super) async fn command(command: Command, input: &str, mode: Mode) -> Answer {
    let mut running = Running::with_stdin(command, format!("{input}\n").as_bytes());
    let deadline = Instant::now() + if mode == Mode::Wait { LISTEN_TIME } else { TIMEOUT };
    while running.is_running() && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    if running.is_running() {
        let fault = (mode != Mode::Wait).then(|| "it does not end".to_owned());
        return Answer { output: (running.stdout() + &running.stderr()).into_bytes(), fault };
    }

    let ended = running.wait(TIMEOUT).await;
    let codes = ["(invalid_arguments)", "(bad_request)", "(unknown_tool)", "(node_unreachable)"];
    let is_rejected =
        ended.code() == USAGE_ERROR || codes.iter().any(|code| ended.stderr.contains(code));
    let fault = is_rejected.then(|| format!("{:.300}", ended.stderr));
    Answer { output: (ended.stdout + &ended.stderr).into_bytes(), fault }
}
