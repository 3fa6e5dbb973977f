//! Reads the lines of a session file, tolerating damage.
//!
//! Real files have partial lines after a crash, runs of NUL bytes, two objects on one line, and
//! lines of 100 MB. Invalid JSON is skipped without affecting other lines, and memory use is
//! bounded.

use std::io::{self, BufRead, Read as _};

use nexus_vendors::sessions::source::LINE_BYTES_MAX;
use nexus_vendors::sessions::{Metadata, Record, SessionReader};
use serde::de::IgnoredAny;

/// The progress of a walk.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Walked {
    /// The position after the last complete line or object.
    pub(super) end: u64,
    /// True if a line was skipped because it is too long.
    pub(super) is_truncated: bool,
    /// True if the last line is incomplete.
    pub(super) is_incomplete: bool,
}

/// Parses lines that start at position `from`, and updates the metadata.
///
/// Passes each record and its position to `each`, until that returns false.
pub(super) fn walk(
    reader: &dyn SessionReader,
    mut lines: impl BufRead,
    from: u64,
    metadata: &mut Metadata,
    mut each: impl FnMut(u64, Record) -> bool,
) -> Walked {
    let mut walked = Walked { end: from, is_truncated: false, is_incomplete: false };
    let mut line = Vec::new();
    // A read error counts as the end of the file. The next scan tries again.
    while let Ok(bytes @ 1..) = next(&mut lines, &mut line) {
        let (records, parsed_bytes) = take_line(reader, metadata, &line);
        for (at, record) in records {
            if !each(walked.end + at, record) {
                return walked;
            }
        }
        // The agent is still writing the rest of this line.
        walked.is_incomplete = !line.is_empty() && !line.ends_with(b"\n") && parsed_bytes < bytes;
        walked.end += if walked.is_incomplete { parsed_bytes } else { bytes };
        walked.is_truncated |= line.is_empty();
        if walked.is_incomplete || metadata.is_hidden {
            break;
        }
    }
    walked
}

/// Passes the objects of all complete lines to `take`, which returns whether it could parse one.
/// Returns the length of those lines.
pub(super) fn each_object(mut lines: impl BufRead, mut take: impl FnMut(&[u8]) -> bool) -> u64 {
    let mut line = Vec::new();
    let mut end = 0;
    while let Ok(bytes @ 1..) = next(&mut lines, &mut line) {
        if !take(&line) {
            if !line.is_empty() && !line.ends_with(b"\n") {
                break;
            }
            for (_, object) in objects(&repaired(&line)) {
                take(object);
            }
        }
        end += bytes;
    }
    end
}

