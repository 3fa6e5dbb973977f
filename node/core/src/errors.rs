//! Turns errors of the log into the errors that callers see: a stable code, what is wrong, and what
//! would be right.

use std::time::Duration;

use nexus_contract::{ApiError, ErrorCode, ReadMarks};
use nexus_domain::rejection::Thing;
use nexus_domain::{Rejection, limits};
use nexus_raft::{ProposeError, ReadError};

/// After how many seconds to retry a call that others were in the way of: one minute, after which
/// an upload that makes no progress loses its slot.
const BUSY_RETRY_SECONDS: u64 = limits::UPLOAD_SILENT_TICKS.div_ceil(1_000);

/// A write that failed: the error as its caller sees it, and the refusal of the state machine, from
/// which a tool tells what exactly is wrong.
#[derive(Debug)]
pub struct WriteError {
    /// The error for the caller.
    pub error: ApiError,
    /// The state machine's refusal, if that was the cause.
    pub rejection: Option<Rejection>,
}

impl WriteError {
    /// Makes it from the log's own error.
    pub fn new(tool: &str, error: ProposeError) -> Self {
        let rejection = match &error {
            ProposeError::Rejected(rejection) => Some(rejection.clone()),
            ProposeError::NoQuorum { .. }
            | ProposeError::Unknown { .. }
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

    /// Returns what does not exist, if that is what is wrong.
    pub fn missing(&self) -> Option<Thing> {
        let Some(Rejection::NotFound { thing, .. }) = &self.rejection else { return None };
        *thing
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
        ProposeError::Rejected(rejection) => rejection_error(tool, &rejection),
        ProposeError::NoQuorum { missing, retry_after } => ApiError::new(
            ErrorCode::NoQuorum,
            format!("no majority of the voters answers: {missing}; nothing was done"),
        )
        .with_retry_after(seconds_rounded_up(retry_after)),
        ProposeError::Unknown { request, missing } => {
            let missing = missing.map(|text| format!("; but now {text}"));
            let text = format!(
                "no answer came in time, so the call may or may not have been done: repeat it with \
                 request id {request}, which has one effect, or check whether it was done{}",
                missing.unwrap_or_default()
            );
            ApiError::new(ErrorCode::UnknownOutcome, text).with_request_id(request)
        }
        ProposeError::Busy { retry_after } => ApiError::new(
            ErrorCode::Busy,
            "too many writes are waiting on this node: call again in a moment; nothing was done",
        )
        .with_retry_after(seconds_rounded_up(retry_after)),
        error @ ProposeError::TooLarge { .. } => {
            ApiError::invalid_arguments(tool, nexus_rt::error_chain(&error))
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
            ApiError::internal("this node has stopped working: its log says why; call another node")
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

/// Does the same as [`write_failed`], for an administrative command, which takes no request id. If
/// its outcome is unknown, `how_to_check` says how to find out.
pub fn admin_write_failed(name: &str, error: ProposeError, how_to_check: &str) -> ApiError {
    let ProposeError::Unknown { missing, .. } = error else {
        return write_failed(name, error);
    };
    let missing = missing.map(|text| format!("; {text}"));
    let text = format!(
        "no answer came in time, so it may or may not have been done: {how_to_check}{}",
        missing.unwrap_or_default()
    );
    ApiError::new(ErrorCode::UnknownOutcome, text)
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

/// Returns the error for a command that the state machine refused.
fn rejection_error(tool: &str, rejection: &Rejection) -> ApiError {
    let code = match rejection {
        Rejection::Invalid { .. } => return ApiError::invalid_arguments(tool, rejection),
        Rejection::NotFound { .. } => ErrorCode::NotFound,
        Rejection::RequestExpired => ErrorCode::RequestExpired,
        Rejection::TooManyRequests { .. } => ErrorCode::RateLimited,
        // All that a caller can do is call again; which node is its home does not matter to it.
        Rejection::NotHere { .. } => {
            let text = "caller: is using several nodes at once; nothing was done, call again in a \
                        moment";
            return ApiError::new(ErrorCode::Busy, text).with_retry_after(1);
        }
        Rejection::Impossible { .. } => ErrorCode::Internal,
        Rejection::Full { .. } => ErrorCode::Full,
        // Other uploads are in the way for a short while.
        Rejection::Busy { .. } => {
            let busy = ApiError::new(ErrorCode::Busy, rejection.to_string());
            return busy.with_retry_after(BUSY_RETRY_SECONDS);
        }
        // The state does not allow it, or it is not up to this actor.
        Rejection::Conflict { .. }
        | Rejection::TaskChanged { .. }
        | Rejection::TextChanged { .. }
        | Rejection::RequestReused
        | Rejection::Forbidden { .. }
        | Rejection::TooLate
        | Rejection::VersionTooNew { .. } => ErrorCode::Conflict,
    };
    ApiError::new(code, rejection.to_string())
}

/// Returns the error for a state that could not be read. The cause names files of this machine, so
/// only the log gets it.
pub fn read_failed(error: ReadError) -> ApiError {
    tracing::error!("the state cannot be read: {}", nexus_rt::error_chain(&error));
    ApiError::internal("this node cannot read its state: its log says why; call another node")
}

/// Returns the error for something that does not exist; `remedy` says where to find what does.
pub fn not_found(field: &str, what: &str, remedy: &str) -> ApiError {
    ApiError::new(ErrorCode::NotFound, format!("{field}: {what} does not exist; {remedy}"))
}

/// Replaces a `not_found` error by one that names the field and the remedy, as [`not_found`] does.
/// Any other error stays as it is.
pub fn explain_not_found(
    error: impl Into<ApiError>,
    field: &str,
    what: &str,
    remedy: &str,
) -> ApiError {
    let error = error.into();
    if error.code == ErrorCode::NotFound { not_found(field, what, remedy) } else { error }
}

/// Returns the error for something of a team that does not exist, with where to find what does.
#[expect(clippy::wildcard_enum_match_arm, reason = "the tools of a team name nothing else")]
pub fn missing(thing: Thing, id: impl std::fmt::Display) -> ApiError {
    const PEERS: &str = "peers shows who is there";
    let (field, kind, remedy) = match thing {
        Thing::Task => ("taskId", "task", "list_tasks shows the existing tasks"),
        Thing::Dependency => ("depends_on", "board task", "board with action list shows them"),
        Thing::Owner => ("owner", "peer", PEERS),
        Thing::Approver => ("approver", "peer", PEERS),
        Thing::Conversation => ("to", "peer", PEERS),
        Thing::Decision => ("id", "decision", "decide with action list shows the existing ones"),
        Thing::Reminder => ("cancel", "reminder", "remind without arguments shows yours to come"),
        Thing::Lesson => ("id", "lesson", "principles with action list shows the existing ones"),
        _ => return not_found("room", &id.to_string(), "room with action list shows the rooms"),
    };
    not_found(field, &format!("{kind} {id}"), remedy)
}

/// Replaces the log's word that something does not exist by that of [`missing`].
pub(crate) fn explain_missing(failed: WriteError) -> ApiError {
    match failed.rejection {
        Some(Rejection::NotFound { id, thing: Some(thing) }) => missing(thing, id),
        _ => failed.error,
    }
}

/// Returns the error for something that is not in the state that was read. A stale state may lack
/// what is new, so it cannot show that something does not exist.
pub fn not_found_as_of(marks: &ReadMarks, field: &str, what: &str, remedy: &str) -> ApiError {
    if marks.stale != Some(true) {
        return not_found(field, what, remedy);
    }
    let as_of = marks.as_of.as_deref().unwrap_or("an unknown time");
    let text = format!(
        "{field}: {what} is not known on this node (as of {as_of}), and no majority of the voters \
         answers to say whether it is new: call again, or look later; {remedy}"
    );
    ApiError::new(ErrorCode::NoQuorum, text).with_retry_after(1)
}

/// Puts the field in front of an error that begins with the thing that the field names.
pub fn prefix_field(error: ApiError, field: &str, thing: &str) -> ApiError {
    let rest = error.message.strip_prefix(thing);
    if !rest.is_some_and(|rest| rest.starts_with(' ') || rest.starts_with(':')) {
        return error;
    }
    let message = format!("{field}: {}", error.message);
    ApiError { message, ..error }
}

/// Returns the error for messages that were taken but have not reached this node yet.
pub fn messages_not_visible(request_id: Option<&str>) -> ApiError {
    let text = "the messages are taken, but this node is too far behind to show them now: call \
                again with the same request id to get them, or read them with afterId";
    done_but_not_visible(text, request_id)
}

/// Returns the error for a call that is done but whose result this node cannot show yet; `text`
/// says so. The same call under the same request id shows it later, so the code is the one that
/// says to repeat the call.
pub fn done_but_not_visible(text: &str, request_id: Option<&str>) -> ApiError {
    let error = ApiError::new(ErrorCode::UnknownOutcome, text).with_retry_after(1);
    match request_id {
        Some(id) => error.with_request_id(id),
        None => error,
    }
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

    #[test]
    fn a_verb_without_request_ids_says_where_to_look() {
        let unknown = ProposeError::Unknown { request: "r-1".into(), missing: None };
        let error = admin_write_failed("node remove", unknown, "look at `nexus status`");
        assert_eq!((error.code, error.request_id), (ErrorCode::UnknownOutcome, None));
        assert!(error.message.ends_with("done: look at `nexus status`"), "{}", error.message);
        assert!(!error.message.contains("request id"), "{}", error.message);
        let busy = admin_write_failed("node remove", ProposeError::Stopping, "look");
        assert_eq!(busy.code, ErrorCode::Stopping);
    }

    #[test]
    fn only_what_is_up_to_date_says_that_something_is_not_there() {
        let look = |marks: &ReadMarks| {
            not_found_as_of(marks, "taskId", "task 7", "list_tasks shows those")
        };
        let error = look(&ReadMarks::default());
        assert_eq!(error.code, ErrorCode::NotFound);
        assert_eq!(error.message, "taskId: task 7 does not exist; list_tasks shows those");
        let as_of = Some("2026-01-02T03:04:05.678Z".to_owned());
        let error = look(&ReadMarks { stale: Some(true), as_of, ..ReadMarks::default() });
        assert_eq!((error.code, error.retry_after), (ErrorCode::NoQuorum, Some(1)));
        assert_eq!(
            error.message,
            "taskId: task 7 is not known on this node (as of 2026-01-02T03:04:05.678Z), and no \
             majority of the voters answers to say whether it is new: call again, or look later; \
             list_tasks shows those"
        );
    }

    #[test]
    fn refusals_keep_their_code_and_name_the_field() {
        let invalid = Rejection::Invalid { field: "name".into(), rule: "is taken".into() };
        let error = write_failed("set_profile", ProposeError::Rejected(invalid));
        assert_eq!(error.code, ErrorCode::InvalidArguments);
        assert_eq!(error.message, "Invalid arguments for set_profile: name: is taken");
        for (rejection, code) in [
            (Rejection::RequestExpired, ErrorCode::RequestExpired),
            (Rejection::RequestReused, ErrorCode::Conflict),
            (Rejection::TooManyRequests { limit: 1 }, ErrorCode::RateLimited),
            (Rejection::NotHere { home: 2 }, ErrorCode::Busy),
            (Rejection::NotFound { thing: Some(Thing::Task), id: "7".into() }, ErrorCode::NotFound),
            (Rejection::Conflict { what: "x".into() }, ErrorCode::Conflict),
            (Rejection::Forbidden { what: "x".into() }, ErrorCode::Conflict),
            (Rejection::TooLate, ErrorCode::Conflict),
            (Rejection::VersionTooNew { needs: 2, has: 1 }, ErrorCode::Conflict),
            (Rejection::Impossible { what: "x".into() }, ErrorCode::Internal),
            (Rejection::Busy { what: "x".into() }, ErrorCode::Busy),
            (Rejection::Full { what: "x".into() }, ErrorCode::Full),
        ] {
            let seconds = if matches!(rejection, Rejection::NotHere { .. }) { 1 } else { 60 };
            let error = write_failed("t", ProposeError::Rejected(rejection));
            assert_eq!(error.code, code);
            assert_eq!(error.retry_after, (code == ErrorCode::Busy).then_some(seconds));
            assert!(!error.message.contains("register"), "{}", error.message);
        }
    }

    #[test]
    fn the_two_unsure_ends_are_told_apart() {
        let retry_after = Duration::from_millis(1_500);
        let missing = "desk sleeps".to_owned();
        let error = write_failed("t", ProposeError::NoQuorum { missing, retry_after });
        assert_eq!((error.code, error.retry_after), (ErrorCode::NoQuorum, Some(2)));
        assert!(
            error.message.contains("desk sleeps") && error.message.contains("nothing was done")
        );
        let error =
            write_failed("t", ProposeError::Unknown { request: "n1.2.3".into(), missing: None });
        assert_eq!(error.code, ErrorCode::UnknownOutcome);
        assert_eq!(error.request_id.as_deref(), Some("n1.2.3"));
        let unknown = ProposeError::Unknown { request: "n1.2.3".into(), missing: None };
        let error = registration_failed("t", Some("mine"), unknown);
        assert_eq!((error.code, error.request_id.as_deref()), (ErrorCode::NoQuorum, Some("mine")));
    }
}
