//! Parses what a user types. Every text is a valid query, and quotes are its only syntax.

use nexus_contract::search::QUERY_CHARS_MAX;

use crate::words::{Shape, Word, stem, words};

/// Maximum number of clauses. Further ones are ignored.
const CLAUSES_MAX: usize = 16;
/// Words that are too common to count as a partial match.
const STOP_WORDS: &str = "about an and are as at be but by can did do does for from had has have \
    how if in is it no not of on or our should so that the their there they this to was we were \
    what when where which who why will with you 我们 什么 怎么 如何 这个 那个 一个";

/// Words that must follow each other: a quoted phrase, or the parts of `src/cart.py`.
#[derive(Debug, Clone)]
pub(crate) struct Clause {
    /// The words; at least one.
    pub(crate) words: Vec<Word>,
    /// True if the last word also matches the beginning of a longer one.
    pub(crate) is_prefix: bool,
    /// The stem of a single word without quotes. Phrases and paths must match as they are written.
    pub(crate) stem: Option<String>,
    is_quoted: bool,
}

impl Clause {
    /// Returns `None` for a text without words. `is_last` is set if the user may still be typing.
    fn new(text: &str, is_quoted: bool, is_last: bool) -> Option<Self> {
        let mut words = words(text);
        // The pair covers the last character, which in a longer text starts another pair.
        if matches!(words.as_slice(), [.., before, _] if before.shape == Shape::Pair) {
            words.pop();
        }
        let last = words.last()?;
        let is_prefix = match last.shape {
            // A single letter is the beginning of too many words.
            Shape::Letters => is_last && (last.text.len() > 1 || words.len() > 1),
            Shape::Character => true,
            Shape::Pair | Shape::Emoji => false,
        };
        let is_stemmed = !is_quoted && words.len() == 1 && last.shape == Shape::Letters;
        let stem = is_stemmed.then(|| stem(&last.text).into_owned());
        Some(Self { words, is_prefix, stem, is_quoted })
    }

    /// Returns the clauses that count as a partial match of this one.
    fn significant_parts(&self) -> Vec<Self> {
        let is_significant = |word: &&Word| {
            word.text.len() > 1 && !STOP_WORDS.split(' ').any(|common| common == word.text)
        };
        let mut significant = self.words.iter().filter(is_significant);
        if !self.is_quoted && self.words.iter().any(|word| word.shape == Shape::Pair) {
            // A Chinese question has no spaces, so it is a single clause.
            let parts = significant.filter(|word| word.shape != Shape::Character);
            parts.filter_map(|word| Self::new(&word.text, false, false)).collect()
        } else if self.is_quoted || significant.next().is_some() {
            vec![self.clone()]
        } else {
            Vec::new()
        }
    }

    /// Returns true if a word of a text has the clause's stem.
    fn shares_stem(&self, word: &str) -> bool {
        // A stem keeps its word's first letter, so most words need no stemming.
        let wanted = self.stem.as_deref().filter(|it| it.bytes().next() == word.bytes().next());
        wanted.is_some_and(|wanted| word == wanted || stem(word) == wanted)
    }

    /// Returns true if a text's words start with those of the clause.
    pub(crate) fn starts(&self, found: &[Word]) -> bool {
        let fits = |(index, (wanted, word)): (usize, (&Word, &Word))| {
            let is_prefix = self.is_prefix && index + 1 == self.words.len();
            let mut forms = std::iter::once(&word.text).chain(&word.parts);
            forms.any(|form| {
                *form == wanted.text
                    || (is_prefix && form.starts_with(&wanted.text))
                    || self.shares_stem(form)
            })
        };
        found.len() >= self.words.len() && self.words.iter().zip(found).enumerate().all(fits)
    }
}

/// A parsed query.
#[derive(Debug, Clone)]
pub(crate) struct Query {
    pub(crate) clauses: Vec<Clause>,
    /// True if one matching clause is enough. Otherwise all must match.
    pub(crate) is_partial: bool,
}

impl Query {
    /// Parses a query; `None` if it has no words.
    pub(crate) fn parse(typed: &str) -> Option<Self> {
        let typed: String = typed.chars().take(QUERY_CHARS_MAX).collect();
        let is_gap = |letter: char| letter.is_whitespace() || "，。、；".contains(letter);
        let mut texts = Vec::new();
        for (index, part) in typed.trim_end().split(['"', '“', '”']).enumerate() {
            if index.is_multiple_of(2) {
                // After a closing quote this adds an empty text, so the phrase is not the last.
                texts.extend(part.split(is_gap).map(|text| (text, false)));
            } else {
                texts.push((part, true));
            }
        }
        let numbered = texts.iter().zip(1..);
        let clauses = numbered.filter_map(|(&(text, is_quoted), number)| {
            Clause::new(text, is_quoted, texts.len() == number)
        });
        let clauses: Vec<_> = clauses.take(CLAUSES_MAX).collect();
        (!clauses.is_empty()).then_some(Self { clauses, is_partial: false })
    }

    /// Returns the query for partial matches; `None` if it could find nothing new.
    pub(crate) fn partial(&self) -> Option<Self> {
        let parts = self.clauses.iter().flat_map(Clause::significant_parts);
        let clauses: Vec<_> = parts.take(CLAUSES_MAX).collect();
        let is_wider = self.clauses.len() > 1 || clauses.len() > 1;
        (is_wider && !clauses.is_empty()).then_some(Self { clauses, is_partial: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clauses(typed: &str) -> Vec<String> {
        let show = |clause: Clause| {
            let words: Vec<_> = clause.words.into_iter().map(|word| word.text).collect();
            format!("{}{}", words.join(" "), if clause.is_prefix { "*" } else { "" })
        };
        Query::parse(typed).into_iter().flat_map(|query| query.clauses).map(show).collect()
    }

    #[test]
    fn last_word_is_a_prefix_unless_it_is_quoted() {
        assert_eq!(clauses("Staging is slo "), ["staging", "is", "slo*"]);
        assert_eq!(clauses("\"is slow\" src/cart.p"), ["is slow", "src cart p*"]);
        assert_eq!(clauses("a “is slow”"), ["a", "is slow"]);
        assert_eq!(clauses("\"is slo"), ["is slo*"]);
        assert_eq!(clauses("plan b"), ["plan", "b"]);
        assert_eq!(clauses("订单表，单 x"), ["订单 单表", "单*", "x"]);
    }

    #[test]
    fn operators_are_plain_text() {
        assert_eq!(clauses("title:(a OR -b)"), ["title a", "or", "b"]);
        assert!(clauses("\" * \\ ~ \u{202e}").is_empty());
        assert_eq!(clauses(&"ab ".repeat(1_000)).len(), CLAUSES_MAX);
    }
}
