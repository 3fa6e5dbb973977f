//! Tests of ACP agents that hang, flood, print garbage or refuse the handshake.

use std::time::Duration;

use nexus_agents::runs::{Limits, RunRequest};
use nexus_contract::acp_agents::AcpAgent;
use nexus_contract::agents::{AgentKind, PermissionMode, RunStatus};

use crate::runs::support::{Machine, assert_done, gone, request};

/// The start of each script. `open` completes the handshake, and reads the prompt.
const FUNCTIONS: &str = r#"PATH=/usr/bin:/bin
echo $$ > pid
respond() { read -r line; printf '{"jsonrpc":"2.0","id":%s,%s}\n' "$1" "$2"; }
open() {
    respond 1 '"result":{"protocolVersion":1}'
    respond 2 '"result":{"sessionId":"a/b"}'
    read -r prompt
}
chunk() {
    printf '{"method":"session/update","params":{"sessionId":"a/b","update":'
    printf '{"sessionUpdate":"agent_message_chunk","content":{"text":"%s"}}}}\n' "$1"
}
"#;

/// Returns a request for an added agent that runs this shell script.
fn added(script: &str) -> RunRequest {
    let agent = AcpAgent {
        name: "kiln".to_owned(),
        program: "/bin/sh".to_owned(),
        arguments: vec!["-c".to_owned(), format!("{FUNCTIONS}{script}")],
        variables: Vec::new(),
    };
    RunRequest { acp_agent: Some(Box::new(agent)), ..request(AgentKind::Acp, "fire") }
}

#[tokio::test]
async fn misbehaving_acp_agent_is_ended_with_a_clear_error() {
    for (script, error) in [
        (
            r#"respond 1 '"result":{"protocolVersion":2}'; exec sleep 300"#,
            "the agent speaks ACP version 2, and nexus only version 1",
        ),
        (
            r#"respond 1 '"error":{"code":-32000,"message":"no key"}'; exec sleep 300"#,
            "the agent needs a login (no key): log in on the agent's machine",
        ),
        ("exec yes garbage", "the agent printed over 1000 lines that are not ACP, such as \"garb"),
        (
            "open; text=$(printf '%0500000d' 0); while :; do chunk $text; done",
            "the agent sent over 8 MiB of text in one turn",
        ),
        ("open; chunk half", "the agent exited before the end of its turn: exit 0"),
        ("echo 'unknown option' >&2; exit 2", "the agent exited before the end of its turn"),
    ] {
        let machine = Machine::new("");
        let run = machine.finish(added(script)).await;
        assert!(run.status == RunStatus::Failed && run.error.starts_with(error), "{}", run.error);
        gone(&machine.written("pid").await).await;
    }
}

#[tokio::test]
async fn output_does_not_extend_the_timeout_of_the_handshake() {
    let limits = Limits { handshake: Duration::from_millis(300), ..Limits::default() };
    let machine = Machine::with_limits("", limits);
    let run = machine.finish(added("while echo '{}'; do sleep 0.02; done")).await;
    assert!(run.error.starts_with("the agent did not complete its handshake in time"), "{run:?}");
}

#[tokio::test]
async fn acp_agent_that_ignores_a_cancel_is_killed_and_a_second_prompt_waits() {
    let machine =
        Machine::with_limits("", Limits { kill_grace: Duration::ZERO, ..Limits::default() });
    let run =
        machine.runs.start(added("trap '' TERM; open; chunk working; exec sleep 300")).unwrap();
    let working = machine.until(&run.id, |run| run.output == "working").await;
    assert_eq!(working.endpoint.as_deref(), Some("kiln"));
    assert!(machine.runs.add(AgentKind::Acp, &working.session_id, "more").await.is_none());
    let second = RunRequest { session_id: Some(working.session_id), ..added("exit 1") };
    let second = machine.runs.start(second).unwrap();
    assert_eq!(second.status, RunStatus::Queued);
    assert!(machine.runs.stop(&second.id) && machine.runs.stop(&run.id));
    assert_eq!(machine.ended(&run.id).await.status, RunStatus::Stopped);
    gone(&machine.written("pid").await).await;
}

#[tokio::test]
async fn acp_agent_that_cannot_load_sessions_gets_a_new_one() {
    let machine = Machine::new("");
    let script = r#"echo Welcome; open; chunk fired
        echo '{"id":3,"result":{"stopReason":"end_turn"}}'"#;
    let session_id = Some("earlier".to_owned());
    let run = machine.finish(RunRequest { session_id, ..added(script) }).await;
    assert_done(&run, "fired");
    assert!(!run.resumed && run.steps[0].contains("a new one was started"), "{run:?}");
    assert!(run.cannot_resume, "{run:?}");
}

#[tokio::test]
async fn restricted_run_of_an_added_agent_is_refused_before_it_starts() {
    let machine = Machine::new("");
    let run =
        machine.finish(RunRequest { permission_mode: PermissionMode::ReadOnly, ..added("") }).await;
    assert!(run.error.contains("kiln cannot be restricted"), "{run:?}");
    assert!(!machine.home("pid").exists());
}
