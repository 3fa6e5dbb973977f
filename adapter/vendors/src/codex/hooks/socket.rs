//! The server that all terminals of Codex on this machine share, if the user runs one. It speaks
//! JSON-RPC in `WebSocket` frames on a Unix socket, and opens a turn at once.

use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tungstenite::{Message, WebSocket};

/// The socket in Codex's folder.
const SOCKET: &str = "app-server-control/app-server-control.sock";
/// How long the server may take for an answer.
const LIMIT: Duration = Duration::from_secs(10);
/// How many other messages may come before an answer.
const OTHERS_MAX: usize = 200;

/// A connection to the server.
struct Server {
    socket: WebSocket<UnixStream>,
    last: u64,
}

/// Opens a turn in a conversation. Returns whether it began: not without a server, and not if the
/// conversation is open in a terminal that does not use it.
pub(super) fn start_turn(codex: &Path, session: &str, text: &str) -> bool {
    let Some(mut server) = Server::connect(&codex.join(SOCKET)) else { return false };
    let params = json!({"threadId": session, "input": [{"type": "text", "text": text}]});
    server.call("turn/start", &params).is_some()
}

/// Returns whether the server runs a conversation.
pub(super) fn runs(codex: &Path, session: &str) -> bool {
    let Some(mut server) = Server::connect(&codex.join(SOCKET)) else { return false };
    let loaded = server.call("thread/loaded/list", &json!({})).unwrap_or_default();
    let mut ids = loaded.get("data").and_then(Value::as_array).into_iter().flatten();
    ids.any(|id| id == session)
}

impl Server {
    fn connect(path: &Path) -> Option<Self> {
        let stream = UnixStream::connect(path).ok()?;
        stream.set_read_timeout(Some(LIMIT)).ok()?;
        stream.set_write_timeout(Some(LIMIT)).ok()?;
        let (socket, _response) = tungstenite::client("ws://localhost/", stream).ok()?;
        let mut server = Self { socket, last: 0 };
        let version = env!("CARGO_PKG_VERSION");
        let own = json!({"name": "nexus", "title": "nexus", "version": version});
        server.call("initialize", &json!({"clientInfo": own}))?;
        server.send(&json!({"method": "initialized"}))?;
        Some(server)
    }

    fn send(&mut self, message: &Value) -> Option<()> {
        self.socket.send(Message::text(message.to_string())).ok()
    }

    /// Calls a method; `None` if the server refuses it, or does not answer.
    fn call(&mut self, method: &str, params: &Value) -> Option<Value> {
        self.last = self.last.saturating_add(1);
        let id = self.last;
        self.send(&json!({"id": id, "method": method, "params": params}))?;
        for _ in 0..OTHERS_MAX {
            let Message::Text(text) = self.socket.read().ok()? else { continue };
            let mut answer: Value = serde_json::from_str(&text).ok()?;
            // The server tells everybody what happens, and asks for approvals under ids of its own.
            if answer.get("id") == Some(&json!(id)) && answer.get("method").is_none() {
                return answer.get_mut("result").map(Value::take);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Answers like the server, which knows one conversation; returns the text of the turn, or
    /// nothing after it has listed that conversation.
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
    fn a_turn_begins_where_the_server_knows_the_conversation() {
        let codex = tempfile::tempdir().unwrap();
        assert!(!start_turn(codex.path(), "known", "hello"), "there is no server");
        assert!(!runs(codex.path(), "known"), "there is no server");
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
                assert_eq!(runs(codex.path(), session), begins, "{session}");
            });
        }
    }
}
