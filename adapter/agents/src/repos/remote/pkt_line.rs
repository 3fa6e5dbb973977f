//! git's pkt-line framing: lines that start with their length, in sections that end with `0000`.
//!
//! See `gitprotocol-common(5)`.

use std::io::{self, ErrorKind, Read, Write};

/// The size of a line's length: four hexadecimal digits, which count themselves.
const HEADER_BYTES: usize = 4;
/// The maximum size of a line, with its length.
const LINE_BYTES_MAX: usize = 65_520;
/// The maximum size of a section: enough for a push of half a million refs.
const SECTION_BYTES_MAX: usize = 64 << 20;

/// Reads the lines of one section, without their final newlines, and nothing after it.
pub(super) fn read_section(input: &mut impl Read) -> io::Result<Vec<Vec<u8>>> {
    let mut lines = Vec::new();
    let mut total = 0;
    loop {
        let mut header = [0; HEADER_BYTES];
        input.read_exact(&mut header)?;
        let add_digit = |sum: usize, digit: &u8| {
            Some(sum * 16 + usize::try_from(char::from(*digit).to_digit(16)?).ok()?)
        };
        let length = match header.iter().try_fold(0, add_digit) {
            Some(0) => return Ok(lines),
            Some(length @ HEADER_BYTES..=LINE_BYTES_MAX) => length,
            Some(_) | None => {
                return Err(invalid(format!("invalid line length \"{}\"", header.escape_ascii())));
            }
        };
        total += length;
        if total > SECTION_BYTES_MAX {
            return Err(invalid(format!("a section is over {SECTION_BYTES_MAX} bytes")));
        }
        let mut line = vec![0; length - HEADER_BYTES];
        input.read_exact(&mut line)?;
        line.pop_if(|last| *last == b'\n');
        lines.push(line);
    }
}

/// Writes and flushes one section. Each line gets a final newline.
pub(super) fn write_section(output: &mut impl Write, lines: &[Vec<u8>]) -> io::Result<()> {
    let mut section = Vec::new();
    for line in lines {
        let length = HEADER_BYTES + line.len() + 1;
        if length > LINE_BYTES_MAX {
            return Err(invalid(format!("a line is over {LINE_BYTES_MAX} bytes")));
        }
        section.extend_from_slice(format!("{length:04x}").as_bytes());
        section.extend_from_slice(line);
        section.push(b'\n');
    }
    section.extend_from_slice(b"0000");
    output.write_all(&section)?;
    output.flush()
}

pub(super) fn invalid(text: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::{Strategy, any};
    use proptest::test_runner::{Config, RngSeed};
    use proptest::{prop_assert, prop_assert_eq, proptest};

    use super::*;

    fn lines() -> impl Strategy<Value = Vec<Vec<u8>>> {
        vec(vec(any::<u8>(), 0..300), 0..8)
    }

    fn encoded(lines: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = Vec::new();
        write_section(&mut bytes, lines).unwrap();
        bytes
    }

    proptest! {
        #![proptest_config(Config {
            failure_persistence: None,
            rng_seed: RngSeed::Fixed(27),
            ..Config::default()
        })]

        #[test]
        fn section_round_trips_and_leaves_the_rest(
            lines in lines(),
            rest in vec(any::<u8>(), 0..9),
        ) {
            let bytes = [encoded(&lines), rest.clone()].concat();
            let mut input = bytes.as_slice();
            prop_assert_eq!(read_section(&mut input).unwrap(), lines);
            prop_assert_eq!(input, rest.as_slice());
        }

        #[test]
        fn truncated_section_is_an_error(lines in lines(), cut in any::<usize>()) {
            let bytes = encoded(&lines);
            let error = read_section(&mut &bytes[..cut % bytes.len()]).unwrap_err();
            prop_assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
        }

        #[test]
        fn damaged_section_yields_no_more_than_its_input(
            lines in lines(),
            at in any::<usize>(),
            byte in any::<u8>(),
        ) {
            let mut bytes = encoded(&lines);
            let at = at % bytes.len();
            bytes[at] = byte;
            if let Ok(read) = read_section(&mut bytes.as_slice()) {
                prop_assert!(read.concat().len() < bytes.len());
            }
        }
    }

    #[test]
    fn reserved_and_malformed_lengths_are_refused() {
        for header in ["0001", "0002", "0003", "fff1", "+005", " 005", "00g5"] {
            let error = read_section(&mut format!("{header}x0000").as_bytes()).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::InvalidData, "{header}");
        }
    }

    #[test]
    fn longest_line_fits_and_a_longer_one_writes_nothing() {
        let longest = [vec![b'x'; LINE_BYTES_MAX - HEADER_BYTES - 1]];
        assert_eq!(read_section(&mut encoded(&longest).as_slice()).unwrap(), longest);
        let mut output = Vec::new();
        write_section(&mut output, &[vec![b'x'; LINE_BYTES_MAX - HEADER_BYTES]]).unwrap_err();
        assert!(output.is_empty());
    }
}
