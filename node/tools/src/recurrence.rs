//! The expressions of schedules, and the times that they name.
//!
//! An interval is elapsed time, so it ignores the time zone. All other expressions become cron
//! patterns. As in Vixie cron, a fixed time that daylight saving skips is due at the end of the
//! gap, and one that it repeats is due once. A pattern with `*` or `/` in its minute or hour
//! follows the clock through both changes.

use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Seconds};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use nexus_domain::limits::team::EXPRESSION_CHARS_MAX;
use nexus_node_format::when;

/// The shortest interval.
const INTERVAL_MILLIS_MIN: u64 = 60_000;
/// The longest interval.
const INTERVAL_MILLIS_MAX: u64 = 366 * 86_400_000;
/// The days of the week, in the order of their numbers in cron.
const DAYS: [&str; 7] =
    ["sunday", "monday", "tuesday", "wednesday", "thursday", "friday", "saturday"];
/// The time of `nightly`.
const NIGHT_CLOCK: &str = "2:00";
/// The advice for an expression of no known form.
const FORMS: &str = "use an interval such as 1h, days and a time such as \"mon-fri 9:00\", or a \
                     cron expression with five fields such as \"0 9 * * 1-5\"";

/// A parsed expression.
#[derive(Debug)]
pub(crate) enum Recurrence {
    /// An interval in milliseconds.
    Interval(u64),
    /// Times on the clock of a time zone.
    Calendar(Box<Cron>, TimeZone),
}

impl Recurrence {
    /// Parses an expression. The error is a complete message.
    pub(crate) fn parse(every: &str, zone: &str) -> Result<Self, String> {
        if every.chars().count() > EXPRESSION_CHARS_MAX {
            return Err(format!("invalid schedule: use at most {EXPRESSION_CHARS_MAX} characters"));
        }
        let invalid = |fix: &str| format!("invalid schedule {every:?}: {fix}");
        let lower = every.to_lowercase();
        let words = lower.split_whitespace().filter(|word| !["every", "at", "on"].contains(word));
        let words: Vec<_> = words.collect();
        let text = words.join(" ");
        let text = if ["hour", "hourly"].contains(&text.as_str()) { "1h".to_owned() } else { text };
        if let Some(millis) = when::millis(&text) {
            if !(INTERVAL_MILLIS_MIN..=INTERVAL_MILLIS_MAX).contains(&millis) {
                return Err(invalid("use an interval from 1m to 366d"));
            }
            return Ok(Self::Interval(millis));
        }
        let is_cron = text.is_ascii() && (words.len() == 5 || text.starts_with('@'));
        let pattern = weekly_pattern(&text).or(is_cron.then_some(text));
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .fixed_time_rule(FixedTimeRule::NoWildcard)
            .build();
        let cron = parser.parse(&pattern.ok_or_else(|| invalid(FORMS))?).map_err(|error| {
            let cause = nexus_rt::terminal::plain(&error.to_string().to_lowercase());
            let cause = cause.split_once(": ").map_or(cause.as_str(), |(_, cause)| cause);
            invalid(&format!("{}; {FORMS}", cause.trim_end_matches('.')))
        })?;
        Ok(Self::Calendar(Box::new(cron), time_zone(zone)?))
    }

    /// Returns the first time after both `previous` and `now`, in milliseconds since 1970. An
    /// interval counts from `previous`, so that a late task does not shift the later ones.
    pub(crate) fn next(&self, previous: u64, now: u64) -> Option<u64> {
        let now = now.max(previous);
        match self {
            Self::Interval(millis) => now.checked_add(millis - (now - previous) % millis),
            Self::Calendar(cron, zone) => {
                let start = Timestamp::from_second(i64::try_from(now / 1_000).ok()?).ok()?;
                let start = start.to_zoned_datetime(zone.clone());
                let found = cron.find_next_occurrence(&start, false).ok()?;
                u64::try_from(found.timestamp().as_millisecond()).ok().filter(|next| *next > now)
            }
        }
    }
}

/// Looks up a time zone. UTC needs no database.
pub(crate) fn time_zone(name: &str) -> Result<TimeZone, String> {
    if ["UTC", "Etc/UTC"].iter().any(|utc| name.eq_ignore_ascii_case(utc)) {
        return Ok(TimeZone::UTC);
    }
    TimeZone::get(name).ok().filter(|zone| !zone.is_unknown()).ok_or_else(|| {
        let fix = "use an IANA name such as Europe/Berlin, or UTC";
        let name: String = name.chars().take(64).collect();
        format!("unknown time zone {name:?}: {fix}")
    })
}

/// Converts days, a time or both, such as `mon-fri 9:00`, to a cron pattern.
fn weekly_pattern(text: &str) -> Option<String> {
    let (days, clock) = match text.find(|letter: char| letter.is_ascii_digit()) {
        Some(at) => text.split_at(at),
        None if text.is_empty() => return None,
        None if ["night", "nightly"].contains(&text) => (text, NIGHT_CLOCK),
        None => (text, when::DEFAULT_CLOCK),
    };
    let time = when::time_of_day(clock).filter(|time| time.second() == 0)?;
    let days = match days.trim() {
        "" | "day" | "daily" | "night" | "nightly" => "sun-sat",
        "week" | "weekly" => "mon",
        "weekday" | "weekdays" => "mon-fri",
        "weekend" | "weekends" => "sat-sun",
        days => days,
    };
    let number = |name: &str| DAYS.iter().position(|day| name.len() >= 3 && day.starts_with(name));
    let mut numbers = Vec::new();
    for range in days.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        let first = number(first.trim())?;
        let last = number(last.trim())?;
        // A range such as `fri-mon` continues into the next week.
        let last = if last < first { last + 7 } else { last };
        numbers.extend((first..=last).map(|day| (day % 7).to_string()));
    }
    Some(format!("{} {} * * {}", time.minute(), time.hour(), numbers.join(",")))
}

