//! Splits texts into the words that are indexed, searched and highlighted.
//!
//! Case, accents, width and Unicode normalization do not matter. Everything but letters and digits
//! separates words, so `src/cart.py` has three. Chinese and Japanese have no spaces: there, each
//! character forms a word with the next one, and the last of a run is a word alone. Each emoji is
//! a word too, whatever its skin tone.
//!
//! An English word is indexed as it is written, and also by its stem if that differs.

use std::borrow::Cow;
use std::ops::Range;

use frostem::{Algorithm, Stemmer};
use tantivy::tokenizer::{Token, TokenStream, Tokenizer};
use unicode_normalization::char::{decompose_compatible, is_combining_mark};

/// The length at which a word is cut. A SHA-256 in hexadecimal fits.
const WORD_BYTES_MAX: usize = 64;
/// The size of the pieces in which a long text is processed.
const CHUNK_BYTES: usize = 16 * 1024;

/// The form of a word.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Letters and digits of a script with spaces.
    Letters,
    /// One Chinese or Japanese character.
    Character,
    /// Two such characters.
    Pair,
    /// An emoji.
    Emoji,
}

/// A word of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Word {
    /// Its bytes in the text.
    pub(crate) range: Range<usize>,
    /// Its folded form.
    pub(crate) text: String,
    /// The parts of an identifier in camel case, by which it is found too.
    pub(crate) parts: Vec<String>,
    pub(crate) shape: Shape,
}

/// Returns the words of a text.
pub(crate) fn words(text: &str) -> Vec<Word> {
    let mut splitter = Splitter::default();
    for (at, letter) in text.char_indices() {
        let range = at..at + letter.len_utf8();
        if letter.is_ascii() {
            splitter.add(letter.to_ascii_lowercase(), &range);
        } else {
            decompose_compatible(letter, |part| {
                part.to_lowercase().for_each(|folded| splitter.add(folded, &range));
            });
        }
    }
    let mut words = splitter.words;
    let mut rest = words.as_mut_slice();
    while let Some((word, later)) = rest.split_first_mut() {
        let is_adjacent =
            |next: &&Word| next.shape == Shape::Character && next.range.start <= word.range.end;
        let next = later.first().filter(is_adjacent);
        if word.shape == Shape::Letters {
            word.parts = camel_case_parts(text.get(word.range.clone()).unwrap_or_default());
        } else if let (Shape::Character, Some(next)) = (word.shape, next) {
            word.text.push_str(&next.text);
            word.range.end = next.range.end;
            word.shape = Shape::Pair;
        }
        rest = later;
    }
    words
}

/// Returns the English stem of a folded word: `round` for `rounding`. A word with digits or of
/// another script is its own stem.
pub(crate) fn stem(word: &str) -> Cow<'_, str> {
    if word.bytes().all(|byte| byte.is_ascii_lowercase()) {
        Stemmer::new(Algorithm::English).stem(word)
    } else {
        Cow::Borrowed(word)
    }
}

/// Returns the token for a stem. No word starts with `~`, so phrases and prefixes never match it.
pub(crate) fn stem_token(stem: &str) -> String {
    format!("~{stem}")
}

/// Returns the tokens for a folded word: the word, and its stem if that differs.
fn with_stem(word: String) -> impl Iterator<Item = String> {
    let stemmed = stem(&word).into_owned();
    let token = (stemmed != word).then(|| stem_token(&stemmed));
    std::iter::once(word).chain(token)
}

/// Splits a text into pieces of bounded size, between words where it can.
pub(crate) fn chunks(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let most = text.floor_char_boundary(CHUNK_BYTES);
        let head = text.get(..most).filter(|head| !head.is_empty())?;
        let gap = || head.rfind(char::is_whitespace).or_else(|| head.rfind(['，', '。', ',']));
        let end =
            if most == text.len() { most } else { gap().filter(|at| *at > 0).unwrap_or(most) };
        let (chunk, rest) = text.split_at(end);
        text = rest;
        Some(chunk)
    })
}

/// Collects folded characters into words.
#[derive(Default)]
struct Splitter {
    words: Vec<Word>,
    /// True if the last word may continue.
    is_open: bool,
}

impl Splitter {
    fn add(&mut self, folded: char, range: &Range<usize>) {
        let folded = if folded == 'ς' { 'σ' } else { folded };
        let is_mark = !folded.is_ascii() && is_combining_mark(folded);
        if is_emoji(folded) {
            let text = String::from(folded);
            self.words.push(Word {
                range: range.clone(),
                text,
                parts: Vec::new(),
                shape: Shape::Emoji,
            });
            self.is_open = true;
            return;
        }
        if !is_mark && !folded.is_alphanumeric() {
            self.is_open = false;
            return;
        }
        let shape =
            if is_written_without_spaces(folded) { Shape::Character } else { Shape::Letters };
        let is_open = self.is_open;
        let continues = |word: &&mut Word| {
            is_open && (is_mark || (word.shape, shape) == (Shape::Letters, Shape::Letters))
        };
        if let Some(word) = self.words.last_mut().filter(continues) {
            word.range.end = range.end;
            // Accents and variation selectors are dropped. Other marks are vowels or voicing.
            let is_dropped = matches!(folded, '\u{300}'..='\u{36f}' | '\u{fe00}'..='\u{fe0f}');
            if !is_dropped && word.text.len() < WORD_BYTES_MAX {
                word.text.push(folded);
            }
        } else if !is_mark {
            let range = range.clone();
            let text = String::from(folded);
            self.words.push(Word { range, text, parts: Vec::new(), shape });
            self.is_open = true;
        }
    }
}

