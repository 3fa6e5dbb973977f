//! The unchanged lines around the hunks of a diff, which are read from the commit on a click.

use std::collections::BTreeMap;

use futures::TryStreamExt as _;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_node_format::tasks::short_commit;
use nexus_node_tools::work::tasks::reviews::Changes;
use tokio::time::timeout;

use super::cache::LOAD_TIMEOUT;
use super::diff::{Chunk, Ending, File, Kind};
use super::files;
use super::lines::{self, Options};
use super::page::Page;
use super::parse::Parser;
use crate::pages;
use crate::strings::tasks::review as strings;
use crate::ui::{self, Load};
use crate::visit::Visit;

/// The number of lines that one click adds beside a hunk.
const STEP_LINES: u64 = 30;
/// The number of unchanged lines with which git ends a hunk, unless the file ends earlier.
const HUNK_CONTEXT_LINES: usize = 3;

/// Consecutive lines that a diff leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Gap {
    /// The number of the first line in the old file.
    old: u64,
    /// The number of the first line in the new file.
    new: u64,
    /// The number of lines; `None` for the rest of the file.
    count: Option<u64>,
}

impl Gap {
    fn skip(self, lines: u64) -> Self {
        Self {
            old: self.old.saturating_add(lines),
            new: self.new.saturating_add(lines),
            count: self.count.map(|count| count.saturating_sub(lines)),
        }
    }

    fn take(self, lines: u64) -> Self {
        Self { count: Some(lines), ..self }
    }

    /// Returns the lines to show at the start, those that stay hidden, and those at the end.
    fn split(self) -> [Self; 3] {
        match self.count {
            None => [self.take(STEP_LINES), self.skip(STEP_LINES), self.take(0)],
            Some(count) if count <= 2 * STEP_LINES => [self, self.take(0), self.take(0)],
            Some(count) => {
                let start = if self.new == 1 { 0 } else { STEP_LINES };
                let end = count - STEP_LINES;
                [self.take(start), self.take(end).skip(start), self.skip(end)]
            }
        }
    }

    fn contains(self, number: u64) -> bool {
        number >= self.new && self.count.is_none_or(|count| number - self.new < count)
    }
}

/// Returns the gaps of a chunk, by the position in the chunk of the line that follows each.
fn gaps(file: &File, chunk: &Chunk) -> Vec<(usize, Gap)> {
    let before = |at: usize| -> Option<Gap> {
        let Some(previous) = at.checked_sub(1) else {
            return Some(Gap { old: 1, new: 1, count: None });
        };
        let line = file.lines.get(previous).filter(|line| line.ending != Ending::Missing)?;
        Some(Gap { old: line.old?, new: line.new?, count: None }.skip(1))
    };
    let before_hunk = |(offset, at): (usize, usize)| {
        file.lines.get(at).filter(|line| line.kind == Kind::Hunk)?;
        let gap = before(at)?;
        let count = file.lines.get(at + 1)?.new?.checked_sub(gap.new)?;
        (count > 0).then_some((offset, gap.take(count)))
    };
    let mut gaps: Vec<_> = chunk.lines.clone().enumerate().filter_map(before_hunk).collect();
    let unchanged = file.lines.iter().rev().take_while(|line| line.kind == Kind::Context).count();
    let is_last = chunk.lines.end == file.lines.len() && file.lines_left_out == 0;
    if is_last && unchanged >= HUNK_CONTEXT_LINES {
        gaps.extend(before(chunk.lines.end).map(|gap| (chunk.lines.len(), gap)));
    }
    gaps
}

/// Renders the links that expand the gaps of a chunk, by their positions in it.
pub(super) fn links(
    page: &Page,
    (index, file): (usize, &File),
    chunk: usize,
) -> BTreeMap<usize, Markup> {
    // A name with escapes is not the file's path.
    let is_readable = page.review.shown.commit().is_some() && !file.name.contains('\\');
    let chunk = if is_readable { file.chunks.get(chunk) } else { None };
    let gaps = chunk.into_iter().flat_map(|chunk| gaps(file, chunk));
    gaps.map(|(at, gap)| (at, link(page, index, gap))).collect()
}

fn link(page: &Page, index: usize, gap: Gap) -> Markup {
    let count = gap.count.map(|count| count.to_string()).unwrap_or_default();
    let url = page.review_url(&[
        ("file", &index.to_string()),
        ("from", &gap.new.to_string()),
        ("old", &gap.old.to_string()),
        ("count", &count),
        ("version", short_commit(page.review.shown.commit().unwrap_or_default())),
    ]);
    let label = match (gap.count, gap.split()[1].count) {
        (None, _) => strings::expand_below().to_owned(),
        (Some(total), Some(hidden @ 1..)) => strings::expand_part(total - hidden, total),
        (Some(total), _) => strings::expand(total),
    };
    let id = format!("gap-{index}-{}-{count}", gap.new);
    html! { div.diff-gap { (ui::part(&id, &url, &label, Load::Click)) } }
}

