//! Builds the errors of the bus. `node/http/src/third_party/bus.rs` gives them the form of
//! 0xAgent.

use std::fmt::Display;

use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::Rejection;
use nexus_raft::ProposeError;

/// Returns the error for a sender that lacks a permission.
pub(super) fn forbidden(message: impl Display) -> ApiError {
    ApiError::because(Reason::NotAllowed, message)
}

/// Returns the error for an agent, channel or request that does not exist.
pub(super) fn not_found(message: impl Display) -> ApiError {
    ApiError::new(ErrorCode::NotFound, message)
}

/// Returns the error for a request that the cluster cannot serve at present. Agents on the bus
/// retry whatever the cause is, so all causes share one code.
pub(super) fn unavailable(message: impl Display) -> ApiError {
    ApiError::new(ErrorCode::NoQuorum, message)
}

/// Returns the error for a write that failed. It has no hint, because agents on the bus have
/// neither tools nor request ids.
pub(super) fn write_failed(error: ProposeError) -> ApiError {
    match error {
        ProposeError::Rejected(rejection) => rejected(&rejection),
        error @ ProposeError::TooLarge { .. } => ApiError::new(ErrorCode::TooLarge, error),
        ProposeError::Unknown { .. } => {
            unavailable("Outcome unknown: send it again with the same id")
        }
        error @ (ProposeError::NoQuorum { .. }
        | ProposeError::Busy { .. }
        | ProposeError::Abandoned { .. }
        | ProposeError::Stopping
        | ProposeError::DiskFull { .. }
        | ProposeError::Fatal(_)) => unavailable(error),
    }
}

/// Returns whether a retry would fail too.
pub(super) fn is_final(error: &ApiError) -> bool {
    error.status() < 500
}

fn rejected(rejection: &Rejection) -> ApiError {
    match rejection {
        Rejection::Invalid { .. } => ApiError::invalid(rejection),
        Rejection::Forbidden { .. } => forbidden(rejection),
        Rejection::NotFound { .. } => not_found(rejection),
        Rejection::Conflict { .. }
        | Rejection::RequestReused
        | Rejection::TaskChanged { .. }
        | Rejection::TextChanged { .. }
        | Rejection::Full { .. } => ApiError::new(ErrorCode::Conflict, rejection),
        Rejection::RequestExpired
        | Rejection::TooManyRequests { .. }
        | Rejection::NotHere { .. }
        | Rejection::TooLate
        | Rejection::Impossible { .. }
        | Rejection::Busy { .. } => unavailable(rejection),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_keeps_its_text_and_is_final_unless_it_is_transient() {
        let what = || "inbox: has no room".to_owned();
        for (rejection, code, expected_final) in [
            (Rejection::Full { what: what() }, ErrorCode::Conflict, true),
            (Rejection::Forbidden { what: what() }, ErrorCode::Conflict, true),
            (Rejection::Busy { what: what() }, ErrorCode::NoQuorum, false),
        ] {
            let error = write_failed(ProposeError::Rejected(rejection));
            assert_eq!((error.code, is_final(&error)), (code, expected_final));
            assert_eq!(error.to_string(), what());
        }
    }
}
