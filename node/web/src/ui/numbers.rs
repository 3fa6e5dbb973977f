//! Counts and durations as text.

use crate::strings::ui as strings;

/// Formats a duration in its two largest units.
pub(crate) fn duration(seconds: u64) -> String {
    match (seconds / 3_600, seconds / 60 % 60) {
        (0, 0) => strings::seconds(seconds),
        (0, minutes) => strings::minutes_and_seconds(minutes, seconds % 60),
        (hours, minutes) => strings::hours_and_minutes(hours, minutes),
    }
}

/// Formats a number with separators between thousands.
pub(crate) fn grouped(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_show_their_two_largest_units() {
        assert_eq!([0, 59, 61, 7_380].map(duration), ["0s", "59s", "1m 1s", "2h 3m"]);
    }

    #[test]
    fn thousands_are_separated() {
        assert_eq!([0, 999, 1_000, 12_003_040].map(grouped), ["0", "999", "1,000", "12,003,040"]);
    }
}
