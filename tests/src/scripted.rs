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
use crate::wait;

/// How long the model's program may take to listen.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The events that clients tell their hooks and a node wants to know.
const EVENTS: [&str; 5] = ["SessionStart", "UserPromptSubmit", "PreToolUse", "PostToolUse", "Stop"];
/// One that Codex does not have.
const SESSION_END: &str = "SessionEnd";
/// What a client's environment has besides its own settings.
const SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The key for the scripted model, which takes any.
const KEY: &str = "sk-ant-dummy";

/// The installed clients.
#[derive(Debug, Clone)]
pub struct Clients {
    claude: PathBuf,
    codex: PathBuf,
}

impl Clients {
    /// Finds them: in `NEXUS_TEST_CLIENTS`, else where `ops/test --clients` installs them.
    ///
    /// # Errors
    /// What is missing, and what installs it.
    pub fn find() -> Result<Self, String> {
        let folder = command::installed("NEXUS_TEST_CLIENTS", "clients")?;
        let modules = folder.join("node_modules");
        let claude = modules.join("@anthropic-ai/claude-code-linux-x64/claude");
        let codex = find_file(&modules.join("@openai"), "codex");
        let missing = |what: &str| {
            format!(
                "{what} is not in {}; `ops/test --clients` installs the clients",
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

    /// As [`Self::claude`], with what its home has.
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

    /// As [`Self::codex`], with what its home has.
    pub fn installed_codex(&self, home: &Home, model: &Model) -> Command {
        let mut command = home.command(&self.codex);
        command.args(scripted_provider(model));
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

/// How a person starts a client in a terminal, after `nexus install` has connected it.
impl Clients {
    /// Returns the command of Claude Code, which has answered the questions of its first start.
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
            // The usual one has its maker's server check commands.
            .arg("--permission-mode=default")
            .env("IS_SANDBOX", "1")
            .env("ANTHROPIC_BASE_URL", &model.url)
            .env("ANTHROPIC_API_KEY", KEY)
            .env("CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC", "1")
            .env("DISABLE_AUTOUPDATER", "1");
        command
    }

    /// Returns the variables of a node that is to run the clients for the user of a home, where a
    /// scripted model answers Claude Code. Codex has that in its own settings.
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

    /// Returns the command that ends what Claude Code runs in the background of a home.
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
        command.args(scripted_provider(model));
        command.args([
            "--dangerously-bypass-approvals-and-sandbox",
            "--dangerously-bypass-hook-trust",
        ]);
        command
    }

    /// Returns the command of Codex, whose terminals share a server: that one, and no argument,
    /// says how it works. It asks its user about hooks, and about commands if `asks` is set.
    ///
    /// # Panics
    /// When its home cannot be written.
    pub fn codex_with_server(&self, home: &Home, model: &Model, asks: bool) -> Command {
        let (project, url) = (home.path.join("project"), format!("{}/v1", model.url));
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

/// Returns the arguments of Codex that have the scripted model answer.
fn scripted_provider(model: &Model) -> Vec<String> {
    let url = format!("model_providers.scripted.base_url=\"{}/v1\"", model.url);
    let settings = [
        "model=\"scripted\"",
        "model_provider=\"scripted\"",
        "model_providers.scripted.name=\"scripted\"",
        "model_providers.scripted.wire_api=\"responses\"",
        // As for the models that people use. Codex shows one that it does not know less of a
        // result.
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
    /// Makes it.
    ///
    /// # Panics
    /// When it cannot be made.
    pub fn new(folder: &Path, name: &str) -> Self {
        let path = folder.join(name);
        std::fs::create_dir_all(path.join("project")).expect("a home can be made");
        Self { path }
    }

    /// Returns where it is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Has the hooks of Claude Code tell the node of that data folder what it does; returns the
    /// file that has a line for each event, with what was told and what was answered.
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

    /// As [`Self::install_claude_hooks`], of Codex.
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
        let (source, data) = (quoted(&source), quoted(data));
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
    /// Starts it with the steps.
    ///
    /// # Panics
    /// When it does not start.
    pub async fn start(folder: &Path, name: &str, steps: &Value) -> Self {
        let script = folder.join(format!("{name}-steps.json"));
        write(&script, &steps.to_string());
        let log = folder.join(format!("{name}-model.jsonl"));
        let source = command::clients().join("scripted_model.py");
        let mut command = Command::new("python3");
        command.arg(source).arg("--steps").arg(script).arg("--log").arg(&log);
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

    /// Returns what the client asked it so far, a request a line.
    ///
    /// # Panics
    /// When the log holds anything but JSON.
    pub fn requests(&self) -> Vec<Value> {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        // The last line may be still on its way.
        let lines = text.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        lines.map(|line| serde_json::from_str(line).expect("the log holds JSON")).collect()
    }

    /// Returns the steps taken so far: what the model answered, and the tool result before it.
    pub fn steps(&self) -> Vec<(Value, Value)> {
        let taken = self.requests().into_iter().filter(|request| !request["step"].is_null());
        taken.map(|request| (request["answer"].clone(), request["result"].clone())).collect()
    }

    /// Returns what went against the script, if anything did.
    pub fn mismatch(&self) -> Option<String> {
        // The log says so too, but may be long.
        let said = self.program.stdout();
        said.lines().find_map(|line| line.strip_prefix("mismatch: ")).map(str::to_owned)
    }

    /// Returns where it listens.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the process id of the model's program.
    pub fn pid(&self) -> u32 {
        self.program.pid()
    }
}

/// Writes a file for the first start of a client: later it has more in it, by the client and by
/// `nexus install`.
fn write_new(path: &Path, text: &str) {
    if !path.exists() {
        write(path, text);
    }
}

fn write(path: &Path, text: &str) {
    let folder = path.parent().expect("a file is in a folder");
    std::fs::create_dir_all(folder).expect("a folder can be made");
    std::fs::write(path, text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}