/// Returns true for pictographs and symbols, except the modifiers of skin tones.
fn is_emoji(letter: char) -> bool {
    matches!(
        letter,
        '\u{231a}'..='\u{231b}'
            | '\u{23e9}'..='\u{23fa}'
            | '\u{2600}'..='\u{27bf}'
            | '\u{2b00}'..='\u{2bff}'
            | '\u{1f000}'..='\u{1f3fa}'
            | '\u{1f400}'..='\u{1faff}'
    )
}

/// Returns true for kana and Han characters.
fn is_written_without_spaces(letter: char) -> bool {
    matches!(
        letter,
        '\u{3005}'..='\u{30ff}'
            | '\u{31f0}'..='\u{31ff}'
            | '\u{3400}'..='\u{9fff}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{3ffff}'
    )
}

/// Returns `parse` and `config` for `parseConfig`, and nothing for a word with one part.
fn camel_case_parts(word: &str) -> Vec<String> {
    let is_joined = |one: &u8, next: &u8| !(one.is_ascii_lowercase() && next.is_ascii_uppercase());
    let parts = || word.as_bytes().chunk_by(is_joined);
    if word.len() > WORD_BYTES_MAX || parts().nth(1).is_none() || !word.is_ascii() {
        return Vec::new();
    }
    parts().map(|part| String::from_utf8_lossy(part).to_ascii_lowercase()).collect()
}

/// Gives the words of a text to Tantivy. The parts and stems of a word share its position.
#[derive(Debug, Clone)]
pub(crate) struct WordTokenizer;

/// The tokens of one text.
pub(crate) struct Tokens<'a> {
    rest: Box<dyn Iterator<Item = (usize, String)> + 'a>,
    token: Token,
}

impl Tokenizer for WordTokenizer {
    type TokenStream<'a> = Tokens<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> Tokens<'a> {
        let forms = |(position, word): (usize, Word)| {
            let written = std::iter::once(word.text).chain(word.parts);
            written.flat_map(with_stem).map(move |form| (position, form))
        };
        let rest = chunks(text).flat_map(words).enumerate().flat_map(forms);
        Tokens { rest: Box::new(rest), token: Token::default() }
    }
}

impl TokenStream for Tokens<'_> {
    fn advance(&mut self) -> bool {
        let Some((position, text)) = self.rest.next() else { return false };
        self.token.position = position;
        self.token.text = text;
        true
    }

    fn token(&self) -> &Token {
        &self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        &mut self.token
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn texts(text: &str) -> Vec<String> {
        words(text).into_iter().map(|word| word.text).collect()
    }

    #[test]
    fn case_accents_and_width_are_folded() {
        assert_eq!(texts("KÄSE ka\u{308}se Ｋａｓｅ"), ["kase"; 3]);
        assert_eq!(texts("ΟΔΟΣ"), texts("οδός"));
        assert_eq!(texts("ｶﾞｽ"), texts("ガス"));
        assert_ne!(texts("カス"), texts("ガス"));
    }

    #[test]
    fn identifiers_and_paths_are_split() {
        assert_eq!(texts("src/cart.py::test_missing"), ["src", "cart", "py", "test", "missing"]);
        assert_eq!(words("parseConfig")[0].parts, ["parse", "config"]);
        assert!(words("Parse")[0].parts.is_empty());
    }

    #[test]
    fn each_emoji_is_a_word() {
        assert_eq!(texts("ship🚀it 👍🏽⚠\u{fe0f}好 → $"), ["ship", "🚀", "it", "👍", "⚠", "好"]);
    }

    #[test]
    fn chinese_is_split_into_pairs() {
        assert_eq!(texts("删除订单db表。好"), ["删除", "除订", "订单", "单", "db", "表", "好"]);
    }

    #[test]
    fn long_text_is_split_between_words() {
        let text = "walrus ".repeat(CHUNK_BYTES);
        assert!(chunks(&text).flat_map(words).all(|word| word.text == "walrus"));
        for text in [text, "ü".repeat(CHUNK_BYTES), format!(" {}", "x".repeat(2 * CHUNK_BYTES))] {
            assert_eq!(chunks(&text).collect::<String>(), text);
            assert!(chunks(&text).all(|chunk| chunk.len() <= CHUNK_BYTES));
        }
    }

    proptest! {
        #[test]
        fn words_are_ordered_parts_of_the_text(text in "(.|[ aA订ｶﾞ\u{308}½]){0,60}") {
            let all = words(&text);
            prop_assert!(all.is_sorted_by_key(|word| word.range.start));
            for word in all {
                prop_assert!(text.get(word.range).is_some_and(|part| !part.is_empty()));
                prop_assert!(!word.text.is_empty());
            }
        }
    }
}