/// Renders the ends of the gap that the URL names, and returns them with the name of the file.
pub(super) async fn view(visit: &Visit<'_>, page: &Page) -> Result<(String, Markup), ApiError> {
    let number = |name: &str| page.address.number(name).ok_or_else(pages::not_found);
    let gap = Gap { old: number("old")?, new: number("from")?, count: number("count").ok() };
    let index = usize::try_from(number("file")?).unwrap_or(usize::MAX);
    let selection = page.selection(visit, LOAD_TIMEOUT).await?.ok_or_else(super::too_slow)?;
    let file = selection.diff.files.get(index).ok_or_else(pages::not_found)?;
    let [start, hidden, end] = gap.split();
    let reading = timeout(LOAD_TIMEOUT, Box::pin(read(visit, page, file, [start, end]))).await;
    let (shown, line_count) = reading.map_err(|_elapsed| super::too_slow())??;
    let comment_url = files::comment_url(page, (index, file), 0);
    let options = Options { is_split: page.is_split, comment_url, ..Options::default() };
    let [start, end] = shown.map(|part| {
        // The first line is the header of the hunk.
        let own = part.lines.get(1..).unwrap_or_default();
        html! { @if !own.is_empty() { (lines::render(file, own, &options)) } }
    });
    let has_more = hidden.count != Some(0) && line_count >= hidden.new;
    let body = html! {
        (start)
        @if has_more { (link(page, index, hidden)) }
        @else if gap.count.is_none() { div.diff-hunk { (strings::end_of_file()) } }
        (end)
    };
    Ok((file.name.clone(), body))
}

/// Returns whether a file has a line with this number in the page's commit.
pub(super) async fn has_line(visit: &Visit<'_>, page: &Page, file: &File, number: u64) -> bool {
    let nothing = Gap { old: 1, new: 1, count: Some(0) };
    let reading = timeout(LOAD_TIMEOUT, Box::pin(read(visit, page, file, [nothing; 2]))).await;
    matches!(reading, Ok(Ok((_, line_count))) if (1..=line_count).contains(&number))
}

/// Reads two ranges of a file as hunks without changes, and counts the file's lines.
async fn read(
    visit: &Visit<'_>,
    page: &Page,
    file: &File,
    ranges: [Gap; 2],
) -> Result<([File; 2], u64), ApiError> {
    let Some(Changes::Git { repo, result, .. }) = &page.review.shown.changes else {
        return Err(pages::not_found());
    };
    let mut pieces = visit.node().agents.repos.replicas.file(repo, result, &file.name).await?;
    let mut parsers = ranges.map(|range| {
        let mut parser = Parser::default();
        parser.feed(format!("@@ -{} +{} @@\n", range.old, range.new).as_bytes());
        (range, parser)
    });
    let mut number = 0_u64;
    let mut is_line_start = true;
    while let Some(piece) = pieces.try_next().await.map_err(ApiError::busy)? {
        for text in piece.split_inclusive(|byte| *byte == b'\n') {
            number += u64::from(is_line_start);
            if let Some((_, parser)) = parsers.iter_mut().find(|it| it.0.contains(number)) {
                if is_line_start {
                    parser.feed(b" ");
                }
                parser.feed(text);
            }
            is_line_start = text.ends_with(b"\n");
        }
    }
    Ok((parsers.map(|(_, parser)| parser.finish().files.pop().unwrap_or_default()), number))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::review::parse::parse;

    #[test]
    fn gaps_are_before_between_and_after_hunks() {
        let diff = parse(b"@@ -5,2 +5,3 @@\n a\n+b\n c\n@@ -20,5 +21,4 @@\n d\n-e\n f\n g\n h\n");
        let file = &diff.files[0];
        let gap = |old, new, count| Gap { old, new, count };
        let expected = [(0, gap(1, 1, Some(4))), (4, gap(7, 8, Some(13))), (10, gap(25, 25, None))];
        assert_eq!(gaps(file, &file.chunks[0]), expected);
        let added = parse(b"@@ -0,0 +1 @@\n+a\n");
        assert!(gaps(&added.files[0], &added.files[0].chunks[0]).is_empty());
    }

    #[test]
    fn split_neither_loses_nor_repeats_a_line() {
        for count in (0..100).map(Some).chain([None, Some(u64::MAX)]) {
            for gap in [1, 9].map(|new| Gap { old: 1, new, count }) {
                for number in 0..120 {
                    let parts = gap.split().into_iter().filter(|part| part.contains(number));
                    assert_eq!(parts.count(), usize::from(gap.contains(number)), "{gap:?}");
                }
            }
        }
    }
}
