//! The task that carries out a meeting's decision, for the CLI and the web UI.

use nexus_contract::meetings::Meeting;
use nexus_contract::tasks::CreateTaskInput;
pub use nexus_domain::meetings::short_id;

/// Returns the task for a decision. It has no `source_meeting_id`, which would give the task to an
/// agent in a member's terminal.
pub fn task_for(meeting: &Meeting, decision: &str, project: Option<String>) -> CreateTaskInput {
    let question = meeting.agenda.as_ref().map(|agenda| agenda.question.as_str());
    let question = question.filter(|text| !text.is_empty()).unwrap_or(&meeting.topic);
    let (id, summary) = (short_id(&meeting.id), meeting.summary.as_deref().unwrap_or_default());
    let text =
        format!("Meeting {id} discussed: {question}\n\nIts decision:\n\n{decision}\n\n{summary}");
    CreateTaskInput {
        title: Some(meeting.topic.clone()),
        text: Some(text.trim_end().to_owned()),
        // Without a project, no worker could take it, so it becomes a to-do.
        criteria: project.is_some().then(|| vec!["The decision is implemented".to_owned()]),
        project,
        ..CreateTaskInput::default()
    }
}
