//! Codex: `codex app-server`, which speaks JSON-RPC over its pipes.
//!
//! So it tells every word as it comes, asks for permission, takes further messages during a turn,
//! and ends one without losing what was written.

mod asks;
mod profile;
pub(crate) mod provider;
mod shared;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use nexus_contract::agents::{AgentKind, Freedom, Phase, Usage};
use serde_json::{Value, json};

use super::codex_exec::CodexExec;
use super::said::{count_at, step_text, text_at};
use super::{AgentDriver, Ask, Decision, Said, Talk, Turn};
use crate::confinement::Confinement;
use crate::programs::Programs;
use crate::sessions::codex::Written;
use crate::sessions::reader::Reader;
use asks::Asks;
use shared::{Once, Wishes, greeting};

/// Where `codex app-server daemon` listens, below the home of Codex.
const SOCKET: &str = "app-server-control/app-server-control.sock";

#[derive(Debug)]
pub(super) struct Codex;

impl AgentDriver for Codex {
    fn reader(&self) -> &'static dyn Reader {
        &Written
    }

    fn arguments(&self, _turn: &Turn<'_>) -> Vec<OsString> {
        vec!["app-server".into()]
    }

    fn can_confine(&self) -> bool {
        true
    }

    fn talk(&self, turn: &Turn<'_>) -> Box<dyn Talk> {
        Box::new(Server::new(turn))
    }

    fn is_unknown_session(&self, error: &str) -> bool {
        is_unknown_session(error)
    }

    fn socket(&self, programs: &Programs) -> Option<PathBuf> {
        Some(programs.home_of(AgentKind::Codex).join(SOCKET)).filter(|socket| socket.exists())
    }

    fn ask(&self, what: Ask<'_>) -> Option<Box<dyn Talk>> {
        let about = |method, thread| Box::new(Once::new(method, json!({"threadId": thread})));
        Some(match what {
            Ask::EndCommands(thread) => about("thread/backgroundTerminals/clean", thread),
            Ask::Archive(thread) => about("thread/archive", thread),
            Ask::Unarchive(thread) => about("thread/unarchive", thread),
            Ask::Open => Box::new(Once::new("thread/loaded/list", json!({}))),
            Ask::Interrupt(thread) => {
                // Without an id, it is the turn that goes on.
                let params = json!({"threadId": thread, "turnId": ""});
                Box::new(Once::new("turn/interrupt", params))
            }
            Ask::Wishes => Box::new(Wishes::default()),
        })
    }

    fn otherwise(&self) -> Option<&'static dyn AgentDriver> {
        Some(&CodexExec)
    }
}

/// The conversation with a server about one of its threads, as it calls sessions.
#[derive(Debug)]
struct Server {
    /// What is asked for after the greeting: the thread.
    open: (&'static str, Value),
    /// What it was asked, by the number of the request.
    requests: BTreeMap<u64, Request>,
    last_request: u64,
    thread: String,
    /// The turn that goes on.
    turn: String,
    text: String,
    /// What the thread may do at most; one that terminals share has its own.
    freedom: Freedom,
    confinement: Option<Arc<Confinement>>,
    /// How the last turn ended, until the server has let the thread go.
    over: Option<Result<String, String>>,
    is_interrupted: bool,
    /// Its terminals share it: what they are asked, [`Wishes`] hears.
    is_shared: bool,
    asks: Asks,
    /// The tokens of the whole thread, as it named them last.
    tokens: u64,
}

/// What an answer of the server is about.
#[derive(Debug)]
enum Request {
    Greeting,
    /// The configuration that a confined thread has to override.
    Config,
    Thread,
    /// A message, with which a turn begins.
    Turn,
    /// A message for the turn that goes on: if that is over, it begins another one.
    Added(String),
    Interrupt,
    Leave,
}

impl Server {
    fn new(turn: &Turn<'_>) -> Self {
        let policy = if turn.freedom == Freedom::Full { "never" } else { "on-request" };
        let rights = json!({
            "sandbox": sandbox(turn.freedom), "approvalPolicy": policy, "cwd": turn.folder,
        });
        let mut thread = if turn.is_shared { json!({}) } else { rights };
        if let (Some(fields), Some(id)) = (thread.as_object_mut(), turn.session) {
            fields.insert("threadId".to_owned(), json!(id));
            // The history of a long session exceeds the size limit of a line.
            fields.insert("excludeTurns".to_owned(), json!(true));
        }
        let method = if turn.session.is_some() { "thread/resume" } else { "thread/start" };
        Self {
            open: (method, thread),
            requests: BTreeMap::new(),
            last_request: 0,
            thread: String::new(),
            turn: String::new(),
            text: turn.text.to_owned(),
            freedom: if turn.is_shared { Freedom::Full } else { turn.freedom },
            confinement: turn
                .confinement
                .filter(|confinement| confinement.is_strict || confinement.has_sandbox)
                .cloned(),
            over: None,
            is_interrupted: false,
            is_shared: turn.is_shared,
            asks: Asks::default(),
            tokens: 0,
        }
    }

