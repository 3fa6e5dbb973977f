//! The comments of the last review, placed beside the code of the next submission.
//!
//! A comment follows its line when other lines are inserted or removed. If the line has changed,
//! the comment quotes it, and appears at its replacement or else at the top of the file.

use std::collections::BTreeMap;

use maud::{Markup, html};
use nexus_contract::board::{Step, StepDetail};
use similar::{Algorithm, capture_diff_slices};

use super::comments::{self, Anchor};
use super::diff::{Diff, File, Kind, Line, Status, blocks};
use super::files;
use super::page::{Page, Selection};
use crate::strings::tasks::review as strings;
use crate::ui::{self, Tone};

/// The text that nexus stores for a change request that has only comments.
const DEFAULT_REQUEST: &str = "see the comments";

/// A comment of the last review, with its place in the shown diff.
#[derive(Debug)]
pub(super) struct EarlierComment {
    step: Step,
    /// The position of its file, if the diff has that file.
    pub(super) file: Option<usize>,
    pub(super) anchor: Anchor,
    /// The line that it was written on, unless it appears below an equal line.
    quote: Option<String>,
}

impl EarlierComment {
    /// Renders the comment below its line.
    pub(super) fn in_place(&self) -> Markup {
        render(&self.step, strings::last_review(), None, self.quote.as_deref())
    }

    /// Renders the comment away from its line, with the place that it was written on.
    pub(super) fn with_place(&self) -> Markup {
        let place = comments::place(&self.step);
        render(&self.step, strings::last_review(), place.as_deref(), self.quote.as_deref())
    }
}

/// Renders the last review's change request and its comments that name no file, and the later
/// replies to the agent.
pub(super) fn general(page: &Page) -> Markup {
    let request = page.review.earlier_verdict.iter().filter(|verdict| !verdict.is_approval);
    let steps = page.review.earlier_comments.iter().chain(request.map(|verdict| &verdict.step));
    let label = |step: &Step| {
        let is_follow_up = step.detail == Some(StepDetail::FollowUp);
        if is_follow_up { strings::follow_up() } else { strings::last_review() }
    };
    let of_review = steps.filter(|step| step.file.is_none()).map(|step| (step, label(step)));
    let replies = page.review.replies.iter().map(|step| (step, strings::reply_to_agent()));
    let mut steps: Vec<_> = of_review.chain(replies).collect();
    steps.retain(|(step, _)| !step.text.is_empty() && step.text != DEFAULT_REQUEST);
    steps.sort_by_key(|(step, _)| step.at.parse::<jiff::Timestamp>().ok());
    html! {
        @for (step, label) in steps {
            (render(step, label, comments::place(step).as_deref(), None))
        }
    }
}

fn render(step: &Step, label: &str, place: Option<&str>, quote: Option<&str>) -> Markup {
    let preface = html! {
        p.review-earlier {
            (ui::badge(Tone::Neutral, label))
            @if let Some(quote) = quote {
                span.muted { (strings::line_was()) } code dir="ltr" { (quote.trim()) }
            }
        }
    };
    comments::render(step, place, &preface, &html! {})
}

