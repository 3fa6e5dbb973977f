//! Converts errors of the replicated log into the errors that callers see.

mod rejections;

use std::time::Duration;

use nexus_contract::{ApiError, ErrorCode, Hint, Listing, ReadMarks};
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Rejection, RequestId, rooms};
use nexus_node_format::health::stale_cause;
use nexus_node_format::time::local_times;
use nexus_raft::{ProposeError, ReadError};

/// A failed write: the error for the caller, and the state machine's rejection, which lets a tool
/// give a more precise error.
#[derive(Debug)]
pub struct WriteError {
    /// The error for the caller.
    pub error: ApiError,
    /// The state machine's refusal, if that was the cause.
    pub rejection: Option<Rejection>,
}

impl WriteError {
    /// Converts an error of the log.
    pub fn new(tool: &str, error: ProposeError) -> Self {
        let rejection = match &error {
            ProposeError::Rejected(rejection) => Some(rejection.clone()),
            ProposeError::NoQuorum { .. }
            | ProposeError::Unknown { .. }
            | ProposeError::Abandoned { .. }
            | ProposeError::Busy { .. }
            | ProposeError::TooLarge { .. }
            | ProposeError::Stopping
            | ProposeError::DiskFull { .. }
            | ProposeError::Fatal(_) => None,
        };
        Self { error: write_failed(tool, error), rejection }
    }

    /// Returns the code that the caller sees.
    pub fn code(&self) -> ErrorCode {
        self.error.code
    }

    /// Returns the kind of object that was not found, if that is the error.
    pub fn missing(&self) -> Option<EntityKind> {
        let Some(Rejection::NotFound { thing, .. }) = &self.rejection else { return None };
        *thing
    }

    /// Sets the field if the log refused the write because of the state of `thing`.
    #[must_use]
    pub fn with_field_if_about(mut self, thing: EntityKind, field: &str) -> Self {
        if self.rejection.as_ref().is_some_and(|it| it.parts().subject == Some(thing)) {
            self.error = self.error.with_field(field);
        }
        self
    }
}

impl From<ApiError> for WriteError {
    fn from(error: ApiError) -> Self {
        Self { error, rejection: None }
    }
}

impl From<WriteError> for ApiError {
    fn from(failed: WriteError) -> Self {
        failed.error
    }
}

/// Returns the error for a write that failed.
pub fn write_failed(tool: &str, error: ProposeError) -> ApiError {
    match error {
        ProposeError::Rejected(rejection) => rejections::to_error(tool, &rejection),
        ProposeError::NoQuorum { missing, retry_after } => ApiError::new(
            ErrorCode::NoQuorum,
            format!("writes are blocked because {missing}; nothing was done"),
        )
        .with_retry_after(seconds_rounded_up(retry_after)),
        ProposeError::Unknown { request, missing } => {
            let mut text =
                "no answer came in time, so the call may or may not have been done".to_owned();
            if matches!(nexus_raft::request_id(&request), RequestId::Node { .. }) {
                text += "; its request id works only on this node, for an hour or until a restart";
            }
            text.extend(missing.map(|missing| format!("; {missing}")));
            ApiError::new(ErrorCode::UnknownOutcome, text)
                .with_request_id(&request)
                .with_hint(Hint::Repeat { request_id: request })
        }
        error @ ProposeError::Abandoned { .. } => {
            ApiError::new(ErrorCode::UnknownOutcome, error.to_string())
                .with_hint(Hint::text("check whether it was done before you call again"))
        }
        ProposeError::Busy { retry_after } => ApiError::new(
            ErrorCode::Busy,
            "too many writes are waiting on this node: call again in a moment; nothing was done",
        )
        .with_retry_after(seconds_rounded_up(retry_after)),
        error @ ProposeError::TooLarge { .. } => {
            ApiError::invalid(nexus_rt::error_chain(&error)).with_tool(tool)
        }
        ProposeError::Stopping => ApiError::new(
            ErrorCode::Stopping,
            "the node is about to stop or to sleep; call again once it is back; nothing was done",
        )
        .with_retry_after(1),
        error @ ProposeError::DiskFull { .. } => {
            ApiError::new(ErrorCode::DiskFull, error.to_string())
        }
        // The cause names files, perhaps those of another machine, so only the log gets it.
        ProposeError::Fatal(what) => {
            tracing::error!("{tool}: the node cannot go on: {what}");
            ApiError::internal(
                "the local node has stopped working: see its log for the cause, or \
                                use another machine",
            )
        }
    }
}

