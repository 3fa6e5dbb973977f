//! Real agents that have only an agent token and `nexus-client`.

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_contract::client_url::ClientUrl;
use nexus_contract::coding::PATH_SEND;
use nexus_tests::command::{self, Running};
use nexus_tests::containers::{BASE_IMAGE, Engine};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::skip;
use serde_json::{Value, json};

use super::clients;
use super::terminal_client::{Program, TerminalClient, step, wait_for_marker};
use crate::small_client::proxy::{CREDENTIALS, Proxy};
use crate::small_client::support::{
    self, Client, create_token, send, single_node, wait_listening, wait_printed,
};

/// The ports of the model and the proxy on the container's own loopback.
const MODEL_PORT: u16 = 8000;
const PROXY_PORT: u16 = 3128;
/// The folder of the node's socket in the container.
const MOUNT: &str = "/run/nexus";

/// Returns the script of an agent that is woken by `ping-N`, and replies `pong-N`.
fn answers(of: Program, rounds: u32, folder: &Path) -> Value {
    let mut steps = vec![json!({"text": "ready"})];
    for round in 1..=rounds {
        let reply = json!({"text": format!("pong-{round}"), "expectsReply": false});
        let ping = format!("ping-{round}");
        let done =
            json!({"expect": "messageId", "touch": folder.join(format!("answered-{round}"))});
        steps.extend([
            step(of.tool("read", json!({})), json!({"after": ping})),
            step(
                of.tool("reply", reply),
                json!({"expect": ping, "take": {"messageId": "dm-[0-9]+"}}),
            ),
            step(json!({"text": "answered"}), done),
        ]);
    }
    steps.into()
}

/// Returns the script of Codex, which sends `ping-N` when asked, and is woken by the reply.
fn asks(folder: &Path) -> Value {
    let mut steps = vec![json!({"text": "ready"})];
    for round in 1..=2 {
        let ping = format!("ping-{round}");
        let pong = format!("pong-{round}");
        let send = Program::Codex.tool("send", json!({"to": "box", "text": ping}));
        let done = json!({"expect": pong, "touch": folder.join(format!("thanks-{round}"))});
        steps.extend([
            step(send, json!({"after": format!("question {round}")})),
            step(json!({"text": "it is sent"}), json!({"expect": "messageId"})),
            step(Program::Codex.tool("read", json!({})), json!({"after": pong})),
            step(json!({"text": "thanks"}), done),
        ]);
    }
    steps.into()
}

/// A container without a network, which is removed on drop. It sees its home, `nexus-client`, and
/// the folders of sockets that it is given.
struct Container {
    engine: Engine,
    name: String,
    /// The binary of Claude Code, which is mounted too.
    claude: PathBuf,
}

impl Container {
    /// Returns `podman run` up to its image.
    fn run(&self, home: &Home) -> Command {
        let client = support::binary();
        let home = home.path().display();
        let mut podman = self.engine.podman();
        podman
            // A terminal starts with an empty environment.
            .env("PATH", std::env::var_os("PATH").unwrap())
            .args(["run", "--rm", "--network=none", "--http-proxy=false", "--timeout=600"])
            .arg(format!("--volume={}:/usr/local/bin/nexus-client:ro", client.display()))
            .arg(format!("--volume={}:/usr/local/bin/claude:ro", self.claude.display()))
            .args([format!("--volume={home}:{home}"), format!("--env=HOME={home}")])
            .arg(format!("--workdir={home}/project"));
        podman
    }

    /// Returns the command that starts Claude Code as `outside` would. The model and the proxy are
    /// reached through the sockets in `forwarded`.
    fn claude(&self, home: &Home, outside: &Command, url: &ClientUrl, forwarded: &Path) -> Command {
        let mut podman = self.run(home);
        for (name, value) in outside.get_envs().filter(|(name, _)| *name != "PATH") {
            podman.arg(format!("--env={}={}", name.display(), value.unwrap().display()));
        }
        let socket_folder = url.socket.as_ref().unwrap().parent().unwrap();
        let inside = ClientUrl { socket: Some(Path::new(MOUNT).join("agent.sock")), ..url.clone() };
        let forwarder = command::clients().join("forward.py");
        podman
            .args(["--name", &self.name, "--interactive", "--tty"])
            .arg(format!("--volume={}:{MOUNT}:ro", socket_folder.display()))
            .arg(format!("--volume={}:/run/forwarded:ro", forwarded.display()))
            .arg(format!("--volume={}:/forward.py:ro", forwarder.display()))
            .arg(format!("--env=NEXUS_URL={}", inside.expose()))
            .arg(format!("--env=ANTHROPIC_BASE_URL=http://localhost:{MODEL_PORT}"))
            .arg(format!("--env=HTTPS_PROXY=http://{CREDENTIALS}@127.0.0.1:{PROXY_PORT}"))
            .args(["--env=NO_PROXY=localhost", BASE_IMAGE, "python3", "/forward.py"])
            .arg(format!("{MODEL_PORT}=/run/forwarded/model"))
            .arg(format!("{PROXY_PORT}=/run/forwarded/proxy"))
            .args(["--", "claude"])
            .args(outside.get_args());
        podman
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        self.engine.podman().args(["rm", "--force", "--time=0", &self.name]).output().ok();
    }
}