/// Places the comments on files. `reviewed` is the diff on which they were written.
pub(super) fn place(
    page: &Page,
    selection: &Selection,
    reviewed: Option<&Diff>,
) -> Vec<EarlierComment> {
    let has_base_numbers = files::has_base_numbers(page, selection);
    let mut by_file = BTreeMap::<&String, Vec<&Step>>::new();
    for step in &page.review.earlier_comments {
        if let Some(name) = &step.file {
            by_file.entry(name).or_default().push(step);
        }
    }
    let mut placed = Vec::new();
    for (name, steps) in by_file {
        let old = reviewed.and_then(|diff| diff.files.iter().find(|file| file.name == *name));
        let index = selection.diff.files.iter().position(|file| {
            file.name == *name
                || (file.status == Status::Renamed && file.old_name.as_ref() == Some(name))
        });
        let new = index.and_then(|index| selection.diff.files.get(index));
        let successors = match (old, new) {
            (Some(old), Some(new)) if has_base_numbers => successors_by_text(old, new),
            (_, Some(new)) if !has_base_numbers && page.review.resolution.is_none() => {
                successors_by_number(new)
            }
            _ => BTreeMap::new(),
        };
        for step in steps {
            let written = Anchor::of_comment(step).0;
            let text = line_at(old, written).map(|line| &line.text);
            let line = match written {
                Anchor::Line(number) => successors.get(&number).copied(),
                Anchor::File | Anchor::Removed(_) => {
                    line_at(new, written).filter(|it| has_base_numbers && Some(&it.text) == text)
                }
            };
            placed.push(EarlierComment {
                step: step.clone(),
                file: index,
                anchor: line.and_then(Anchor::of).unwrap_or(Anchor::File),
                quote: text.filter(|text| line.is_none_or(|line| line.text != **text)).cloned(),
            });
        }
    }
    placed
}

fn line_at(file: Option<&File>, anchor: Anchor) -> Option<&Line> {
    file?.lines.iter().find(|line| Anchor::of(line) == Some(anchor))
}

/// Maps the line numbers of one submission to the lines of the next, by comparing their diffs.
fn successors_by_text<'a>(old: &File, new: &'a File) -> BTreeMap<u64, &'a Line> {
    let mut successors = BTreeMap::new();
    // The comparison takes quadratic time at worst.
    if old.is_large() || new.is_large() {
        return successors;
    }
    let (old, old_texts) = new_side(old);
    let (new, new_texts) = new_side(new);
    for operation in capture_diff_slices(Algorithm::Myers, &old_texts, &new_texts) {
        let before = old.get(operation.old_range()).unwrap_or_default();
        let after = new.get(operation.new_range()).unwrap_or_default();
        for (offset, line) in before.iter().enumerate() {
            let next = after.get(offset).or(after.last()).copied();
            // Context with another text belongs to an unrelated hunk.
            let next = next.filter(|next| next.kind == Kind::Added || next.text == line.text);
            successors.extend(line.new.zip(next));
        }
    }
    successors
}

fn new_side(file: &File) -> (Vec<&Line>, Vec<&str>) {
    let lines = file.lines.iter().filter(|line| line.new.is_some());
    lines.map(|line| (line, line.text.as_str())).unzip()
}

/// Maps the old line numbers to the new lines, in a diff from one submission to the next.
fn successors_by_number(file: &File) -> BTreeMap<u64, &Line> {
    let mut successors = BTreeMap::new();
    for block in blocks(&file.lines) {
        let after: Vec<&Line> = block.iter().filter(|line| line.new.is_some()).collect();
        for (offset, line) in block.iter().enumerate() {
            successors.extend(line.old.zip(after.get(offset).or(after.last()).copied()));
        }
    }
    successors
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::review::parse::parse;

    fn numbers(successors: &BTreeMap<u64, &Line>) -> Vec<(u64, u64)> {
        successors.iter().map(|(old, line)| (*old, line.new.unwrap())).collect()
    }

    #[test]
    fn line_is_followed_when_it_moves_or_changes_but_not_when_it_is_deleted() {
        let expected = [(1, 2), (2, 3), (3, 4)];
        let old = parse(b"@@ -0,0 +1,4 @@\n+a\n+b\n+c\n+d\n");
        let new = parse(b"@@ -0,0 +1,4 @@\n+top\n+a\n+B\n+c\n");
        assert_eq!(numbers(&successors_by_text(&old.files[0], &new.files[0])), expected);
        let between = parse(b"@@ -1,4 +1,4 @@\n+top\n a\n-b\n+B\n c\n-d\n");
        assert_eq!(numbers(&successors_by_number(&between.files[0])), expected);
    }
}
