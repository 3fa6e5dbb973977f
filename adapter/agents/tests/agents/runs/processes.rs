//! Tests of an agent's process group and session, and of its cleanup when the node dies.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use nexus_agents::runs::Runs;
use nexus_contract::agents::{AgentKind, RunStatus};
use nexus_rt::{Jobs, SystemClock};

use crate::runs::support::{FAKED, Machine, gone, request};

const STAYS: &str = "sleep 300 & echo $! > child; echo $$ > pid; wait";

/// Returns the group, the session and the terminal of a process.
#[cfg(target_os = "linux")]
fn place(process: &str) -> Vec<String> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
    fields.skip(2).take(3).map(str::to_owned).collect()
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn agent_is_a_session_leader_without_a_terminal() {
    for agent in FAKED {
        let machine = Machine::new(STAYS);
        machine.runs.start(request(agent, "x")).unwrap();
        let process = machine.written("pid").await;
        let child = machine.written("child").await;
        let places = [place(process.trim()), place(child.trim())];
        machine.runs.shutdown().await;
        assert_eq!(places, [[process.trim(), process.trim(), "0"]; 2], "{agent}");
        gone(&child).await;
    }
}

#[test]
fn agent_is_killed_when_its_run_is_dropped() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let first = runtime();
    let (_machine, process) = first.block_on(async {
        let machine = Machine::new("trap '' TERM; echo $$ > pid; exec sleep 300");
        machine.runs.start(request(AgentKind::Cursor, "x")).unwrap();
        let process = machine.written("pid").await;
        (machine, process)
    });
    drop(first);
    runtime().block_on(gone(&process));
}

#[tokio::test]
async fn killing_the_node_kills_its_agents_and_stops_their_runs() {
    let machine = Machine::new("");
    let mut node = Command::new(std::env::current_exe().unwrap());
    node.args(["--exact", "runs::processes::node_that_is_killed", "--ignored", "--nocapture"]);
    // The killed process cannot delete its temporary folder.
    let mut node = node.env("TMPDIR", machine.home("")).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(node.stdout.take().unwrap()).lines().map_while(Result::ok);
    let folder = lines.find_map(|line| Some(PathBuf::from(line.split_once("works in ")?.1)));
    node.kill().unwrap();
    node.wait().unwrap();
    let folder = folder.unwrap();
    for name in ["home/pid", "home/child"] {
        gone(&fs::read_to_string(folder.join(name)).unwrap()).await;
    }
    let programs = Arc::clone(&machine.programs);
    let next = Runs::open(folder.join("node"), programs, Jobs::new(), Arc::new(SystemClock));
    let shown = next.list(9).into_iter().map(|run| (run.text, run.status));
    assert_eq!(shown.collect::<Vec<_>>(), [("lost".to_owned(), RunStatus::Stopped)]);
}

#[tokio::test]
#[ignore = "it is started by the test above, which kills it"]
async fn node_that_is_killed() {
    let machine = Machine::new(STAYS);
    let run = machine.runs.start(request(AgentKind::Cursor, "lost")).unwrap();
    machine.written("pid").await;
    println!("works in {}", machine.path("").display());
    machine.ended(&run.id).await;
}

#[tokio::test]
async fn stop_is_visible_at_once_and_sends_sigterm_first() {
    let act = "trap 'echo > asked; until test -e go; do sleep 0.01; done; exit' TERM
               echo $$ > pid; while :; do sleep 1 & wait; done";
    let machine = Machine::new(act);
    let run = machine.runs.start(request(AgentKind::Cursor, "x")).unwrap();
    let process = machine.written("pid").await;
    assert!(machine.runs.stop(&run.id));
    machine.written("asked").await;
    let stopped = machine.runs.get(&run.id).unwrap();
    assert_eq!((stopped.status, stopped.ended_at), (RunStatus::Stopped, None));
    fs::write(machine.home("go"), "").unwrap();
    machine.ended(&run.id).await;
    gone(&process).await;
}

#[tokio::test]
async fn stop_during_startup_leaves_no_process() {
    let machine = Machine::new("sleep 300 & wait");
    for turns in (0..14).map(|power| 1 << power) {
        let run = machine.runs.start(request(AgentKind::Cursor, "x")).unwrap();
        for _ in 0..turns {
            tokio::task::yield_now().await;
        }
        assert!(machine.runs.stop(&run.id));
        assert_eq!(machine.ended(&run.id).await.status, RunStatus::Stopped);
        let mark = format!("NEXUS_RUN={}", run.id);
        let processes = nexus_rt::process_table::own_processes(Some(mark)).await;
        assert!(!processes.iter().any(|process| process.is_marked), "after {turns}");
    }
}