/// Serves the model and the proxy on sockets in a folder.
async fn forward(folder: &Path, model: &Model, proxy: &Proxy) -> Running {
    let model_port = model.url().rsplit(':').next().unwrap();
    let mut python = Command::new("python3");
    python.arg(command::clients().join("forward.py")).current_dir(folder);
    python.args([format!("model={model_port}"), format!("proxy={}", proxy.port)]);
    let forwarder = Running::start(python);
    wait_printed(&forwarder, "listening").await;
    forwarder
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_in_a_container_is_woken_by_codex_also_after_its_node_stops() {
    let Some(clients) = clients() else { return };
    let engine = match Engine::find() {
        Ok(engine) => engine,
        Err(why) => return skip("an agent in a container", why),
    };
    let [folder, sockets] = [(); 2].map(|()| tempfile::tempdir_in(command::scratch()).unwrap());
    let home = Home::new(folder.path(), "box");
    let folder = folder.path();
    let mut first = support::setup();
    first.settings["agentHomes"] = json!([home.path()]);
    let [desk, mut near, _far] = support::cluster(first).await;
    let mut url = create_token(&near, "box").await;
    // The proxy must allow every node, also one that published its address late.
    let mut addresses = url.addresses.clone();
    addresses.extend(create_token(&desk, "other").await.addresses);
    url.addresses.clone_from(&addresses);
    let proxy = Proxy::start(&addresses);
    let model = Model::start(folder, "box", &answers(Program::Claude, 2, folder)).await;
    let _forwarder = forward(sockets.path(), &model, &proxy).await;

    let unique = folder.file_name().unwrap().to_string_lossy().replace('.', "");
    let outside = clients.interactive_claude(&home, &model);
    let name = format!("nexus-token-{unique}");
    let container = Container { engine, name, claude: outside.get_program().into() };
    let mut install = container.run(&home);
    install.args([BASE_IMAGE, "nexus-client", "install", "claude"]);
    let _installed = command::run(install).await.success();
    let inside = container.claude(&home, &outside, &url, sockets.path());
    let claude = TerminalClient::start(Program::Claude, "box", model, &inside).await;
    claude.prompt("hello").await;
    let script = ("asking", asks(folder));
    let codex = TerminalClient::launch(&clients, Program::Codex, script, &desk, folder).await;

    wait_listening(&desk, "box", "").await;
    codex.prompt("question 1").await;
    wait_for_marker(folder, "thanks-1", &[&codex, &claude]).await;
    near.terminate().await;
    wait_listening(&desk, "box", "near").await;
    codex.prompt("question 2").await;
    wait_for_marker(folder, "thanks-2", &[&codex, &claude]).await;
    for round in 1..=2 {
        claude.assert_read_once(&format!("ping-{round}"));
        codex.assert_read_once(&format!("pong-{round}"));
    }
    assert!(proxy.tunnels() > 0);

    // The host reads the container's session, and does not resume it.
    let listed = desk.nexus(&["sessions", "--on", "desk", "--json"]).await.success().json();
    let session = &listed["sessions"][0];
    assert_eq!(session["other_home"], json!(home.path()), "{listed}");
    let request = json!({"agent": "claude", "session_id": session["id"], "text": "continue"});
    let refused = desk.http().post(PATH_SEND, &request).await.unwrap_err();
    assert!(refused.to_string().contains("agentHomes"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_with_only_a_token_is_woken_and_replies() {
    let Some(clients) = clients() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "box");
    let folder = folder.path();
    let node = single_node().await;
    let mut client = Client::new(create_token(&node, "box").await);
    let model = Model::start(folder, "box", &answers(Program::Codex, 1, folder)).await;
    let mut codex = clients.interactive_codex(&home, &model);
    codex.env("NEXUS_URL", client.url.expose()).env("NEXUS_NO_MDNS", "1");
    client.variables.push(("HOME", home.path().display().to_string()));
    let install = client.command_of(&support::binary(), &["install", "codex"]);
    let _installed = command::run(install).await.success();
    let codex = TerminalClient::start(Program::Codex, "box", model, &codex).await;
    codex.prompt("hello").await;
    wait_listening(&node, "box", "").await;
    send(&node, "box", "ping-1").await;
    wait_for_marker(folder, "answered-1", &[&codex]).await;
    codex.assert_read_once("ping-1");
}
