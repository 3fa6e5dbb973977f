//! Runs Codex: `codex app-server`, which speaks JSON-RPC on its pipes.
//!
//! Unlike `codex exec`, the server streams text, asks for approvals, accepts messages during a
//! turn, and can be interrupted without losing history.

mod approvals;
mod built_in_sandbox;
mod container;
mod ending;
pub(crate) mod exec;
mod gate;
mod notifications;
mod outage;
mod profile;
mod sandboxed;
pub(super) mod server;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::{PermissionMode, Phase};
use nexus_rt::platform;
use serde_json::{Value, json};

use super::login;
use crate::driver::events::{step_text, text_at};
use crate::driver::{
    BackgroundWork, Confinement, Decision, Driver, Event, ProjectInstructions, Protocol, Sandbox,
    SandboxNeeds, SharedServer, TaskSandbox, Turn,
};
use approvals::Approvals;
use ending::Messages;
use server::initialize;

/// Prefix of the error with which an old server rejects an unknown method.
const UNSUPPORTED: &str = "Invalid request";

#[derive(Debug)]
pub(crate) struct CodexDriver;

impl Driver for CodexDriver {
    fn arguments(&self, turn: &Turn<'_>) -> Vec<OsString> {
        let own = turn.sandbox.iter().flat_map(|_| sandboxed::ARGUMENTS).chain(["app-server"]);
        turn.gate.into_iter().flat_map(gate::arguments).chain(own.map(Into::into)).collect()
    }

    fn takes_sandbox(&self) -> bool {
        true
    }

    fn takes_gate(&self) -> bool {
        true
    }

    fn can_confine(&self) -> bool {
        true
    }

    fn takes_schema(&self) -> bool {
        true
    }

    fn can_fork(&self) -> bool {
        true
    }

    fn protocol(&self, turn: &Turn<'_>) -> Box<dyn Protocol> {
        Box::new(AppServerTurn::new(turn))
    }

    fn is_unknown_session(&self, error: &str) -> bool {
        is_unknown_session(error)
    }

    fn rejects_unknown_sessions(&self) -> bool {
        true
    }

    fn sandbox(
        &self,
        _confinement: &Confinement,
        _hidden: &Path,
        _: PermissionMode,
    ) -> io::Result<Sandbox> {
        let probes = vec![
            ("unshare".into(), ["-Urm", "true"].as_slice()),
            ("bwrap".into(), ["--bind", "/", "/", "true"].as_slice()),
        ];
        Ok(Sandbox { is_built_in: platform::HAS_BUILT_IN_SANDBOX, probes, shell: None })
    }

    fn sandbox_needs(&self, sandbox: &TaskSandbox) -> io::Result<SandboxNeeds> {
        sandboxed::needs(sandbox)
    }

    fn repeats_answer_at_end(&self) -> bool {
        true
    }

    fn server(&self) -> Option<&'static dyn SharedServer> {
        Some(&server::Daemon)
    }

    fn fallback(&self) -> Option<&'static dyn Driver> {
        Some(&exec::CodexExec)
    }

    fn is_unsupported(&self, error: &str) -> bool {
        error.starts_with(UNSUPPORTED)
    }
}

