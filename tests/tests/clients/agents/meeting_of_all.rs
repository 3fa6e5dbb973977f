//! Every kind of client asks a question, and then they decide one meeting while the leader dies.

use std::path::Path;

use nexus_tests::command::{self, Running};
use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, three_voters};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::skip;
use serde_json::{Value, json};

use super::clients;
use super::cost::{open, post};
use super::terminal_client::{CLIENT_TIMEOUT, Program, step, wait_for_marker};
use crate::sdk_peers::{SDK_PEERS, sdks, start_pybot, start_sdk_peers};

const CLAUDE: Program = Program::Claude;
const HEADLESS: [&str; 3] = ["claude-print", "codex-exec", "gemini"];

/// Returns the script of an agent that nothing wakes. It waits only where a result advises that.
fn waits_in_read(name: &str, folder: &Path, tool: impl Fn(&str, Value) -> Value) -> Value {
    let read = |more: Value| step(tool("read", json!({"waitSeconds": 45})), more);
    let advice = "call read with waitSeconds 45";
    let meeting = r#"meetingId\\*":\s*\\*"([\w-]+)"#;
    json!([
        tool("set_profile", json!({"name": name})),
        tool("send", json!({"to": "pybot", "text": "Which fee?"})),
        read(json!({"expect": advice})),
        step(tool("peers", json!({})), json!({"expect": "It is 200", "touch": folder.join(name)})),
        read(json!({"until": r"step\W+position"})),
        step(
            tool("send_message", json!({"message": "REST."})),
            json!({"quote": {"meetingId": meeting}})
        ),
        read(json!({"until": r"step\W+stance"})),
        step(
            tool("stance", json!({"stance": "endorse"})),
            json!({"quote": {"meetingId": meeting, "messageId": r"draftId\W+(\d+)"}})
        ),
        {"text": "I have endorsed."},
    ])
}

/// Returns the script of Claude Code in a terminal, which takes its turn once the leader is dead.
fn is_woken(folder: &Path) -> Vec<Value> {
    let mut position = post(CLAUDE, "REST or RPC", json!({"message": "REST."}), "I wait.");
    position[0]["touch"] = json!(folder.join("thinks"));
    position[0]["wait_file"] = json!(folder.join("killed"));

    let question = vec![
        CLAUDE.tool("send", json!({"to": "pybot", "text": "Which fee?"})),
        json!({"text": "I wait.", "expect": "End your turn; the reply wakes you"}),
    ];
    let stance = post(CLAUDE, "agent.s stance", json!({"stance": "endorse"}), "Done.");
    [question, position.into(), stance.into()].concat()
}

/// Starts `claude -p`, `codex exec` and `gemini -p`.
async fn start_headless(
    (clients, agents): (&Clients, &OtherAgents),
    [lap, mini]: [&Node; 2],
    folder: &Path,
) -> Vec<(Running, Model)> {
    let mut all = Vec::new();
    for (name, program, node) in [(HEADLESS[0], CLAUDE, lap), (HEADLESS[1], Program::Codex, mini)] {
        let home = Home::new(&folder.join("homes"), name);
        let steps = waits_in_read(name, folder, |tool, input| program.tool(tool, input));
        let model = Model::start(folder, name, &steps).await;
        program.connect(node, &home).await;
        let command = if program == CLAUDE {
            clients.installed_claude(&home, &model)
        } else {
            clients.installed_codex(&home, &model)
        };
        all.push((Running::start(command), model));
    }

    let name = HEADLESS[2];
    let agent = OtherAgent::Gemini;
    let home = Home::new(&folder.join("homes"), name);
    let steps = waits_in_read(name, folder, |tool, input| agent.tool(tool, input));
    let model = Model::start(folder, name, &steps).await;
    let mut gemini = agents.command(agent, home.path(), model.url());
    gemini.args(["--approval-mode=yolo", "-p", "Ask pybot for the fee, and wait for a meeting."]);
    let mut install = lap.command(&["install", agent.id()]);
    install.env("HOME", home.path());
    let _connected = command::run(install).await.success();
    all.push((Running::start(gemini), model));
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn all_kinds_of_clients_get_answers_and_decide_a_meeting_while_the_leader_dies() {
    let (Some(clients), Some(sdks)) = (clients(), sdks()) else { return };
    let Ok(agents) = OtherAgents::find().map_err(|why| skip("other agents", why)) else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let folder = folder.path();
    let [mut leader, lap, mini] = three_voters(["desk", "lap", "mini"]).await;

    let shop = folder.join("shop");
    let _pybot = start_pybot(&sdks, &lap, &shop).await;
    let _programs = start_sdk_peers(&sdks, [&lap, &mini], &shop).await;
    let claude = open(&clients, CLAUDE, "terminal", is_woken(folder), &mini, folder).await;
    claude.prompt("Ask pybot for the fee.").await;
    nexus_tests::wait::until("the answer in the terminal", CLIENT_TIMEOUT, async || {
        let has_answer = |request: &Value| request["input"].to_string().contains("It is 200");
        if claude.model.requests().iter().any(has_answer) { Ok(()) } else { Err(&claude) }
    })
    .await;
    let headless = start_headless((&clients, &agents), [&lap, &mini], folder).await;
    for name in HEADLESS {
        wait_for_marker(folder, name, &[&claude]).await;
    }

    let with = [&["pybot", "terminal"], SDK_PEERS.as_slice(), &HEADLESS].concat().join(",");
    let start = ["meeting", "start", "Cart", "--with", &with, "-q", "REST or RPC?", "--wait"];
    let meeting = Running::start(lap.command(&start));
    wait_for_marker(folder, "thinks", &[&claude]).await;
    leader.kill();
    std::fs::write(folder.join("killed"), "").unwrap();

    for (agent, model) in headless {
        let output = agent.wait(CLIENT_TIMEOUT).await.success();
        assert!(output.stdout.contains("I have endorsed."), "{output}\n{:#}", json!(model.steps()));
    }
    let decided = meeting.wait(CLIENT_TIMEOUT).await.success();
    assert_eq!(decided.stdout.trim(), "Use REST.", "{decided}");
    let (_, endorsers) = decided.stderr.split_once("Endorsed by").expect("the last lines");
    assert!(with.split(',').all(|name| endorsers.contains(name)), "{decided}");
}
