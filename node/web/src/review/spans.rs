//! Syntax and word highlighting of the lines of a diff.

use std::ops::Range;

use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::diff::{Kind, Line, blocks};
use crate::highlight;

/// The number of words above which two lines are not compared. The cost is at most its square.
const WORDS_MAX: usize = 200;

/// The byte ranges of a line that differ from its counterpart.
type Changed = Vec<Range<usize>>;

/// A part of a line with one style.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Span<'a> {
    pub(super) text: &'a str,
    /// The class of its syntax.
    pub(super) class: Option<&'static str>,
    /// True if the line's counterpart lacks these words.
    pub(super) is_changed: bool,
}

/// Returns the spans of each line. `name` is the file's path, or empty for no syntax highlighting.
pub(super) fn of<'a>(name: &str, lines: &'a [Line]) -> Vec<Vec<Span<'a>>> {
    let changed = blocks(lines).flat_map(changed_words);
    let styles = lines.iter().zip(syntax(name, lines)).zip(changed);
    styles.map(|((line, syntax), changed)| merge(&line.text, &syntax, &changed)).collect()
}

/// Highlights each side of each hunk as a text of its own.
fn syntax(name: &str, lines: &[Line]) -> Vec<highlight::Spans> {
    let mut all = vec![highlight::Spans::new(); lines.len()];
    let numbered: Vec<(usize, &Line)> = lines.iter().enumerate().collect();
    for hunk in numbered.split(|(_, line)| line.kind == Kind::Hunk) {
        let has_old_side = hunk.iter().any(|(_, line)| line.kind == Kind::Removed);
        for side in has_old_side.then_some(Kind::Removed).into_iter().chain([Kind::Added]) {
            let own = hunk.iter().filter(|(_, line)| [side, Kind::Context].contains(&line.kind));
            let (indexes, texts): (Vec<usize>, Vec<&str>) =
                own.map(|(index, line)| (*index, line.text.as_str())).unzip();
            for (index, spans) in indexes.into_iter().zip(highlight::lines(name, &texts)) {
                if let Some(slot) = all.get_mut(index) {
                    *slot = spans;
                }
            }
        }
    }
    all
}

/// Compares each removed line of a block with the added line at the same position.
fn changed_words(block: &[Line]) -> Vec<Changed> {
    let (removed, added) = block.split_at(block.partition_point(|it| it.kind == Kind::Removed));
    let pairs = removed.iter().zip(added).map(|(old, new)| compare(&old.text, &new.text));
    let (mut old, mut new): (Vec<Changed>, Vec<Changed>) = pairs.unzip();
    old.resize(removed.len(), Changed::new());
    new.resize(added.len(), Changed::new());
    old.append(&mut new);
    old
}

/// Returns the differences of two lines, unless they have too little in common for that to help.
fn compare(old: &str, new: &str) -> (Changed, Changed) {
    let (Some(old_words), Some(new_words)) = (words(old), words(new)) else {
        return Default::default();
    };
    let bytes = |words: &[&str], range: Range<usize>| {
        let offset = |end: usize| words.iter().take(end).map(|word| word.len()).sum::<usize>();
        offset(range.start)..offset(range.end)
    };
    let mut in_old = Changed::new();
    let mut in_new = Changed::new();
    let mut shared = 0;
    for operation in capture_diff_slices(Algorithm::Myers, &old_words, &new_words) {
        let (tag, old_range, new_range) = operation.as_tag_tuple();
        let old_range = bytes(&old_words, old_range);
        if tag == DiffTag::Equal {
            shared += old.get(old_range).unwrap_or_default().trim().len();
        } else {
            in_old.push(old_range);
            in_new.push(bytes(&new_words, new_range));
        }
    }
    let is_similar = shared * 3 >= old.trim().len().max(new.trim().len());
    if is_similar { (in_old, in_new) } else { Default::default() }
}

/// Splits a line into identifiers, runs of spaces and single other characters.
fn words(line: &str) -> Option<Vec<&str>> {
    // Chinese and Japanese have no spaces, so each of their characters is a word.
    let is_letter = |it: char| it == '_' || (it.is_alphanumeric() && it < '\u{2e80}');
    let mut words = Vec::new();
    let mut rest = line;
    while let Some(first) = rest.chars().next() {
        let continues = |it: char| (is_letter(first) && is_letter(it)) || (first, it) == (' ', ' ');
        let run = rest.len() - rest.trim_start_matches(continues).len();
        let (word, after) = rest.split_at(run.max(first.len_utf8()));
        if words.len() >= WORDS_MAX {
            return None;
        }
        words.push(word);
        rest = after;
    }
    Some(words)
}

/// Cuts a line wherever its syntax or its changes begin or end.
fn merge<'a>(
    text: &'a str,
    syntax: &[(Option<&'static str>, Range<usize>)],
    changed: &[Range<usize>],
) -> Vec<Span<'a>> {
    let ranges = syntax.iter().map(|(_, range)| range).chain(changed);
    let mut cuts: Vec<usize> = ranges.flat_map(|range| [range.start, range.end]).collect();
    cuts.extend([0, text.len()]);
    cuts.retain(|cut| text.is_char_boundary(*cut));
    cuts.sort_unstable();
    cuts.dedup();
    let span = |(start, end): (&usize, &usize)| Span {
        text: text.get(*start..*end).unwrap_or_default(),
        class: syntax.iter().find(|(_, range)| range.contains(start)).and_then(|(class, _)| *class),
        is_changed: changed.iter().any(|range| range.contains(start)),
    };
    cuts.iter().zip(cuts.iter().skip(1)).map(span).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};

    use super::*;
    use crate::review::parse::parse;

    /// Returns the changed text of each line.
    fn changed(diff: &str) -> Vec<String> {
        let diff = parse(diff.as_bytes());
        let lines = of("", &diff.files[0].lines);
        let text = |spans: &Vec<Span<'_>>| -> String {
            spans.iter().filter(|span| span.is_changed).map(|span| span.text).collect()
        };
        lines.iter().map(text).collect()
    }

    #[test]
    fn only_the_words_that_differ_are_marked() {
        let diff = " same\n-total = price * 2\n+total = price * count\n+more\n";
        assert_eq!(changed(diff), ["", "2", "count", ""]);
        assert_eq!(changed("-购物车是空的\n+购物车是满的\n"), ["空", "满"]);
    }

    #[test]
    fn unrelated_and_very_long_lines_are_not_marked() {
        assert_eq!(changed("-return total\n+import os\n"), ["", ""]);
        let long = "a ".repeat(WORDS_MAX);
        assert_eq!(changed(&format!("-{long}b\n+{long}c\n")), ["", ""]);
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(28), ..Config::default() })]

        #[test]
        fn spans_add_up_to_their_line(diff in "([-+ ][ab ü(\"空]{0,12}\n){1,8}") {
            let diff = parse(diff.as_bytes());
            let lines = &diff.files[0].lines;
            let spans = of("a.py", lines);
            prop_assert_eq!(spans.len(), lines.len());
            for (line, spans) in lines.iter().zip(spans) {
                let joined: String = spans.iter().map(|span| span.text).collect();
                prop_assert_eq!(&joined, &line.text);
            }
        }
    }
}
