//! The generic engines install, run, list and search the new agent.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use nexus_agents::programs::Programs;
use nexus_agents::runs::{Place, PriorSession, RunRequest, Runs};
use nexus_agents::sessions::{ListFilter, Page, Sessions};
use nexus_agents::transfer::{self, MoveError};
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run, RunStatus};
use nexus_rt::{Jobs, SystemClock};
use nexus_vendors::Homes;
use nexus_vendors::install::{self, Plan, Setup};
use serde_json::{Value, json};
use tempfile::TempDir;

const AGENT: AgentKind = AgentKind::Example;
/// The script that simulates the agent, relative to this crate.
const SCRIPT: &str = "../../adapter/vendors/src/example/example-cli";
/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a home with the example agent installed.
fn machine() -> (TempDir, Homes) {
    let home = tempfile::tempdir().unwrap();
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests");
    let bin = home.path().join(".example/bin");
    fs::create_dir_all(&bin).unwrap();
    std::os::unix::fs::symlink(Path::new(&package).join(SCRIPT), bin.join("example-cli")).unwrap();
    let homes = Homes::find(home.path(), |_| None);
    (home, homes)
}

fn request(text: &str) -> RunRequest {
    RunRequest {
        agent: AGENT,
        endpoint: None,
        acp_agent: None,
        model: None,
        text: text.to_owned(),
        session_id: None,
        fork_of: None,
        workspace: None,
        within: Vec::new(),
        permission_mode: PermissionMode::Edit,
        is_restricted: false,
        protected: None,
        place: Place::default(),
        purpose: Purpose::Prompt,
        remark: None,
        schema: None,
        by: "a test".to_owned(),
        from_node: None,
        prior: None,
    }
}

async fn finish(runs: &Runs, request: RunRequest) -> Run {
    let id = runs.start(request).unwrap().id;
    let ended = async {
        loop {
            if let Some(run) = runs.get(&id).filter(|run| run.ended_at.is_some()) {
                return run;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let run = tokio::time::timeout(RUN_TIMEOUT, ended).await;
    run.unwrap_or_else(|_| panic!("the run has not ended: {:?}", runs.get(&id)))
}

#[track_caller]
fn assert_done(run: &Run, output: &str) {
    assert_eq!((run.status, &*run.output, &*run.error), (RunStatus::Done, output, ""));
}

#[tokio::test]
async fn a_new_vendor_is_detected_run_listed_and_searched() {
    let (home, homes) = machine();
    let programs = Arc::new(Programs::new(homes.clone(), None, home.path()));
    let found = json!(programs.agents(true).await.pop().unwrap());
    let shown = ["id", "name", "version"].map(|field| found[field].as_str().unwrap());
    assert_eq!(shown, ["example", "Example CLI", "example 1.0"]);

    let runs = Runs::open(home.path().join("node"), programs, Jobs::new(), Arc::new(SystemClock));
    let first = finish(&runs, request("kiln")).await;
    assert_done(&first, "echo kiln");
    let prior = Some(PriorSession { resumable: true, ..PriorSession::default() });
    let resume = RunRequest { session_id: Some(first.session_id), prior, ..request("glaze") };
    assert_done(&finish(&runs, resume).await, "echo glaze");
    let read_only =
        finish(&runs, RunRequest { permission_mode: PermissionMode::ReadOnly, ..request("x") })
            .await;
    assert!(read_only.error.contains("Example CLI cannot be restricted"), "{read_only:?}");
    runs.shutdown().await;

    let sessions = Sessions::new(homes);
    let listed = sessions.list(&ListFilter { agent: None, workspace: None, limit: 10 }, UNIX_EPOCH);
    let listed: Vec<_> = listed.iter().map(|it| (it.agent, &*it.id, &*it.title)).collect();
    assert_eq!(listed, [(AGENT, "chat-1", "kiln")]);
    let read =
        sessions.read(AGENT, "chat-1", Page { before: None, limit: 10 }, UNIX_EPOCH).unwrap();
    let texts: Vec<_> = read.transcript.iter().map(|message| message.text.as_str()).collect();
    assert_eq!(texts, ["kiln", "echo kiln", "glaze", "echo glaze"]);
    assert_eq!(sessions.search("glaze", None, 10, UNIX_EPOCH)[0].text, "echo glaze");

    let moved = transfer::pack(&sessions, AGENT, "chat-1", &[], &home.path().join("archive"));
    assert!(matches!(moved, Err(MoveError::Agent(_))), "{moved:?}");
}

#[test]
fn a_new_vendor_is_installed_and_uninstalled() {
    let (home, homes) = machine();
    let folder = homes.of(AGENT);
    let before = "{\"theme\": \"dark\"}\n";
    let vendor = homes.vendor(AGENT);
    let settings = folder.join("settings.json");
    fs::write(&settings, before).unwrap();
    let program = "/opt/nexus".into();
    let environment = BTreeMap::new();
    let setup = Setup {
        home: home.path().into(),
        program,
        environment,
        tools: None,
        uses_agent_token: false,
    };
    let apply = |plan: Plan| plan.steps.iter().for_each(|step| _ = step.apply().unwrap());

    apply(install::install(vendor, folder, &setup).unwrap());
    let installed: Value = serde_json::from_slice(&fs::read(&settings).unwrap()).unwrap();
    let server = json!({"n2n-nexus": {"command": "/opt/nexus", "args": ["mcp"]}});
    assert_eq!(installed, json!({"theme": "dark", "mcpServers": server}));
    let hooks = fs::read_to_string(folder.join("hooks.json")).unwrap();
    assert!(hooks.contains("\"/opt/nexus hook example\""), "{hooks}");
    assert!(install::install(vendor, folder, &setup).unwrap().steps.is_empty());

    apply(install::uninstall(vendor, folder, home.path()).unwrap());
    assert_eq!(fs::read_to_string(&settings).unwrap(), before);
    assert!(!folder.join("hooks.json").exists());
}
