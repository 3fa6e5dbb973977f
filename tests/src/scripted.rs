//! The real Claude Code and Codex, with a scripted model behind them.
//!
//! The clients are the programs that people install; only the model's API is replaced, by
//! `tests/clients/scripted_model.py` on loopback. Each has a home of its own with nothing in it but
//! what its test needs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::command::{self, Running};
use crate::{network, wait};

/// The timeout for the scripted model or the Codex server to start listening.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The hook events that both clients report.
const EVENTS: [&str; 5] = ["SessionStart", "UserPromptSubmit", "PreToolUse", "PostToolUse", "Stop"];
/// A hook event that these tests install only for Claude Code.
const SESSION_END: &str = "SessionEnd";
/// The `PATH` of a client.
pub(crate) const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The setting that gives Codex a model which it does not know, and so plain tools.
const SCRIPTED_MODEL: &str = "model=\"scripted\"";
/// The key for the scripted model, which takes any.
pub(crate) const KEY: &str = "sk-ant-dummy";

/// The installed clients.
#[derive(Debug, Clone)]
pub struct Clients {
    claude: PathBuf,
    codex: PathBuf,
}

impl Clients {
    /// Finds the clients in `NEXUS_TEST_CLIENTS`, or where `ops/test --install` installs them.
    ///
    /// # Errors
    /// If something is missing, with the command that installs it.
    pub fn find() -> Result<Self, String> {
        let folder = command::installed("NEXUS_TEST_CLIENTS", "clients")?;
        let modules = folder.join("node_modules");
        let claude = modules.join("@anthropic-ai/claude-code-linux-x64/claude");
        let codex = find_file(&modules.join("@openai"), "codex");
        let missing = |what: &str| {
            format!(
                "{what} is not in {}; `ops/test --install` installs the clients",
                folder.display()
            )
        };
        if !claude.is_file() {
            return Err(missing("Claude Code"));
        }
        let codex = codex.ok_or_else(|| missing("Codex"))?;
        if let Err(error) = Command::new("python3").arg("--version").output() {
            return Err(format!("python3, which plays the model, cannot be run: {error}"));
        }
        Ok(Self { claude, codex })
    }

    /// Returns the command of Claude Code for one conversation of `home`, whose MCP server is
    /// `nexus mcp` on that data folder.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn claude(&self, home: &Home, model: &Model, data: &Path) -> Command {
        let server = json!({
            "command": command::binary(), "args": ["mcp"], "env": {"NEXUS_ROOT": data},
        });
        self.claude_with(home, model, &server)
    }

    /// As [`Self::claude`], with another MCP server, as Claude Code's settings describe one.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn claude_with(&self, home: &Home, model: &Model, server: &Value) -> Command {
        let servers = home.path.join("mcp.json");
        write(&servers, &json!({"mcpServers": {"n2n-nexus": server}}).to_string());
        let mut command = self.installed_claude(home, model);
        command.args(["--strict-mcp-config", "--mcp-config"]).arg(&servers);
        command
    }

    /// As [`Self::claude`], with the MCP servers that are installed in the home.
    pub fn installed_claude(&self, home: &Home, model: &Model) -> Command {
        let mut command = home.command(&self.claude);
        command
            .args(["-p", "do as you are told", "--output-format", "json"])
            .args(["--allowedTools", "mcp__n2n-nexus__*,mcp__plugin_nexus_n2n-nexus__*"])
            .env("IS_SANDBOX", "1")
            .env("ANTHROPIC_BASE_URL", &model.url)
            .env("ANTHROPIC_API_KEY", KEY)
            .env("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1")
            .env("DISABLE_AUTOUPDATER", "1");
        command
    }

    /// Returns the command of Codex for one conversation of `home`, as [`Self::claude`].
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn codex(&self, home: &Home, model: &Model, data: &Path) -> Command {
        let server = format!(
            "command = {}\nargs = [\"mcp\"]\nenv = {{ NEXUS_ROOT = {} }}\n",
            json!(command::binary()),
            json!(data),
        );
        self.codex_with(home, model, &server)
    }

    /// As [`Self::codex`], with another MCP server, as Codex's settings describe one.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn codex_with(&self, home: &Home, model: &Model, server: &str) -> Command {
        let settings = format!("[mcp_servers.n2n-nexus]\n{server}");
        write(&home.path.join(".codex/config.toml"), &settings);
        self.installed_codex(home, model)
    }

    /// As [`Self::codex`], with the MCP servers that are installed in the home.
    pub fn installed_codex(&self, home: &Home, model: &Model) -> Command {
        self.codex_exec(home, model, &["-c", SCRIPTED_MODEL])
    }

    /// Returns the JSON schema of the error notification of Codex's server.
    ///
    /// # Panics
    /// If Codex fails to generate the schema file.
    pub async fn codex_schema(&self, home: &Home) -> Value {
        let mut generate = home.command(&self.codex);
        generate.args(["app-server", "generate-json-schema", "--out"]).arg(&home.path);
        let _written = command::run(generate).await.success();
        let file = std::fs::read(home.path.join("v2/ErrorNotification.json")).expect("a schema");
        serde_json::from_slice(&file).expect("the schema is JSON")
    }

    /// As [`Self::installed_codex`], with the tools of Codex's default model.
    pub fn default_codex(&self, home: &Home, model: &Model) -> Command {
        self.codex_exec(home, model, &[])
    }

    fn codex_exec(&self, home: &Home, model: &Model, options: &[&str]) -> Command {
        let mut command = home.command(&self.codex);
        command.args(scripted_provider(model)).args(options);
        command.args([
            "exec",
            "--json",
            "--skip-git-repo-check",
            "--dangerously-bypass-approvals-and-sandbox",
            "--dangerously-bypass-hook-trust",
            "do as you are told",
        ]);
        command
    }
}

