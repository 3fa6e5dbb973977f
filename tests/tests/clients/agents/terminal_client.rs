//! A real client in a terminal, connected to a node and driven by a scripted model.

use std::fmt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{self, Running};
use nexus_tests::process::Node;
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::terminal::Terminal;
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::time::Instant;

/// The timeout from one marker of a script to the next.
pub(crate) const CLIENT_TIMEOUT: Duration = Duration::from_secs(90);
/// The delay after which a key without effect is pressed again.
const KEY_RETRY_DELAY: Duration = Duration::from_secs(3);

/// A client, and the mode in which it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    Claude,
    Codex,
    /// Codex, whose terminals share a server.
    CodexWithServer,
    /// The same, and it asks before a command leaves its sandbox.
    CodexWithApprovals,
}

impl Program {
    pub(crate) fn name(self) -> &'static str {
        if self == Self::Claude { "claude" } else { "codex" }
    }

    /// Returns the symbol in front of the input line.
    fn prompt(self) -> &'static str {
        if self == Self::Claude { "❯" } else { "›" }
    }

    /// Returns the step that calls a tool.
    pub(crate) fn tool(self, tool: &str, input: Value) -> Value {
        match self {
            Self::Claude => {
                json!({"tool": format!("mcp__plugin_nexus_n2n-nexus__{tool}"), "input": input})
            }
            Self::Codex | Self::CodexWithServer | Self::CodexWithApprovals => {
                json!({"tool": tool, "namespace": "mcp__n2n_nexus", "input": input})
            }
        }
    }

    /// Returns the step that runs a command.
    pub(crate) fn shell(self, command: &str) -> Value {
        match self {
            Self::Claude => json!({"tool": "Bash", "input": {"command": command}}),
            Self::Codex | Self::CodexWithServer | Self::CodexWithApprovals => {
                json!({"tool": "exec_command", "input": {"cmd": command}})
            }
        }
    }

    /// Returns the step that runs a command for which its user is asked.
    pub(crate) fn asking(self, command: &str) -> Value {
        let mut step = self.shell(command);
        if self != Self::Claude {
            step["input"]["sandbox_permissions"] = json!("require_escalated");
            step["input"]["justification"] = json!("it is outside");
        }
        step
    }

    fn has_server(self) -> bool {
        matches!(self, Self::CodexWithServer | Self::CodexWithApprovals)
    }

    /// Returns the command that a person types in the project folder of a home.
    pub(crate) fn command(self, clients: &Clients, home: &Home, model: &Model) -> Command {
        match self {
            Self::Claude => clients.interactive_claude(home, model),
            Self::Codex => clients.interactive_codex(home, model),
            Self::CodexWithServer | Self::CodexWithApprovals => {
                clients.codex_with_server(home, model, self == Self::CodexWithApprovals)
            }
        }
    }

    /// Connects it with a node, as its user would.
    pub(crate) async fn connect(self, node: &Node, home: &Home) {
        let mut install = node.command(&["install", self.name()]);
        install.env("HOME", home.path()).env_remove("CLAUDE_CONFIG_DIR").env_remove("CODEX_HOME");
        let _connected = command::run(install).await.success();
    }
}

/// Returns a step with more of its fields.
pub(crate) fn step(mut step: Value, extra: Value) -> Value {
    step.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
    step
}

/// A client in a terminal, with its model.
pub(crate) struct TerminalClient {
    pub(crate) terminal: Terminal,
    pub(crate) model: Model,
    name: &'static str,
    /// The shared Codex server, killed on drop.
    _server: Option<Running>,
}

impl TerminalClient {
    /// Returns a client that runs in a terminal already.
    pub(crate) fn new(name: &'static str, terminal: Terminal, model: Model) -> Self {
        Self { terminal, model, name, _server: None }
    }

