//! Tests of sessions that the agent cannot resume.

use std::time::Duration;

use nexus_agents::runs::{Limits, PriorSession, RunRequest};
use nexus_contract::agents::{AgentKind, Phase, Role, SessionMessage};

use crate::runs::support::{Machine, SESSION, assert_done, assert_failed, request, resume};

/// Counts its starts, and rejects every session id.
const UNKNOWN: &str = r#"
echo >> starts
case "$*" in *"resume "*) echo "No conversation found with session ID: x" >&2; exit 1;; esac
printf '%s\n' "$last" > text
begin new; say fresh; success
"#;

fn prior(resumable: bool) -> Option<PriorSession> {
    let role = Role::Assistant;
    let text = "Twelve bobbins.".to_owned();
    let said = SessionMessage { role, text, steps: Vec::new() };
    Some(PriorSession {
        folder: None,
        title: "Loom".to_owned(),
        resumable,
        last: vec![said],
        is_in_turn: false,
    })
}

async fn starts(machine: &Machine) -> usize {
    machine.written("starts").await.lines().count()
}

#[tokio::test]
async fn unknown_session_continues_in_a_new_one() {
    let machine = Machine::new(UNKNOWN);
    let run = machine.finish(RunRequest { prior: prior(true), ..resume("and now?") }).await;
    assert_done(&run, "fresh");
    assert_eq!((run.session_id.as_str(), run.asked_session_id.as_str()), ("new", SESSION));
    assert!(!run.resumed);
    assert_eq!(starts(&machine).await, 2);
    let text = machine.written("text").await;
    assert!(text.contains("Twelve bobbins.") && text.ends_with("and now?\n"), "{text}");
    let notes = machine.events(&run.id).await;
    assert_eq!(notes.iter().filter(|event| event.phase == Some(Phase::Note)).count(), 1);
}

#[tokio::test]
async fn unresumable_session_continues_in_a_new_one_at_once() {
    for (agent, prior) in [
        (AgentKind::Claude, prior(false)),
        (AgentKind::Cursor, prior(false)),
        // Cursor would take an id that it does not know, and answer without the history.
        (AgentKind::Cursor, None),
    ] {
        let machine = Machine::new(UNKNOWN);
        let is_known = prior.is_some();
        let run = machine.finish(RunRequest { agent, prior, ..resume("x") }).await;
        assert_done(&run, "fresh");
        assert_eq!((run.resumed, run.session_id.as_str(), run.text.as_str()), (false, "new", "x"));
        let text = machine.written("text").await;
        assert_eq!(text.contains("Loom") && text.contains("assistant: Twelve bobbins."), is_known);
        assert_eq!(machine.events(&run.id).await[0].phase, Some(Phase::Note));
        assert_eq!(starts(&machine).await, 1);
    }
}

#[tokio::test]
async fn run_is_not_retried_after_the_agent_has_started_work() {
    let error = "echo >> starts; echo 'No conversation found' >&2; exit 1";
    for begin in ["begin s", "tool", "say a", "part a"] {
        let machine = Machine::new(&format!("{begin}; {error}"));
        assert_failed(&machine.finish(resume("x")).await, "No conversation found");
        assert_eq!(starts(&machine).await, 1, "{begin}");
    }
    let machine = Machine::new("echo >> starts; echo 'cannot resume: file not found' >&2; exit 1");
    assert_failed(&machine.finish(resume("x")).await, "cannot resume: file not found");
    assert_eq!(starts(&machine).await, 1);
}

#[tokio::test]
async fn silently_started_new_session_is_detected() {
    let machine = Machine::new("begin other; say a; success");
    let run = machine.finish(resume("x")).await;
    assert_eq!((run.session_id.as_str(), run.resumed), ("other", false));
    let known = Machine::new(&format!("begin {SESSION}; say a; success"));
    assert!(known.finish(resume("x")).await.resumed);
}

