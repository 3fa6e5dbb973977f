//! The parts of a refusal, for interfaces that word it in their own terms.
//!
//! The encoding of a [`Rejection`] is replicated and cannot grow, and several variants store only a
//! text. Those texts have the form "FIELD: MESSAGE" or "THING ID: MESSAGE". This module is the only
//! code that relies on the form; other crates use [`Rejection::parts`].

use alloc::format;
use alloc::string::{String, ToString};

use super::{EntityKind, Rejection};

/// A refusal's text, taken apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parts {
    /// The kind of thing whose state caused the refusal, as in "task 7: is cancelled".
    pub subject: Option<EntityKind>,
    /// The field that the refusal is about.
    pub field: Option<String>,
    /// True if the message continues the field's name, as in "name: is taken".
    pub field_is_subject: bool,
    /// The text without the field, and without the advice for `meeting`.
    pub message: String,
    /// The cause, if it is the state of a meeting.
    pub meeting: Option<MeetingConflict>,
}

/// A state of a meeting that does not allow a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MeetingConflict {
    /// The meeting cannot be reopened, because it is active.
    ActiveAlready,
    /// The meeting cannot be archived again.
    ArchivedAlready,
    /// The command needs an active meeting, and this one has ended.
    Ended,
    /// The command needs an active meeting, and this one is archived.
    Archived,
    /// The meeting cannot be archived, because it is active.
    StillActive,
    /// The caller is not a member of the meeting.
    NotJoined,
}

impl MeetingConflict {
    const ALL: [Self; 6] = [
        Self::ActiveAlready,
        Self::ArchivedAlready,
        Self::Ended,
        Self::Archived,
        Self::StillActive,
        Self::NotJoined,
    ];

    /// Returns the refusal for the meeting `id`.
    pub(crate) fn refusal(self, id: &str) -> Rejection {
        let (problem, advice) = self.texts();
        Rejection::conflict(format!("meeting {id}: {problem}{advice}"))
    }

    /// Returns the problem and the advice that follows it. Both are replicated.
    const fn texts(self) -> (&'static str, &'static str) {
        const REOPEN: &str = "; reopen it (reopen_meeting) or start another";
        match self {
            Self::ActiveAlready => ("is active already", ""),
            Self::ArchivedAlready => ("is archived already", ""),
            Self::Ended => ("has ended", REOPEN),
            Self::Archived => ("is archived", REOPEN),
            Self::StillActive => ("is active", "; end it first (end_meeting)"),
            Self::NotJoined => ("you are not a member", "; join it first (join_meeting)"),
        }
    }

    /// The inverse of [`Self::refusal`]: returns the conflict, and the text without its advice.
    fn of(text: &str) -> Option<(Self, &str)> {
        Self::ALL.into_iter().find_map(|conflict| {
            let (problem, advice) = conflict.texts();
            let rest = text.strip_suffix(advice).filter(|rest| rest.ends_with(problem))?;
            Some((conflict, rest))
        })
    }
}

impl Rejection {
    /// Returns the refusal's subject, field and message.
    #[must_use]
    pub fn parts(&self) -> Parts {
        let text = self.to_string();
        let (field, message) = if let Self::Invalid { field, rule } = self {
            (Some(field.as_str()), rule.as_str())
        } else {
            split_field(&text)
        };
        let subject = if field.is_none() { subject(message) } else { None };
        let is_conflict = matches!(self, Self::Conflict { .. });
        let meeting = if is_conflict && subject == Some(EntityKind::Meeting) {
            MeetingConflict::of(message)
        } else {
            None
        };
        let message = meeting.map_or(message, |(_, rest)| rest);
        let is_stored_text = is_conflict || matches!(self, Self::Full { .. });
        let sentence = if is_stored_text { task_sentence(message) } else { None };
        Parts {
            subject,
            field: field.map(String::from),
            field_is_subject: field.is_some() && !message.starts_with("you "),
            message: sentence.unwrap_or_else(|| message.into()),
            meeting: meeting.map(|(conflict, _)| conflict),
        }
    }
}

/// Splits a text of the form "FIELD: MESSAGE". Any other text is all message.
fn split_field(text: &str) -> (Option<&str>, &str) {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    match text.split_once(": ") {
        Some((field, message)) if is_name(field) => (Some(field), message),
        Some(_) | None => (None, text),
    }
}

/// Turns "task 7: is cancelled" into "task 7 is cancelled".
fn task_sentence(text: &str) -> Option<String> {
    let (id, predicate) = text.strip_prefix("task ")?.split_once(": ")?;
    id.bytes().all(|byte| byte.is_ascii_digit()).then(|| format!("task {id} {predicate}"))
}

fn subject(text: &str) -> Option<EntityKind> {
    match text.split_once(' ')?.0 {
        "task" => Some(EntityKind::Task),
        "meeting" => Some(EntityKind::Meeting),
        "message" => Some(EntityKind::Message),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_has_a_field_or_a_subject() {
        for (text, field, subject) in [
            ("name: is taken", Some("name"), None),
            ("after: task 7 is cancelled", Some("after"), None),
            ("task 7: is cancelled", None, Some(EntityKind::Task)),
            ("message 3: has 500 stances", None, Some(EntityKind::Message)),
            ("no colon at all", None, None),
        ] {
            let parts = Rejection::conflict(text).parts();
            assert_eq!((parts.field.as_deref(), parts.subject), (field, subject), "{text}");
        }
    }

    #[test]
    fn a_task_is_the_subject_of_its_sentence() {
        for (stored, shown) in [
            ("task 7: is done; read it: it changed", "task 7 is done; read it: it changed"),
            ("task 7 is done: read it", "task 7 is done: read it"),
        ] {
            assert_eq!(Rejection::conflict(stored).parts().message, shown);
        }
    }

    #[test]
    fn every_meeting_conflict_is_recovered_from_its_refusal() {
        for conflict in MeetingConflict::ALL {
            let parts = conflict.refusal("m-1").parts();
            assert_eq!((parts.subject, parts.meeting), (Some(EntityKind::Meeting), Some(conflict)));
            assert_eq!(parts.message, format!("meeting m-1: {}", conflict.texts().0));
        }
    }
}