/// Interactive clients, as a person starts them in a terminal after `nexus install`.
impl Clients {
    /// Returns the command of Claude Code, with onboarding already completed.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn interactive_claude(&self, home: &Home, model: &Model) -> Command {
        let project = home.path.join("project");
        let known = json!({"hasTrustDialogAccepted": true, "hasCompletedProjectOnboarding": true});
        let state = json!({
            "hasCompletedOnboarding": true,
            "theme": "dark",
            "customApiKeyResponses": {"approved": [KEY], "rejected": []},
            "projects": {project.display().to_string(): known},
        });
        write_new(&home.path.join(".claude.json"), &state.to_string());
        let mut command = home.command(&self.claude);
        command
            .arg("--allowedTools=Bash,mcp__plugin_nexus_n2n-nexus__*")
            // The default mode has Anthropic's server check each command.
            .arg("--permission-mode=default")
            .env("IS_SANDBOX", "1")
            .env("ANTHROPIC_BASE_URL", &model.url)
            .env("ANTHROPIC_API_KEY", KEY)
            .env("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1")
            .env("DISABLE_AUTOUPDATER", "1");
        command
    }

    /// Returns the environment of a node that runs the clients in this home. It points Claude Code
    /// at the scripted model; Codex takes the model from its own settings.
    ///
    /// # Panics
    /// When the clients are in no folder.
    pub fn variables(&self, home: &Home, model: &Model) -> Vec<(String, String)> {
        let folder = |program: &Path| program.parent().expect("a folder").display().to_string();
        let path = format!("{}:{}:{SEARCH_PATH}", folder(&self.claude), folder(&self.codex));
        let variables = [
            ("HOME", home.path.display().to_string()),
            ("NEXUS_AGENTS_HOME", home.path.display().to_string()),
            ("PATH", path),
            ("IS_SANDBOX", "1".to_owned()),
            ("ANTHROPIC_BASE_URL", model.url.clone()),
            ("ANTHROPIC_API_KEY", KEY.to_owned()),
            ("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1".to_owned()),
            ("DISABLE_AUTOUPDATER", "1".to_owned()),
        ];
        variables.map(|(name, value)| (name.to_owned(), value)).into()
    }

    /// Returns the command that stops Claude Code's background sessions in a home.
    pub fn stop_background(&self, home: &Home) -> Command {
        let mut command = home.command(&self.claude);
        command.args(["daemon", "stop", "--any"]);
        command
    }

    /// Returns the command of Codex, whose user trusts all hooks.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn interactive_codex(&self, home: &Home, model: &Model) -> Command {
        let project = home.path.join("project");
        let settings = format!("[projects.{}]\ntrust_level = \"trusted\"\n", json!(project));
        write_new(&home.path.join(".codex/config.toml"), &settings);
        let mut command = home.command(&self.codex);
        command.args(scripted_provider(model)).args(["-c", SCRIPTED_MODEL]);
        command.args([
            "--dangerously-bypass-approvals-and-sandbox",
            "--dangerously-bypass-hook-trust",
        ]);
        command
    }

    /// Returns the command of Codex with a shared app server, which is configured by the settings
    /// file and not by arguments. Codex asks its user to trust hooks, and to approve commands if
    /// `asks` is set.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn codex_with_server(&self, home: &Home, model: &Model, asks: bool) -> Command {
        let project = home.path.join("project");
        let url = format!("{}/v1", model.url);
        let (policy, sandbox) =
            if asks { ("on-request", "read-only") } else { ("never", "danger-full-access") };
        let settings = format!(
            "model = \"scripted\"\nmodel_provider = \"scripted\"\n\
             approval_policy = \"{policy}\"\nsandbox_mode = \"{sandbox}\"\n\
             [model_providers.scripted]\nname = \"scripted\"\nwire_api = \"responses\"\n\
             base_url = {}\n[projects.{}]\ntrust_level = \"trusted\"\n",
            json!(url),
            json!(project)
        );
        write_new(&home.path.join(".codex/config.toml"), &settings);
        home.command(&self.codex)
    }

    /// Starts the server that the terminals of Codex in a home share.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn codex_server(&self, home: &Home) -> Running {
        let socket = home.path.join(".codex/app-server-control/app-server-control.sock");
        let mut command = home.command(&self.codex);
        command.args(["app-server", "--listen"]).arg(format!("unix://{}", socket.display()));
        let server = Running::start(command);
        wait::file(&socket, START_TIMEOUT).await;
        server
    }
}

