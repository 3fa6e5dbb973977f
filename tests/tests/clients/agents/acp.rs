//! Runs and tasks of the real Gemini CLI, OpenCode, Copilot CLI and Qwen Code, through the Agent
//! Client Protocol. None of them is connected by `nexus install`.

use std::path::Path;

use nexus_tests::other_agents::{OtherAgent, OtherAgents};
use nexus_tests::process::{Node, Setup, TIMEOUT, text};
use nexus_tests::repos::{Link, Task, TeamSetup, write_file};
use nexus_tests::scripted::{Home, Model};
use nexus_tests::{command, skip, wait};
use serde_json::{Value, json};

use crate::agents::approvals::{answer, asked};
use crate::agents::terminal_client::{CLIENT_TIMEOUT, step};

/// An owner's policy with which Gemini CLI never asks. OpenCode does not by default.
const ALLOW_ALL: &str = "[[rule]]\ntoolName = \"*\"\ndecision = \"allow\"\npriority = 999\n";

fn agents() -> Option<OtherAgents> {
    OtherAgents::find().map_err(|why| skip("ACP agents", why)).ok()
}

/// Returns the variables of a node whose agents all use the scripted model.
fn variables(agents: &OtherAgents, home: &Path, model: &Model) -> Vec<(String, String)> {
    let configure = |agent| agents.configure(agent, home, model.url());
    let home = ("NEXUS_AGENTS_HOME".to_owned(), home.display().to_string());
    OtherAgent::ALL.into_iter().flat_map(configure).chain([home]).collect()
}

/// Returns the step in which an agent takes a name. An agent may ask its model before its MCP
/// server has started.
fn takes_name(agent: OtherAgent) -> Value {
    step(agent.tool("set_profile", json!({"name": "potter"})), json!({"until": "potter"}))
}

/// Checks that the agent that took the name is the conversation of a run's session.
async fn assert_named(node: &Node, run: &Value) {
    let id = format!("{}:{}", text(&run["agent"]), text(&run["session_id"]));
    wait::until(&format!("the name of {id}"), TIMEOUT, async || {
        let list = node.http().get("/api/peers?includeOffline=true").await.unwrap_or_default();
        let mut peers = list["peers"].as_array().into_iter().flatten();
        let is_named = peers.any(|peer| peer["name"] == "potter" && peer["id"] == id);
        if is_named { Ok(()) } else { Err(list) }
    })
    .await;
}

/// Returns the transcript of a run's session, as JSON text.
async fn transcript(node: &Node, run: &Value) -> String {
    let path = format!("/api/coding/sessions/{}/{}", text(&run["agent"]), text(&run["session_id"]));
    node.http().get(&path).await.unwrap()["transcript"].to_string()
}

async fn finish_task(agent: OtherAgent, write: Value) {
    let Some(agents) = agents() else { return };
    let mut setup = TeamSetup::new(Link::Loopback);
    let folder = setup.folder().to_owned();
    let home = setup.folder().join("desk");
    let steps = json!([
        write,
        agent.shell("echo till > till.txt"),
        takes_name(agent),
        {"text": "The shop has a cart."},
    ]);
    let model = Model::start(&folder, "desk", &steps).await;
    setup.nodes[0].variables.extend(variables(&agents, &home, &model));
    write_file(&home.join(".gemini/policies/mine.toml"), ALLOW_ALL);
    let team = Box::pin(setup.start()).await;
    let desk = &team.machines[0];
    let lap = &team.machines[1];
    team.create_project(&[]).await;
    let _allowed = desk.node.nexus(&["access", "allow", "lap", "steer"]).await.success();
    desk.add_repository(&["--agent", agent.id()]).await;
    let id = team.add_plain_task("Add a cart", &[]).await;

    let approval = asked(&lap.node, "shell").await;
    assert_eq!((&approval["agent"], &approval["device"]), (&json!(agent.id()), &json!("desk")));
    let workspace = desk.workspace(&id).unwrap();
    assert!(workspace.join("cart.txt").exists() && !workspace.join("till.txt").exists());
    answer(&lap.node, &approval, &["yes"]).await;

    let is_submitted = |task: &Task| task.stage() == "review";
    let task = team.wait_within(CLIENT_TIMEOUT, &id, "review", is_submitted).await;
    assert_eq!(task.0["evidence"]["files"], json!(["cart.txt", "till.txt"]), "{task}");
    assert!(text(&task.0["evidence"]["output"]).contains("The shop has a cart."), "{task}");
    let run = desk.node.http().get("/api/coding").await.unwrap()["runs"][0].take();
    assert!(run["usage"]["output_tokens"].as_u64() >= Some(4), "{run}");
    assert_named(&lap.node, &run).await;
    assert!(transcript(&desk.node, &run).await.contains("The shop has a cart."));
}

