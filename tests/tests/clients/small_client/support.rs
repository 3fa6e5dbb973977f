//! A client with an agent token, and a cluster that accepts it.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nexus_contract::client_url::ClientUrl;
use nexus_tests::api;
use nexus_tests::command::{self, Output, Running};
use nexus_tests::process::{Node, Setup, TIMEOUT, start_voters, text};
use nexus_tests::wait;
use serde_json::{Value, json};
use tempfile::TempDir;

/// The session of Claude Code that the test's process stands in for.
const SESSION: &str = "c";

pub(crate) fn binary() -> PathBuf {
    command::binary().with_file_name("nexus-client")
}

/// Returns the setup of a node whose TLS listener has any port, and one address on loopback.
pub(crate) fn setup() -> Setup {
    let mut setup = Setup::default();
    setup.settings["agentPort"] = json!(0);
    setup.settings["advertise"] = json!(["127.0.0.1"]);
    setup
}

pub(crate) async fn single_node() -> Node {
    let mut node = Node::with("desk", setup());
    node.start(&[]).await;
    node
}

/// Starts three voters. The first leads, and is set up as given.
pub(crate) async fn cluster(first: Setup) -> [Node; 3] {
    let others = |name| Node::with(name, setup());

    start_voters([Node::with("desk", first), others("near"), others("far")]).await
}

/// Creates a token for the LAN. Its URL has the socket's path on this machine, however long.
pub(crate) async fn create_token(node: &Node, name: &str) -> ClientUrl {
    let made = node.nexus(&["token", "create", name, "--lan", "--json"]).await.success().json();
    let socket = Path::new(&text(&made["mount"]["source"])).join("agent.sock");
    ClientUrl { socket: Some(socket), ..text(&made["url"]).parse().unwrap() }
}

/// Waits until an agent can be woken through any node but `other_than`.
pub(crate) async fn wait_listening(node: &Node, name: &str, other_than: &str) {
    wait::until(&format!("{name} listening"), TIMEOUT, async || {
        let list = node.http().get("/api/peers").await.unwrap_or_default();
        let is_it = |peer: &Value| {
            peer["name"] == name && peer["status"] == "listening" && peer["node"] != other_than
        };
        let is_listed = list["peers"].as_array().is_some_and(|peers| peers.iter().any(is_it));
        if is_listed { Ok(()) } else { Err(list) }
    })
    .await;
}

pub(crate) async fn send(node: &Node, to: &str, text: &str) {
    api::call(node, &api::codex("sender"), "send", json!({"to": to, "text": text})).await;
}

/// Waits until a running program has printed a text.
pub(crate) async fn wait_printed(program: &Running, text: &str) {
    wait::until(text, TIMEOUT, async || {
        let printed = program.stdout();
        if printed.contains(text) { Ok(()) } else { Err(printed) }
    })
    .await;
}

/// The processes of one Claude Code, with a home and so a cache of their own.
pub(crate) struct Client {
    pub(crate) url: ClientUrl,
    pub(crate) variables: Vec<(&'static str, String)>,
    home: TempDir,
}

impl Client {
    pub(crate) fn new(mut url: ClientUrl) -> Self {
        let home = tempfile::tempdir().unwrap();
        // The path of a socket must be short.
        if let Some(socket) = &mut url.socket {
            let link = home.path().join("agent.sock");
            std::os::unix::fs::symlink(&*socket, &link).unwrap();
            *socket = link;
        }
        Self { url, variables: Vec::new(), home }
    }

    pub(crate) fn command_of(&self, program: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command
            .args(arguments)
            .env_clear()
            .env("HOME", self.home.path())
            .env("NEXUS_URL", self.url.expose())
            .env("NEXUS_NO_MDNS", "1")
            .env("CLAUDE_PID", std::process::id().to_string())
            .env("CLAUDE_CODE_SESSION_ID", SESSION)
            .envs(self.variables.clone());
        command
    }

    /// Runs `nexus-client doctor`, and checks that it does not show the token.
    pub(crate) async fn doctor(&self) -> Output {
        let output = command::run(self.command_of(&binary(), &["doctor"])).await;
        assert!(!output.to_string().contains(&self.url.token), "{output}");
        output
    }

    /// Waits until the client has learned this many reachable routes.
    pub(crate) async fn learn_routes(&self, count: usize) {
        wait::until("all routes", TIMEOUT, async || {
            // A cached list would be kept for a minute.
            std::fs::remove_dir_all(self.home.path().join(".cache")).ok();
            let output = self.doctor().await;
            if output.stdout.matches("is reachable").count() >= count {
                Ok(())
            } else {
                Err(output)
            }
        })
        .await;
    }

    /// Starts the session, and returns once the hook has printed `expected`. A hook gives up after
    /// two seconds, which a busy machine may exceed.
    pub(crate) async fn start_session(&self, expected: &str) {
        let event =
            json!({"hook_event_name": "SessionStart", "session_id": SESSION, "cwd": "/app"});
        wait::until(expected, TIMEOUT, async || {
            let hook = self.command_of(&binary(), &["hook", "claude"]);
            let ended = Running::with_stdin(hook, event.to_string().as_bytes()).wait(TIMEOUT).await;
            assert_eq!(ended.code(), 0, "{ended}");
            if ended.stdout.contains(expected) { Ok(()) } else { Err(ended) }
        })
        .await;
    }

    pub(crate) fn monitor(&self) -> Running {
        Running::start(self.command_of(&binary(), &["hook", "claude", "--monitor"]))
    }

    /// Calls a tool through a new `nexus-client mcp`, and returns the result as JSON text.
    pub(crate) async fn call(&self, tool_use: &str, tool: &str, arguments: Value) -> String {
        let meta = json!({"claudecode/toolUseId": tool_use});
        let call = json!({"name": tool, "arguments": arguments, "_meta": meta});
        self.call_as_client("claude-code", call).await
    }

    /// Like [`Self::call`], for any MCP client and the parameters of its `tools/call`.
    pub(crate) async fn call_as_client(&self, client: &str, call: Value) -> String {
        let info = json!({"name": client, "version": "1"});
        let hello =
            json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": info});
        let file = self.home.path().join("mcp.jsonl");
        let mut server = self.command_of(&binary(), &["mcp"]);
        server.stdin(Stdio::piped()).stdout(std::fs::File::create(&file).unwrap());
        // If the test fails, the server ends with its input.
        let mut server = server.spawn().unwrap();
        for line in [
            json!({"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": hello}),
            json!({"jsonrpc": "2.0", "method": "notifications/initialized"}),
            json!({"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": call}),
        ] {
            writeln!(server.stdin.as_mut().unwrap(), "{line}").unwrap();
        }
        let answer = wait::until("the tool's result", TIMEOUT, async || {
            let written = std::fs::read_to_string(&file).unwrap();
            let found = written
                .lines()
                .filter_map(|line| serde_json::from_str::<Value>(line).ok())
                .find(|answer| answer["id"] == 2);
            found.ok_or(written)
        })
        .await;
        assert!(server.wait().unwrap().success());
        answer.to_string()
    }
}
