//! Converts the state machine's refusals into structured errors.
//!
//! Refusals are part of the replicated state, so their form cannot change, and many of them name
//! their field or their subject only inside their text. This is the only module that reads those
//! texts.

use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Reason, Violation};
use nexus_domain::rejection::Thing;
use nexus_domain::{Rejection, limits};

/// The time to wait when other uploads are in the way: a stalled upload loses its slot after it.
const BUSY_RETRY_SECONDS: u64 = limits::UPLOAD_SILENT_TICKS.div_ceil(1_000);

/// Returns the error for a command that the state machine refused.
pub(super) fn to_error(tool: &str, rejection: &Rejection) -> ApiError {
    let text = rejection.to_string();
    let error = |code| split_field(code, &text);
    match rejection {
        Rejection::Invalid { field, rule } => {
            ApiError::invalid_arguments(tool, Violation::new(field, rule))
        }
        Rejection::NotFound { thing: Some(Thing::Invite), .. } => {
            error(ErrorCode::NotFound).with_hint(Listing::Invites)
        }
        Rejection::NotFound { .. } => ApiError::new(ErrorCode::NotFound, &text),
        Rejection::RequestExpired => error(ErrorCode::RequestExpired),
        Rejection::TooManyRequests { .. } => error(ErrorCode::RateLimited),
        // The caller can only retry, so the error does not name its home node.
        Rejection::NotHere { .. } => {
            let text = "is using several nodes at once; nothing was done, call again in a moment";
            ApiError::of_field(ErrorCode::Busy, "caller", text).with_retry_after(1)
        }
        Rejection::Impossible { .. } => ApiError::internal(&text),
        Rejection::Full { .. } => error(ErrorCode::Full),
        Rejection::Busy { .. } => error(ErrorCode::Busy).with_retry_after(BUSY_RETRY_SECONDS),
        Rejection::Forbidden { .. } => error(ErrorCode::Conflict).with_reason(Reason::NotAllowed),
        Rejection::Conflict { what } if subject(rejection) == Some(Thing::Meeting) => {
            let error = error(ErrorCode::Conflict);
            if what.ends_with("is active already") {
                error.with_hint(Hint::MeetingActive)
            } else if what.ends_with("is archived already") {
                error.with_hint(Hint::MeetingArchived)
            } else {
                error
            }
        }
        Rejection::Conflict { .. }
        | Rejection::TaskChanged { .. }
        | Rejection::TextChanged { .. }
        | Rejection::RequestReused
        | Rejection::TooLate
        | Rejection::VersionTooNew { .. } => error(ErrorCode::Conflict),
    }
}

/// Returns the kind of thing that a refusal's text begins with, as in "task 7: is cancelled".
pub(super) fn subject(rejection: &Rejection) -> Option<Thing> {
    if matches!(rejection, Rejection::Invalid { .. }) {
        return None;
    }
    match rejection.to_string().split_once(' ')?.0 {
        "task" => Some(Thing::Task),
        "meeting" => Some(Thing::Meeting),
        "message" => Some(Thing::Message),
        _ => None,
    }
}

/// Splits a text of the form "FIELD: MESSAGE". Any other text becomes the message.
fn split_field(code: ErrorCode, text: &str) -> ApiError {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    match text.split_once(": ").filter(|(field, _)| is_name(field)) {
        Some((field, message)) if message.starts_with("you ") => {
            ApiError::new(code, message).with_field(field)
        }
        Some((field, message)) => ApiError::of_field(code, field, message),
        None => ApiError::new(code, text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_is_split_off_and_the_sentence_stays() {
        for (text, field, for_people) in [
            ("name: is taken, choose another", Some("name"), "name: is taken, choose another"),
            ("node: you may not steer it", Some("node"), "you may not steer it"),
            ("task 7: is cancelled", None, "task 7: is cancelled"),
            ("no colon at all", None, "no colon at all"),
        ] {
            let error = to_error("t", &Rejection::Conflict { what: text.to_owned() });
            assert_eq!((error.field(), error.to_string().as_str()), (field, text));
            assert_eq!(error.describe(|_| None), for_people);
        }
    }

    #[test]
    fn a_forbidden_command_is_a_permission_error_with_the_code_conflict() {
        let error = to_error("t", &Rejection::Forbidden { what: "caller: may not".to_owned() });
        assert_eq!((error.code, error.reason()), (ErrorCode::Conflict, Some(Reason::NotAllowed)));
    }
}