/// Returns the arguments that point Codex at the scripted model.
fn scripted_provider(model: &Model) -> Vec<String> {
    let url = format!("model_providers.scripted.base_url=\"{}/v1\"", model.url);
    let settings = [
        "model_provider=\"scripted\"",
        "model_providers.scripted.name=\"scripted\"",
        "model_providers.scripted.wire_api=\"responses\"",
        // The limit of real models. Codex truncates results further for an unknown model.
        "tool_output_token_limit=10000",
        &url,
    ];
    settings.iter().flat_map(|setting| ["-c".to_owned(), (*setting).to_owned()]).collect()
}

fn find_file(folder: &Path, name: &str) -> Option<PathBuf> {
    let mut below = Vec::new();
    for entry in std::fs::read_dir(folder).ok()?.flatten() {
        let path = entry.path();
        if path.is_dir() {
            below.push(path);
        } else if entry.file_name() == name && path.parent()?.ends_with("bin") {
            // The launcher of the npm package is codex.js; this is the program itself.
            return Some(path);
        }
    }
    below.sort();
    below.into_iter().find_map(|folder| find_file(&folder, name))
}

/// A home for one client, with a project folder in it.
#[derive(Debug)]
pub struct Home {
    path: PathBuf,
}

impl Home {
    /// Creates the home `name` in `folder`.
    ///
    /// # Panics
    /// When it cannot be made.
    pub fn new(folder: &Path, name: &str) -> Self {
        let path = folder.join(name);
        std::fs::create_dir_all(path.join("project")).expect("a home can be made");
        Self { path }
    }

    /// Returns the home's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Installs hooks that report Claude Code's events to the node of a data folder. Returns their
    /// log file, which has a line with the input and the response for each event.
    ///
    /// # Panics
    /// When the home cannot be written.
    pub fn install_claude_hooks(&self, data: &Path) -> PathBuf {
        self.install_hooks(
            "claude",
            &[&EVENTS[..], &[SESSION_END]].concat(),
            ".claude/settings.json",
            data,
        )
    }