/// Reads a line, and returns its length in bytes. An overlong line leaves `line` empty.
pub(super) fn next(lines: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<u64> {
    line.clear();
    let mut bytes = lines.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', line)? as u64;
    if bytes == LINE_BYTES_MAX && !line.ends_with(b"\n") {
        line.clear();
        bytes += lines.skip_until(b'\n')? as u64;
    }
    Ok(bytes)
}

/// Returns the records of a line with their offsets, and the offset after its last parsed object.
fn take_line(
    reader: &dyn SessionReader,
    metadata: &mut Metadata,
    line: &[u8],
) -> (Vec<(u64, Record)>, u64) {
    let mut take = |object: &[u8]| {
        // Serde would take the items of a list for the fields of a line.
        if object.trim_ascii_start().starts_with(b"[") {
            return serde_json::from_slice(object).map(|IgnoredAny| None);
        }
        reader.parse(metadata, object)
    };
    if let Ok(record) = take(line) {
        return (record.map(|record| (0, record)).into_iter().collect(), line.len() as u64);
    }
    let mut all = Vec::new();
    let mut end = 0;
    for (at, object) in objects(&repaired(line)) {
        if let Ok(record) = take(object) {
            all.extend(record.map(|record| (at, record)));
            end = at + object.len() as u64;
        }
    }
    (all, end)
}

/// Replaces invalid UTF-8 and the escapes of unpaired surrogates, which JavaScript writes when it
/// cuts an emoji in half. The length stays the same, so positions in the line remain valid.
pub(super) fn repaired(line: &[u8]) -> Vec<u8> {
    const ESCAPE_BYTES: usize = 6;
    let mut valid = Vec::with_capacity(line.len());
    for chunk in line.utf8_chunks() {
        valid.extend_from_slice(chunk.valid().as_bytes());
        valid.extend(chunk.invalid().iter().map(|_| b'?'));
    }
    let unit = |line: &[u8], at: usize| {
        let digits = line.get(at..at + ESCAPE_BYTES)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut at = 0;
    while let Some(next) = valid.get(at..).and_then(|rest| memchr::memchr(b'\\', rest)) {
        at += next;
        match (unit(&valid, at), unit(&valid, at + ESCAPE_BYTES)) {
            (Some(0xD800..=0xDBFF), Some(0xDC00..=0xDFFF)) => at += ESCAPE_BYTES,
            (Some(0xD800..=0xDFFF), _) => {
                if let Some(escape) = valid.get_mut(at..at + ESCAPE_BYTES) {
                    escape.copy_from_slice(b"\\ufffd");
                }
            }
            _ => {}
        }
        // Skips the escaped character, which may be a backslash.
        at += 2;
    }
    valid
}

/// Splits a line into its JSON values, each with its offset.
pub(super) fn objects(line: &[u8]) -> Vec<(u64, &[u8])> {
    let mut found = Vec::new();
    let mut start = 0;
    for part in line.split(|byte| *byte == 0) {
        let text = part.strip_prefix(b"\xEF\xBB\xBF").unwrap_or(part);
        let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
        let mut from = 0;
        while let Some(Ok(_)) = values.next() {
            let to = values.byte_offset();
            let at = start + part.len() - text.len() + from;
            found.extend(text.get(from..to).map(|object| (at as u64, object)));
            from = to;
        }
        start += part.len() + 1;
    }
    found
}

#[cfg(test)]
mod tests {
    use nexus_contract::agents::AgentKind;
    use proptest::prelude::*;

    use super::*;

    fn cursor() -> &'static dyn SessionReader {
        nexus_vendors::of(AgentKind::Cursor).unwrap().sessions()
    }

    fn record(text: &str) -> String {
        format!(r#"{{"role": "user", "message": {{"content": "{text}"}}}}"#)
    }

    fn texts(file: &[u8]) -> (Vec<String>, u64) {
        let mut texts = Vec::new();
        let walked = walk(cursor(), file, 0, &mut Metadata::default(), |at, record| {
            // A record can be parsed again from its position.
            let again = file.get(usize::try_from(at).unwrap()..).unwrap();
            let mut first = None;
            walk(cursor(), again, at, &mut Metadata::default(), |_, record| {
                first = Some(record.text);
                false
            });
            assert_eq!(first.as_ref(), Some(&record.text));
            texts.push(record.text);
            true
        });
        (texts, walked.end)
    }

    #[test]
    fn damaged_lines_do_not_affect_others() {
        let a = record("a");
        let b = record("b");
        let c = record("c");
        for file in [
            format!("{a}\n{b}\n{c}\n"),
            format!("\u{feff}{a}\r\n\r\n{b}\r\n{c}"),
            format!("{a}{b}\n{c}"),
            format!("{a}\n[\"\", \"user\", {{\"content\": \"a list\"}}]\n{b}\n{c}"),
            format!("{a}\n\0\0\0\0{b}\0\0{c}\n"),
            format!("{a}\n{{\"role\": \"us\n[1, 2]\n7\n{b}\nnot at all\n{c}"),
            format!("{a}\n\u{feff}{b} {c}\n"),
        ] {
            assert_eq!(
                texts(file.as_bytes()),
                (["a", "b", "c"].map(str::to_owned).to_vec(), { file.len() as u64 })
            );
        }
    }

    #[test]
    fn incomplete_last_line_is_not_consumed() {
        let whole = format!("{}\n", record("a"));
        let file = format!("{whole}{}", record("b"));
        let half = file.get(..file.len() - 5).unwrap();
        assert_eq!(texts(half.as_bytes()), (vec!["a".to_owned()], whole.len() as u64));
    }

    #[test]
    fn overlong_session_line_is_skipped() {
        let long = usize::try_from(LINE_BYTES_MAX).unwrap();
        let file = format!("{}\n{}\n{}\n", record("a"), record(&"x".repeat(long)), record("b"));
        let mut metadata = Metadata::default();
        let mut texts = Vec::new();
        let walked = walk(cursor(), file.as_bytes(), 0, &mut metadata, |_, record| {
            texts.push(record.text);
            true
        });
        assert_eq!(texts, ["a", "b"]);
        assert_eq!(
            walked,
            Walked { end: file.len() as u64, is_truncated: true, is_incomplete: false }
        );
    }

    proptest! {
        #[test]
        fn any_bytes_can_be_read(
            file in proptest::collection::vec(any::<u8>(), 0..200),
            pieces in r#"(\{"type":"|user|message|\{"content":|"\}|\[|\]|\n|,|\x00){0,60}"#,
        ) {
            for vendor in nexus_vendors::all() {
                let reader = vendor.sessions();
                for file in [file.as_slice(), pieces.as_bytes()] {
                    let walked = walk(reader, file, 0, &mut Metadata::default(), |_, _| true);
                    prop_assert!(walked.end <= file.len() as u64);
                }
            }
        }

        #[test]
        fn any_utf16_text_is_read_with_unpaired_surrogates_replaced(
            units in proptest::collection::vec(
                prop_oneof![
                    0xD83C..0xD83F_u16, 0xDE00..0xDE03_u16, Just(0x5C), Just(0x75), 0xE0..0xFF_u16
                ],
                1..12,
            ),
        ) {
            let escape = |unit: &u16| match unit {
                0x5C => "\\\\".to_owned(),
                0x75 => "ud83d".to_owned(),
                _ => format!("\\u{unit:04x}"),
            };
            let file = format!("{}\n", record(&units.iter().map(escape).collect::<String>()));
            let expected = String::from_utf16_lossy(&units).replace('u', "ud83d");
            prop_assert_eq!(texts(file.as_bytes()).0, [expected]);
        }

        #[test]
        fn a_bad_line_in_the_middle_loses_only_itself(bad in "[^\n]{0,80}", cut in 0usize..50) {
            let half = record("b");
            let half = half.get(..cut.min(half.len() - 1)).unwrap();
            for bad in [bad.as_str(), half] {
                let file = format!("{}\n{bad}\n{}", record("a"), record("c"));
                prop_assert_eq!(texts(file.as_bytes()).0, ["a", "c"]);
            }
        }
    }
}
