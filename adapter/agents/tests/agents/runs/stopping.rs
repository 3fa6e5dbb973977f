//! Tests of stopping runs.

use std::time::Duration;

use nexus_agents::runs::Limits;
use nexus_contract::agents::{AgentKind, RunEventKind, RunStatus};

use crate::runs::support::{Machine, gone, request, resume};

fn short_grace() -> Limits {
    let short = Duration::from_millis(300);
    Limits { kill_grace: short, interrupt: short, ..Limits::default() }
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the setsid command")]
async fn everything_that_belongs_to_a_run_ends_with_it() {
    // A plain child; one with its own group and environment; an orphan with its own group; and an
    // agent that ignores `SIGTERM`.
    let machine = Machine::with_limits(
        "trap '' TERM
         sleep 300 & echo $! > plain
         setsid env -i sleep 300 & echo $! > own
         (setsid sleep 300 & echo $! > orphan)
         echo $$ > program; begin s; part Wor
         while :; do sleep 0.1; done",
        short_grace(),
    );
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    machine.until(&run.id, |run| run.output == "Wor").await;
    assert!(machine.runs.stop(&run.id));
    assert_eq!(machine.runs.get(&run.id).unwrap().status, RunStatus::Stopped);
    assert!(!machine.runs.stop(&run.id));
    let run = machine.ended(&run.id).await;
    assert_eq!((run.status, run.output.as_str()), (RunStatus::Stopped, "Wor"));
    for name in ["plain", "own", "orphan", "program"] {
        gone(&machine.written(name).await).await;
    }
    let events = machine.events(&run.id).await;
    let last = events.last().unwrap();
    assert_eq!(
        (last.kind, last.text.as_str(), last.stopped),
        (RunEventKind::Error, "stopped", true)
    );
    assert!(!machine.runs.stop(&run.id) && !machine.runs.stop("run_0"));
}

#[tokio::test]
async fn stop_interrupts_the_turn_if_the_protocol_allows() {
    let machine = Machine::new(
        "begin s; read -r stop; printf '%s\\n' \"$stop\" > stop
         part end; failure interrupted; read -r nothing || echo closed > closed",
    );
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    machine.until(&run.id, |run| run.session_id == "s").await;
    assert!(machine.runs.stop(&run.id));
    let run = machine.ended(&run.id).await;
    assert_eq!((run.status, run.output.as_str()), (RunStatus::Stopped, "end"));
    assert!(machine.written("stop").await.contains("interrupt"));
    machine.written("closed").await;
}

#[tokio::test]
async fn a_session_is_free_only_when_its_processes_are_gone() {
    let act = "trap '' TERM; echo $$ > pid; begin s
               until test -e go; do sleep 0.01; done; success";
    let machine = Machine::with_limits(act, short_grace());
    let first = machine.runs.start(resume("a")).unwrap();
    let process = machine.written("pid").await;
    assert!(machine.runs.stop(&first.id));
    let second = machine.runs.start(resume("b")).unwrap();
    assert_eq!(second.status, RunStatus::Queued);
    machine.until(&second.id, |run| run.status == RunStatus::Running).await;
    gone(&process).await;
    std::fs::write(machine.home("go"), "").unwrap();
    assert_eq!(machine.ended(&second.id).await.status, RunStatus::Done);
}

#[tokio::test]
async fn a_run_can_be_stopped_in_the_moment_in_which_it_begins() {
    let machine = Machine::new("echo $$ > pid; sleep 300");
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    assert!(machine.runs.stop(&run.id));
    assert_eq!(machine.ended(&run.id).await.status, RunStatus::Stopped);
    if let Ok(process) = std::fs::read_to_string(machine.home("pid")) {
        gone(&process).await;
    }
}

#[tokio::test]
async fn stop_kills_children_after_the_agent_has_exited() {
    let drain_idle = Duration::from_secs(20);
    let limits = Limits { drain_idle, drain_total: drain_idle, ..Limits::default() };
    let act = "sleep 300 & echo $! > child; echo $$ > pid; begin s";
    let machine = Machine::with_limits(act, limits);
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    gone(&machine.written("pid").await).await;
    assert!(machine.runs.stop(&run.id));
    machine.ended(&run.id).await;
    gone(&machine.written("child").await).await;
}

#[tokio::test]
async fn a_node_that_ends_stops_its_runs() {
    let machine = Machine::new("echo $$ > pid; begin s; sleep 300");
    let first = machine.runs.start(resume("a")).unwrap();
    let second = machine.runs.start(resume("b")).unwrap();
    let process = machine.written("pid").await;
    machine.runs.shutdown().await;
    gone(&process).await;
    for run in [first, second] {
        let run = machine.runs.get(&run.id).unwrap();
        assert!(run.status == RunStatus::Stopped && run.ended_at.is_some(), "{run:?}");
    }
    assert_eq!(machine.jobs.shutdown(Duration::from_secs(9)).await, Vec::<&str>::new());
}

#[tokio::test]
async fn jobs_shutdown_stops_runs() {
    let machine = Machine::new("echo $$ > pid; begin s; sleep 300");
    machine.runs.start(resume("a")).unwrap();
    let process = machine.written("pid").await;
    assert_eq!(machine.jobs.shutdown(Duration::from_secs(9)).await, Vec::<&str>::new());
    gone(&process).await;
}
