//! Clients of the official SDKs hold conversations, and the guide's examples run as printed.

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::api::wait_for_status;
use nexus_tests::command::{self, Running};
use nexus_tests::process::{Node, TIMEOUT, three_voters};
use nexus_tests::repos::write_script;
use nexus_tests::sdks::{Sdk, Sdks};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// The names of the clients that [`start_sdk_peers`] starts in a folder `shop`.
pub(crate) const SDK_PEERS: [&str; 4] =
    ["python@shop", "python-http", "typescript@shop", "typescript-http"];

pub(crate) fn sdks() -> Option<Sdks> {
    Sdks::find().map_err(|why| skip("the clients of the official SDKs", why)).ok()
}

/// Returns a file of `ops/examples`, after checking that the guide prints it.
fn example(name: &str) -> PathBuf {
    let ops = command::clients().join("../../ops");
    let file = ops.join("examples").join(name);
    let guide = std::fs::read_to_string(ops.join("docs/guides/clients.md")).unwrap();
    let code = std::fs::read_to_string(&file).unwrap();
    assert!(guide.contains(&format!("\n{code}```\n")), "the guide has another {name}");
    file
}

/// Starts the Python example, whose `nexus` uses a node.
pub(crate) async fn start_pybot(sdks: &Sdks, node: &Node, folder: &Path) -> Running {
    // The SDK passes hardly any variable on to its server.
    let binary = command::binary();
    let data = node.data();
    let nexus = format!("#!/bin/sh\nNEXUS_ROOT={data:?} exec {binary:?} \"$@\"\n");
    write_script(&folder.join("bin/nexus"), &nexus);

    let mut bot = sdks.script(Sdk::Python, &example("bot.py"), folder);
    bot.env("PATH", folder.join("bin"));
    let bot = Running::start(bot);
    wait_for_status(node, "pybot", "listening").await;
    bot
}

fn with_endpoint(mut command: Command, node: &Node) -> Command {
    command.env("NEXUS_ENDPOINT", node.http().url()).env("NEXUS_TOKEN", node.http().token());
    command
}

#[tokio::test(flavor = "multi_thread")]
async fn examples_of_the_guide_answer_and_decide_a_meeting() {
    let Some(sdks) = sdks() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let [desk, lap, mini] = three_voters(["desk", "lap", "mini"]).await;
    let pybot = start_pybot(&sdks, &lap, folder.path()).await;
    let tsbot = sdks.script(Sdk::TypeScript, &example("bot.mts"), folder.path());
    let tsbot = Running::start(with_endpoint(tsbot, &mini));
    wait_for_status(&desk, "tsbot", "listening").await;

    for bot in ["pybot", "tsbot"] {
        let answer = desk.nexus(&["send", bot, "Which fee applies?", "--wait"]).await.success();
        assert_eq!(answer.stdout.trim(), "It is 200.", "{answer}");
    }
    for earlier in [["chat", "--with=pybot"], ["chat", "pybot"], ["search", "200"]] {
        assert!(desk.nexus(&earlier).await.success().stdout.contains("From pybot"), "{earlier:?}");
    }
    let asked = command::run(with_endpoint(Command::new(example("ask.sh")), &desk)).await.success();
    assert!(asked.stdout.lines().last().unwrap().contains("It is 200."), "{asked}");

    let start = ["meeting", "start", "Cart API", "--with", "pybot,tsbot"];
    let start = [start.as_slice(), &["--question", "REST or RPC?", "--wait"]].concat();
    let decided = desk.nexus(&start).await.success();
    assert!(decided.stdout.contains("Use REST."), "{decided}");
    assert_eq!((pybot.stdout(), tsbot.stderr()), (String::new(), String::new()));

    drop(pybot);
    wait_for_status(&desk, "pybot", "idle").await;
}

/// Returns the server of a client. It has a name only over HTTP.
fn target(node: &Node, name: Option<&str>) -> Value {
    let http = node.http();
    match name {
        Some(name) => {
            json!({"url": format!("{}/mcp?instance={name}", http.url()), "token": http.token()})
        }
        None => {
            let variables = json!({"NEXUS_ROOT": node.data()});
            json!({"command": command::binary(), "args": ["mcp"], "env": variables})
        }
    }
}

/// Starts both SDKs over stdio and HTTP, and waits until each has its answer from `pybot`.
pub(crate) async fn start_sdk_peers(
    sdks: &Sdks,
    [lap, mini]: [&Node; 2],
    folder: &Path,
) -> Vec<Running> {
    let mut clients = Vec::new();
    for (sdk, script, node, name) in [
        (Sdk::Python, "sdk_peer.py", mini, None),
        (Sdk::Python, "sdk_peer.py", lap, Some("python-http")),
        (Sdk::TypeScript, "sdk_peer.mjs", lap, None),
        (Sdk::TypeScript, "sdk_peer.mjs", mini, Some("typescript-http")),
    ] {
        let mut client = sdks.script(sdk, &command::clients().join(script), folder);
        client.arg(target(node, name).to_string());
        let client = Running::start(client);
        wait::until(&format!("the answer to {script}"), TIMEOUT, async || {
            if client.stdout() == "It is 200.\n" { Ok(()) } else { Err(client.stderr()) }
        })
        .await;
        clients.push(client);
    }
    clients
}
