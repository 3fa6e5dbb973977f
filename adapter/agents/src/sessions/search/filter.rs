//! A filter on raw JSON bytes: finds the lines that may contain a word, without parsing them.
//!
//! It never misses a line whose decoded text contains the word, in any letter case, with composed
//! or decomposed accents, or with JSON escapes. It may report lines that do not.

use std::collections::BTreeSet;
use std::io::{self, BufRead};

use aho_corasick::packed::Searcher;
use aho_corasick::{AhoCorasick, Input, MatchKind};
use memchr::{memchr, memrchr};
use nexus_vendors::sessions::source::LINE_BYTES_MAX;

use super::fold::{first_chars, fold_char, is_tail};

/// Maximum number of spellings of the word's beginning. With more, the SIMD search slows down.
const SPELLINGS_MAX: usize = 24;
/// Maximum number of characters in a spelling.
const SPELLING_CHARS_MAX: usize = 8;
/// Maximum number of characters of a word that are compared in the raw bytes.
const ANCHOR_CHARS_MAX: usize = 64;
/// Bytes of an overlong line that are searched twice, so that no match is split. A character
/// takes at most 12 bytes, as two escapes.
const OVERLAP_BYTES: usize = ANCHOR_CHARS_MAX * 12;

/// Finds the lines that may contain one word.
#[derive(Debug)]
pub(super) struct Filter {
    /// The longest part of the folded word that a file holds as it was typed.
    anchor: String,
    /// Finds the spellings of its beginning. Without an anchor, all lines are candidates.
    beginnings: Option<AhoCorasick>,
    /// The same with SIMD, where the processor has it. The automaton alone would stop at every
    /// occurrence of the first letter.
    simd: Option<Searcher>,
}

impl Filter {
    /// Builds the filter for a folded word.
    pub(super) fn new(word: &str) -> Self {
        // JSON escapes some punctuation, and the readers add or decode some.
        let is_break = |it: char| it.is_ascii() && !it.is_alphanumeric() && !"_-.".contains(it);
        let parts = word.split(is_break).map(|part| part.trim_start_matches(is_tail));
        let longest = parts.rev().max_by_key(|part| part.len()).unwrap_or_default();
        let anchor: String = longest.chars().take(ANCHOR_CHARS_MAX).collect();
        let mut builder = AhoCorasick::builder();
        builder.match_kind(MatchKind::LeftmostFirst);
        let patterns = (!anchor.is_empty()).then(|| patterns(&anchor));
        let beginnings = patterns.as_ref().and_then(|patterns| builder.build(patterns).ok());
        Self { anchor, beginnings, simd: patterns.as_ref().and_then(Searcher::new) }
    }

    /// Returns how selective the filter is: a longer anchor matches fewer lines.
    pub(super) fn strength(&self) -> usize {
        self.anchor.len()
    }

    /// Passes each candidate line to `each`, with its position; the input starts at `from`.
    ///
    /// Returns whether a line that is too long to parse may contain the word.
    pub(super) fn lines(
        &self,
        mut input: impl BufRead,
        from: u64,
        mut each: impl FnMut(u64, &[u8]),
    ) -> io::Result<bool> {
        // The unfinished line at the end of the last block, and the position after it.
        let mut rest = Vec::new();
        let mut at = from;
        let mut is_overlong = false;
        let mut is_missed = false;
        loop {
            let block = input.fill_buf()?;
            let first = memchr(b'\n', block).map(|end| end + 1);
            let (tail, block) = block.split_at(first.unwrap_or(block.len()));
            let (whole, begun) = block.split_at(memrchr(b'\n', block).map_or(0, |end| end + 1));
            let bytes = tail.len() + block.len();
            rest.extend_from_slice(tail);
            let after_tail = at + tail.len() as u64;
            let is_full = rest.len() as u64 > LINE_BYTES_MAX;
            is_overlong |= is_full;
            if first.is_some() || bytes == 0 {
                if is_overlong {
                    is_missed |= self.find(&rest, 0).is_some();
                } else {
                    self.whole_lines(&rest, after_tail - rest.len() as u64, &mut each);
                }
                self.whole_lines(whole, after_tail, &mut each);
                is_overlong = false;
                rest.clear();
                rest.extend_from_slice(begun);
            } else if is_full {
                is_missed |= self.find(&rest, 0).is_some();
                rest.drain(..rest.len() - OVERLAP_BYTES);
            }
            if bytes == 0 {
                return Ok(is_missed);
            }
            input.consume(bytes);
            at += bytes as u64;
        }
    }

