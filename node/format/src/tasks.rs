//! The history of a task as text, shared by the web UI and the command line.

use nexus_contract::board::Step;

use crate::time::local_text;

/// Describes a step of the history with the names of the subcommands.
pub fn step_text(step: &Step) -> String {
    let did = match step.did.as_str() {
        "assigned" if step.text.starts_with("to ") => return format!("assigned it {}", step.text),
        "promise" => return due_date_text(&step.text),
        "was refused" => return "submitted it without evidence".to_owned(),
        "escalated" => "asked a person",
        "handed in" => "submitted",
        "returned" => "requested changes",
        "accepted" => "approved",
        other => other,
    };
    let colon = if step.text.is_empty() { "" } else { ": " };
    let location = match (&step.file, step.line) {
        (Some(file), Some(line)) => format!(" on {file}:{line}"),
        (Some(file), None) => format!(" on {file}"),
        (None, _) => String::new(),
    };
    format!("{did}{location}{colon}{}", step.text)
}

/// Describes a step about a due date, whose text is `for DATE`, `declined` or `broken`.
fn due_date_text(text: &str) -> String {
    match text.strip_prefix("for ") {
        Some(at) => format!("committed to the due date {}", local_text(at)),
        None if text == "declined" => "declined the due date".to_owned(),
        None => "recorded a missed due date".to_owned(),
    }
}