#[cfg(test)]
mod tests {
    use nexus_node_format::time;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;

    const BERLIN: &str = "CET-1CEST,M3.5.0,M10.5.0/3";
    /// A zone that skips midnight.
    const SANTIAGO: &str = "<-04>4<-03>,M9.1.6/24,M4.1.6/24";
    /// A zone that shifts by half an hour.
    const LORD_HOWE: &str = "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0";

    /// Parses an expression in a POSIX time zone, which needs no database.
    fn parse(every: &str, rule: &str) -> Result<Recurrence, String> {
        let mut parsed = Recurrence::parse(every, "UTC")?;
        if let Recurrence::Calendar(_, zone) = &mut parsed {
            *zone = TimeZone::posix(rule).unwrap();
        }
        Ok(parsed)
    }

    /// Returns the days and UTC times of the next three times after a time in 2027.
    fn times(every: &str, rule: &str, start: &str) -> String {
        let parsed = parse(every, rule).unwrap();
        let start = time::millis(&format!("2027-{start}:00Z"));
        let times = std::iter::successors(start, |at| parsed.next(*at, *at)).skip(1).take(3);
        times.map(|at| time::text(at)[8..16].to_owned()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn parses_intervals_days_and_cron() {
        for (every, expected) in [
            ("1m", "01T10:01 01T10:02 01T10:03"),
            ("1h 30m", "01T11:30 01T13:00 01T14:30"),
            ("mon-fri 9:00", "04T08:00 05T08:00 06T08:00"),
            ("0 9 * * 1-5", "04T08:00 05T08:00 06T08:00"),
            ("daily 9:00", "02T08:00 03T08:00 04T08:00"),
            ("Daily", "02T08:00 03T08:00 04T08:00"),
            ("every night", "02T01:00 03T01:00 04T01:00"),
            ("sat-mon 9:00", "02T08:00 03T08:00 04T08:00"),
            (" Every Monday, Fri at 3pm\r\n", "01T14:00 04T14:00 08T14:00"),
            ("@daily", "01T23:00 02T23:00 03T23:00"),
        ] {
            assert_eq!(times(every, BERLIN, "01-01T10:00"), expected, "{every}");
        }
    }

    /// The cases are from node-cron#518, cronie#218, croner#132 and node-red-contrib-cron-plus#108.
    #[test]
    fn daylight_saving_neither_drops_nor_repeats_a_time() {
        for (every, zone, start, expected) in [
            ("daily 2:30", BERLIN, "03-27T00:00", "27T01:30 28T01:00 29T00:30"),
            ("daily 2:30", BERLIN, "10-30T00:00", "30T00:30 31T00:30 01T01:30"),
            ("daily 2:30", BERLIN, "10-31T01:10", "01T01:30 02T01:30 03T01:30"),
            ("30 2,14 * * *", BERLIN, "10-31T00:00", "31T00:30 31T13:30 01T01:30"),
            ("30 * * * *", BERLIN, "10-31T00:00", "31T00:30 31T01:30 31T02:30"),
            ("sun 12:00", BERLIN, "03-25T11:00", "28T10:00 04T10:00 11T10:00"),
            ("daily 0:00", SANTIAGO, "09-04T00:00", "04T04:00 05T04:00 06T03:00"),
            ("daily 2:15", LORD_HOWE, "10-01T00:00", "01T15:45 02T15:30 03T15:15"),
        ] {
            assert_eq!(times(every, zone, start), expected, "{every} from {start}");
        }
    }

    #[test]
    fn interval_keeps_its_phase_when_the_clock_jumps() {
        let minute = Recurrence::parse("1m", "No/Database").unwrap();
        assert_eq!(minute.next(5_000, 630_000), Some(665_000));
        assert_eq!(minute.next(5_000, 0), Some(65_000));
    }

    proptest::proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(46), ..Config::default() })]

        #[test]
        fn any_text_is_parsed_or_explained(
            every in "\\PC{0,20}|([0-9*/,#LW?-]{1,3} ){5}|(mon|fri|é|[-, ]){0,4}[0-9:]{1,5}",
        ) {
            if let Err(error) = parse(&every, BERLIN) {
                assert!(error.starts_with("invalid schedule"), "{error}");
            }
        }

        #[test]
        fn daily_time_is_due_once_a_day(hour in 0..4, minute in 0..60, zone in 0_usize..3) {
            let zone = [BERLIN, SANTIAGO, LORD_HOWE][zone];
            let daily = parse(&format!("daily {hour}:{minute:02}"), zone).unwrap();
            let mut at = daily.next(0, 1_800_000_000_123).unwrap();
            for _ in 0..366 {
                let next = daily.next(at, at).unwrap();
                assert!((23..=25).contains(&((next - at) / 3_600_000)), "{at} {next}");
                at = next;
            }
        }
    }
}
