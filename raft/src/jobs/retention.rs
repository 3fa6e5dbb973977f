//! Pure rules for purging the log and for scheduling snapshots (decision 4).
//!
//! The log is kept for the slowest known member, up to [`KEEP_BYTES_MAX`] and up to [`KEEP_TICKS`],
//! and is purged at most as far as a snapshot on this disk reaches. So a member that was away for
//! longer gets a snapshot instead. Entries that no snapshot covers are kept regardless of age: they
//! are less than [`SNAPSHOT_LOG_BYTES`], and keeping them saves a transfer.

use std::time::Duration;

/// The log growth since the newest snapshot that triggers another one.
pub(crate) const SNAPSHOT_LOG_BYTES: u64 = if cfg!(test) { 1 << 20 } else { 64 << 20 };
/// The least time between two snapshots, and between two attempts to make one.
pub(crate) const SNAPSHOT_INTERVAL_MIN: Duration =
    if cfg!(test) { Duration::from_millis(300) } else { Duration::from_secs(60) };
/// The maximum size of the log that is kept for lagging members.
pub(crate) const KEEP_BYTES_MAX: u64 = 512 << 20;
/// The maximum age of the log that is kept for lagging members: seven days of cluster time.
pub(crate) const KEEP_TICKS: u64 = 7 * 24 * 60 * 60 * 1000;
/// The least number of entries that are purged at once: each purge is a range tombstone.
const PURGE_ENTRIES_MIN: u64 = 1000;

/// The inputs of the decision how far to purge the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PurgeInput {
    /// The index up to which entries have been purged.
    pub(crate) purged: u64,
    /// The index of the newest snapshot on this disk; 0 if there is none.
    pub(crate) newest_snapshot: u64,
    /// The last index that the slowest member has; `None` if no leader has reported it since the
    /// start. Followers also keep the log for that member, since they may become leader.
    pub(crate) slowest_member: Option<u64>,
    /// The last entry that exceeds the size limit.
    pub(crate) over_size: u64,
    /// The last entry that is too old to be kept.
    pub(crate) over_age: u64,
}

/// Returns up to where to purge the log, if that is worthwhile.
pub(crate) fn purge_upto(input: &PurgeInput) -> Option<u64> {
    let needed = input.slowest_member.unwrap_or(0);
    let upto = needed.max(input.over_size).max(input.over_age).min(input.newest_snapshot);
    (upto >= input.purged.saturating_add(PURGE_ENTRIES_MIN)).then_some(upto)
}

/// Returns whether a snapshot is due, given the bytes of log after the newest one, and how long ago
/// that was made or another one was attempted (`None`: neither since the start).
///
/// A failed attempt leaves the bytes as they are, so there will be another. A restart counts as
/// neither, so a node that restarts every minute still gets its snapshots.
pub(crate) fn snapshot_due(bytes_after: u64, quiet: Option<Duration>) -> bool {
    bytes_after >= SNAPSHOT_LOG_BYTES && quiet.is_none_or(|quiet| quiet >= SNAPSHOT_INTERVAL_MIN)
}

