//! Finds runs by their purpose, also after a restart.

mod migrate;

use data_encoding::HEXLOWER;
use nexus_contract::agents::{Purpose, Run};
use nexus_domain::{Epoch, TaskId};
use sha2::{Digest as _, Sha256};

/// Returns the purpose of a run.
pub(crate) fn of(run: &Run) -> Purpose {
    run.purpose.clone().unwrap_or_else(|| migrate::purpose(run))
}

/// Returns the purpose of an assignment's run, whose prompt delivers these comments.
pub(crate) fn assignment(task: TaskId, epoch: Epoch, comments: &str, is_parent: bool) -> Purpose {
    Purpose::Task { task: task.0, epoch: epoch.0, comments: fingerprint(comments), is_parent }
}

/// Returns the assignment of a task that a run works on.
pub(crate) fn epoch_in(run: &Run, wanted: TaskId) -> Option<Epoch> {
    let Purpose::Task { task, epoch, .. } = of(run) else { return None };
    (task == wanted.0).then_some(Epoch(epoch))
}

/// Returns whether a run has delivered a task's current comments, if there are any.
pub(crate) fn has_delivered(run: &Run, current: &str) -> bool {
    match &run.purpose {
        _ if current.is_empty() => true,
        Some(Purpose::Task { comments, .. }) => *comments == fingerprint(current),
        Some(_) => false,
        None => migrate::has_delivered(run, current),
    }
}

fn fingerprint(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn run(text: &str, purpose: Value) -> Run {
        let mut run = json!({
            "id": "run_1", "agent": "codex", "session_id": "", "asked_session_id": "",
            "workspace": "", "text": text, "started_at": 1.0, "ended_at": null, "status": "done",
            "output": "", "resumed": false, "error": "", "tools": 0,
            "freedom": nexus_contract::agents::PermissionMode::ReadOnly,
        });
        run.as_object_mut().unwrap().insert("purpose".to_owned(), purpose);
        serde_json::from_value(run).unwrap()
    }

    #[test]
    fn prompt_decides_only_for_the_runs_of_older_versions() {
        let task = Purpose::Task { task: 7, epoch: 12, comments: String::new(), is_parent: false };
        for (text, expected) in [
            ("Your turn in the meeting Cache, as critic", Purpose::MeetingTurn),
            ("Task 7: Add a cart\nAttempt 12\n\nAttempt 1", task.clone()),
            ("Task 7, epoch 12: Add a cart", task),
            ("Mention of @critic in dev (3)", Purpose::Mention { mention: 3 }),
            ("Task 7: is it done?", Purpose::Prompt),
        ] {
            assert_eq!(of(&run(text, Value::Null)), expected);
            assert_eq!(of(&run(text, json!(Purpose::Prompt))), Purpose::Prompt);
        }
    }

    #[test]
    fn run_has_delivered_only_the_comments_of_its_own_time() {
        let run =
            run("use u64; add a test", json!(assignment(TaskId(7), Epoch(2), "use u64", false)));
        assert_eq!([7, 70].map(|task| epoch_in(&run, TaskId(task))), [Some(Epoch(2)), None]);
        assert!(has_delivered(&run, "use u64") && has_delivered(&run, ""));
        assert!(!has_delivered(&run, "use u64; add a test"));
    }
}