    fn whole_lines(&self, lines: &[u8], at: u64, each: &mut impl FnMut(u64, &[u8])) {
        let mut from = 0;
        while let Some(found) = self.find(lines, from) {
            let (before, after) = lines.split_at(found);
            let start = memrchr(b'\n', before).map_or(0, |end| end + 1);
            from = memchr(b'\n', after).map_or(lines.len(), |end| found + end + 1);
            each(at + start as u64, lines.get(start..from).unwrap_or_default());
        }
    }

    /// Returns the position of the next possible match.
    fn find(&self, bytes: &[u8], mut from: usize) -> Option<usize> {
        let Some(beginnings) = &self.beginnings else {
            return (from < bytes.len()).then_some(from);
        };
        loop {
            let found = match &self.simd {
                Some(simd) => simd.find_in(bytes, (from..bytes.len()).into()),
                None => beginnings.find(Input::new(bytes).range(from..)),
            };
            let at = found?.start();
            if self.may_match(bytes.get(at..)?) {
                return Some(at);
            }
            from = at + 1;
        }
    }

    /// Compares the anchor with raw bytes. A `\u` escape is left to the JSON parser.
    fn may_match(&self, mut bytes: &[u8]) -> bool {
        let mut expected = self.anchor.chars();
        while !expected.as_str().is_empty() {
            if bytes.starts_with(b"\\u") {
                return true;
            }
            let Some(letter) = first_char(bytes) else { return false };
            let mut is_same = true;
            fold_char(letter, |folded| is_same &= expected.next().is_none_or(|it| it == folded));
            if !is_same {
                return false;
            }
            bytes = bytes.get(letter.len_utf8()..).unwrap_or_default();
        }
        // The end of a key. In a text, the quote would be escaped.
        !bytes.starts_with(b"\":")
    }
}

fn first_char(bytes: &[u8]) -> Option<char> {
    match bytes.first()? {
        byte if byte.is_ascii() => Some(char::from(*byte)),
        _ => bytes.get(..4).unwrap_or(bytes).utf8_chunks().next()?.valid().chars().next(),
    }
}

/// Returns byte strings of which at least one occurs in every spelling of the anchor: its
/// beginnings in UTF-8, and the escapes of the characters in those.
fn patterns(anchor: &str) -> BTreeSet<Vec<u8>> {
    let mut spellings = BTreeSet::from([(Vec::new(), anchor)]);
    let mut escapes = BTreeSet::new();
    for length in 0..SPELLING_CHARS_MAX {
        let mut longer = BTreeSet::new();
        let mut shortened = BTreeSet::new();
        let mut letters = BTreeSet::new();
        for (begun, rest) in &spellings {
            if rest.is_empty() {
                longer.insert((begun.clone(), ""));
                shortened.insert((begun.clone(), ""));
            }
            for (letter, rest) in first_chars(rest) {
                let spelled = [begun, letter.encode_utf8(&mut [0; 4]).as_bytes()].concat();
                shortened.insert((spelled.iter().copied().take(begun.len() + 1).collect(), ""));
                longer.insert((spelled, rest));
                letters.insert(letter);
            }
        }
        // The last letter may carry any accent. Its first byte has fewer forms.
        spellings = match (longer.len() <= SPELLINGS_MAX, shortened.len() <= SPELLINGS_MAX) {
            (true, _) => longer,
            (false, false) if length > 0 => break,
            (false, _) => shortened,
        };
        escapes.extend(letters.into_iter().flat_map(escape_prefixes));
    }
    spellings.into_iter().map(|(spelled, _)| spelled).chain(escapes).collect()
}

