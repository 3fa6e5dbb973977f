//! A blocking connection to Codex's shared server, for hooks, which have no async runtime.
//!
//! The requests and their parsing are those of the driver.

use std::path::Path;
use std::time::Duration;

use nexus_rt::platform::UnixStream;
use tungstenite::Message;

use crate::codex::driver::server::{Call, SOCKET};
use crate::driver::{Event, Protocol as _, parse_line};

/// Timeout for each read and write.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Number of messages after which a call gives up. The server broadcasts all activity.
const MESSAGES_MAX: usize = 400;

/// Starts a turn; returns false without a server, or if the server does not have the thread open.
pub(super) fn start_turn(home: &Path, session: &str, text: &str) -> bool {
    run(home, Call::start_turn(session, text)).is_some()
}

/// Returns true if the server has a thread open.
pub(super) fn has_open(home: &Path, session: &str) -> bool {
    let is_it = |event: &Event| matches!(event, Event::Session { id, .. } if id == session);
    run(home, Call::list_open()).is_some_and(|events| events.iter().any(is_it))
}

/// Runs a call to its end and returns its events; `None` if it fails.
fn run(home: &Path, mut call: Call) -> Option<Vec<Event>> {
    // The path is a link, because a socket's own path must be short.
    let path = home.join(SOCKET);
    let stream = UnixStream::connect(path.canonicalize().unwrap_or(path)).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.set_write_timeout(Some(TIMEOUT)).ok()?;
    let (mut socket, _response) = tungstenite::client("ws://localhost/", stream).ok()?;
    socket.send(Message::text(call.start()?)).ok()?;
    let mut events = Vec::new();
    for _ in 0..MESSAGES_MAX {
        let Some(line) = socket.read().ok()?.to_text().ok().and_then(parse_line) else { continue };
        for event in call.on_line(&line) {
            if let Event::Send(line) = event {
                socket.send(Message::text(line)).ok()?;
            } else if let Event::Finished(result) = event {
                return result.ok().map(|_| events);
            } else {
                events.push(event);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use serde_json::{Value, json};

    use super::*;

    /// Serves one connection like a server with one thread. Returns the text of the started turn,
    /// or nothing after a list request.
    fn serve(listener: &UnixListener) -> String {
        let (stream, _) = listener.accept().unwrap();
        let mut socket = tungstenite::accept(stream).unwrap();
        loop {
            let asked: Value =
                serde_json::from_str(socket.read().unwrap().to_text().unwrap()).unwrap();
            let Some(id) = asked.get("id") else { continue };
            let mut say = |message: Value| socket.send(Message::text(message.to_string())).unwrap();
            say(json!({"method": "something/changed", "params": {}}));
            say(json!({"id": id, "method": "item/requestApproval", "params": {}}));
            let is_known =
                asked["method"] == "initialize" || asked["params"]["threadId"] == "known";
            if asked["method"] == "thread/loaded/list" {
                say(json!({"id": id, "result": {"data": ["known"]}}));
                return String::new();
            }
            if is_known {
                say(json!({"id": id, "result": {"turn": {}}}));
            } else {
                say(json!({"id": id, "error": {"code": -32600, "message": "thread not found"}}));
            }
            if asked["method"] == "turn/start" {
                return asked["params"]["input"][0]["text"].as_str().unwrap().to_owned();
            }
        }
    }

    #[test]
    fn a_turn_starts_only_in_a_thread_that_the_server_has_open() {
        let codex = tempfile::tempdir().unwrap();
        assert!(!start_turn(codex.path(), "known", "hello"), "there is no server");
        assert!(!has_open(codex.path(), "known"), "there is no server");
        let path = codex.path().join(SOCKET);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let listener = UnixListener::bind(&path).unwrap();
        for (session, begins) in [("known", true), ("other", false)] {
            let heard = std::thread::scope(|scope| {
                let server = scope.spawn(|| serve(&listener));
                assert_eq!(start_turn(codex.path(), session, "hello"), begins, "{session}");
                server.join().unwrap()
            });
            assert_eq!(heard, "hello");
            std::thread::scope(|scope| {
                scope.spawn(|| serve(&listener));
                assert_eq!(has_open(codex.path(), session), begins, "{session}");
            });
        }
    }
}
