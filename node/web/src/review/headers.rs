//! The heading of a file in a diff, the notes about it, and the tree of all files.

use maud::{Markup, html};

use super::diff::{File, Status};
use crate::strings::tasks::review as strings;
use crate::ui::{self, Tone};

/// The depth below which the tree shows the rest of a path as the name of a file.
const TREE_DEPTH_MAX: usize = 10;

/// Renders a file's name, the kind of its change, and its counts.
pub(super) fn heading(file: &File) -> Markup {
    // A change of mode has a badge of its own.
    let only_mode = if file.old_mode.is_none() { file.new_mode.as_deref() } else { None };
    let labels = [
        status_label(file.status),
        file.is_binary.then(strings::binary),
        file.is_generated.then(strings::generated),
        file.is_large().then(strings::large),
        match only_mode {
            Some("100755") => Some(strings::executable()),
            Some("120000") => Some(strings::symbolic_link()),
            Some("160000") => Some(strings::submodule()),
            _ => None,
        },
    ];
    html! {
        span.diff-name dir="ltr" title=(name(file)) {
            @if let Some(old) = &file.old_name { bdi.muted { (breakable(old)) } " → " }
            bdi { (breakable(name(file))) }
        }
        @for label in labels.into_iter().flatten() { (ui::badge(Tone::Neutral, label)) }
        @if let (Some(old), Some(new)) = (&file.old_mode, &file.new_mode) {
            (ui::badge(Tone::Neutral, &strings::mode(old, new)))
        }
        (counts(file.added, file.removed))
    }
}

/// Renders a path that can wrap after each slash and underscore.
fn breakable(path: &str) -> Markup {
    let parts = path.split_inclusive(['/', '_']).enumerate();
    html! { @for (at, part) in parts { @if at > 0 { wbr; } (part) } }
}

/// Returns a file's path, or a word for a diff without file headers.
pub(super) fn name(file: &File) -> &str {
    if file.name.is_empty() { strings::changes() } else { &file.name }
}

fn status_label(status: Status) -> Option<&'static str> {
    match status {
        Status::Modified => None,
        Status::Added => Some(strings::added()),
        Status::Deleted => Some(strings::deleted()),
        Status::Renamed => Some(strings::renamed()),
        Status::Copied => Some(strings::copied()),
    }
}

/// Renders the numbers of added and removed lines.
pub(super) fn counts(added: usize, removed: usize) -> Markup {
    html! {
        span.diff-counts {
            @if added > 0 { span.diff-plus { "+" (added) } }
            @if removed > 0 { span.diff-minus { "−" (removed) } }
        }
    }
}

/// Renders the reasons why a file's lines are missing or differ from its bytes.
pub(super) fn notes(file: &File) -> Markup {
    html! {
        @if file.is_binary { p.diff-message { (strings::binary_note()) } }
        @else if file.lines.is_empty() && file.lines_left_out == 0 {
            p.diff-message { (strings::no_changed_lines()) }
        }
        @if file.has_escapes { p.diff-message.diff-warning { (strings::escapes_note()) } }
        @if file.lines_left_out > 0 {
            p.diff-message.diff-warning { (strings::lines_left_out(file.lines_left_out)) }
        }
    }
}

/// A file in the tree.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    /// Its position in the diff, which is part of its element's id.
    pub(super) index: usize,
    pub(super) file: &'a File,
    pub(super) comments: usize,
}

/// Renders the tree of files, with links to them.
pub(super) fn tree(entries: &[Entry<'_>]) -> Markup {
    let mut sorted = entries.to_vec();
    sorted.sort_by(|one, other| one.file.name.cmp(&other.file.name));
    folder(&sorted, 0, 0)
}

/// Renders the contents of a folder, whose path is the first `start` bytes of all names.
fn folder(entries: &[Entry<'_>], start: usize, depth: usize) -> Markup {
    let is_nested = depth < TREE_DEPTH_MAX;
    let groups = entries.chunk_by(|one, next| {
        is_nested && !shared_folder(rest(one, start), rest(next, start)).is_empty()
    });
    html! {
        ul {
            @for group in groups {
                @if let (Some(first), Some(last)) = (group.first(), group.last()) {
                    @let path = shared_folder(rest(first, start), rest(last, start));
                    @if is_nested && !path.is_empty() {
                        li {
                            details open {
                                summary { bdi.truncate { (path.trim_end_matches('/')) } }
                                (folder(group, start + path.len(), depth + 1))
                            }
                        }
                    } @else {
                        li { (leaf(first, rest(first, start))) }
                    }
                }
            }
        }
    }
}

fn rest<'a>(entry: &Entry<'a>, start: usize) -> &'a str {
    name(entry.file).get(start..).unwrap_or_default()
}

/// Returns the deepest folder that contains both paths, with its final slash.
fn shared_folder<'a>(one: &'a str, other: &str) -> &'a str {
    let pairs = one.split_inclusive('/').zip(other.split_inclusive('/'));
    let shared = pairs.take_while(|(one, other)| one == other && one.ends_with('/'));
    one.get(..shared.map(|(folder, _)| folder.len()).sum::<usize>()).unwrap_or_default()
}

fn leaf(entry: &Entry<'_>, label: &str) -> Markup {
    let file = entry.file;
    let status = status_label(file.status).or_else(|| file.is_binary.then(strings::binary));
    html! {
        a href={ "#file-" (entry.index) } title=(name(file)) {
            bdi.truncate.review-deleted[file.status == Status::Deleted] { (label) }
            @if entry.comments > 0 { span.count { (entry.comments) } }
            @if file.added > 0 || file.removed > 0 { (counts(file.added, file.removed)) }
            @else if let Some(status) = status { span.review-tree-status { (status) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tree_joins_folders_that_have_one_child() {
        let files = ["src/shop/cart.py", "README", "src/shop/till/tax.py", "src/shop/a"]
            .map(|name| File { name: name.to_owned(), ..File::default() });
        let entries: Vec<_> = files
            .iter()
            .enumerate()
            .map(|(index, file)| Entry { index, file, comments: 0 })
            .collect();
        let html = tree(&entries).into_string();
        let labels = html.split("</bdi>").filter_map(|part| Some(part.rsplit_once('>')?.1));
        let labels: Vec<_> = labels.filter(|label| !label.is_empty()).collect();
        assert_eq!(labels, ["README", "src/shop", "a", "cart.py", "till", "tax.py"]);
    }
}
