//! Tests of agents that do not exit when they should.

use std::time::Duration;

use nexus_agents::runs::Limits;
use nexus_contract::agents::{AgentKind, RunStatus};

use crate::runs::support::{Machine, is_gone, request};

fn with_short_timeouts(script: &str) -> Machine {
    let exit = Duration::from_secs(1);
    let kill_grace = Duration::from_secs(2);
    Machine::with_limits(script, Limits { exit, kill_grace, ..Limits::default() })
}

#[tokio::test]
async fn output_after_the_result_does_not_extend_a_run() {
    let run =
        with_short_timeouts("failure full; yes ''").finish(request(AgentKind::Claude, "x")).await;
    assert_eq!(run.status, RunStatus::Failed);
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs the setsid command")]
async fn unmarked_child_is_killed_after_its_parent_exits() {
    let script = r#"setsid env -i sh -c 'trap "" TERM; echo $$ > child; exec sleep 60' & wait"#;
    let machine = with_short_timeouts(script);
    let run = machine.runs.start(request(AgentKind::Cursor, "x")).unwrap();
    let child = machine.written("child").await;
    machine.runs.stop(&run.id);
    machine.ended(&run.id).await;
    assert!(is_gone(&child));
}

#[tokio::test]
async fn confirmed_stop_overrides_an_earlier_result() {
    let script = "trap 'echo > term' TERM; success; while :; do sleep 0.1 & wait; done 2>/dev/null";
    let machine = with_short_timeouts(script);
    let run = machine.runs.start(request(AgentKind::Cursor, "x")).unwrap();
    machine.written("term").await;
    let is_stopped = machine.runs.stop(&run.id);
    assert_eq!(machine.ended(&run.id).await.status == RunStatus::Stopped, is_stopped);
}
