//! Range requests for downloads (RFC 9110, section 14).
//!
//! One range of bytes is served. A request for several ranges, or with a header that cannot be
//! parsed, gets the whole file, as the standard allows.

use std::ops::Range;

use axum::http::HeaderMap;
use axum::http::header::{IF_RANGE, RANGE};

/// The part of a file that a request asks for.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection {
    /// All of it: 200.
    Whole,
    /// These bytes, at least one: 206.
    Part(Range<u64>),
    /// No byte of the file: 416.
    Unsatisfiable,
}

/// Returns the part of a file with this size and `ETag` that a request asks for.
pub(super) fn select(headers: &HeaderMap, size: u64, tag: &str) -> Selection {
    // Files have no Last-Modified, so a date never matches, and neither does a weak tag.
    if headers.get(IF_RANGE).is_some_and(|given| given != tag) {
        return Selection::Whole;
    }
    let header = headers.get(RANGE).and_then(|value| value.to_str().ok());
    match header.and_then(|text| parse(text, size)) {
        None => Selection::Whole,
        Some(range) if range.is_empty() => Selection::Unsatisfiable,
        Some(range) => Selection::Part(range),
    }
}

/// Parses a header with one range, and cuts the range at the end of the file.
fn parse(header: &str, size: u64) -> Option<Range<u64>> {
    let (_, range) =
        header.split_once('=').filter(|it| it.0.trim().eq_ignore_ascii_case("bytes"))?;
    let number = |text: &str| {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| text.parse().unwrap_or(u64::MAX))
    };
    match range.trim().split_once('-')? {
        ("", length) => Some(size.saturating_sub(number(length)?)..size),
        (first, "") => Some(number(first)?..size),
        (first, last) => {
            let first = number(first)?;
            let last = number(last)?;
            (first <= last).then(|| first..last.saturating_add(1).min(size))
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig {
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_part_lies_within_the_file(
            range in "bytes=[0-9]{0,4}[-, ]{1,2}[0-9]{0,22}",
            size in 0..999_u64,
        ) {
            let headers = HeaderMap::from_iter([(RANGE, range.parse().unwrap())]);
            if let Selection::Part(part) = select(&headers, size, "") {
                prop_assert!(part.start < part.end && part.end <= size);
            }
        }
    }
}
