//! Read-only diffs for other pages, such as an edit in a transcript or in an approval.

use std::time::Duration;

use maud::{Markup, html};
use similar::TextDiff;

use super::diff::{Diff, File, Kind};
use super::lines::{self, Options};
use super::{headers, parse};
use crate::strings::tasks::review as strings;

/// The number of lines after which no further chunk is shown.
const LINES_MAX: usize = 5_000;
/// The size after which no further chunk is shown.
const BYTES_MAX: usize = 512 * 1024;
/// The maximum number of files that are shown.
const FILES_MAX: usize = 500;
/// The number of lines after which there is no syntax highlighting.
const HIGHLIGHTED_LINES_MAX: usize = 1_000;
/// The time after which two texts get a correct but longer diff.
const COMPARE_TIMEOUT: Duration = Duration::from_millis(50);

/// Renders any unified diff, with or without file headers. `id` prefixes the ids of its elements.
pub(crate) fn patch(id: &str, patch: &str) -> Markup {
    render(Some(id), &parse::parse(patch.as_bytes()))
}

/// Returns the numbers of lines that a unified diff adds and removes.
pub(crate) fn changed_lines(patch: &str) -> (usize, usize) {
    let files = parse::parse(patch.as_bytes()).files;
    (files.iter().map(|file| file.added).sum(), files.iter().map(|file| file.removed).sum())
}

/// Renders the difference between two texts of a file.
pub(crate) fn edit(path: &str, old: &str, new: &str) -> Markup {
    // An edit is usually a fragment, whose end is not the end of its file.
    let [old, new] = [old, new].map(|text| {
        if text.is_empty() || text.ends_with('\n') { text.to_owned() } else { format!("{text}\n") }
    });
    let old: Vec<_> = old.split_inclusive('\n').collect();
    let new: Vec<_> = new.split_inclusive('\n').collect();
    let mut config = TextDiff::configure();
    let compared = config.timeout(COMPARE_TIMEOUT).newline_terminated(true).diff_slices(&old, &new);
    let patch = compared.unified_diff().missing_newline_hint(false).to_string();
    let mut diff = parse::parse(patch.as_bytes());
    if diff.files.is_empty() {
        diff.files.push(File::default());
    }
    for file in &mut diff.files {
        file.name = nexus_rt::terminal::escaped(path).into_owned();
        // The position of a fragment in its file is unknown, so numbers would mislead.
        for line in &mut file.lines {
            line.old = None;
            line.new = None;
            if line.kind == Kind::Hunk {
                line.text.clear();
            }
        }
    }
    render(None, &diff)
}

/// The size of what has been rendered.
#[derive(Debug, Default)]
struct Shown {
    lines: usize,
    bytes: usize,
}

fn render(id: Option<&str>, diff: &Diff) -> Markup {
    let files_left_out = diff.files_left_out + diff.files.len().saturating_sub(FILES_MAX);
    let mut shown = Shown::default();
    html! {
        div.diff id=[id.map(|id| format!("{id}-diff"))] {
            @for (index, file) in diff.files.iter().enumerate().take(FILES_MAX) {
                @let id = id.map(|id| format!("{id}-diff-{index}"));
                @if file.name.is_empty() {
                    div.diff-file id=[id] { (contents(file, &mut shown)) }
                } @else {
                    details.diff-file id=[id] open {
                        summary { (headers::heading(file)) }
                        (contents(file, &mut shown))
                    }
                }
            }
            @if files_left_out > 0 {
                p.diff-message.diff-warning { (strings::files_left_out(files_left_out)) }
            }
        }
    }
}

fn contents(file: &File, shown: &mut Shown) -> Markup {
    let mut chunks = Vec::new();
    let mut left_out = 0;
    for chunk in &file.chunks {
        if shown.lines >= LINES_MAX || shown.bytes >= BYTES_MAX {
            left_out += chunk.lines.len();
            continue;
        }
        let is_plain = shown.lines >= HIGHLIGHTED_LINES_MAX;
        let options = Options { is_plain, ..Options::default() };
        chunks.push(lines::render(file, file.lines_of(chunk), &options));
        shown.lines += chunk.lines.len();
        shown.bytes += chunk.bytes;
    }
    html! {
        (headers::notes(file))
        @for chunk in chunks { (chunk) }
        @if left_out > 0 { p.diff-message.diff-warning { (strings::lines_left_out(left_out)) } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_lines_are_escaped() {
        let bad = "<script>\u{202e}";
        let diff =
            format!("diff --git a/{bad} b/{bad}\n@@ -1 +1 @@ {bad}\n-{bad}\n+{bad} x\n{bad}\n");
        for html in [patch("a", &diff), edit(bad, bad, "<script>")] {
            let html = html.into_string();
            assert!(!html.contains("<script") && !html.contains('\u{202e}'), "{html}");
        }
    }

    #[test]
    fn headers_of_a_diff_are_no_changed_lines() {
        let file = "diff --git a/x b/x\n--- a/x\n+++ b/x\n@@ -1 +1,2 @@\n--- old\n+new\n+++ new\n";
        assert_eq!(changed_lines(&file.repeat(2)), (4, 2));
    }

    #[test]
    fn edit_marks_the_changed_words() {
        let html = edit("notes", "one\nthe red cart", "one\nthe blue cart").into_string();
        assert!(html.contains("<mark>red</mark>") && html.contains("<mark>blue</mark>"), "{html}");
    }

    #[test]
    fn huge_patch_is_bounded_and_says_what_is_missing() {
        let long_line = patch("a", &format!("+{}", "x".repeat(1 << 20))).into_string();
        assert!(long_line.len() < 20_000 && long_line.contains("more bytes are not shown"));
        let many_lines = patch("a", &"+x\n".repeat(50_000)).into_string();
        assert!(many_lines.len() < 1 << 20 && many_lines.contains("44800 more lines"));
    }
}
