//! Parsing of times and durations in the forms that people and models write.

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Span, SpanRelativeTo, Timestamp};
use nexus_domain::command::board::TimeSpec;

/// Prepositions that are ignored in a time.
pub const FILLERS: [&str; 3] = ["in", "at", "on"];

/// The time of day for a day that is given without one.
pub const DEFAULT_CLOCK: &str = "9:00";

/// Returns whether `rest` seems to continue the time `given` with an invalid time of day, as in
/// `tomorrow` and `at 5 call the bank`. The default time of day would then be a surprise.
pub fn is_cut_short(given: &str, rest: &str) -> bool {
    let is_day = !given.contains(|letter: char| letter.is_ascii_digit());
    let first = rest.split_whitespace().find(|word| !FILLERS.contains(word));
    is_day && first.is_some_and(|word| word.starts_with(|letter: char| letter.is_ascii_digit()))
}

/// Returns whether a text is a valid time or duration.
pub fn is_valid(text: &str) -> bool {
    moment(text, 0, TimeZone::UTC).is_some()
}

/// Parses a duration such as `20m` into milliseconds.
pub fn millis(text: &str) -> Option<u64> {
    // With colons, a time of day would be parsed as a duration.
    let span: Span = text.parse().ok()?;
    if text.contains(':') {
        return None;
    }
    span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_millis().try_into().ok()
}

/// Parses a time, or a duration from `now`.
pub fn moment(given: &str, now: u64, zone: TimeZone) -> Option<TimeSpec> {
    let lower = given.to_lowercase();
    let words = lower.split_whitespace().filter(|word| !FILLERS.contains(word));
    let text = words.collect::<Vec<_>>().join(" ");
    if let Some(millis) = millis(&text) {
        return Some(TimeSpec { millis, is_from_now: true });
    }
    let now = zone.to_datetime(Timestamp::from_millisecond(now.try_into().ok()?).ok()?);
    let local = || zone.to_timestamp(text.parse().ok().or_else(|| next(&text, now))?).ok();
    let at: Timestamp = text.parse().ok().or_else(local)?;
    Some(TimeSpec { millis: at.as_millisecond().try_into().ok()?, is_from_now: false })
}

/// Returns the next occurrence of a time of day, which a day may precede or follow. A future day
/// alone means [`DEFAULT_CLOCK`].
fn next(text: &str, now: DateTime) -> Option<DateTime> {
    let first = text.split_once(' ');
    let last = text.rsplit_once(' ');
    let day_alone = (!["", "today"].contains(&text)).then_some((text, DEFAULT_CLOCK));
    let readings = [Some(("", text)), first, last.map(|(clock, day)| (day, clock)), day_alone];
    readings.into_iter().flatten().find_map(|(day, clock)| {
        let time = time_of_day(clock)?;
        let week = now.date().series(Span::new().days(1)).take(8);
        let mut week = week.map(|date| date.to_datetime(time));
        let is_called = |at: &DateTime| at.strftime("%A").to_string().eq_ignore_ascii_case(day);
        match day {
            "today" => week.next(),
            "tomorrow" => week.nth(1),
            _ => week
                .find(|at| *at > now && (day.is_empty() || is_called(at)))
                .or_else(|| Some(day.parse::<Date>().ok()?.to_datetime(time))),
        }
    })
}

/// Parses a time of day such as `9:00` or `3pm`.
pub fn time_of_day(clock: &str) -> Option<Time> {
    let clock = clock.replace(".m.", "m");
    ["%H:%M", "%H:%M:%S", "%I:%M %p", "%I %p"]
        .into_iter()
        .find_map(|form| Time::strptime(form, &clock).ok())
}

#[cfg(test)]
mod tests {
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::time;

    fn read(given: &str) -> Option<String> {
        let now = time::millis("2027-01-30T10:00:00Z").unwrap();
        let when = moment(given, now, TimeZone::fixed(jiff::tz::offset(2)))?;
        Some(time::text(when.millis + if when.is_from_now { now } else { 0 }))
    }

    #[test]
    fn parses_times_and_durations() {
        for (given, meant) in [
            ("20m", "30T10:20"),
            (" In 1 Hour 5 minutes\r\n", "30T11:05"),
            ("1d", "31T10:00"),
            ("at 15:30", "30T13:30"),
            ("15:30:00", "30T13:30"),
            ("9:00", "31T07:00"),
            ("tomorrow at 15:30", "31T13:30"),
            ("15:30 tomorrow", "31T13:30"),
            ("tomorrow", "31T07:00"),
            ("on Sunday", "31T07:00"),
            ("3:30 pm", "30T13:30"),
            ("today 3PM", "30T13:00"),
            ("9 a.m. on Sunday", "31T07:00"),
            ("2027-01-31 9:00", "31T07:00"),
            ("2027-01-31 09:00", "31T07:00"),
            ("2027-01-31T09:00:00Z", "31T09:00"),
            ("2027-01-31T09:00+01:00", "31T08:00"),
        ] {
            assert_eq!(read(given), Some(format!("2027-01-{meant}:00.000Z")), "{given}");
        }
        for given in
            ["", "soon", "20", "-5m", "5m ago", "25:00", "9:00 call", "2027-02-30", "1969-01-01"]
        {
            assert_eq!(read(given), None, "{given}");
        }
    }

    #[test]
    fn default_time_does_not_replace_an_invalid_one() {
        assert!(is_cut_short("tomorrow", "at 5 call the bank"));
        assert!(!is_cut_short("tomorrow", "call the bank at 5"));
        assert!(!is_cut_short("tomorrow 9:00", "2 things"));
        assert_eq!((read("today"), read("tomorrow 25:00")), (None, None));
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(13), ..Config::default() })]

        #[test]
        fn formatted_times_round_trip(millis in 0_u64..1 << 44) {
            let shown = time::text(millis);
            assert_eq!(read(&shown), Some(shown));
        }
    }
}
