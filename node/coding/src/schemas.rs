//! The JSON schemas with which the runs of tasks, plans, reviews and meetings end.
//!
//! A session keeps one schema for all its turns, so that its provider's cache stays valid. Strict
//! providers require every field, and allow no others.
//!
//! `nexus_vendors::driver::summary_of_stored` recognizes these results in session files. After a
//! change to a schema, add its new shape there, and keep the old one for existing sessions.

use nexus_contract::agents::Purpose;
use serde_json::{Value, json};

/// Returns the schema of a run's result; `None` if it ends with free text.
pub(crate) fn of(purpose: &Purpose) -> Option<Value> {
    match purpose {
        Purpose::Task { is_parent: false, .. } => Some(task()),
        Purpose::Task { is_parent: true, .. } => Some(plan()),
        Purpose::FirstReview { .. } => Some(review()),
        Purpose::MeetingTurn => Some(meeting()),
        Purpose::Prompt | Purpose::Mention { .. } | Purpose::Other => None,
    }
}

/// Returns a text field of a structured result; empty if it is missing.
pub(crate) fn text_in<'a>(ending: &'a Value, field: &str) -> &'a str {
    ending.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn task() -> Value {
    object(json!({
        "outcome": one_of(&["done", "partial", "question", "waiting", "gave_up"]),
        "summary": text("Your whole final answer or question. Your earlier remarks are not shown."),
        "commit_message": text("The commit's message. Empty keeps the one that it has."),
    }))
}

fn plan() -> Value {
    let subtask = object(json!({
        "title": text("One line."),
        "text": text("What to do, and where."),
        "criteria": list(&text("A fact to verify.")),
        "after": list(&json!({"type": "integer"})),
        "repository": text("Empty for this repository."),
    }));
    object(json!({
        "outcome": one_of(&["done", "question", "gave_up"]),
        "summary": text("Your whole final answer or question. Your earlier remarks are not shown."),
        "subtasks": list(&subtask),
    }))
}

fn review() -> Value {
    let comment = object(json!({
        "file": text("Empty for the whole change."),
        "line": {"type": "integer", "description": "0 for the whole file."},
        "text": text("The problem."),
    }));
    object(json!({
        "verdict": one_of(&["pass", "request_changes"]),
        "summary": text("A short summary. Your earlier remarks are not shown."),
        "comments": list(&comment),
    }))
}

fn meeting() -> Value {
    object(json!({
        "action": one_of(&["say", "draft", "endorse", "object"]),
        "text": text(
            "All that is posted: your position, question or answer, the draft, or the reason for \
             your stance. Your earlier remarks are not posted."
        ),
    }))
}

fn object(properties: Value) -> Value {
    let names: Vec<_> = properties.as_object().into_iter().flat_map(|it| it.keys()).collect();
    let required = json!(names);
    let fields = [
        ("type", json!("object")),
        ("properties", properties),
        ("required", required),
        ("additionalProperties", json!(false)),
    ];
    fields.into_iter().collect()
}

fn one_of(values: &[&str]) -> Value {
    json!({"type": "string", "enum": values})
}

fn text(description: &str) -> Value {
    json!({"type": "string", "description": description})
}

fn list(item: &Value) -> Value {
    json!({"type": "array", "items": item})
}

#[cfg(test)]
mod tests {
    use nexus_vendors::driver::summary_of_stored;

    use super::*;

    #[test]
    fn result_of_every_schema_is_recognized_in_a_session_file() {
        for schema in [task(), plan(), review(), meeting()] {
            let fields = schema["properties"].as_object().unwrap();
            let (choice, field) = fields.iter().find(|(_, it)| it.get("enum").is_some()).unwrap();
            for value in field["enum"].as_array().unwrap() {
                let mut result: Value = fields.keys().map(|name| (name.as_str(), "Hi.")).collect();
                result[choice.as_str()] = value.clone();
                let summary = summary_of_stored(&result.to_string());
                assert_eq!(summary.as_deref(), Some("Hi."), "{result}");
            }
        }
    }
}