    /// As [`Self::install_claude_hooks`], for Codex.
    ///
    /// # Panics
    /// When the home cannot be written.
    pub fn install_codex_hooks(&self, data: &Path) -> PathBuf {
        self.install_hooks("codex", &EVENTS, ".codex/hooks.json", data)
    }

    fn install_hooks(&self, client: &str, events: &[&str], settings: &str, data: &Path) -> PathBuf {
        let log = self.path.join("hooks.jsonl");
        let source = command::clients().join("hook.py");
        let quoted = |path: &Path| format!("'{}'", path.display());
        let source = quoted(&source);
        let data = quoted(data);
        let told = format!("python3 {source} {client} {data} {}", quoted(&log));
        let hook = json!([{"hooks": [{"type": "command", "command": told, "timeout": 30}]}]);
        let hooks: Map<String, Value> =
            events.iter().map(|event| ((*event).to_owned(), hook.clone())).collect();
        write(&self.path.join(settings), &json!({"hooks": hooks}).to_string());
        log
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command
            .env_clear()
            .env("PATH", SEARCH_PATH)
            .env("HOME", &self.path)
            .current_dir(self.path.join("project"));
        command
    }
}

/// The scripted model of one client.
#[derive(Debug)]
pub struct Model {
    url: String,
    log: PathBuf,
    program: Running,
}

impl Model {
    /// Starts the model with a script of steps.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn start(folder: &Path, name: &str, steps: &Value) -> Self {
        Self::start_in(None, folder, name, steps).await
    }

    /// As [`Self::start`], on the loopback address of a network namespace if one is given.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn start_in(
        namespace: Option<&str>,
        folder: &Path,
        name: &str,
        steps: &Value,
    ) -> Self {
        let script = folder.join(format!("{name}-steps.json"));
        write(&script, &steps.to_string());
        let log = folder.join(format!("{name}-model.jsonl"));
        let source = command::clients().join("scripted_model.py");
        let mut command = network::command_in(namespace, Path::new("python3"));
        command.arg("-B").arg(source).arg("--steps").arg(script).arg("--log").arg(&log);
        let mut program = Running::start(command);
        let url = wait::until("the scripted model", START_TIMEOUT, async || {
            let said = program.stdout();
            match said.lines().find_map(|line| line.strip_prefix("listening on ")) {
                Some(url) => Ok(url.to_owned()),
                None => Err(format!("runs: {}, {}", program.is_running(), program.stderr())),
            }
        });
        let url = url.await;
        Self { url, log, program }
    }

    /// Returns the requests that the client has made so far.
    ///
    /// # Panics
    /// When the log holds anything but JSON.
    pub fn requests(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        // The last line may be incomplete.
        let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        lines.map(|line| serde_json::from_str(line).expect("the log holds JSON")).collect()
    }

    /// Returns the steps taken so far: what the model answered, and the tool result before it.
    pub fn steps(&self) -> Vec<(Value, Value)> {
        let taken = self.requests().into_iter().filter(|request| !request["step"].is_null());
        taken.map(|request| (request["answer"].clone(), request["result"].clone())).collect()
    }

    /// Returns the first deviation from the script, if any.
    pub fn mismatch(&self) -> Option<String> {
        // The log says so too, but may be long.
        let said = self.program.stdout();
        said.lines().find_map(|line| line.strip_prefix("mismatch: ")).map(str::to_owned)
    }

    /// Returns the model's base URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the process id of the model's program.
    pub fn pid(&self) -> u32 {
        self.program.pid()
    }
}

/// Writes a file unless it exists, to keep what the client and `nexus install` have added.
fn write_new(path: &Path, text: &str) {
    if !path.exists() {
        write(path, text);
    }
}

pub(crate) fn write(path: &Path, text: &str) {
    let folder = path.parent().expect("a file is in a folder");
    std::fs::create_dir_all(folder).expect("a folder can be made");
    std::fs::write(path, text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}