    fn request(&mut self, about: Request, method: &str, params: &Value) -> String {
        self.last_request += 1;
        self.requests.insert(self.last_request, about);
        json!({"id": self.last_request, "method": method, "params": params}).to_string()
    }

    /// Returns the request that starts or resumes the thread.
    fn open_thread(&mut self, config: &Value) -> String {
        let (method, mut params) = self.open.clone();
        if let (Some(confinement), Some(fields)) = (&self.confinement, params.as_object_mut()) {
            fields.remove("sandbox");
            fields.insert("permissions".into(), json!(profile::PROFILE));
            fields.insert("approvalsReviewer".into(), json!("user"));
            fields.insert("config".into(), profile::overrides(confinement, self.freedom, config));
            // Codex does not load this file in an untrusted folder.
            let has_own = !text_at(config, "/config/developer_instructions").is_empty();
            if confinement.is_strict && !has_own {
                let text = "If the working directory has an AGENTS.md, read it first.";
                fields.insert("developerInstructions".into(), json!(text));
            }
        }
        self.request(Request::Thread, method, &params)
    }

    fn begin_turn(&mut self, text: &str) -> Said {
        self.over = None;
        let input = json!([{"type": "text", "text": text}]);
        let params = json!({"threadId": self.thread, "input": input});
        Said::Expects(self.request(Request::Turn, "turn/start", &params))
    }

    /// Lets the thread go: the server has written everything down when it answers.
    fn leave(&mut self) -> Vec<Said> {
        let waits = |request: &Request| matches!(request, Request::Added(_));
        if self.over.is_none() || self.requests.values().any(waits) {
            return Vec::new();
        }
        let params = json!({"threadId": self.thread});
        vec![Said::Expects(self.request(Request::Leave, "thread/unsubscribe", &params))]
    }

    fn answered(&mut self, about: Request, answer: Result<&Value, &str>) -> Vec<Said> {
        match (about, answer) {
            (Request::Greeting, Ok(_)) => {
                let hello = json!({"method": "initialized"}).to_string();
                let next = match self.confinement {
                    Some(_) => self.request(Request::Config, "config/read", &json!({})),
                    None => self.open_thread(&Value::Null),
                };
                vec![Said::Expects(hello), Said::Expects(next)]
            }
            (Request::Config, Ok(config)) => vec![Said::Expects(self.open_thread(config))],
            (Request::Thread, Ok(answer))
                if self.confinement.is_some()
                    && text_at(answer, "/activePermissionProfile/id") != profile::PROFILE =>
            {
                let error = "Codex did not apply the restrictions of this run: update Codex";
                vec![Said::Over(Err(error.to_owned()))]
            }
            (Request::Thread, Ok(answer)) if is_wider(answer, self.freedom) => {
                let asked = sandbox(self.freedom);
                let text = format!("Codex would do more than {asked} here, so it was told nothing");
                vec![Said::Over(Err(text))]
            }
            (Request::Thread, Ok(answer)) => {
                text_at(answer, "/thread/id").clone_into(&mut self.thread);
                let model = answer.get("model").and_then(Value::as_str).map(str::to_owned);
                let text = std::mem::take(&mut self.text);
                vec![Said::Session { id: self.thread.clone(), model }, self.begin_turn(&text)]
            }
            (Request::Turn, Ok(answer)) => {
                text_at(answer, "/turn/id").clone_into(&mut self.turn);
                let stop = self.is_interrupted.then(|| self.interrupt()).flatten();
                stop.map(Said::Expects).into_iter().collect()
            }
            (Request::Added(text), Err(_)) if !self.is_interrupted => vec![self.begin_turn(&text)],
            (Request::Added(_), _) => self.leave(),
            (Request::Leave, _) => self.over.take().map(Said::Over).into_iter().collect(),
            (Request::Interrupt, _) => Vec::new(),
            (Request::Greeting | Request::Config | Request::Thread | Request::Turn, Err(error)) => {
                vec![Said::Over(Err(error.to_owned()))]
            }
        }
    }

    /// Reads what the last answer of the model has cost. The server repeats that now and then, and
    /// tells it of an earlier turn when a thread is opened.
    fn used(&mut self, params: &Value) -> Option<Said> {
        let tokens = count_at(params, "/tokenUsage/total/totalTokens");
        let is_new = std::mem::replace(&mut self.tokens, tokens) != tokens;
        let is_own = !self.turn.is_empty() && text_at(params, "/turnId") == self.turn;
        let last = params.pointer("/tokenUsage/last").filter(|_| is_new && is_own)?;
        Some(Said::Used(Usage {
            input_tokens: count_at(last, "/inputTokens"),
            cached_input_tokens: count_at(last, "/cachedInputTokens"),
            output_tokens: count_at(last, "/outputTokens"),
            session_cost_usd: None,
        }))
    }

