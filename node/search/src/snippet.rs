//! Cuts the best match out of a text, and marks the matched words.

use std::ops::Range;

use nexus_contract::search::Excerpt;

use crate::query::Query;
use crate::words::{Shape, chunks, words};

/// The length of an excerpt.
const EXCERPT_BYTES: usize = 280;
/// The length of the text before the first match: short, so that a narrow row shows the match.
const BEFORE_BYTES: usize = 36;

/// A clause, by its index, and the bytes that it matches.
type Match = (usize, Range<usize>);

/// Returns the part of a text that has the most clauses, or else its beginning.
pub(crate) fn snippet(query: &Query, text: &str) -> Excerpt {
    let mut offset = 0;
    let mut matches = Vec::new();
    for chunk in chunks(text) {
        matches = find(query, chunk, offset);
        if !matches.is_empty() {
            break;
        }
        offset += chunk.len();
    }
    let first = densest(&matches);
    let earliest = text.ceil_char_boundary(first.saturating_sub(BEFORE_BYTES));
    let space = text.get(earliest..first).and_then(|before| before.find(char::is_whitespace));
    let start = if earliest > 0 { earliest + space.unwrap_or(0) } else { 0 };
    cut(text, start, &matches)
}

/// Returns the beginning of a title.
pub(crate) fn heading(query: &Query, title: &str) -> Excerpt {
    cut(title, 0, &find(query, chunks(title).next().unwrap_or_default(), 0))
}

/// Returns the matches in a text that starts at `offset`, ordered by their start.
fn find(query: &Query, text: &str, offset: usize) -> Vec<Match> {
    let words = words(text);
    let mut matches = Vec::new();
    for (index, first) in words.iter().enumerate() {
        let rest = words.get(index..).unwrap_or_default();
        for (number, clause) in query.clauses.iter().enumerate().filter(|(_, it)| it.starts(rest)) {
            let Some((wanted, last)) = clause.words.iter().zip(rest).next_back() else { continue };
            // A single character matches the pair that it starts.
            let is_half = (wanted.shape, last.shape) == (Shape::Character, Shape::Pair);
            let end = if is_half {
                text.ceil_char_boundary(last.range.start + 1)
            } else {
                last.range.end
            };
            matches.push((number, offset + first.range.start..offset + end));
        }
    }
    matches
}

/// Returns the start of the first match after which an excerpt has the most different clauses.
fn densest(matches: &[Match]) -> usize {
    let mut best = 0;
    let mut start = 0;
    for (index, (_, first)) in matches.iter().enumerate() {
        let end = first.start + EXCERPT_BYTES - BEFORE_BYTES;
        let near = matches.iter().skip(index).take_while(|(_, range)| range.start < end);
        let count = near.fold(0_u32, |bits, (clause, _)| bits | (1_u32 << *clause)).count_ones();
        if count > best {
            best = count;
            start = first.start;
        }
    }
    start
}

/// Returns the excerpt from `start` on, in one line.
fn cut(text: &str, start: usize, matches: &[Match]) -> Excerpt {
    let end = text.floor_char_boundary(start + EXCERPT_BYTES);
    let mut excerpt = Excerpt::default();
    if start > 0 {
        excerpt.text.push('…');
    }
    let mut has_text = false;
    let mut has_gap = false;
    let mut was_matched = false;
    let near: Vec<_> = matches.iter().filter(|(_, it)| it.start < end && it.end > start).collect();
    for (at, letter) in text.get(start..end).unwrap_or_default().char_indices() {
        let is_matched = near.iter().any(|(_, range)| range.contains(&(start + at)));
        was_matched &= is_matched;
        if letter.is_whitespace() {
            has_gap = has_text;
            continue;
        }
        if std::mem::take(&mut has_gap) {
            excerpt.text.push(' ');
        }
        let from = excerpt.text.len();
        excerpt.text.push(letter);
        let to = excerpt.text.len();
        match excerpt.matches.last_mut() {
            Some(last) if was_matched => last.end = to,
            _ if is_matched => excerpt.matches.push(from..to),
            _ => {}
        }
        has_text = true;
        was_matched = is_matched;
    }
    if end < text.len() {
        excerpt.text.push('…');
    }
    excerpt
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn marked(typed: &str, text: &str) -> String {
        let excerpt = snippet(&Query::parse(typed).unwrap(), text);
        let show = |(part, is_match): (&str, bool)| {
            if is_match { format!("[{part}]") } else { part.to_owned() }
        };
        excerpt.parts().into_iter().map(show).collect()
    }

    #[test]
    fn words_phrases_and_prefixes_are_marked() {
        assert_eq!(marked("kase lab", " Ka\u{308}se\n\nin Labs"), "[Ka\u{308}se] in [Labs]");
        assert_eq!(marked("\"is slow\"", "it is\n slow, is it"), "it [is slow], is it");
        assert_eq!(marked("cart.py", "a cart in src/cart.py"), "a cart in src/[cart.py]");
        assert_eq!(marked("订单表 删", "请删除订单表格"), "请[删]除[订单表]格");
        assert_eq!(marked("moon", "no match"), "no match");
    }

    #[test]
    fn other_forms_of_a_word_are_marked_unless_it_is_quoted() {
        assert_eq!(marked("retries fixing", "retry, retried, fix"), "[retry], [retried], [fix]");
        assert_eq!(marked("\"round\"", "rounding a round"), "rounding a [round]");
    }

    #[test]
    fn snippet_of_a_long_line_shows_the_most_words() {
        let filler = "ä ".repeat(1_000);
        let text = format!("{}red {filler}red fox {filler}", "ö".repeat(500_000) + " ");
        let shown = marked("fox red", &text);
        assert!(shown.starts_with("…ä") && shown.contains("ä [red] [fox] ä"), "{shown}");
        assert!(shown.ends_with('…') && shown.len() < 2 * EXCERPT_BYTES, "{shown}");
    }

    proptest! {
        #[test]
        fn snippet_marks_the_word(
            before in ".{0,200}",
            word in "[a-zä]{2,9}",
            after in ".{0,200}",
        ) {
            let query = Query::parse(&word).unwrap();
            let excerpt = snippet(&query, &format!("{before} {word} {after}"));
            prop_assert!(excerpt.parts().iter().any(|(_, is_match)| *is_match), "{:?}", excerpt);
        }

        #[test]
        fn matches_are_parts_of_the_text(
            typed in "[ \"ab订单½]{0,9}",
            text in "[ \nabB订单½]{0,400}",
        ) {
            if let Some(query) = Query::parse(&typed) {
                let excerpt = snippet(&query, &text);
                let marked = excerpt.parts().iter().filter(|(_, is_match)| *is_match).count();
                prop_assert_eq!(marked, excerpt.matches.len());
            }
        }
    }
}
