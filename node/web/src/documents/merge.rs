//! The three-way merge of two edits of one text.

use diffy::{ConflictStyle, MergeOptions};

/// The most lines of a text that is merged. The time of a comparison grows with their square.
const LINES_MAX: usize = 5_000;

/// The result of a merge.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Merged {
    /// The text with both edits. Where they overlap, it has only the person's own.
    pub(super) text: String,
    /// Whether the edits overlap, so that `text` lacks a part of the other edit.
    pub(super) overwrites: bool,
}

/// Merges two edits of `base`, line by line. Without a base, they overlap everywhere.
pub(super) fn lines(base: Option<&str>, own: &str, other: &str) -> Merged {
    // A browser sends only LF, whatever the text had.
    let other = other.replace("\r\n", "\n");
    let is_small = |text: &str| text.lines().count() <= LINES_MAX;
    let Some(base) = base.filter(|base| is_small(base) && is_small(own) && is_small(&other)) else {
        return Merged { text: own.to_owned(), overwrites: own != other };
    };
    let base = base.replace("\r\n", "\n");

    let mut options = MergeOptions::new();
    options.set_conflict_style(ConflictStyle::Merge);
    let merged = options.merge(&indented(&base), &indented(own), &indented(&other));
    let overwrites = merged.is_err();
    let (Ok(marked) | Err(marked)) = merged;

    let mut kept = Vec::new();
    let mut is_other_side = false;
    for line in marked.split_terminator('\n') {
        match line.strip_prefix(' ') {
            Some(_) if is_other_side => {}
            Some(line) => kept.push(line),
            None => is_other_side = line.starts_with('='),
        }
    }
    Merged { text: kept.join("\n"), overwrites }
}

/// Indents and terminates every line, so that none can be taken for a conflict marker.
fn indented(text: &str) -> String {
    text.split('\n').flat_map(|line| [" ", line, "\n"]).collect()
}

/// Merges two edits of a title.
pub(super) fn title(base: &str, own: &str, other: &str) -> Merged {
    // A form trims the title, and an agent may not have.
    if own == base.trim() {
        return Merged { text: other.to_owned(), overwrites: false };
    }
    Merged { text: own.to_owned(), overwrites: other != base && other != own }
}
