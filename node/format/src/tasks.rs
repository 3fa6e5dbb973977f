//! The history of a task as text, shared by the web UI and the command line.

use nexus_contract::board::Step;

/// Describes a step of the history with the names of the subcommands.
pub fn step_text(step: &Step) -> String {
    let did = match step.did.as_str() {
        "assigned" if step.text.starts_with("to ") => return format!("assigned it {}", step.text),
        "handed in" => "submitted",
        "returned" => "requested changes",
        "accepted" => "approved",
        other => other,
    };
    let colon = if step.text.is_empty() { "" } else { ": " };
    format!("{did}{colon}{}", step.text)
}