/// The state of one turn in a thread, which is Codex's term for a session.
#[derive(Debug)]
struct AppServerTurn {
    /// The request that opens the thread after initialisation.
    open: (&'static str, Value),
    /// The parameters of the login that precedes it.
    login: Option<Value>,
    /// The pending requests, by id.
    requests: BTreeMap<u64, Request>,
    last_request: u64,
    thread: String,
    /// The id of the current turn.
    turn: String,
    text: String,
    /// The highest permission mode that the thread may have. A shared thread keeps its own.
    permission_mode: PermissionMode,
    confinement: Option<Arc<Confinement>>,
    sandbox: Option<Arc<TaskSandbox>>,
    background: BackgroundWork,
    /// True while the model has ended its turn, and subagents still work.
    waits_for_subagents: bool,
    messages: Messages,
    /// True in a container, where nobody else can trust the installed hooks.
    is_in_container: bool,
    /// The command of the hook that each tool call waits for.
    gate: Option<String>,
    /// The setting that trusts that hook, and those of a container.
    hook_trust: Option<Value>,
    /// The result of the last turn, held back until the server has released the thread.
    result: Option<Result<String, String>>,
    is_interrupted: bool,
    /// True if terminals share the thread. `ApprovalWatcher` then handles its approval requests.
    is_shared: bool,
    approvals: Approvals,
    /// The thread's latest token total.
    tokens: u64,
    /// The time at which the account's usage limit resets, while it is exhausted.
    resets_at: Option<u64>,
}

/// The purpose of a pending request.
#[derive(Debug)]
enum Request {
    Initialize,
    Login,
    /// The hooks, among which is the gate.
    Hooks,
    /// The environment outside the task's sandbox, which must not exist.
    LocalEnvironment,
    /// The environment inside it.
    Environment,
    /// The administrator's requirements, which must permit that sandbox.
    Requirements,
    /// The features, which must include the proxy of Codex's own sandbox.
    Features,
    /// The configuration that a confined thread has to override.
    Config,
    Thread,
    /// A message that starts a turn.
    Turn,
    /// A message for the current turn. If that turn has ended, the message starts a new one.
    Steer(String),
    Interrupt,
    Unsubscribe,
}

impl AppServerTurn {
    fn new(turn: &Turn<'_>) -> Self {
        let container = turn.confinement.filter(|confinement| confinement.is_in_container);
        let policy =
            if turn.permission_mode == PermissionMode::Full { "never" } else { "on-request" };
        let permissions = match container {
            Some(confinement) => container::permissions(confinement, turn.permission_mode),
            None => json!({
                "sandbox": sandbox(turn.permission_mode),
                "approvalPolicy": policy,
                "cwd": turn.folder,
            }),
        };
        let is_in_container = container.is_some();
        let mut thread = if turn.is_shared { json!({}) } else { permissions };
        if let (Some(fields), Some(id)) = (thread.as_object_mut(), turn.session) {
            fields.insert("threadId".to_owned(), json!(id));
            // The history of a long session exceeds the size limit of a line.
            fields.insert("excludeTurns".to_owned(), json!(true));
        }
        if let (Some(fields), Some(model)) = (thread.as_object_mut(), turn.model) {
            fields.insert("model".to_owned(), json!(model));
        }
        let method = match turn.session {
            Some(_) if turn.is_fork => "thread/fork",
            Some(_) => "thread/resume",
            None => "thread/start",
        };
        Self {
            open: (method, thread),
            login: None,
            requests: BTreeMap::new(),
            last_request: 0,
            thread: String::new(),
            turn: String::new(),
            text: turn.text.to_owned(),
            permission_mode: if turn.is_shared || is_in_container || turn.sandbox.is_some() {
                PermissionMode::Full
            } else {
                turn.permission_mode
            },
            confinement: turn
                .confinement
                .filter(|it| !is_in_container && (it.is_strict || it.has_sandbox))
                .cloned(),
            sandbox: turn.sandbox.cloned(),
            background: BackgroundWork::new(turn.is_task),
            waits_for_subagents: false,
            messages: Messages::new(turn.schema),
            is_in_container,
            gate: turn.gate.map(str::to_owned),
            hook_trust: None,
            result: None,
            is_interrupted: false,
            is_shared: turn.is_shared,
            approvals: Approvals::default(),
            tokens: 0,
            resets_at: None,
        }
    }

    fn request(&mut self, purpose: Request, method: &str, params: &Value) -> String {
        self.last_request += 1;
        self.requests.insert(self.last_request, purpose);
        json!({"id": self.last_request, "method": method, "params": params}).to_string()
    }

    /// Returns the request that opens the thread, or first reads what a confined one overrides.
    fn prepare_thread(&mut self) -> String {
        if let Some(params) = self.login.take() {
            return self.request(Request::Login, "account/login/start", &params);
        }
        if let Some(params) = self.sandbox.as_deref().map(sandboxed::environment) {
            return self.request(Request::Environment, "environment/add", &params);
        }
        match &self.confinement {
            Some(confinement) if confinement.built_in.is_some() => {
                self.request(Request::Features, "experimentalFeature/list", &json!({"limit": 999}))
            }
            Some(_) => self.request(Request::Config, "config/read", &json!({})),
            None => self.open_thread(&Value::Null),
        }
    }

    /// Returns the request that starts or resumes the thread.
    fn open_thread(&mut self, config: &Value) -> String {
        let (method, mut params) = self.open.clone();
        if let (Some(confinement), Some(fields)) = (&self.confinement, params.as_object_mut()) {
            fields.remove("sandbox");
            fields.insert("permissions".into(), json!(profile::PROFILE));
            fields.insert("approvalsReviewer".into(), json!("user"));
            fields.insert(
                "config".into(),
                profile::overrides(confinement, self.permission_mode, config),
            );
            let own = text_at(config, "/config/developer_instructions");
            if let Some(text) = with_agents_file(own, &confinement.instructions) {
                fields.insert("developerInstructions".into(), json!(text));
            }
        }
        if let Some(sandbox) = &self.sandbox {
            extend(&mut params, sandboxed::thread(sandbox, config));
        }
        if let (Some(trust), Some(fields)) = (self.hook_trust.take(), params.as_object_mut())
            && let Value::Object(overrides) = fields.entry("config").or_insert_with(|| json!({}))
        {
            overrides.insert("hooks.state".into(), trust);
        }
        self.request(Request::Thread, method, &params)
    }