#[tokio::test(flavor = "multi_thread")]
async fn gemini_cli_finishes_a_task_with_an_approval_from_another_machine() {
    let input = json!({"file_path": "cart.txt", "content": "cart\n"});
    Box::pin(finish_task(OtherAgent::Gemini, json!({"tool": "write_file", "input": input}))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opencode_finishes_a_task_with_an_approval_from_another_machine() {
    let input = json!({"path": "cart.txt", "content": "cart\n"});
    Box::pin(finish_task(OtherAgent::OpenCode, json!({"tool": "write", "input": input}))).await;
}

/// Starts a node whose agents use a model, and returns it with the folder of a project.
async fn start_desk(agents: &OtherAgents, folder: &Path, model: &Model) -> (Node, String) {
    let home = Home::new(folder, "desk");
    let mut variables = variables(agents, home.path(), model);
    variables.push(("KILN_KEY".to_owned(), "glaze".to_owned()));
    let mut desk = Node::with("desk", Setup { variables, ..Setup::default() });
    desk.start(&[]).await;
    (desk, home.path().join("project").display().to_string())
}

/// Sends a prompt, and returns its run once it has ended.
async fn finish(node: &Node, prompt: &Value) -> Value {
    let started = node.http().post("/api/coding/send", prompt).await.unwrap();
    let path = format!("/api/coding/runs/{}", text(&started["id"]));
    wait::until(&path, CLIENT_TIMEOUT, async || {
        let run = node.http().get(&path).await.unwrap_or_default()["run"].take();
        if run["ended_at"].is_null() { Err(run) } else { Ok(run) }
    })
    .await
}

/// Resumes a run's session, and checks that only the model sees its history.
async fn assert_resumes(node: &Node, first: &Value, model: &Model) {
    assert_eq!(
        (&first["status"], &first["final_message"]),
        (&json!("done"), &json!("fired")),
        "{first}"
    );
    let prompt =
        json!({"agent": first["agent"], "text": "more", "session_id": first["session_id"]});
    let second = finish(node, &prompt).await;
    assert_eq!(
        (&second["final_message"], &second["resumed"]),
        (&json!("again"), &json!(true)),
        "{second}"
    );
    let last = model.requests().into_iter().rfind(|request| request["answer"]["text"] == "again");
    assert!(last.unwrap()["input"].to_string().contains("fired"));
    let messages = transcript(node, &second).await;
    assert!(messages.contains("fired") && messages.contains("again"), "{messages}");
}

async fn run_and_resume(agent: OtherAgent) {
    let Some(agents) = agents() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let steps = json!([takes_name(agent), {"text": "fired"}, {"text": "again"}]);
    let model = Model::start(folder.path(), "desk", &steps).await;
    let (desk, project) = start_desk(&agents, folder.path(), &model).await;
    let mut prompt = json!({"agent": agent.id(), "text": "fire", "workspace": project});
    let first = finish(&desk, &prompt).await;
    assert_resumes(&desk, &first, &model).await;
    assert_named(&desk, &first).await;
    prompt["freedom"] = json!("read-only");
    assert!(text(&finish(&desk, &prompt).await["error"]).contains("cannot be restricted"));
}

#[tokio::test(flavor = "multi_thread")]
async fn copilot_cli_runs_and_resumes() {
    Box::pin(run_and_resume(OtherAgent::Copilot)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn qwen_code_runs_and_resumes() {
    Box::pin(run_and_resume(OtherAgent::Qwen)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn added_acp_agent_runs_resumes_and_keeps_its_transcript_when_removed() {
    let Some(agents) = agents() else { return };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let agent = OtherAgent::Copilot;
    let fired = json!({"text": "fired", "expect": "glaze"});
    let steps = json!([agent.shell("printenv KILN_KEY"), fired, {"text": "again"}]);
    let model = Model::start(folder.path(), "desk", &steps).await;
    let (desk, project) = start_desk(&agents, folder.path(), &model).await;
    let line = format!("'{}' --acp", agents.binary(agent).display());
    for (name, command, error) in [
        ("gemini", line.as_str(), "built-in agent"),
        ("kiln", "/nonexistent/kiln --acp", "was not found"),
        ("kiln", "'kiln", "not closed"),
    ] {
        let refused = desk.nexus(&["agents", "add", name, "--acp", command]).await;
        assert!(refused.stderr.contains(error), "{refused}");
    }
    let add = ["agents", "add", "Kiln", "--acp", &line, "--pass-env", "KILN_KEY", "--json"];
    assert_eq!(desk.nexus(&add).await.success().json()["arguments"], json!(["--acp"]));

    let prompt = json!({"agent": "kiln", "text": "fire", "workspace": project, "freedom": "full"});
    let first = finish(&desk, &prompt).await;
    assert_eq!((&first["agent"], &first["endpoint"]), (&json!("acp"), &json!("kiln")));
    assert_resumes(&desk, &first, &model).await;
    assert_eq!(desk.http().get("/api/coding").await.unwrap()["acp_agents"], json!(["kiln"]));

    let _removed = desk.nexus(&["agents", "remove", "kiln"]).await.success();
    assert!(transcript(&desk, &first).await.contains("shell: printenv KILN_KEY"));
    let more = json!({"agent": "acp", "text": "more", "session_id": first["session_id"]});
    let refused = desk.http().post("/api/coding/send", &more).await.unwrap_err().to_string();
    assert!(refused.contains("nexus agents add kiln --acp"), "{refused}");
}
