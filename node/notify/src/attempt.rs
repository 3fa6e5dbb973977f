//! The timeout and the failure of an attempt to send a notification.

use std::time::Duration;

use nexus_domain::limits::notifications::ERROR_CHARS_MAX;

use crate::notice::one_line;

/// The timeout of an attempt. A test has to answer before its client gives up, after 15 s.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

/// A failed attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The reason, on one line that fits into the log.
    pub(crate) reason: String,
    /// True if a retry may succeed.
    pub(crate) is_transient: bool,
    /// The pause that the receiver has asked for; zero if none.
    pub(crate) retry_after: Duration,
}

impl Failure {
    /// Creates a failure after which a retry may succeed.
    pub(crate) fn transient(reason: &str) -> Self {
        let reason = one_line(reason, ERROR_CHARS_MAX);
        Self { reason, is_transient: true, retry_after: Duration::ZERO }
    }

    /// Creates a failure that a retry would repeat.
    pub(crate) fn permanent(reason: &str) -> Self {
        Self { is_transient: false, ..Self::transient(reason) }
    }

    /// Creates the failure for an attempt that took longer than [`TIMEOUT`].
    pub(crate) fn timed_out() -> Self {
        Self::transient(&format!("timed out after {} s", TIMEOUT.as_secs()))
    }
}