    fn begin_turn(&mut self, text: &str) -> Event {
        self.result = None;
        self.waits_for_subagents = false;
        let input = json!([{"type": "text", "text": text}]);
        let mut params = json!({"threadId": self.thread, "input": input});
        if let Some(sandbox) = &self.sandbox {
            extend(&mut params, sandboxed::turn(sandbox));
        }
        if let Some(schema) = &self.messages.schema {
            extend(&mut params, json!({"outputSchema": schema}));
        }
        Event::Send(self.request(Request::Turn, "turn/start", &params))
    }

    /// Unsubscribes from the thread. The server has saved the history by the time it responds.
    fn unsubscribe(&mut self) -> Vec<Event> {
        let waits = |request: &Request| matches!(request, Request::Steer(_));
        if self.result.is_none() || self.requests.values().any(waits) {
            return Vec::new();
        }
        let params = json!({"threadId": self.thread});
        vec![Event::Send(self.request(Request::Unsubscribe, "thread/unsubscribe", &params))]
    }

    /// Sends the prompt, unless the thread was opened with more access than requested.
    fn on_thread(&mut self, answer: &Value) -> Vec<Event> {
        if self.confinement.is_some()
            && text_at(answer, "/activePermissionProfile/id") != profile::PROFILE
        {
            let error = "Codex did not apply the restrictions of this run: update Codex";
            return vec![Event::Finished(Err(error.to_owned()))];
        }
        if is_more_permissive(answer, self.permission_mode) {
            let asked = sandbox(self.permission_mode);
            let text = format!(
                "Codex opened the session with more access than {asked}, so the prompt was not sent"
            );
            return vec![Event::Finished(Err(text))];
        }
        text_at(answer, "/thread/id").clone_into(&mut self.thread);
        let model = answer.get("model").and_then(Value::as_str).map(str::to_owned);
        let text = std::mem::take(&mut self.text);
        vec![Event::Session { id: self.thread.clone(), model }, self.begin_turn(&text)]
    }

    fn on_response(&mut self, purpose: Request, answer: Result<&Value, &str>) -> Vec<Event> {
        match (purpose, answer) {
            (Request::Initialize, Ok(_)) => {
                let hello = json!({"method": "initialized"}).to_string();
                let next = if self.gate.is_some() || self.is_in_container {
                    self.request(Request::Hooks, "hooks/list", &json!({}))
                } else {
                    self.prepare_thread()
                };
                vec![Event::Send(hello), Event::Send(next)]
            }
            // A Codex without hooks still works, and is only suspended.
            (Request::Hooks, listed) => {
                let trust =
                    |listed| gate::trust(listed, self.gate.as_deref(), self.is_in_container);
                self.hook_trust = listed.ok().and_then(trust);
                vec![Event::Send(self.prepare_thread())]
            }
            // Without the login, the turn fails as logged out.
            (Request::Login, _) => vec![Event::Send(self.prepare_thread())],
            (Request::Environment, Ok(_)) => {
                let local = json!({"environmentId": "local"});
                vec![Event::Send(self.request(
                    Request::LocalEnvironment,
                    "environment/info",
                    &local,
                ))]
            }
            (Request::LocalEnvironment, Err(_)) => {
                let method = "configRequirements/read";
                vec![Event::Send(self.request(Request::Requirements, method, &Value::Null))]
            }
            (Request::Requirements, Ok(found)) if !sandboxed::is_permitted(found) => {
                vec![Event::Finished(Err(sandboxed::FORBIDDEN.to_owned()))]
            }
            (Request::Requirements, _) => {
                vec![Event::Send(self.request(Request::Config, "config/read", &json!({})))]
            }
            (Request::Environment | Request::LocalEnvironment, _) => {
                vec![Event::Finished(Err(sandboxed::UNSUPPORTED.to_owned()))]
            }
            (Request::Features, Ok(features)) if built_in_sandbox::is_supported(features) => {
                vec![Event::Send(self.request(Request::Config, "config/read", &json!({})))]
            }
            (Request::Features, _) => {
                vec![Event::Finished(Err(built_in_sandbox::UNSUPPORTED.to_owned()))]
            }
            (Request::Config, Ok(config)) => {
                let open = Event::Send(self.open_thread(config));
                let unknown =
                    self.sandbox.iter().flat_map(|it| sandboxed::unknown_servers(it, config));
                unknown.chain([open]).collect()
            }
            (Request::Thread, Ok(answer)) => self.on_thread(answer),
            (Request::Turn, Ok(answer)) => {
                text_at(answer, "/turn/id").clone_into(&mut self.turn);
                let stop = self.is_interrupted.then(|| self.interrupt()).flatten();
                stop.map(Event::Send).into_iter().collect()
            }
            (Request::Steer(text), Err(_)) if !self.is_interrupted => vec![self.begin_turn(&text)],
            (Request::Steer(_), _) => self.unsubscribe(),
            (Request::Unsubscribe, _) => {
                self.result.take().map(Event::Finished).into_iter().collect()
            }
            (Request::Interrupt, _) => Vec::new(),
            (
                Request::Initialize | Request::Config | Request::Thread | Request::Turn,
                Err(error),
            ) => {
                vec![Event::Finished(Err(error.to_owned()))]
            }
        }
    }