    fn told(&mut self, method: &str, params: &Value) -> Vec<Said> {
        let is_other = text_at(params, "/threadId") != self.thread;
        if is_other {
            // Somebody whom the agent has sent speaks to the agent, not to us.
            return Vec::new();
        }
        let item = params.get("item");
        let said = match method {
            "turn/started" => {
                text_at(params, "/turn/id").clone_into(&mut self.turn);
                None
            }
            "item/agentMessage/delta" => Some(Said::Part(text_at(params, "/delta").to_owned())),
            "item/started" => {
                self.asks.note(item);
                tool(item, Phase::Started)
            }
            "item/completed" if text_at(params, "/item/type") == "agentMessage" => {
                Some(Said::Message(text_at(params, "/item/text").to_owned()))
            }
            "item/completed" => tool(item, Phase::Completed),
            "thread/tokenUsage/updated" => self.used(params),
            "serverRequest/resolved" => {
                let id = params.get("requestId").map(ToString::to_string);
                id.and_then(|id| self.asks.forget(&id).then_some(Said::Withdraws(id)))
            }
            // It also tells in this way that it connects anew, and then goes on.
            "error" => Some(Said::Trouble(text_at(params, "/error/message").to_owned())),
            "turn/completed" => {
                self.over = Some(match text_at(params, "/turn/status") {
                    "completed" => Ok(String::new()),
                    "interrupted" => Err("somebody has interrupted the turn".to_owned()),
                    _ => {
                        let reasons = [text_at(params, "/turn/error/message"), "the turn failed"];
                        let reason = reasons.into_iter().find(|reason| !reason.is_empty());
                        Err(reason.unwrap_or_default().to_owned())
                    }
                });
                return self.leave();
            }
            _ => None,
        };
        said.into_iter().collect()
    }
}

impl Talk for Server {
    fn begin(&mut self) -> Option<String> {
        self.last_request += 1;
        self.requests.insert(self.last_request, Request::Greeting);
        Some(greeting())
    }

    fn hear(&mut self, line: &Value) -> Vec<Said> {
        let params = line.get("params").unwrap_or(&Value::Null);
        match (line.get("method").and_then(Value::as_str), line.get("id")) {
            (Some(_), Some(_)) if self.is_shared => Vec::new(),
            (Some(method), Some(id)) => vec![self.asks.ask(id, method, params)],
            (Some(method), None) => self.told(method, params),
            (None, Some(id)) => {
                let about = id.as_u64().and_then(|id| self.requests.remove(&id));
                let answer = match line.get("result") {
                    Some(answer) => Ok(answer),
                    None => Err(text_at(line, "/error/message")),
                };
                about.map(|about| self.answered(about, answer)).unwrap_or_default()
            }
            (None, None) => Vec::new(),
        }
    }

    fn add(&mut self, text: &str) -> Option<String> {
        if self.turn.is_empty() {
            return None;
        }
        let input = json!([{"type": "text", "text": text}]);
        let params = json!({"threadId": self.thread, "expectedTurnId": self.turn, "input": input});
        Some(self.request(Request::Added(text.to_owned()), "turn/steer", &params))
    }

    fn interrupt(&mut self) -> Option<String> {
        self.is_interrupted = true;
        if self.turn.is_empty() {
            return None;
        }
        let params = json!({"threadId": self.thread, "turnId": self.turn});
        Some(self.request(Request::Interrupt, "turn/interrupt", &params))
    }

    fn answer(&mut self, id: &str, decision: &Decision) -> Option<String> {
        self.asks.answer(id, decision)
    }
}

pub(super) fn is_unknown_session(error: &str) -> bool {
    let error = error.to_lowercase();
    ["no saved session found", "no rollout found"].iter().any(|says| error.contains(says))
}

pub(super) fn sandbox(freedom: Freedom) -> &'static str {
    match freedom {
        Freedom::ReadOnly => "read-only",
        Freedom::Edit => "workspace-write",
        Freedom::Full => "danger-full-access",
    }
}

/// Returns whether a thread that was opened may do more than was asked: one that goes on may keep
/// an earlier sandbox.
fn is_wider(opened: &Value, asked: Freedom) -> bool {
    match text_at(opened, "/sandbox/type") {
        "dangerFullAccess" => asked != Freedom::Full,
        "workspaceWrite" => asked == Freedom::ReadOnly,
        _ => false,
    }
}

/// Reads the use of a tool. Its server writes the kinds of items otherwise than `codex exec`.
pub(super) fn tool(item: Option<&Value>, phase: Phase) -> Option<Said> {
    let item = item?;
    let text = match text_at(item, "/type") {
        "command_execution" | "commandExecution" => {
            format!("shell: {}", step_text(text_at(item, "/command")))
        }
        "file_change" | "fileChange" => {
            let changes = item.get("changes").and_then(Value::as_array).into_iter().flatten();
            let paths: Vec<_> = changes.map(|change| text_at(change, "/path")).collect();
            format!("edit: {}", step_text(&paths.join(", ")))
        }
        "mcp_tool_call" | "mcpToolCall" => {
            format!("tool: {}/{}", text_at(item, "/server"), text_at(item, "/tool"))
        }
        "web_search" | "webSearch" => format!("search: {}", step_text(text_at(item, "/query"))),
        _ => return None,
    };
    // Some are only told when they are over.
    Some(Said::Tool { phase, text, counts: phase == Phase::Completed })
}

#[cfg(test)]
mod tests;
