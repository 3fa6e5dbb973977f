//! Finds the part of a CI log that shows the failure.

use crate::forges::Download;

/// The start of an error line of GitHub Actions. The log continues with the job's cleanup.
const ERROR: &str = "##[error]";
/// The number of lines that are shown after the first of those.
const LINES_AFTER: usize = 3;

/// Returns a log without the timestamps and the control sequences of its lines.
pub(super) fn plain(log: Download) -> String {
    let bytes = Vec::from(log.end);
    let mut all = match log.bytes_omitted {
        0 => String::new(),
        count => format!("[the first {count} bytes of this log are left out]\n"),
    };
    for line in String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').lines() {
        let is_time =
            |word: &str| word.starts_with("20") && word.contains('T') && word.ends_with('Z');
        let line = line.split_once(' ').filter(|(first, _)| is_time(first)).map_or(line, |it| it.1);
        // A terminal shows only the text after the last carriage return.
        let mut pieces = line.trim_end().rsplit('\r').next().unwrap_or_default().split("\u{1b}[");
        all.extend(pieces.next());
        all.extend(
            pieces.filter_map(|it| Some(it.split_once(|it: char| it.is_ascii_alphabetic())?.1)),
        );
        all.push('\n');
    }
    all
}

/// Returns the last `chars_max` characters up to the first error, or else up to the end.
pub(super) fn failing_part(log: &str, chars_max: usize) -> &str {
    let error = log.find(ERROR).unwrap_or(log.len());
    let after = log.split_at(error).1.split_inclusive('\n').take(1 + LINES_AFTER);
    let part = log.split_at(error + after.map(str::len).sum::<usize>()).0;
    let Some((cut, _)) = part.char_indices().rev().nth(chars_max) else { return part };
    let end = part.split_at(part.ceil_char_boundary(cut + 1)).1;
    end.split_once('\n').map(|(_, lines)| lines).filter(|it| !it.is_empty()).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use proptest::prelude::*;

    use super::*;

    fn plain_text(log: &[u8]) -> String {
        let mut download = Download::default();
        download.write_all(log).unwrap();
        plain(download)
    }

    #[test]
    fn failure_is_found_between_the_setup_and_the_cleanup() {
        let line = |text: &str| format!("2027-01-02T10:00:00.1234567Z {text}\r\n");
        let log = line("setup").repeat(900)
            + &line("10%\r\u{1b}[31mFAILED\u{1b}[0m test_total")
            + &line("##[error]Process completed with exit code 1.")
            + &line("cleanup").repeat(900);
        let expected = "setup\nFAILED test_total\n##[error]Process completed with exit code 1.\n";
        assert_eq!(
            failing_part(&plain_text(log.as_bytes()), 96),
            expected.to_owned() + &"cleanup\n".repeat(3)
        );
        assert_eq!(failing_part("a\nbb\ncc\n", 5), "cc\n");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(66),
            ..ProptestConfig::default()
        })]

        #[test]
        fn part_of_any_log_is_within_its_limit(
            log in r"(.|ü|\n|\r|\x1b\[?|##\[error\]){0,60}",
            chars_max in 0..40_usize,
        ) {
            let log = plain_text(log.as_bytes());
            let part = failing_part(&log, chars_max);
            prop_assert!(part.chars().count() <= chars_max && log.contains(part));
        }
    }
}
