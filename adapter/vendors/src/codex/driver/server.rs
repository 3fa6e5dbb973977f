//! Requests to the server that Codex's terminals share, other than running a turn.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::approvals::{self, Approvals};
use crate::driver::events::text_at;
use crate::driver::{ApprovalRequest, Decision, Event, Protocol, ServerRequest, SharedServer};

/// The socket of `codex app-server daemon`, relative to the Codex home.
pub(in crate::codex) const SOCKET: &str = "app-server-control/app-server-control.sock";
/// The ids of the first two requests. Requests about threads use the following ids.
const INITIALIZE_ID: u64 = 1;
const CALL_ID: u64 = 2;

/// `codex app-server daemon`.
pub(super) struct Daemon;

impl SharedServer for Daemon {
    fn socket(&self, home: &Path) -> Option<PathBuf> {
        Some(home.join(SOCKET)).filter(|socket| socket.exists())
    }

    fn request(&self, request: ServerRequest<'_>) -> Box<dyn Protocol> {
        let on_thread = |method, thread| Call { method, params: json!({"threadId": thread}) };
        Box::new(match request {
            ServerRequest::EndCommands(id) => on_thread("thread/backgroundTerminals/clean", id),
            ServerRequest::Archive(id) => on_thread("thread/archive", id),
            ServerRequest::Unarchive(id) => on_thread("thread/unarchive", id),
            ServerRequest::ListOpen => Call::list_open(),
            ServerRequest::Interrupt(id) => {
                // An empty turn id means the current turn.
                Call { method: "turn/interrupt", params: json!({"threadId": id, "turnId": ""}) }
            }
            ServerRequest::WatchApprovals => return Box::new(ApprovalWatcher::default()),
        })
    }
}

/// Returns the `initialize` request.
pub(crate) fn initialize() -> String {
    let version = env!("CARGO_PKG_VERSION");
    let us = json!({
        "clientInfo": {"name": "nexus", "title": "nexus", "version": version},
        // Required for killing the commands of a thread.
        "capabilities": {"experimentalApi": true},
    });
    json!({"id": INITIALIZE_ID, "method": "initialize", "params": us}).to_string()
}

/// Returns the lines that complete the handshake and send a request.
fn call(method: &str, params: &Value) -> Vec<Event> {
    let hello = json!({"method": "initialized"});
    let call = json!({"id": CALL_ID, "method": method, "params": params});
    [hello, call].map(|line| Event::Send(line.to_string())).into()
}

/// A single request. Threads in its response are reported as sessions.
#[derive(Debug)]
pub(in crate::codex) struct Call {
    method: &'static str,
    params: Value,
}

impl Call {
    /// Lists the threads that the server has open.
    pub(in crate::codex) fn list_open() -> Self {
        Self { method: "thread/loaded/list", params: json!({}) }
    }

    /// Starts a turn in an open thread, without waiting for its end.
    pub(in crate::codex) fn start_turn(thread: &str, text: &str) -> Self {
        let input = json!([{"type": "text", "text": text}]);
        Self { method: "turn/start", params: json!({"threadId": thread, "input": input}) }
    }
}

impl Protocol for Call {
    fn start(&mut self) -> Option<String> {
        Some(initialize())
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        // The server's own requests have ids too, but also a method.
        let is_response = line.get("method").is_none();
        let id = if is_response { line.get("id").and_then(Value::as_u64) } else { None };
        match id {
            Some(INITIALIZE_ID) => call(self.method, &self.params),
            Some(CALL_ID) => {
                let open =
                    threads(line).map(|id| Event::Session { id: id.to_owned(), model: None });
                let over = match line.get("error") {
                    Some(error) => Err(text_at(error, "/message").to_owned()),
                    None => Ok(String::new()),
                };
                open.chain([Event::Finished(over)]).collect()
            }
            _ => Vec::new(),
        }
    }
}

fn threads(line: &Value) -> impl Iterator<Item = &str> {
    let threads = line.pointer("/result/data").and_then(Value::as_array);
    threads.into_iter().flatten().filter_map(Value::as_str)
}

/// Reports the approval requests of all terminals. The server broadcasts which threads wait, but
/// sends the requests only to subscribers, so a thread is subscribed to while it waits.
#[derive(Debug, Default)]
struct ApprovalWatcher {
    last_request: u64,
    /// The waiting threads, each with the id of its subscription request and its folder.
    followed: BTreeMap<String, (u64, PathBuf)>,
    approvals: Approvals,
}

