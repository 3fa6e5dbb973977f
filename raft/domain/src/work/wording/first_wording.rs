//! The wording of state versions 1 to 8. Older nodes write the same bytes, so it never changes.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::kernel::wording::Legacy;
use crate::protocol::command::board::Evidence;
use crate::protocol::limits::team;
use crate::protocol::{calendar, texts};
use crate::work::wording::{Approval, Brief, Reason, TaskNews, TaskNotification};

impl Legacy for TaskNotification<'_> {
    fn legacy(&self) -> Option<String> {
        let id = self.task.id;
        let epoch = self.workflow.epoch;
        let title = self.task.title.as_deref().unwrap_or_default();
        let heading = format!("Task {id} ({})", texts::truncate(title, 40));
        let tool = |advice: &str| {
            if self.is_for_person { String::new() } else { format!("\n\nThe tool {advice}") }
        };
        Some(match self.news {
            TaskNews::Assigned { author, brief } => {
                let advice = tool(&format!(
                    "board takes it with action hand_in, taskId {id}, epoch {epoch}, and files, \
                     diff or output; action release gives it back."
                ));
                format!("Task {id} is yours: {title}\nWritten by {author}.\n\n{brief}{advice}")
            }
            TaskNews::Unassigned { why } => format!("{heading} is yours no more: {why}"),
            TaskNews::Submitted { by, comment, evidence, .. } => {
                let advice = tool(&format!(
                    "board takes action accept or return, with taskId {id}, epoch {epoch}, and why \
                     as text."
                ));
                let criteria = criteria(&self.workflow.criteria);
                let parts = submission(by, comment, evidence);
                format!("{heading} waits for your review.\n\n{criteria}{parts}{advice}")
            }
            TaskNews::Approved => {
                let advice = tool("principles keeps what it has taught, with action learn.");
                format!("{heading} is accepted.{advice}")
            }
            TaskNews::Escalated { why } => format!("{heading} needs a person: {why}"),
            TaskNews::DueDateRequested { at } => {
                let advice = tool("board with action promise says yes, with decline no.");
                format!("{heading}: can you promise it for {}?{advice}", calendar::text(at))
            }
            TaskNews::DueDateNear { at } => {
                format!("{heading}: you have promised it for {}.", calendar::text(at))
            }
            TaskNews::DueDateMissed { at, waiting } => {
                let mut text =
                    format!("{heading}: your promise for {} is broken.", calendar::text(at));
                if !waiting.is_empty() {
                    let waiting: Vec<_> = waiting.iter().map(ToString::to_string).collect();
                    text.push_str(&format!(" Tasks that wait for it: {}.", waiting.join(", ")));
                }
                text
            }
            TaskNews::Edited { .. } | TaskNews::Commented { .. } => return None,
        })
    }
}

fn criteria(lines: &[String]) -> String {
    format!("It is accepted when:\n- {}", lines.join("\n- "))
}

fn submission(by: &str, comment: &str, evidence: &Evidence) -> String {
    let says = format!("{by} says");
    let files = texts::truncate(&evidence.files.join("\n"), team::NOTE_CHARS_MAX);
    let parts = [
        (says.as_str(), comment),
        ("Files", files.as_str()),
        ("Output", evidence.output.as_str()),
        ("Diff", evidence.diff.as_str()),
    ];
    let mut text = String::new();
    for (title, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
        text.push_str(&format!("\n\n{title}:\n{}", texts::truncate(part, team::OUTPUT_CHARS_MAX)));
    }
    text
}

impl Legacy for Brief<'_> {
    fn legacy(&self) -> Option<String> {
        let mut parts = Vec::new();
        parts.extend(self.rejection.map(|step| format!("It was not accepted: {}", step.text)));
        parts.extend(self.description.map(|text| texts::truncate(text, team::OUTPUT_CHARS_MAX)));
        parts.push(criteria(self.criteria));
        Some(parts.join("\n\n"))
    }
}

impl Legacy for Reason<'_> {
    fn legacy(&self) -> Option<String> {
        Some(match self {
            Self::NoEvidence => "nothing shows that it is done: no file, no diff, no output".into(),
            Self::NoEvidenceThreeTimes => "it was handed in three times without evidence".into(),
            Self::ChangesRequestedThreeTimes => "it was returned three times".into(),
            Self::ReleasedTwice("") => "two have not finished it: it was given back".into(),
            Self::ReleasedTwice(why) => format!("two have not finished it: {why}"),
            Self::TimedOut => "the lease has ended without progress".into(),
            Self::ReviewTimedOut => "its approver has not answered".into(),
            Self::NotTakenOver => {
                "its owner has not finished it, and nobody else has taken it".into()
            }
            Self::NoWorker => "its machine starts no agents for it any more".into(),
            Self::Reassigned => "it was given to somebody else".into(),
        })
    }
}

impl Legacy for Approval<'_> {
    fn legacy(&self) -> Option<String> {
        let Self { task, workflow: work, by, why, evidence } = self;
        Some(format!(
            "Asked: {} (criteria: {}). Accepted by {by}: {why}. Returned before: {}. Evidence: \
             {evidence}. Reopened only with new evidence.",
            task.title.as_deref().unwrap_or_default(),
            work.criteria.len(),
            work.submissions.saturating_sub(1),
        ))
    }
}