/// Puts the caller's request id into an error that would otherwise name an internal one.
pub fn with_caller_request_id(error: ProposeError, id: Option<&str>) -> ProposeError {
    match (error, id) {
        (ProposeError::Unknown { missing, .. }, Some(id)) => {
            ProposeError::Unknown { request: id.to_owned(), missing }
        }
        (ProposeError::DiskFull { .. }, Some(id)) => {
            ProposeError::DiskFull { request: id.to_owned() }
        }
        (error, _) => error,
    }
}

/// Like [`write_failed`], for an administrative command, which takes no request id.
/// `how_to_check` is the hint for an unknown outcome.
pub fn admin_write_failed(name: &str, error: ProposeError, how_to_check: Hint) -> ApiError {
    let ProposeError::Unknown { missing, .. } = error else {
        return write_failed(name, error);
    };
    let missing = missing.map(|text| format!("; {text}"));
    let text = format!(
        "no answer came in time, so it may or may not have been done{}",
        missing.unwrap_or_default()
    );
    ApiError::new(ErrorCode::UnknownOutcome, text).with_hint(how_to_check)
}

/// Returns the error for a caller that could not be registered. Its write was not started, so its
/// outcome is known even if that of the registration is not.
pub(crate) fn registration_failed(
    tool: &str,
    request_id: Option<&str>,
    error: ProposeError,
) -> ApiError {
    let ProposeError::Unknown { missing, .. } = error else {
        return write_failed(tool, error);
    };
    let missing = missing.map(|text| format!("; {text}"));
    let text = format!(
        "no answer came in time while the caller was being registered; the call itself was not \
         started: call again{}",
        missing.unwrap_or_default()
    );
    let error = ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1);
    match request_id {
        Some(id) => error.with_request_id(id),
        None => error,
    }
}

/// Returns the error for a state that could not be read. The cause names files of this machine, so
/// only the log gets it.
pub fn read_failed(error: ReadError) -> ApiError {
    tracing::error!("the state cannot be read: {}", nexus_rt::error_chain(&error));
    ApiError::internal(
        "the local node cannot read its data: see its log for the cause, or use \
                        another machine",
    )
}

/// Returns the error for something that does not exist. The hint says where to look instead.
pub fn not_found(field: &str, what: &str, hint: impl Into<Hint>) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("{what} does not exist"))
        .with_field(field)
        .with_hint(hint)
}

/// Replaces a `not_found` error by one that has a field and a hint, as [`not_found`] does.
/// Any other error stays as it is.
pub fn explain_not_found(
    error: impl Into<ApiError>,
    field: &str,
    what: &str,
    hint: impl Into<Hint>,
) -> ApiError {
    let error = error.into();
    if error.code == ErrorCode::NotFound { not_found(field, what, hint) } else { error }
}

/// Returns the `not_found` error for a kind of object, with its usual field and remedy.
#[expect(clippy::wildcard_enum_match_arm, reason = "the tools of a team name nothing else")]
pub fn missing(thing: EntityKind, id: impl std::fmt::Display) -> ApiError {
    let (field, kind, listing) = match thing {
        EntityKind::Task => ("taskId", "task", Listing::Tasks),
        EntityKind::Dependency => ("depends_on", "board task", Listing::BoardTasks),
        EntityKind::Owner => ("owner", "agent or person", Listing::Peers),
        EntityKind::Approver => ("approver", "agent or person", Listing::Peers),
        EntityKind::Conversation => ("to", "agent or person", Listing::Peers),
        EntityKind::Decision => ("id", "vote", Listing::Decisions),
        EntityKind::Reminder => ("cancel", "reminder", Listing::Reminders),
        EntityKind::Lesson => ("id", "lesson", Listing::Lessons),
        _ => {
            let id = id.to_string();
            return missing_room(&ReadMarks::default(), "room", &id)
                .unwrap_or_else(|| not_found("room", &id, Listing::Rooms));
        }
    };
    not_found(field, &format!("{kind} {id}"), listing)
}