impl ApprovalWatcher {
    fn request(&mut self, method: &str, params: &Value) -> Event {
        self.last_request = self.last_request.max(CALL_ID) + 1;
        let request = json!({"id": self.last_request, "method": method, "params": params});
        Event::Send(request.to_string())
    }

    /// Subscribes to a thread when it starts to wait, and unsubscribes when it stops.
    fn note(&mut self, thread: &str, status: Option<&Value>) -> Option<Event> {
        let flags = status.and_then(|status| status.get("activeFlags")).and_then(Value::as_array);
        let waits = flags.is_some_and(|flags| !flags.is_empty());
        if waits == self.followed.contains_key(thread) {
            return None;
        }
        if !waits {
            self.followed.remove(thread);
            return Some(self.request("thread/unsubscribe", &json!({"threadId": thread})));
        }
        // The whole history of a long session exceeds the size limit of a message.
        let last_turn = json!({"limit": 1, "itemsView": "full"});
        let params =
            json!({"threadId": thread, "excludeTurns": true, "initialTurnsPage": last_turn});
        let events = self.request("thread/resume", &params);
        self.followed.insert(thread.to_owned(), (self.last_request, PathBuf::new()));
        Some(events)
    }

    fn on_response(&mut self, id: u64, line: &Value) -> Vec<Event> {
        match id {
            INITIALIZE_ID => call("thread/loaded/list", &json!({})),
            CALL_ID => {
                let threads: Vec<_> = threads(line).map(|id| json!({"threadId": id})).collect();
                threads.iter().map(|params| self.request("thread/read", params)).collect()
            }
            _ => {
                let Some(thread) = line.pointer("/result/thread") else { return Vec::new() };
                if let Some((_, folder)) = self.followed.values_mut().find(|(own, _)| *own == id) {
                    *folder = text_at(thread, "/cwd").into();
                    // The file changes were announced before the subscription.
                    let turn =
                        thread.get("turns").and_then(Value::as_array).and_then(|all| all.last());
                    let turn = line.pointer("/result/initialTurnsPage/data/0").or(turn);
                    let items = turn.and_then(|turn| turn.get("items")?.as_array());
                    let items = items.into_iter().flatten();
                    for item in items.filter(|item| text_at(item, "/status") == "inProgress") {
                        self.approvals.note(Some(item));
                    }
                    return Vec::new();
                }
                self.note(text_at(thread, "/id"), thread.get("status")).into_iter().collect()
            }
        }
    }

    fn on_notification(&mut self, method: &str, params: &Value) -> Option<Event> {
        let thread = text_at(params, "/threadId");
        match method {
            "thread/status/changed" => self.note(thread, params.get("status")),
            "item/started" => {
                self.approvals.note(params.get("item"));
                None
            }
            "serverRequest/resolved" => {
                let id = params.get("requestId")?.to_string();
                self.approvals.forget(&id).then_some(Event::ApprovalWithdrawn(id))
            }
            _ => None,
        }
    }
}

impl Protocol for ApprovalWatcher {
    fn start(&mut self) -> Option<String> {
        Some(initialize())
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        let params = line.get("params").unwrap_or(&Value::Null);
        match (line.get("method").and_then(Value::as_str), line.get("id")) {
            (Some(method), Some(id)) => {
                let thread = text_at(params, "/threadId").to_owned();
                let folder = self.followed.get(&thread).map(|(_, folder)| folder.clone());
                // A terminal handles the requests that nexus cannot answer.
                let Event::ApprovalRequested(request) =
                    self.approvals.on_request(id, method, params)
                else {
                    return Vec::new();
                };
                vec![Event::ApprovalRequested(ApprovalRequest {
                    origin: Some((thread, folder.unwrap_or_default())),
                    ..request
                })]
            }
            (Some(method), None) => {
                let mut events = Vec::from_iter(self.on_notification(method, params));
                // After unsubscribing, the server no longer reports that requests were resolved.
                let thread = text_at(params, "/threadId");
                if !self.followed.contains_key(thread) {
                    events.extend(
                        self.approvals.forget_of(thread).into_iter().map(Event::ApprovalWithdrawn),
                    );
                }
                events
            }
            (None, id) => {
                id.and_then(Value::as_u64).map(|id| self.on_response(id, line)).unwrap_or_default()
            }
        }
    }

    fn explain_denial(&self, id: &str, reason: &str) -> Option<String> {
        self.approvals.explain(id, reason)
    }

    fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        self.approvals.answer(id, decision)
    }

    fn tool_folder(&self, input: &Value) -> Option<PathBuf> {
        approvals::command_folder(input)
    }
}
