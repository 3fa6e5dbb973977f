//! Results of the tools of a team.

use nexus_contract::board::{Board, Plan, Work};
use nexus_contract::decisions::Decide;
use nexus_contract::principles::Principles;
use nexus_contract::reminders::Remind;
use nexus_contract::rooms::Rooms;
use nexus_contract::tasks::Task;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Coverage, TIME};

fn anna() -> Value {
    json!({"id": "person:anna", "name": "anna"})
}

/// Returns the default result and the given full one.
fn both<T: DeserializeOwned + Default>(full: Value) -> Vec<T> {
    vec![T::default(), serde_json::from_value(full).unwrap()]
}

pub(super) fn work() -> Work {
    let check = json!({
        "command": "make test", "commit": "b2", "passed": false, "exit_code": 2, "timed_out": true,
        "output": "1 failed", "duration_ms": 1_500, "flake": "2 failed", "red_base": "a1",
        "tests": {"ran": 3, "skipped": 1, "at_least": true},
    });
    let hold = json!({"kind": "red_base", "commit": "a1", "task": "6"});
    let code = json!({
        "repository": "app", "target": "main", "branch": "task/7", "base": "a1", "commit": "b2",
        "checkpoint_at": TIME, "check": check, "queue_position": 1, "landed": "c3",
        "pull_request": "https://forge.example/app/pull/1", "rescued": ["rescued/7-desk-d4"],
        "dropped": "e5", "reverted_by": "9",
        "overlaps": [{"task": "8", "files": ["lid.rs"]}], "outcome": "question",
        "answer": "Which lid?", "warnings": ["A test is gone."], "refused_hosts": ["example.com"],
        "pull_request_state": "open", "pull_request_problem": "it conflicts", "message": "Fix it",
        "approved_commit": "e5", "stacked_on": "6", "purged_at": TIME, "hold": hold,
        "land": "branch", "approve_after": ["6"], "partial": true,
        "pull_request_status": {
            "step": "blocked", "open_threads": 2, "withheld": ["Copilot"], "awaited": ["test"],
        },
    });
    let work = json!({
        "criteria": ["it shuts"], "owner": anna(), "started_on": "desk",
        "approver": anna(), "depends_on": ["6"], "risk": "high", "confirmed": true,
        "cancelled_dependencies": ["6"],
        "project": "app", "epoch": 2, "until": TIME, "trouble": "late", "reason": "it shuts",
        "promise": {"by": anna(), "at": TIME, "state": "kept"}, "tokens": 5, "max_tokens": 9,
        "tokens_incomplete": true,
        "seconds": 60, "code": code, "waiting": "desk is offline.", "branch": "main",
        "waiting_for": {"kind": "worker", "cause": "offline", "machines": ["desk"]},
        "stack": true, "issue": "https://forge.example/app/issues/2", "reverts": "5",
        "placement": {
            "agent": "codex", "model": "o4", "machine": "desk", "profile": "critic",
            "needs": ["gpu"],
        },
    });
    serde_json::from_value(work).unwrap()
}

pub(super) fn plan() -> Plan {
    let subtask = json!({
        "title": "Lid", "text": "Oil", "criteria": ["quiet"], "project": "box", "after": [2],
    });
    let plan = json!({
        "phase": "combining", "revision": 1, "proposed": [subtask], "subtasks": ["8", "9"],
        "done": 1, "cancelled": 1, "total": 2, "tokens": 9, "over_budget": true,
        "answer": "It shuts.",
    });
    serde_json::from_value(plan).unwrap()
}

pub(super) fn step() -> nexus_contract::board::Step {
    let step = json!({"at": TIME, "by": anna(), "did": "commented", "text": "Why?"});
    serde_json::from_value(step).unwrap()
}

pub(super) fn board(coverage: &mut Coverage, task: &Task) {
    let evidence = json!({
        "summary": "It shuts.", "files": ["lid.rs"], "output": "3 passed", "diff": "+b",
        "diff_incomplete": true,
    });
    coverage.fit::<Board>(both(json!({
        "message": "done", "task": task, "tasks": [task], "digest": ["dev, anna: hello"],
        "evidence": evidence,
        "more": true, "more_in": ["ready"],
        "steps": [
            {"at": TIME, "by": anna(), "machine": "desk", "did": "accepted", "text": ""},
            {"at": TIME, "by": anna(), "did": "handed in", "detail": "question", "text": "",
                "quote": "With tax?"},
            {"at": TIME, "by": anna(), "did": "handed in", "text": "", "evidence": evidence,
                "check": work().code.and_then(|code| code.check)},
            {"at": TIME, "by": anna(), "did": "commented", "text": "x", "file": "a.rs", "line": 3},
        ],
    })));
}

pub(super) fn others(coverage: &mut Coverage) {
    let room = json!({"name": "dev", "members": [anna()], "messages": 3, "gates": true});
    coverage.fit::<Rooms>(both(json!({"message": "done", "rooms": [room]})));
    let decision = json!({
        "id": 1, "room": "dev", "question": "Which?", "criterion": "speed", "options": ["a", "b"],
        "default": "a", "state": "decided", "round": 2, "needed": 1, "missing": [anna()],
        "votes": [{"by": anna(), "option": "a", "why": ""}], "until": TIME, "decided": "a",
        "may_vote": [anna()], "decided_by": "quorum", "reopened": ["it was slow"],
    });
    coverage.fit::<Decide>(both(json!({"message": "done", "decisions": [decision], "more": true})));
    let reminder = json!({"id": 1, "at": TIME, "to": anna(), "text": "the lid"});
    coverage.fit::<Remind>(both(json!({"message": "done", "reminders": [reminder]})));
    let lesson =
        json!({"id": 1, "text": "Oil", "project": "app", "tasks": ["7"], "rank": "lesson"});
    coverage.fit::<Principles>(both(json!({"message": "done", "lessons": [lesson]})));
}