    /// Connects a client with a node, starts it in a home of its own and says hello.
    pub(crate) async fn launch(
        clients: &Clients,
        program: Program,
        (name, steps): (&'static str, Value),
        node: &Node,
        folder: &Path,
    ) -> Self {
        let model = Model::start(folder, name, &steps).await;
        Self::launch_in(clients, program, name, (&Home::new(folder, name), model), node).await
    }

    /// As [`Self::launch`], in a home and with a model that are there already.
    pub(crate) async fn launch_in(
        clients: &Clients,
        program: Program,
        name: &'static str,
        (home, model): (&Home, Model),
        node: &Node,
    ) -> Self {
        let command = program.command(clients, home, &model);
        program.connect(node, home).await;
        let server =
            if program.has_server() { Some(clients.codex_server(home).await) } else { None };
        let client = Self { _server: server, ..Self::start(program, name, model, &command).await };
        client.prompt("hello").await;
        client
    }

    /// Starts a client, and waits until its user can type.
    pub(crate) async fn start(
        program: Program,
        name: &'static str,
        model: Model,
        command: &Command,
    ) -> Self {
        let terminal = Terminal::start(command);
        if program.has_server() {
            terminal.shows("2. Trust all and continue").await;
            // A key that comes too early is lost.
            let mut pressed: Option<Instant> = None;
            wait::until("trust in the hooks", CLIENT_TIMEOUT, async || {
                let screen = terminal.screen();
                if screen.contains("› 2. Trust all and continue") {
                    return Ok(());
                }
                let is_lost = pressed.is_none_or(|pressed| pressed.elapsed() > KEY_RETRY_DELAY);
                if is_lost && screen.contains("› 1. ") {
                    terminal.press(&["Down"]);
                    pressed = Some(Instant::now());
                }
                Err(screen)
            })
            .await;
            terminal.press(&["Enter"]);
            terminal.shows("OpenAI Codex").await;
        }
        terminal.shows(program.prompt()).await;
        Self::new(name, terminal, model)
    }

    /// Types a line, and waits until the model has answered to it.
    pub(crate) async fn prompt(&self, line: &str) {
        let before = self.model.steps().len();
        self.type_until(line, || self.model.steps().len() > before).await;
    }

    /// Types a line, and waits for what it leads to. Keys that come as fast as these can be taken
    /// for a paste, in which Enter only ends a line: then it is pressed again.
    pub(crate) async fn type_until(&self, line: &str, is_done: impl Fn() -> bool) {
        self.terminal.enter(line).await;
        self.repeat_keys(&["Enter"], line, is_done).await;
    }

    /// Presses keys in a dialog, and waits for their effect. Keys that come too early are lost.
    pub(crate) async fn press_until(&self, keys: &[&str], is_done: impl Fn() -> bool) {
        self.terminal.press(keys);
        self.repeat_keys(keys, &format!("an answer to {keys:?}"), is_done).await;
    }

    async fn repeat_keys(&self, keys: &[&str], what: &str, is_done: impl Fn() -> bool) {
        let mut pressed = Instant::now();
        wait::until(what, CLIENT_TIMEOUT, async || {
            if is_done() {
                return Ok(());
            }
            if pressed.elapsed() > KEY_RETRY_DELAY {
                self.terminal.press(keys);
                pressed = Instant::now();
            }
            self.check();
            Err(self)
        })
        .await;
    }

    /// Fails if the script cannot go on.
    fn check(&self) {
        assert_eq!(self.model.mismatch(), None, "{self}");
    }

    /// Closes the terminal, and returns the model so that the conversation can be resumed.
    pub(crate) fn close(self) -> Model {
        self.model
    }

    /// Checks that its model was given a message once, and returns it.
    pub(crate) fn assert_read_once(&self, message: &str) -> Value {
        let steps = self.model.steps();
        // Each request logs the last result, also if the step before it called no tool.
        let pairs = steps.iter().zip(steps.iter().skip(1));
        let is_call = |answer: &Value| answer.get("tool").or(answer.get("calls")).is_some();
        let calls = pairs.filter(|((answer, _), _)| is_call(answer));
        let results = calls.filter_map(|(_, (_, result))| result.as_str());
        // Codex puts text before the JSON result.
        let read = results.filter_map(|text| Some(&text[text.find('{')?..]));
        let read = read.filter_map(|text| serde_json::from_str::<Value>(text).ok());
        let messages = read.filter_map(|read| read["messages"].as_array().cloned()).flatten();
        let mut found: Vec<Value> = messages.filter(|found| found["text"] == message).collect();
        assert_eq!(found.len(), 1, "{message}: {self}");
        found.remove(0)
    }
}

impl fmt::Display for TerminalClient {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps = json!(self.model.steps());
        write!(out, "{}: {steps:#}\n{}", self.name, self.terminal.screen())
    }
}

/// Displays all clients when a script does not reach its marker.
struct All<'a>(&'a [&'a TerminalClient]);

impl fmt::Display for All<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|client| writeln!(out, "{client}"))
    }
}

/// Waits until a script creates the marker file `point`.
pub(crate) async fn wait_for_marker(folder: &Path, point: &str, terminals: &[&TerminalClient]) {
    wait::until(point, CLIENT_TIMEOUT, async || {
        terminals.iter().for_each(|client| client.check());
        if folder.join(point).exists() { Ok(()) } else { Err(All(terminals)) }
    })
    .await;
}
