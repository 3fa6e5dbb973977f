//! The error of a call that is too old for a safe retry, because its machine slept.

use nexus_contract::ErrorCode;

use super::{ClientError, REPEAT_AGE_MAX_MILLIS, unknown_outcome};

impl ClientError {
    /// Removes the advice to retry from an unknown outcome whose request id may have expired.
    pub(super) fn at_age(self, age_millis: u64) -> Self {
        let is_unknown = match &self {
            Self::NotReachable { maybe_executed, .. } => *maybe_executed,
            Self::Refused(error) => error.code == ErrorCode::UnknownOutcome,
        };
        if !is_unknown || age_millis < REPEAT_AGE_MAX_MILLIS {
            return self;
        }
        let text = "the call began over 12 hours ago and may or may not have been done; its \
                    request id may have expired";
        unknown_outcome(text, None).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_call_suggests_no_retry() {
        let error = |age| {
            let unknown = ClientError::from(unknown_outcome("no answer", Some("mine")));
            unknown.at_age(age).into_api_error(Some("mine"))
        };
        assert_eq!(error(10_000).request_id.as_deref(), Some("mine"));
        let old = error(REPEAT_AGE_MAX_MILLIS);
        assert_eq!((old.code, &old.request_id), (ErrorCode::UnknownOutcome, &None));
        assert!(old.hint().unwrap().to_string().starts_with("check whether"));
    }
}
