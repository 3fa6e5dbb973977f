//! Tests of runs with a deadline: they are suspended, and then continued or killed.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::Executor;
use nexus_agents::repos::run_command;
use nexus_agents::runs::{Fence, Limits};
use nexus_contract::agents::{AgentKind, RunStatus};
use nexus_rt::{Clock, SystemClock};

use crate::runs::support::{Machine, TIMEOUT, assert_done, gone, is_gone, request, until};

/// An agent with a command in a session of its own. It notes a `SIGTERM`, and ends when told to.
const WORKS: &str = "trap 'echo > acted' TERM
                     setsid sleep 300 & echo $! > child; echo $$ > pid
                     mkfifo go; read -r _ < go; kill $!; say done; success";

fn is_suspended(process: &str) -> bool {
    let stat = fs::read_to_string(format!("/proc/{}/stat", process.trim())).unwrap();
    stat.rsplit_once(") ").unwrap().1.starts_with('T')
}

async fn suspended(process: &str) {
    until(|| is_suspended(process).then_some(()), || format!("process {process} runs")).await;
}

/// Starts a run, and returns its id and the ids of its two processes.
async fn start(machine: &Machine) -> (String, [String; 2]) {
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    until(|| machine.home("go").exists().then_some(()), || "no pipe".to_owned()).await;
    (run.id, [machine.written("pid").await, machine.written("child").await])
}

#[tokio::test]
async fn run_is_suspended_at_its_deadline_and_continues_after_a_renewal() {
    let idle = Duration::from_secs(3);
    let machine = Machine::with_limits(WORKS, Limits { idle, ..Limits::default() });
    let (run, processes) = start(&machine).await;
    machine.runs.allow_until(&run, Some(SystemClock.boot_millis() + 100));
    for process in &processes {
        suspended(process).await;
    }
    // A suspended agent does not count as unresponsive.
    tokio::time::sleep(idle + idle / 10).await;
    machine.runs.allow_until(&run, None);
    let is_running = || processes.iter().all(|process| !is_suspended(process)).then_some(());
    until(is_running, || "a process is still suspended".to_owned()).await;
    fs::write(machine.home("go"), "\n").unwrap();
    assert_done(&machine.ended(&run).await, "done");
}

#[tokio::test]
async fn stop_kills_a_suspended_run_without_letting_it_act() {
    let limits = Limits { interrupt: TIMEOUT, kill_grace: TIMEOUT, ..Limits::default() };
    let machine = Machine::with_limits(WORKS, limits);
    let (run, processes) = start(&machine).await;
    machine.runs.suspend(&run).await;
    assert!(machine.runs.stop(&run));
    assert_eq!(machine.ended(&run).await.status, RunStatus::Stopped);
    assert!(processes.iter().all(|process| is_gone(process)));
    assert!(!machine.home("acted").exists());
}

#[tokio::test]
async fn vacating_a_folder_kills_its_suspended_run() {
    let machine = Machine::new(WORKS);
    let (run, processes) = start(&machine).await;
    machine.runs.suspend(&run).await;
    machine.runs.vacate(&machine.home("elsewhere")).await;
    assert_eq!(machine.runs.get(&run).unwrap().status, RunStatus::Running);
    machine.runs.vacate(&machine.home("")).await;
    assert!(processes.iter().all(|process| is_gone(process)));
}

#[tokio::test]
async fn agent_and_its_command_are_suspended_while_the_node_hangs() {
    let machine = Machine::new(WORKS);
    let (run, [agent, command]) = start(&machine).await;
    machine.runs.allow_until(&run, Some(SystemClock.boot_millis() + 1_500));
    tokio::time::sleep(Duration::from_millis(200)).await;
    // This loop blocks the runtime's only thread.
    let begun = tokio::time::Instant::now();
    while !is_suspended(&agent) || !is_suspended(&command) {
        assert!(begun.elapsed() < TIMEOUT, "a process runs");
        std::thread::park_timeout(Duration::from_millis(10));
    }
    machine.runs.allow_until(&run, None);
    let is_running = || (!is_suspended(&agent) && !is_suspended(&command)).then_some(());
    until(is_running, || "a process is still suspended".to_owned()).await;
    machine.runs.shutdown().await;
    gone(&agent).await;
}

#[tokio::test]
async fn run_with_a_deadline_leaves_no_process_behind() {
    let machine = Machine::new(&WORKS.replace("kill $!; ", ""));
    let (run, [_, command]) = start(&machine).await;
    machine.runs.allow_until(&run, Some(SystemClock.boot_millis() + 3_600_000));
    fs::write(machine.home("go"), "\n").unwrap();
    assert_done(&machine.ended(&run).await, "done");
    assert!(is_gone(&command));
}

#[tokio::test]
async fn command_runs_and_times_out_only_while_its_fence_is_open() {
    let folder = tempfile::tempdir().unwrap();
    let pid = folder.path().join("pid");
    let limit = Duration::from_secs(3);
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let fence = Fence::new(&clock);
    let command = "echo $$ > pid; until [ -e go ]; do sleep 0.05; done";
    let steps = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert!(!pid.exists(), "the command has started");
        fence.allow_until(None);
        let read = || fs::read_to_string(&pid).ok().filter(|text| text.ends_with('\n'));
        let process = until(read, || "no process".to_owned()).await;
        fence.allow_until(Some(0));
        tokio::time::sleep(limit).await;
        fs::write(folder.path().join("go"), "").unwrap();
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(!is_gone(&process), "the command has continued");
        fence.allow_until(None);
    };
    let host = Executor::HOST;
    let ran = Box::pin(run_command(command, folder.path(), &host, limit, 100, Some(&fence)));
    assert_eq!(tokio::join!(ran, steps).0.unwrap().exit_code, Some(0));
}

#[tokio::test]
async fn end_of_a_tool_call_is_signalled() {
    let act = r#"echo '{"type":"user","message":{"content":[{"type":"tool_result"}]}}'; success"#;
    let machine = Machine::new(act);
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    let tool_ends = machine.runs.tool_ends(&run.id).unwrap();
    machine.ended(&run.id).await;
    assert!(tool_ends.has_changed().unwrap());
}
