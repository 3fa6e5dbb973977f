//! The task that carries out a meeting's decision, for the CLI and the web UI.

use nexus_contract::meetings::Meeting;
use nexus_contract::tasks::{CreateTaskInput, Task};
pub use nexus_domain::meetings::short_id;
use serde_json::{Map, Value};

/// The field of a task's metadata that names the decision which the task carries out.
const DECISION: &str = "decision";

/// Returns the task for a decision. It has no `source_meeting_id`, which would give the task to an
/// agent in a member's terminal.
pub fn task_for(meeting: &Meeting, decision: &str, project: Option<String>) -> CreateTaskInput {
    let question = meeting.agenda.as_ref().map(|agenda| agenda.question.as_str());
    let question = question.filter(|text| !text.is_empty()).unwrap_or(&meeting.topic);
    let id = short_id(&meeting.id);
    let decided = meeting.proposal.as_ref().map_or(0, |draft| draft.message_id);
    let summary = without_draft_ids(meeting.summary.as_deref().unwrap_or_default(), decided);
    let text =
        format!("Meeting {id} discussed: {question}\n\nIts decision:\n\n{decision}\n\n{summary}");
    CreateTaskInput {
        title: Some(meeting.topic.clone()),
        text: Some(text.trim_end().to_owned()),
        criteria: Some(vec!["The decision is implemented".to_owned()]),
        // Without a project, no worker could take it, so it becomes a to-do.
        start: project.is_none().then_some(false),
        project,
        metadata: Some(Map::from_iter([(DECISION.to_owned(), decision_id(meeting))])),
        ..CreateTaskInput::default()
    }
}

/// Describes the drafts in a summary, which names them by ids that people never see.
fn without_draft_ids(summary: &str, decided: u64) -> String {
    let mut pieces = summary.split(" draft #");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (id, rest) = piece.split_once(':').unwrap_or_default();
        text.push(' ');
        text += &match id.parse::<u64>() {
            Ok(id) if id == decided => format!("this decision:{rest}"),
            Ok(_) => format!("an earlier draft:{rest}"),
            Err(_) => format!("draft #{piece}"),
        };
    }
    text
}

/// Returns whether a task was created from the meeting's current decision.
pub fn is_task_for(meeting: &Meeting, task: &Task) -> bool {
    task.metadata.as_ref().and_then(|fields| fields.get(DECISION)) == Some(&decision_id(meeting))
}

/// As [`is_task_for`], for the stored metadata of a task.
pub fn is_metadata_for(meeting: &Meeting, metadata: &str) -> bool {
    let fields = serde_json::from_str::<Value>(metadata).unwrap_or_default();
    fields.get(DECISION) == Some(&decision_id(meeting))
}

/// Returns the id of a meeting, if this field of a task's metadata names its decision.
pub fn deciding_meeting<'a>(key: &str, value: &'a str) -> Option<&'a str> {
    let (meeting, draft) = value.split_once('#')?;
    if key != DECISION {
        return None;
    }
    (draft.parse::<u64>().is_ok() && !meeting.contains(' ')).then_some(meeting)
}

/// Identifies a decision by its draft, because a reopened meeting can decide again.
fn decision_id(meeting: &Meeting) -> Value {
    let draft = meeting.proposal.as_ref().map_or(0, |draft| draft.message_id);
    Value::String(format!("{}#{draft}", meeting.id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_text_names_no_draft_by_its_id() {
        let summary =
            "- a objected to draft #6: \"see draft #2\"\n- b has a note on draft #9: \"ok\"";
        assert_eq!(
            without_draft_ids(summary, 9),
            "- a objected to an earlier draft: \"see draft #2\"\n\
             - b has a note on this decision: \"ok\""
        );
    }
}
