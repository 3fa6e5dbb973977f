//! Texts about the messages and changes to tasks that wait in a machine's outbox.

use nexus_contract::board::Stage;
use nexus_contract::inbox::Pending;
use nexus_contract::outbox::{ActionKind, QueuedAction};
use nexus_contract::tasks::Task;

use crate::inbox::one_line;
use crate::tasks::short_commit;

/// Describes an action in the imperative, with the start of its text.
pub fn summary(action: &QueuedAction) -> String {
    let text = one_line(action.text.lines().next().unwrap_or_default());
    let what = kind_text(&action.kind);
    if text.is_empty() { what } else { format!("{what}: {text}") }
}

/// Describes a kind of action in the imperative.
pub fn kind_text(kind: &ActionKind) -> String {
    match kind {
        ActionKind::Add => "Add a task".to_owned(),
        ActionKind::Comment { task } => format!("Comment on task {task}"),
        ActionKind::Reply { task } => format!("Reply to task {task}"),
        ActionKind::Approve { task, commit } => {
            format!("Approve commit {} of task {task}", short_commit(commit))
        }
        ActionKind::Message { to } => format!("Send a message to {}", one_line(to)),
        ActionKind::Answer { message } => format!("Answer message {message}"),
        ActionKind::Post { meeting: Some(id) } => format!("Post in meeting {id}"),
        ActionKind::Post { meeting: None } => "Post in the global chat".to_owned(),
    }
}

/// Returns the answer to a call that was queued.
pub fn queued_text(action: &QueuedAction) -> String {
    format!(
        "Not done yet, but queued as {} until a majority of the machines is reachable. {}",
        action.id,
        summary(action)
    )
}

/// Returns whether an action waits, and is an answer to a task in its current state.
pub fn answers(action: &QueuedAction, task: &Task) -> bool {
    let is_answer = match &action.kind {
        ActionKind::Approve { task: id, commit } => {
            *id == task.id && task.code().and_then(|code| code.commit.as_ref()) == Some(commit)
        }
        ActionKind::Reply { task: id } => *id == task.id && task.stage() == Stage::Review,
        ActionKind::Add
        | ActionKind::Comment { .. }
        | ActionKind::Message { .. }
        | ActionKind::Answer { .. }
        | ActionKind::Post { .. } => false,
    };
    is_answer && action.refusal.is_none()
}

/// Returns whether the person has queued an answer to a task of their Inbox.
pub fn is_answered(pending: &Pending, task: &Task) -> bool {
    pending.queued_answers.iter().any(|action| answers(action, task))
}

#[cfg(test)]
mod tests {
    use nexus_contract::board::Code;
    use serde_json::json;

    use super::*;

    fn task(stage: &str) -> Task {
        let work = json!({"criteria": [], "risk": "low", "epoch": 1, "seconds": 0});
        let task = json!({
            "id": "1", "status": "running", "progress": 0, "board": work,
            "stage": stage,
            "created_at": "", "created_by": "", "updated_at": "", "updated_by": "",
        });
        let mut task: Task = serde_json::from_value(task).unwrap();
        let code = Code { commit: Some("abc".into()), ..Code::default() };
        task.board.as_mut().unwrap().code = Some(code);
        task
    }

    fn action(kind: ActionKind) -> QueuedAction {
        let by = "person:ann".to_owned();
        QueuedAction { id: 1, by, kind, text: String::new(), queued_at: "9".into(), refusal: None }
    }

    #[test]
    fn only_a_waiting_verdict_on_the_current_result_answers_a_task() {
        let approve = |task: &str, commit: &str| {
            action(ActionKind::Approve { task: task.into(), commit: commit.into() })
        };
        let in_review = task("review");
        let reply = action(ActionKind::Reply { task: "1".into() });
        assert!(answers(&approve("1", "abc"), &in_review) && answers(&reply, &in_review));
        assert!(!answers(&reply, &task("pending_approval")));
        let comment = action(ActionKind::Comment { task: "1".into() });
        let refused = QueuedAction { refusal: Some("it has changed".into()), ..reply };
        for other in [approve("1", "def"), approve("2", "abc"), comment, refused] {
            assert!(!answers(&other, &in_review), "{other:?}");
        }
    }
}