/// Returns the error for a room that does not exist, with a hint to create it; `None` if no room
/// can have this name.
pub fn missing_room(marks: &ReadMarks, field: &str, name: &str) -> Option<ApiError> {
    rooms::is_valid_name(name).then(|| {
        let hint = Hint::JoinRoom { name: name.to_owned() };
        not_found_as_of(marks, field, &format!("room {name}"), hint)
    })
}

/// Replaces the state machine's `not_found` error with that of [`missing`].
pub fn explain_missing(failed: WriteError) -> ApiError {
    match failed.rejection {
        Some(Rejection::NotFound { id, thing: Some(thing) }) => missing(thing, id),
        _ => failed.error,
    }
}

/// Returns the error for an object that a read did not find. A stale read may lack new objects, so
/// it cannot prove that one does not exist.
pub fn not_found_as_of(
    marks: &ReadMarks,
    field: &str,
    what: &str,
    hint: impl Into<Hint>,
) -> ApiError {
    if marks.stale != Some(true) {
        return not_found(field, what, hint);
    }
    let as_of = local_times(marks.as_of.as_deref().unwrap_or("an unknown time"));
    let cause = stale_cause(marks.catching_up);
    let text = format!(
        "{what} is not known on this machine (as of {as_of}), but it may be new, because {cause}: \
         try again later"
    );
    ApiError::new(ErrorCode::NoQuorum, text).with_field(field).with_hint(hint).with_retry_after(1)
}

/// Returns the error for messages that were taken but have not reached this node yet.
pub fn messages_not_visible(request_id: Option<&str>) -> ApiError {
    let text = "the messages are marked as read, but this machine is too far behind to show them: \
                call again with the same request id to get them, or read them with afterId";
    done_but_not_visible(text, request_id)
}

/// Returns the error for a committed call whose result this node cannot read yet. A retry with the
/// same request id returns the result, so the error code asks for a retry.
pub fn done_but_not_visible(text: &str, request_id: Option<&str>) -> ApiError {
    let error = ApiError::new(ErrorCode::UnknownOutcome, text).with_retry_after(1);
    match request_id {
        Some(id) => error.with_request_id(id),
        None => error,
    }
}

/// Like [`done_but_not_visible`], with a hint that `tool` shows the result later.
pub fn visible_later(text: &str, request_id: Option<&str>, tool: &str) -> ApiError {
    done_but_not_visible(text, request_id).with_hint(Hint::ReadLater { tool: tool.to_owned() })
}

/// Returns the error for a reply of the log that belongs to another command.
pub fn unexpected_reply(tool: &str) -> ApiError {
    ApiError::internal(format!("the log answered {tool} with another command's reply"))
}