/// Returns the beginning of a character's `\u` escape, with hex digits in either case.
fn escape_prefixes(letter: char) -> Vec<Vec<u8>> {
    let unit = letter.encode_utf16(&mut [0; 2]).first().copied().unwrap_or_default();
    // Control characters are escaped often, and share the first two digits with Latin letters.
    let digits = if unit < 0x100 { 3 } else { 2 };
    let mut prefixes = vec![b"\\u".to_vec()];
    for digit in format!("{unit:04x}").bytes().take(digits) {
        let cases = BTreeSet::from([digit, digit.to_ascii_uppercase()]);
        let longer = |prefix: &Vec<u8>| -> Vec<_> {
            cases.iter().map(|digit| [prefix.as_slice(), &[*digit]].concat()).collect()
        };
        prefixes = prefixes.iter().flat_map(longer).collect();
    }
    prefixes
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use proptest::prelude::*;
    use unicode_normalization::UnicodeNormalization as _;

    use super::super::fold::fold;
    use super::*;

    /// Characters that fold or are escaped in special ways, and any others.
    const TEXTS: &str = "[a-cKkÄäßẞİıΣσςйЙ한하ệ≠\u{212a}\u{308}\u{1161}\
         😀\"\\\\/<&:._\t-]{1,12}|\\PC{1,8}";

    fn candidates(word: &str, file: &str, block_bytes: usize) -> Vec<(u64, String)> {
        let mut found = Vec::new();
        let input = BufReader::with_capacity(block_bytes, file.as_bytes());
        let each = |at, line: &[u8]| found.push((at, String::from_utf8_lossy(line).into_owned()));
        assert!(!Filter::new(&fold(word)).lines(input, 0, each).unwrap());
        found
    }

    /// Writes a JSON string in which the chosen characters are `\u` escapes.
    fn encode(text: &str, escaped: u64) -> String {
        let mut json = String::new();
        for (at, letter) in text.chars().enumerate() {
            let units = letter.encode_utf16(&mut [0; 2]).to_vec().into_iter();
            match (escaped >> (at * 2 % 64)) & 3 {
                1 => json.extend(units.map(|unit| format!("\\u{unit:04x}"))),
                2 => json.extend(units.map(|unit| format!("\\u{unit:04X}"))),
                _ => {
                    let quoted = serde_json::to_string(&letter).unwrap();
                    json.push_str(&quoted[1..quoted.len() - 1]);
                }
            }
        }
        format!("\"{json}\"")
    }

    #[test]
    fn other_lines_and_keys_are_not_candidates() {
        let file = "{\"a\":\"walnut \\u001b\"}\n{\"walrus\":1}\n{\"a\":\"a WALRUS\"}";
        assert_eq!(candidates("walrus", file, 7), [(35, "{\"a\":\"a WALRUS\"}".to_owned())]);
    }

    proptest! {
        #[test]
        fn no_spelling_of_a_word_is_missed(
            text in TEXTS,
            (from, length) in (0_usize..12, 1_usize..14),
            escaped in prop_oneof![Just(0), any::<u64>()],
            is_decomposed: bool,
            block_bytes in 1_usize..200,
        ) {
            let text = if is_decomposed { text.nfd().collect() } else { text };
            let word: String = fold(&text).chars().skip(from).take(length).collect();
            let line = format!("[{}]\n", encode(&text, escaped));
            let found = candidates(&word, &format!("0\n{line}1"), block_bytes);
            prop_assert!(found.contains(&(2, line)), "{word:?}: {found:?}");
        }
    }
}
