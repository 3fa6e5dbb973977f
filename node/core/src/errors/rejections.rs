//! Converts the state machine's refusals into structured errors.

use nexus_contract::{ApiError, ErrorCode, Hint, Listing, Reason, Violation};
use nexus_domain::rejection::EntityKind;
use nexus_domain::rejection::parts::{MeetingConflict, Parts};
use nexus_domain::{Rejection, limits};

/// The time to wait when other uploads are in the way: a stalled upload loses its slot after it.
const BUSY_RETRY_SECONDS: u64 = limits::UPLOAD_IDLE_TICKS.div_ceil(1_000);

/// Returns the error for a command that the state machine refused.
pub(super) fn to_error(tool: &str, rejection: &Rejection) -> ApiError {
    let error = |code| from_parts(code, rejection.parts());
    match rejection {
        Rejection::Invalid { field, rule } => {
            ApiError::invalid_arguments(tool, Violation::new(field, rule))
        }
        Rejection::NotFound { thing: Some(EntityKind::Invite), .. } => {
            error(ErrorCode::NotFound).with_hint(Listing::Invites)
        }
        Rejection::NotFound { .. } => ApiError::new(ErrorCode::NotFound, rejection),
        Rejection::RequestExpired => error(ErrorCode::RequestExpired),
        Rejection::TooManyRequests { .. } => error(ErrorCode::RateLimited),
        // The caller can only retry, so the error does not name its home node.
        Rejection::NotHere { .. } => {
            let text = "is using several nodes at once; nothing was done, call again in a moment";
            ApiError::of_field(ErrorCode::Busy, "caller", text).with_retry_after(1)
        }
        Rejection::Impossible { .. } => ApiError::internal(rejection),
        Rejection::Full { .. } => error(ErrorCode::Full),
        Rejection::Busy { .. } => error(ErrorCode::Busy).with_retry_after(BUSY_RETRY_SECONDS),
        Rejection::Forbidden { .. } => error(ErrorCode::Conflict).with_reason(Reason::NotAllowed),
        Rejection::Conflict { .. }
        | Rejection::TaskChanged { .. }
        | Rejection::TextChanged { .. }
        | Rejection::RequestReused
        | Rejection::TooLate => error(ErrorCode::Conflict),
    }
}

fn from_parts(code: ErrorCode, parts: Parts) -> ApiError {
    let Parts { field, field_is_subject, message, meeting, .. } = parts;
    let error = match field {
        Some(field) if field_is_subject => ApiError::of_field(code, &field, message),
        Some(field) => ApiError::new(code, message).with_field(&field),
        None => ApiError::new(code, message),
    };
    let Some(conflict) = meeting else { return error };
    error.with_hint(match conflict {
        MeetingConflict::ActiveAlready => Hint::MeetingActive,
        MeetingConflict::ArchivedAlready => Hint::MeetingArchived,
        MeetingConflict::Ended | MeetingConflict::Archived => Hint::ReopenMeeting,
        MeetingConflict::StillActive => Hint::EndMeeting,
        MeetingConflict::NotJoined => Hint::JoinMeeting,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_is_extracted_without_changing_the_text() {
        for (text, field, for_people) in [
            ("name: is taken, choose another", Some("name"), "name: is taken, choose another"),
            ("node: you may not steer it", Some("node"), "you may not steer it"),
            ("task 7 is cancelled", None, "task 7 is cancelled"),
            ("no colon at all", None, "no colon at all"),
        ] {
            let error = to_error("t", &Rejection::Conflict { what: text.to_owned() });
            assert_eq!((error.field(), error.to_string().as_str()), (field, text));
            assert_eq!(error.describe(|_| None), for_people);
        }
    }

    #[test]
    fn meeting_advice_becomes_a_hint_without_changing_the_text() {
        for (problem, advice, hint) in [
            ("has ended", "reopen it (reopen_meeting) or start another", Hint::ReopenMeeting),
            ("is active", "end it first (end_meeting)", Hint::EndMeeting),
            ("you are not a member", "join it first (join_meeting)", Hint::JoinMeeting),
        ] {
            let what = format!("meeting m-1: {problem}; {advice}");
            let error = to_error("t", &Rejection::Conflict { what: what.clone() });
            assert_eq!((error.hint(), error.to_string()), (Some(&hint), what));
            assert_eq!(error.describe(|_| None), format!("meeting m-1: {problem}"));
        }
    }

    #[test]
    fn a_forbidden_command_is_a_permission_error_with_the_code_conflict() {
        let error = to_error("t", &Rejection::Forbidden { what: "caller: may not".to_owned() });
        assert_eq!((error.code, error.reason()), (ErrorCode::Conflict, Some(Reason::NotAllowed)));
    }
}
