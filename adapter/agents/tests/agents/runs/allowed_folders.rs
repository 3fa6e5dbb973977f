//! Tests of runs that are restricted to some folders.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use nexus_agents::runs::{PriorSession, RunError, RunRequest};
use nexus_contract::agents::{AgentKind, Run, RunStatus};
use nexus_rt::lock;
use serde_json::json;

use crate::runs::support::{Machine, SESSION, assert_done, assert_failed, request, resume};

/// Counts its starts, and waits for the test.
const WAITS: &str = r#"
home=${0%/*}/../home
echo >> "$home/starts"
until test -e "$home/go"; do sleep 0.01; done
"#;

/// A machine with the folders `allowed/app` and `allowed-not`, and the real paths of these.
fn machine(act: &str) -> (Machine, PathBuf, PathBuf) {
    let machine = Machine::new(act);
    let [inside, outside] = ["allowed/app", "allowed-not"].map(|name| {
        fs::create_dir_all(machine.home(name)).unwrap();
        machine.home(name).canonicalize().unwrap()
    });
    (machine, inside, outside)
}

fn bounded(machine: &Machine, folder: &Path, request: RunRequest) -> RunRequest {
    let within = vec!["/nowhere".into(), machine.home("allowed").canonicalize().unwrap()];
    RunRequest { workspace: Some(folder.to_owned()), within, ..request }
}

fn in_session(folder: Option<&Path>) -> RunRequest {
    let prior = PriorSession {
        folder: folder.map(Path::to_owned),
        resumable: true,
        ..PriorSession::default()
    };
    RunRequest { prior: Some(prior), ..resume("x") }
}

fn replace_by_link(folder: &Path, target: &Path) {
    fs::rename(folder, folder.with_extension("old")).unwrap();
    symlink(target, folder).unwrap();
}

#[track_caller]
fn assert_outside(run: &Run, folder: &Path) {
    assert_failed(run, &RunError::Outside(folder.to_owned()).to_string());
}

#[tokio::test]
async fn a_folder_outside_the_allowed_ones_is_refused_however_it_is_named() {
    let (machine, inside, outside) = machine("success");
    symlink(&outside, inside.join("link")).unwrap();
    let refused = |request| machine.runs.start(request).unwrap_err();
    let at = |folder: &Path| bounded(&machine, folder, request(AgentKind::Claude, "x"));
    let names = ["link", "link/missing", "../../allowed-not", "../../missing"];
    for folder in names.map(|name| inside.join(name)).into_iter().chain([outside.clone()]) {
        assert_eq!(refused(at(&folder)), RunError::Outside(folder));
    }
    for folder in [inside.join("missing"), inside.join("missing/../link"), "allowed".into()] {
        assert_eq!(refused(at(&folder)), RunError::NoFolder(folder));
    }
    let home = RunRequest { workspace: None, ..at(&inside) };
    assert_eq!(refused(home), RunError::Outside(machine.path("home")));
    let own =
        RunRequest { workspace: None, ..bounded(&machine, &inside, in_session(Some(&outside))) };
    let error = refused(own);
    assert!(error.to_string().contains("choose one inside them"), "{error}");
    assert_eq!(error, RunError::Outside(outside));
    assert!(machine.runs.list(9).is_empty());
}

#[tokio::test]
async fn restricted_run_gets_the_canonical_folder() {
    let act = r#"while [ "$1" != --workspace ]; do shift; done; say "$2 $(pwd -P)"; success"#;
    let (machine, inside, _) = machine(act);
    let link = machine.home("link");
    let cursor = || request(AgentKind::Cursor, "x");
    symlink(&inside, &link).unwrap();
    let root = inside.parent().unwrap();
    for (named, real) in [(link.as_path(), inside.as_path()), (root, root)] {
        let run = machine.finish(bounded(&machine, named, cursor())).await;
        assert_done(&run, &format!("{0} {0}", real.display()));
        assert_eq!(Path::new(&run.workspace), real);
    }
    let free = machine.finish(RunRequest { workspace: Some(link.clone()), ..cursor() }).await;
    assert_done(&free, &format!("{} {}", link.display(), inside.display()));
}

#[tokio::test]
async fn queued_run_fails_if_its_folder_becomes_an_escaping_symlink() {
    let (machine, inside, outside) = machine(&format!("{WAITS} success"));
    machine.runs.start(resume("first")).unwrap();
    let second = machine.runs.start(bounded(&machine, &inside, resume("x"))).unwrap();
    assert_eq!(second.status, RunStatus::Queued);
    replace_by_link(&inside, &outside);
    fs::write(machine.home("go"), "").unwrap();
    assert_outside(&machine.ended(&second.id).await, &inside);
    assert_eq!(machine.written("starts").await, "\n");
}

#[tokio::test]
async fn second_attempt_checks_its_folder_again() {
    let act = format!("{WAITS} echo 'No conversation found' >&2; exit 1");
    let (machine, inside, outside) = machine(&act);
    let run = machine.runs.start(bounded(&machine, &inside, resume("x"))).unwrap();
    machine.written("starts").await;
    replace_by_link(&inside, &outside);
    fs::write(machine.home("go"), "").unwrap();
    assert_outside(&machine.ended(&run.id).await, &inside);
    assert_eq!(machine.written("starts").await, "\n");
}

#[tokio::test]
async fn queued_run_does_not_follow_into_a_forbidden_folder() {
    let (machine, inside, outside) = machine(&format!("{WAITS} begin new; success"));
    machine.runs.start(RunRequest { workspace: Some(outside.clone()), ..resume("first") }).unwrap();
    let second = machine.runs.start(bounded(&machine, &inside, resume("x"))).unwrap();
    fs::write(machine.home("go"), "").unwrap();
    assert_outside(&machine.ended(&second.id).await, &outside);
    assert_eq!(machine.written("starts").await, "\n");
}

#[tokio::test]
async fn a_shared_server_gets_no_turn_for_a_session_that_works_outside() {
    let (machine, inside, outside) = machine("exit 7");
    let asked = machine.shared_server();
    let codex = |own| RunRequest { agent: AgentKind::Codex, ..in_session(own) };
    let finish = async |own| machine.finish(bounded(&machine, &inside, codex(own))).await;
    assert_outside(&finish(Some(&outside)).await, &outside);
    let unknown = finish(None).await;
    assert!(unknown.error.contains("in an unknown folder"), "{unknown:?}");
    // On this single-threaded runtime, the run starts only when the test awaits.
    let late = machine.runs.start(bounded(&machine, &inside, codex(Some(&inside)))).unwrap();
    replace_by_link(&inside, &outside);
    assert_outside(&machine.ended(&late.id).await, &inside);
    assert!(!lock(&asked).contains(&"thread/resume".to_owned()));
    fs::remove_file(&inside).unwrap();
    fs::create_dir(&inside).unwrap();
    assert_failed(&finish(Some(&inside)).await, "the server was asked");
    assert!(lock(&asked).contains(&"thread/resume".to_owned()));
}

#[tokio::test]
async fn nothing_is_typed_into_a_session_in_the_background_that_works_outside() {
    let (machine, inside, outside) = machine("exit 7");
    fs::remove_file(machine.path("bin/claude")).unwrap();
    symlink("/usr/bin/false", machine.path("bin/claude")).unwrap();
    fs::create_dir_all(machine.home(".claude/sessions")).unwrap();
    let is = |status: &str| {
        let process = std::process::id();
        let says = json!({"pid": process, "sessionId": SESSION, "jobId": "j", "status": status});
        fs::write(machine.home(".claude/sessions/1.json"), says.to_string()).unwrap();
    };
    let request = |own| bounded(&machine, &inside, in_session(Some(own)));
    is("idle");
    assert_outside(&machine.finish(request(&outside)).await, &outside);
    let tried = machine.finish(request(&inside)).await;
    assert!(tried.error.contains("claude attach j"), "{tried:?}");
    is("busy");
    let run = machine.runs.start(request(&inside)).unwrap();
    machine.until(&run.id, |run| run.resumed).await;
    replace_by_link(&inside, &outside);
    is("idle");
    assert_outside(&machine.ended(&run.id).await, &inside);
}

#[tokio::test]
async fn restricted_request_is_refused_for_open_sessions() {
    let (machine, inside, _) = machine("exit 7");
    let asked = machine.shared_server();
    fs::create_dir_all(machine.home(".claude/sessions")).unwrap();
    let says = json!({"pid": std::process::id(), "sessionId": SESSION, "jobId": "j"});
    fs::write(machine.home(".claude/sessions/1.json"), says.to_string()).unwrap();
    for agent in [AgentKind::Claude, AgentKind::Codex] {
        let run = machine
            .finish(RunRequest { agent, is_restricted: true, ..in_session(Some(&inside)) })
            .await;
        assert!(run.error.contains("cannot be restricted to your permissions"), "{run:?}");
    }
    assert!(!lock(&asked).contains(&"thread/resume".to_owned()));
}