#[tokio::test]
async fn both_attempts_share_one_limit() {
    let total = Duration::from_secs(4);
    // Each attempt alone fits into the limit.
    let act =
        UNKNOWN.replace("exit 1", "sleep 2; exit 1").replace("begin new", "sleep 3; begin new");
    let machine = Machine::with_limits(&act, Limits { total, ..Limits::default() });
    let run = machine.finish(resume("x")).await;
    assert_failed(&run, "the run reached its time limit");
    assert_eq!(starts(&machine).await, 2);
}

#[tokio::test]
async fn binary_removed_while_queued_is_reported() {
    let machine = Machine::new("until test -e go; do sleep 0.01; done; success");
    let first = machine.runs.start(resume("x")).unwrap();
    let second = machine.runs.start(resume("y")).unwrap();
    std::fs::remove_file(machine.path("bin/claude")).unwrap();
    std::fs::write(machine.home("go"), "").unwrap();
    machine.ended(&first.id).await;
    let run = machine.ended(&second.id).await;
    assert_failed(&run, "Claude Code is not installed on the agent's machine");
    let other = machine.finish(request(AgentKind::Codex, "x")).await;
    assert!(!other.error.contains("installed"), "{other:?}");
}

#[tokio::test]
async fn each_unknown_session_error_starts_a_new_session() {
    for (agent, words) in [
        (AgentKind::Claude, "--resume requires a valid session"),
        (AgentKind::Codex, "No saved session found"),
        (AgentKind::Codex, "no rollout found"),
    ] {
        let machine = Machine::new(&UNKNOWN.replace("No conversation found", words));
        machine.finish(RunRequest { agent, ..resume("plain") }).await;
        assert_eq!(starts(&machine).await, 2, "{words}");
        assert_eq!(machine.written("text").await, "plain\n");
    }
}

#[tokio::test]
async fn unknown_session_text_counts_only_in_a_failure() {
    for act in [
        "say 'No conversation found to resume'; exit 1",
        "echo 'No conversation found'; exit 1",
        "echo 'No conversation found' >&2; exit 0",
    ] {
        let machine = Machine::new(&format!("echo >> starts; {act}"));
        assert!(!machine.finish(resume("x")).await.resumed);
        assert_eq!(starts(&machine).await, 1, "{act}");
    }
}

#[tokio::test]
async fn cursor_resumes_a_chat_that_exists_on_disk() {
    let machine = Machine::new(r#"while [ "$1" != --resume ]; do shift; done; begin $2; success"#);
    let request = RunRequest { agent: AgentKind::Cursor, prior: prior(true), ..resume("x") };
    assert!(machine.finish(request).await.resumed);
}

#[tokio::test]
async fn a_server_that_does_not_know_a_thread_is_asked_for_a_new_one() {
    let server = r#"read -r hello; echo '{"id":1,"result":{}}'; read -r ready; read -r thread
        printf '%s\n' "$thread" >> threads
        echo '{"id":2,"error":{"message":"no rollout found for thread id x"}}'"#;
    let machine = Machine::new("exit 7");
    std::fs::write(machine.path("bin/server"), server).unwrap();
    let run = machine.finish(RunRequest { agent: AgentKind::Codex, ..resume("x") }).await;
    let threads = machine.written("threads").await;
    let [first, second] = threads.lines().collect::<Vec<_>>().try_into().unwrap();
    assert!(first.contains("thread/resume") && second.contains("thread/start"), "{threads}");
    assert!(!run.resumed);
}

#[tokio::test]
async fn fork_never_falls_back_to_a_session_without_its_history() {
    for (agent, attempts) in [(AgentKind::Claude, true), (AgentKind::Cursor, false)] {
        let machine = Machine::new(UNKNOWN);
        let session_id = None;
        let fork_of = Some(SESSION.to_owned());
        let request = RunRequest { agent, session_id, fork_of, prior: prior(true), ..resume("x") };
        let run = machine.finish(request).await;
        assert_eq!((run.status.as_str(), run.asked_session_id.as_str()), ("failed", ""));
        assert_eq!(run.error.contains("cannot fork"), !attempts, "{run:?}");
    }
}
