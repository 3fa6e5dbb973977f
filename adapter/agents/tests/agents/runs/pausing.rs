//! Tests of pausing and continuing runs.

use nexus_contract::agents::{AgentKind, RunStatus};

use crate::runs::support::{Machine, assert_done, is_gone, request, resume};

/// Works until it is interrupted. After a pause, it records how it was started, and finishes once
/// it has got another message.
const AGENT: &str = r#"begin s
    case "$last" in
        *"was paused"*) printf '%s\n' "$* $last" > continued; read -r more; say second; success ;;
        quick) say quick; success ;;
        *) echo $$ > pid; say first; read -r stop; failure interrupted ;;
    esac"#;

#[tokio::test]
async fn paused_run_has_no_process_and_continues_its_session() {
    let machine = Machine::new(AGENT);
    let run = machine.runs.start(request(AgentKind::Claude, "Count the pots")).unwrap();
    machine.until(&run.id, |run| run.output == "first").await;

    machine.runs.set_paused(&run.id, true);
    let paused = machine.until(&run.id, |run| run.paused).await;
    assert_eq!((paused.status, paused.ended_at), (RunStatus::Running, None));
    assert!(is_gone(&machine.written("pid").await));
    assert!(machine.runs.add(AgentKind::Claude, "s", "lost").await.is_none());

    machine.runs.set_paused(&run.id, false);
    let continued = machine.written("continued").await;
    assert!(continued.contains("--resume s") && continued.contains("the pots"), "{continued}");
    assert!(machine.runs.add(AgentKind::Claude, "s", "more").await.is_some());
    let run = machine.ended(&run.id).await;
    assert_done(&run, "first\nsecond");
    assert!(!run.paused);
}

#[tokio::test]
async fn run_that_is_paused_before_its_start_gets_its_own_prompt() {
    let machine = Machine::new(AGENT);
    let first = machine.runs.start(resume("slow")).unwrap();
    machine.until(&first.id, |run| run.output == "first").await;
    let queued = machine.runs.start(resume("quick")).unwrap();
    machine.runs.set_paused(&queued.id, true);
    machine.runs.stop(&first.id);
    assert_eq!(machine.until(&queued.id, |run| run.paused).await.output, "");

    machine.runs.set_paused(&queued.id, false);
    assert_done(&machine.ended(&queued.id).await, "quick");
}

#[tokio::test]
async fn paused_runs_leave_room_for_others_and_can_be_stopped() {
    let machine = Machine::new(AGENT);
    let mut paused = Vec::new();
    for _ in 0..4 {
        let run = machine.runs.start(request(AgentKind::Claude, "slow")).unwrap();
        machine.runs.set_paused(&run.id, true);
        paused.push(machine.until(&run.id, |run| run.paused).await.id);
    }
    assert_done(&machine.finish(request(AgentKind::Claude, "quick")).await, "quick");

    for id in paused {
        assert!(machine.runs.stop(&id));
        let run = machine.ended(&id).await;
        assert_eq!((run.status, run.paused), (RunStatus::Stopped, false));
    }
}
