//! Times as they appear in JSON: RFC 3339, UTC, milliseconds.

/// Formats milliseconds since 1970.
pub fn text(millis: u64) -> String {
    let stamp = i64::try_from(millis).ok().and_then(|m| jiff::Timestamp::from_millisecond(m).ok());
    format!("{:.3}", stamp.unwrap_or(jiff::Timestamp::MAX))
}

/// Converts a time in seconds, as coding agents record it, to milliseconds.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    clippy::as_conversions,
    reason = "the conversion ends at the bounds"
)]
pub fn from_seconds(seconds: f64) -> u64 {
    (seconds * 1_000.0) as u64
}

/// Parses what [`text`] has formatted.
pub fn millis(text: &str) -> Option<u64> {
    let stamp: jiff::Timestamp = text.parse().ok()?;
    u64::try_from(stamp.as_millisecond()).ok()
}

/// Parses the date of an HTTP header into milliseconds since 1970.
pub fn http_millis(text: &str) -> Option<u64> {
    u64::try_from(jiff::fmt::rfc2822::parse(text).ok()?.timestamp().as_millisecond()).ok()
}

/// Formats the time up to which a stale read is known to be complete. If that time is unknown, says
/// so and gives the time of the node's last log entry.
pub fn as_of(known: Option<u64>, last_entry: Option<u64>) -> String {
    if let Some(millis) = known {
        return text(millis);
    }
    let last = last_entry.map_or_else(|| "unknown time".to_owned(), text);
    format!("not known since this node's start; its last entry is of {last}")
}

/// Formats a time for use in a file name: UTC, without characters that file systems reject.
pub fn file_timestamp(millis: u64) -> String {
    text(millis).chars().filter(|letter| !matches!(letter, ':' | '.' | '-')).collect()
}

/// Formats a time in the user's time zone.
pub fn local_time(millis: u64) -> String {
    let stamp = i64::try_from(millis).ok().and_then(|m| jiff::Timestamp::from_millisecond(m).ok());
    match stamp {
        Some(stamp) => local(stamp),
        None => "an unknown time".to_owned(),
    }
}

/// Formats a time briefly in the user's time zone, such as `Jan 31, 09:00`. A time in another year
/// than `now` is formatted as its date.
pub fn short_time(millis: u64, now: u64) -> String {
    let zoned = |millis: u64| {
        let stamp = jiff::Timestamp::from_millisecond(i64::try_from(millis).ok()?).ok()?;
        Some(stamp.to_zoned_datetime(jiff::tz::TimeZone::system()))
    };
    let (Some(time), Some(now)) = (zoned(millis), zoned(now)) else { return local_time(millis) };
    let format = if time.year() == now.year() { "%b %-d, %H:%M" } else { "%Y-%m-%d" };
    time.strftime(format).to_string()
}

/// Formats an age in milliseconds, such as `2 min ago`.
pub fn ago(millis: u64) -> String {
    let minutes = millis / 60_000;
    match minutes {
        0 => "just now".to_owned(),
        1..60 => format!("{minutes} min ago"),
        60..2_880 => format!("{} h ago", minutes / 60),
        _ => format!("{} days ago", minutes / 1_440),
    }
}

/// Describes the age of a stale read. `as_of` is a timestamp, or the reason why there is none.
pub fn stale_notice(as_of: Option<&str>) -> String {
    let as_of = as_of.unwrap_or_default();
    if let Ok(stamp) = as_of.parse::<jiff::Timestamp>() {
        return format!("showing this machine's data as of {}", local(stamp));
    }
    let notice = "showing this machine's data, which may be outdated";
    // The reason ends with the time of the last log entry, if there is one.
    match as_of.rsplit(' ').next().and_then(|word| word.parse::<jiff::Timestamp>().ok()) {
        Some(stamp) => format!("{notice} (last change: {})", local(stamp)),
        None => notice.to_owned(),
    }
}

/// Converts all timestamps in a text to the user's time zone.
pub fn local_times(text: &str) -> String {
    let words = text.split(' ').map(|word| {
        let bare = word.trim_end_matches([',', ';', '.', ':', ')']);
        let rest = word.get(bare.len()..).unwrap_or_default();
        local_text(bare) + rest
    });
    words.collect::<Vec<_>>().join(" ")
}

/// Converts a UTC timestamp to the user's time zone. Other text is returned unchanged.
pub fn local_text(utc: &str) -> String {
    utc.parse::<jiff::Timestamp>().map_or_else(|_words| utc.to_owned(), local)
}

pub(crate) fn local(stamp: jiff::Timestamp) -> String {
    stamp
        .to_zoned_datetime(jiff::tz::TimeZone::system())
        .strftime("%Y-%m-%d %H:%M:%S %Z")
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stale_read_has_a_time_or_a_reason() {
        assert_eq!(as_of(Some(7), Some(9)), "1970-01-01T00:00:00.007Z");
        let words = "not known since this node's start; its last entry is of ";
        assert_eq!(as_of(None, Some(9)), format!("{words}1970-01-01T00:00:00.009Z"));
        assert_eq!(as_of(None, None), format!("{words}unknown time"));
    }

    #[test]
    fn times_have_milliseconds_and_a_zone() {
        assert_eq!(text(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(text(1_764_561_600_007), "2025-12-01T04:00:00.007Z");
        assert!(text(u64::MAX).ends_with('Z'));
    }

    #[test]
    fn ages_are_rounded_down() {
        let ages = [59_999, 150_000, 3_600_000, 172_800_000].map(ago);
        assert_eq!(ages, ["just now", "2 min ago", "1 h ago", "2 days ago"]);
    }

    #[test]
    fn short_time_has_the_year_only_if_it_differs() {
        let at = |text| millis(text).unwrap();
        let june = at("2026-06-15T12:00:00Z");
        let this_year = short_time(june, at("2026-03-01T12:00:00Z"));
        assert!(this_year.starts_with("Jun 1") && this_year.len() == 13, "{this_year}");
        let last_year = short_time(june, at("2027-03-01T12:00:00Z"));
        assert!(last_year.starts_with("2026-06-1") && last_year.len() == 10, "{last_year}");
    }

    #[test]
    fn timestamps_round_trip() {
        for number in [0, 1, 1_764_561_600_007] {
            assert_eq!(millis(&text(number)), Some(number));
        }
        for wrong in ["", "2026-13-01T00:00:00.000Z", "1969-12-31T23:59:59.999Z", "yesterday"] {
            assert_eq!(millis(wrong), None, "{wrong}");
        }
    }
}
