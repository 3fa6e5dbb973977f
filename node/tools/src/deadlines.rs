//! Parsing of tool arguments that give a time or a duration.

use jiff::tz::TimeZone;
use nexus_contract::{ApiError, Violation};
use nexus_domain::command::board::TimeSpec;
use nexus_node_core::{Call, Context};
use nexus_node_format::when::{millis, moment};

/// Reads the field `at`. A time without a zone is this machine's.
pub(crate) fn parse_at(
    context: &Context,
    call: &Call<'_>,
    given: &str,
) -> Result<TimeSpec, ApiError> {
    let now = context.clock.wall_millis();
    let problem = match moment(given, now, TimeZone::system()) {
        None => "is not a time",
        Some(at) if !at.is_from_now && at.millis < now.saturating_sub(PAST_TOLERANCE_MILLIS) => {
            "is in the past"
        }
        Some(at) => return Ok(at),
    };
    let advice = "give 20m, 15:30, tomorrow 9:00, or 2027-01-31 09:00";
    let violation = Violation::new("at", format!("{given:?} {problem}; {advice}"));
    Err(ApiError::invalid_arguments(call.tool, violation))
}

/// Parses a duration field into milliseconds.
pub(crate) fn parse_duration(call: &Call<'_>, field: &str, given: &str) -> Result<u64, ApiError> {
    millis(&given.trim().to_lowercase()).ok_or_else(|| {
        let what = format!("{given:?} is not a duration; give 90s, 20m, 2h or 1d");
        ApiError::invalid_arguments(call.tool, Violation::new(field, what))
    })
}

/// The tolerance for a time in the past, which covers clock skew and retries.
pub(crate) const PAST_TOLERANCE_MILLIS: u64 = 10 * 60_000;
