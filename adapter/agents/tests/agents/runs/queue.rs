//! Tests of queued runs, and of the limits on them.

use nexus_agents::runs::{RunError, RunRequest};
use nexus_contract::agents::{AgentKind, RunStatus};

use crate::runs::support::{Machine, assert_done, request, resume};

/// Logs its prompt, and works until a file of that name exists.
const WORK: &str = r#"
echo "begin $last" >> log
until test -e "$last"; do sleep 0.01; done
echo "end $last" >> log
say "$last"; success
"#;

fn release(machine: &Machine, text: &str) {
    std::fs::write(machine.home(text), "").unwrap();
}

#[tokio::test]
async fn messages_for_one_session_are_done_one_after_the_other() {
    let machine = Machine::new(WORK);
    let runs = ["a", "b", "c", "d"].map(|text| machine.runs.start(resume(text)).unwrap());
    let status = runs.each_ref().map(|run| run.status);
    assert_eq!(status[0], RunStatus::Running);
    assert_eq!(status[1..], [RunStatus::Queued; 3]);
    assert!(machine.runs.stop(&runs[2].id));
    assert_eq!(machine.runs.get(&runs[2].id).unwrap().status, RunStatus::Stopped);
    for text in ["d", "b", "a"] {
        release(&machine, text);
    }
    assert_done(&machine.ended(&runs[3].id).await, "d");
    let log = machine.written("log").await;
    assert_eq!(log, "begin a\nend a\nbegin b\nend b\nbegin d\nend d\n");
    let listed: Vec<_> = machine.runs.list(3).into_iter().map(|run| run.text).collect();
    assert_eq!(listed, ["d", "c", "b"]);
}

#[tokio::test]
async fn queued_runs_follow_into_the_new_session() {
    let act = r#"
echo "${PWD##*/} $*" >> "${0%/*}/../home/log"
case "$*" in
*"resume asked"*) echo "No conversation found" >&2; exit 1;;
*"resume new"*) ;;
*) until test -e go; do sleep 0.01; done;;
esac
begin new; say ok; success"#;
    let machine = Machine::new(act);
    let other = machine.home("other");
    std::fs::create_dir(&other).unwrap();
    let asked = |text| RunRequest { session_id: Some("asked".to_owned()), ..resume(text) };
    let first = RunRequest { workspace: Some(other.clone()), ..asked("a") };
    machine.runs.start(first).unwrap();
    let [_, last] = ["b", "c"].map(|text| machine.runs.start(asked(text)).unwrap());
    std::fs::write(other.join("go"), "").unwrap();
    let last = machine.ended(&last.id).await;
    assert_done(&last, "ok");
    assert_eq!((last.session_id.as_str(), last.asked_session_id.as_str()), ("new", "asked"));
    assert_eq!(last.workspace, other.to_str().unwrap());
    let log = machine.written("log").await;
    let followed = |line: &&str| line.starts_with("other ") && line.contains("--resume new");
    assert_eq!(log.lines().filter(followed).count(), 2, "{log}");
}

#[tokio::test]
async fn a_message_waits_also_for_a_session_that_has_just_begun() {
    let machine = Machine::new("begin new; until test -e go; do sleep 0.01; done; say a; success");
    let first = machine.runs.start(request(AgentKind::Claude, "a")).unwrap();
    machine.until(&first.id, |run| run.session_id == "new").await;
    let session_id = Some("new".to_owned());
    let other =
        RunRequest { agent: AgentKind::Codex, session_id: session_id.clone(), ..resume("b") };
    assert_eq!(machine.runs.start(other).unwrap().status, RunStatus::Running);
    let second = machine.runs.start(RunRequest { session_id, ..resume("b") }).unwrap();
    assert_eq!(second.status, RunStatus::Queued);
    release(&machine, "go");
    assert!(machine.ended(&second.id).await.resumed);
}

#[tokio::test]
async fn a_session_holds_twenty_messages_and_a_machine_four_agents() {
    let machine = Machine::new(WORK);
    for _ in 0..21 {
        machine.runs.start(resume("never")).unwrap();
    }
    assert_eq!(machine.runs.start(resume("x")).unwrap_err(), RunError::TooManyWaiting);
    for _ in 0..3 {
        machine.runs.start(request(AgentKind::Claude, "never")).unwrap();
    }
    let error = machine.runs.start(request(AgentKind::Codex, "x")).unwrap_err();
    assert_eq!(error, RunError::TooManyLive);
    machine.runs.shutdown().await;
    assert_eq!(machine.runs.start(resume("x")).unwrap_err(), RunError::Stopping);
}

#[tokio::test]
async fn stopped_runs_keep_the_reason() {
    let machine = Machine::new(WORK);
    let runs = ["a", "b"].map(|text| machine.runs.start(resume(text)).unwrap());
    for run in runs.iter().rev() {
        assert!(machine.runs.stop_with_reason(&run.id, Some("it moved")));
        let ended = machine.ended(&run.id).await;
        assert_eq!((ended.status, ended.error.as_str()), (RunStatus::Stopped, "it moved"));
    }
}