fn seconds_rounded_up(wait: Duration) -> u64 {
    wait.as_secs().saturating_add(u64::from(wait.subsec_nanos() > 0)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nexus_domain::NodeId;

    #[test]
    fn admin_error_says_how_to_check_the_outcome() {
        let unknown = ProposeError::Unknown { request: "r-1".into(), missing: None };
        let check = || Hint::CheckList { of: Listing::Machines };
        let error = admin_write_failed("node remove", unknown, check());
        assert_eq!((error.code, &error.request_id), (ErrorCode::UnknownOutcome, &None));
        assert!(error.to_string().contains("done; `nexus status` shows"), "{error}");
        assert!(!error.to_string().contains("request id"), "{error}");
        let busy = admin_write_failed("node remove", ProposeError::Stopping, check());
        assert_eq!(busy.code, ErrorCode::Stopping);
    }

    #[test]
    fn stale_read_does_not_report_not_found() {
        let look = |marks: &ReadMarks| not_found_as_of(marks, "taskId", "task 7", Listing::Tasks);
        let error = look(&ReadMarks::default());
        assert_eq!(error.code, ErrorCode::NotFound);
        assert_eq!(
            error.to_string(),
            "taskId: task 7 does not exist; list_tasks shows the existing tasks"
        );
        let as_of = Some("2026-01-02T03:04:05.678Z".to_owned());
        let error = look(&ReadMarks { stale: Some(true), as_of, ..ReadMarks::default() });
        assert_eq!((error.code, error.retry_after), (ErrorCode::NoQuorum, Some(1)));
        assert_eq!(
            error.to_string(),
            local_times(
                "taskId: task 7 is not known on this machine (as of 2026-01-02T03:04:05.678Z), but \
                 it may be new, because no majority of the machines is reachable: try again later; \
                 list_tasks shows the existing tasks"
            )
        );
    }

    #[test]
    fn refusals_keep_their_code_and_name_the_field() {
        let invalid = Rejection::Invalid { field: "name".into(), rule: "is taken".into() };
        let error = write_failed("set_profile", ProposeError::Rejected(invalid));
        assert_eq!(error.code, ErrorCode::InvalidArguments);
        assert_eq!(error.to_string(), "Invalid arguments for set_profile: name: is taken");
        for (rejection, code) in [
            (Rejection::RequestExpired, ErrorCode::RequestExpired),
            (Rejection::RequestReused, ErrorCode::Conflict),
            (Rejection::TooManyRequests { limit: 1 }, ErrorCode::RateLimited),
            (Rejection::NotHere { home: NodeId(2) }, ErrorCode::Busy),
            (
                Rejection::NotFound { thing: Some(EntityKind::Task), id: "7".into() },
                ErrorCode::NotFound,
            ),
            (Rejection::Conflict { what: "x".into() }, ErrorCode::Conflict),
            (Rejection::Forbidden { what: "x".into() }, ErrorCode::Conflict),
            (Rejection::TooLate, ErrorCode::Conflict),
            (Rejection::Impossible { what: "x".into() }, ErrorCode::Internal),
            (Rejection::Busy { what: "x".into() }, ErrorCode::Busy),
            (Rejection::Full { what: "x".into() }, ErrorCode::Full),
        ] {
            let seconds = if matches!(rejection, Rejection::NotHere { .. }) { 1 } else { 60 };
            let error = write_failed("t", ProposeError::Rejected(rejection));
            assert_eq!(error.code, code);
            assert_eq!(error.retry_after, (code == ErrorCode::Busy).then_some(seconds));
            assert!(!error.to_string().contains("register"), "{error}");
        }
    }

    #[test]
    fn abandoned_write_suggests_no_retry() {
        let error = write_failed("t", ProposeError::Abandoned { request: "mine".into() });
        assert_eq!((error.code, &error.request_id), (ErrorCode::UnknownOutcome, &None));
        assert!(error.hint().unwrap().to_string().starts_with("check whether"));
    }

    #[test]
    fn no_quorum_differs_from_unknown_outcome() {
        let retry_after = Duration::from_millis(1_500);
        let missing = "desk sleeps".to_owned();
        let error = write_failed("t", ProposeError::NoQuorum { missing, retry_after });
        assert_eq!((error.code, error.retry_after), (ErrorCode::NoQuorum, Some(2)));
        let expected = "writes are blocked because desk sleeps; nothing was done";
        assert!(error.to_string().starts_with(expected), "{error}");
        let error =
            write_failed("t", ProposeError::Unknown { request: "n1.2.3".into(), missing: None });
        assert_eq!(error.code, ErrorCode::UnknownOutcome);
        assert_eq!(error.request_id.as_deref(), Some("n1.2.3"));
        assert!(error.to_string().contains("only on this node, for an hour"), "{error}");
        let own = write_failed("t", ProposeError::Unknown { request: "r".into(), missing: None });
        assert!(!own.to_string().contains("this node"), "{own}");
        let unknown = ProposeError::Unknown { request: "n1.2.3".into(), missing: None };
        let error = registration_failed("t", Some("mine"), unknown);
        assert_eq!((error.code, error.request_id.as_deref()), (ErrorCode::NoQuorum, Some("mine")));
    }
}