/// Returns the last index of `(after, upto]` whose entry has a tick below `limit`, by bisection;
/// `after` if there is none.
///
/// `tick_at` returns the tick of an entry. An entry without one counts as young.
///
/// # Errors
/// Returns the error of `tick_at`.
pub(crate) fn last_older<E>(
    after: u64,
    upto: u64,
    limit: u64,
    tick_at: impl Fn(u64) -> Result<Option<u64>, E>,
) -> Result<u64, E> {
    let mut old = after;
    let mut young = upto.saturating_add(1);
    while young.saturating_sub(old) > 1 {
        let middle = old.midpoint(young);
        if tick_at(middle)?.is_some_and(|tick| tick < limit) {
            old = middle;
        } else {
            young = middle;
        }
    }
    Ok(old)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// A leader whose members all have everything, with a snapshot at 9,000.
    const LEADER: PurgeInput = PurgeInput {
        purged: 1_000,
        newest_snapshot: 9_000,
        slowest_member: Some(12_000),
        over_size: 0,
        over_age: 0,
    };

    #[test]
    fn log_is_kept_for_lagging_members_within_bounds() {
        let cases: &[(&str, PurgeInput, Option<u64>)] = &[
            ("all have it: up to the snapshot", LEADER, Some(9_000)),
            (
                "one sleeps: from where it is",
                PurgeInput { slowest_member: Some(4_000), ..LEADER },
                Some(4_000),
            ),
            ("one was never heard of: all", PurgeInput { slowest_member: Some(0), ..LEADER }, None),
            (
                "nobody has said yet who needs what: all",
                PurgeInput { slowest_member: None, ..LEADER },
                None,
            ),
            (
                "one sleeps, and the log is too long: what is beyond goes",
                PurgeInput { slowest_member: Some(1_500), over_size: 7_000, ..LEADER },
                Some(7_000),
            ),
            (
                "one sleeps for more than seven days: what is older goes",
                PurgeInput { slowest_member: Some(1_500), over_age: 6_000, ..LEADER },
                Some(6_000),
            ),
            (
                "both bounds: the one that takes more",
                PurgeInput {
                    slowest_member: Some(1_500),
                    over_size: 7_000,
                    over_age: 8_000,
                    ..LEADER
                },
                Some(8_000),
            ),
            (
                "what is too old goes, whoever needs it",
                PurgeInput { slowest_member: None, over_age: 8_500, ..LEADER },
                Some(8_500),
            ),
            (
                "never beyond the snapshot, however old or long",
                PurgeInput {
                    slowest_member: Some(1_500),
                    over_size: 20_000,
                    over_age: 30_000,
                    ..LEADER
                },
                Some(9_000),
            ),
            (
                "no snapshot: nothing",
                PurgeInput { newest_snapshot: 0, over_age: 30_000, ..LEADER },
                None,
            ),
            (
                "too little to be worth it",
                PurgeInput { slowest_member: Some(1_999), ..LEADER },
                None,
            ),
            ("just enough", PurgeInput { slowest_member: Some(2_000), ..LEADER }, Some(2_000)),
            ("all is gone already", PurgeInput { purged: 9_000, ..LEADER }, None),
        ];
        for (what, input, expected) in cases {
            assert_eq!(purge_upto(input), *expected, "{what}");
        }
    }

    #[test]
    fn a_snapshot_is_due_by_bytes_and_not_more_often_than_the_pause() {
        let enough = SNAPSHOT_LOG_BYTES;
        let little = SNAPSHOT_LOG_BYTES - 1;
        let soon = SNAPSHOT_INTERVAL_MIN.checked_sub(Duration::from_millis(1));
        for (what, bytes, quiet, expected) in [
            ("right after a start", enough, None, true),
            ("little log", little, None, false),
            ("little log, long ago", little, Some(SNAPSHOT_INTERVAL_MIN * 100), false),
            ("one was made or tried just now", enough, soon, false),
            ("the pause is over", enough, Some(SNAPSHOT_INTERVAL_MIN), true),
        ] {
            assert_eq!(snapshot_due(bytes, quiet), expected, "{what}");
        }
    }

    #[test]
    fn log_age_is_found_by_bisecting_ticks() {
        // One entry every ten ticks; each fourth has no tick of its own, and reports that of the
        // next.
        let tick_at = |index: u64| -> Result<Option<u64>, Infallible> {
            Ok(Some(10 * if index.is_multiple_of(4) { index + 1 } else { index }))
        };
        for after in 0..40 {
            for upto in after..40 {
                for limit in (0..420).step_by(7) {
                    let found = last_older(after, upto, limit, tick_at).unwrap();
                    let older = |index: &u64| tick_at(*index).unwrap().unwrap() < limit;
                    let expected = (after + 1..=upto).rev().find(older).unwrap_or(after);
                    assert_eq!(found, expected, "of ({after}, {upto}], limit {limit}");
                }
            }
        }
        // No ticks are known in the middle: whatever is certainly old still counts as old.
        let gap = |index: u64| -> Result<Option<u64>, Infallible> {
            Ok((!(10..30).contains(&index)).then_some(index))
        };
        assert_eq!(last_older(0, 40, 35, gap), Ok(9));
        let refuses = |_index| Err("torn");
        assert_eq!(last_older(0, 9, 5, refuses), Err("torn"));
        assert_eq!(last_older(9, 9, 5, refuses), Ok(9));
    }
}