    /// Handles a request of the server. In a task's sandbox, nexus answers it.
    fn on_request(&mut self, id: &Value, method: &str, params: &Value) -> Vec<Event> {
        let event = self.approvals.on_request(id, method, params);
        let (Event::ApprovalRequested(request), Some(_)) = (&event, &self.sandbox) else {
            return vec![event];
        };
        sandboxed::answer(&mut self.approvals, request).map(Event::Send).collect()
    }
}

impl Protocol for AppServerTurn {
    fn log_in(&mut self, home: &Path, environment: &[(OsString, OsString)]) -> Vec<OsString> {
        self.login = login::with_api_key(home, environment);
        self.login.iter().flat_map(|_| login::EPHEMERAL).map(Into::into).collect()
    }

    fn start(&mut self) -> Option<String> {
        self.last_request += 1;
        self.requests.insert(self.last_request, Request::Initialize);
        Some(initialize())
    }

    fn on_line(&mut self, line: &Value) -> Vec<Event> {
        let params = line.get("params").unwrap_or(&Value::Null);
        match (line.get("method").and_then(Value::as_str), line.get("id")) {
            (Some(_), Some(_)) if self.is_shared => Vec::new(),
            (Some(method), Some(id)) => self.on_request(id, method, params),
            (Some(method), None) => self.on_notification(method, params),
            (None, Some(id)) => {
                let purpose = id.as_u64().and_then(|id| self.requests.remove(&id));
                let answer = match line.get("result") {
                    Some(answer) => Ok(answer),
                    None => Err(text_at(line, "/error/message")),
                };
                purpose.map(|purpose| self.on_response(purpose, answer)).unwrap_or_default()
            }
            (None, None) => Vec::new(),
        }
    }

    fn steer(&mut self, text: &str) -> Option<String> {
        if self.turn.is_empty() {
            return None;
        }
        let input = json!([{"type": "text", "text": text}]);
        let params = json!({"threadId": self.thread, "expectedTurnId": self.turn, "input": input});
        Some(self.request(Request::Steer(text.to_owned()), "turn/steer", &params))
    }

    fn interrupt(&mut self) -> Option<String> {
        self.is_interrupted = true;
        if self.turn.is_empty() || self.waits_for_subagents {
            return None;
        }
        let params = json!({"threadId": self.thread, "turnId": self.turn});
        Some(self.request(Request::Interrupt, "turn/interrupt", &params))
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

/// Adds the project's `AGENTS.md` to the user's own instructions. Codex does not load that file in
/// an untrusted folder.
fn with_agents_file(own: &str, project: &ProjectInstructions) -> Option<String> {
    let text = project.text("AGENTS.override.md").or_else(|| project.text("AGENTS.md"))?;
    Some(format!("{own}\n\n# The project's AGENTS.md\n\n{text}").trim().to_owned())
}

fn extend(params: &mut Value, more: Value) {
    if let (Value::Object(params), Value::Object(more)) = (params, more) {
        params.extend(more);
    }
}

pub(super) fn is_unknown_session(error: &str) -> bool {
    let error = error.to_lowercase();
    ["no saved session found", "no rollout found"].iter().any(|phrase| error.contains(phrase))
}

pub(super) fn sandbox(permission_mode: PermissionMode) -> &'static str {
    match permission_mode {
        PermissionMode::ReadOnly => "read-only",
        PermissionMode::Edit => "workspace-write",
        PermissionMode::Full => "danger-full-access",
    }
}

/// Returns true if an opened thread has more permissions than requested: a resumed thread may keep
/// an earlier sandbox.
fn is_more_permissive(opened: &Value, asked: PermissionMode) -> bool {
    match text_at(opened, "/sandbox/type") {
        "dangerFullAccess" => asked != PermissionMode::Full,
        "workspaceWrite" => asked == PermissionMode::ReadOnly,
        _ => false,
    }
}

/// Parses a tool call. The server and `codex exec` spell the item types differently.
pub(super) fn tool(item: Option<&Value>, phase: Phase) -> Option<Event> {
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
    // Some calls are reported only when they complete.
    Some(Event::Tool { phase, text, counts: phase == Phase::Completed })
}

#[cfg(test)]
mod tests;
