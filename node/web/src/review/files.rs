//! The files of a review: the first ones in full, and placeholders that load the others.

use maud::{Markup, html};
use nexus_contract::board::Step;

use super::comments::{self, Anchor};
use super::diff::{Chunk, File, Status};
use super::headers::{self, Entry};
use super::lines::{self, Options};
use super::page::{Page, Selection};
use super::{context, forms};
use crate::strings::tasks::review as strings;
use crate::ui::{self, Load, Tone, lucide};

/// The number of files on a page.
const PAGE_FILES: usize = 1_000;
/// The number of lines that come with the page.
const INLINE_LINES_MAX: usize = 500;
/// The number of lines from which a placeholder is tall, so that fewer of them load at once.
const TALL_LINES: usize = 20;
/// The maximum number of names in the note about reverted files.
const REVERTED_NAMES_MAX: usize = 20;

/// Renders the tree and the files.
pub(super) fn all(page: &Page, selection: &Selection) -> Markup {
    let files = selection.files();
    let pages = files.len().div_ceil(PAGE_FILES).max(1);
    let number = index_in(page, "page").unwrap_or(1).clamp(1, pages);
    let entries: Vec<_> = (files.iter().skip((number - 1) * PAGE_FILES).take(PAGE_FILES))
        .map(|&(index, file)| {
            let comments = page.comments_on(file).len() + selection.earlier_on(index).count();
            Entry { index, file, comments }
        })
        .collect();
    let added = files.iter().map(|(_, file)| file.added).sum();
    let removed = files.iter().map(|(_, file)| file.removed).sum();
    let mut lines_left = INLINE_LINES_MAX;
    html! {
        (notices(page, selection, &entries))
        @if entries.is_empty() {
            (empty(page))
        } @else {
            div.review-layout.review-split[page.is_split] #review-layout {
                nav.review-tree #review-tree aria-label=(strings::files()) {
                    h2 { (strings::files_changed(files.len())) (headers::counts(added, removed)) }
                    div.review-tree-files { (headers::tree(&entries)) }
                    @if pages > 1 { (page_links(page, number, pages)) }
                }
                div.diff.review-files #review-files {
                    @for entry in &entries { (section(page, selection, entry, &mut lines_left)) }
                    @if pages > 1 { (page_links(page, number, pages)) }
                }
            }
        }
    }
}

/// Renders the chunk that the URL names, and returns it with the name of its file.
pub(super) fn one_chunk(page: &Page, selection: &Selection) -> Option<(String, Markup)> {
    let index = index_in(page, "file")?;
    let number = index_in(page, "chunk").unwrap_or(0);
    let file = selection.diff.files.get(index)?;
    let editing =
        if page.is_open { page.address.get("comment").and_then(Anchor::parse) } else { None };
    let lines = file.chunks.get(number).map(|chunk| {
        let mut options = options(page, selection, (index, file), number);
        options.notes.extend(editing.map(|anchor| (anchor, forms::comment(page, file, anchor))));
        lines::render(file, file.lines_of(chunk), &options)
    });
    let body = html! {
        @if editing == Some(Anchor::File) {
            div.diff-note { (forms::comment(page, file, Anchor::File)) }
        }
        (lines.unwrap_or_else(|| headers::notes(file)))
    };
    Some((headers::name(file).to_owned(), body))
}

fn index_in(page: &Page, name: &str) -> Option<usize> {
    page.address.get(name)?.parse().ok()
}

fn notices(page: &Page, selection: &Selection, entries: &[Entry<'_>]) -> Markup {
    let mut reverted = selection.reverted();
    let reverted_count = reverted.len();
    if reverted_count > REVERTED_NAMES_MAX {
        reverted.truncate(REVERTED_NAMES_MAX);
        reverted.push("…");
    }
    let is_placed = |name: &String| entries.iter().any(|entry| entry.file.name == *name);
    let elsewhere = page.review.shown.comments.iter();
    let elsewhere = elsewhere.filter(|it| it.file.as_ref().is_some_and(|name| !is_placed(name)));
    let earlier = selection.earlier_comments.iter();
    let earlier = earlier.filter(|it| entries.iter().all(|entry| Some(entry.index) != it.file));
    html! {
        div.review-notices #review-notices {
            @if selection.earlier.is_some() {
                (ui::callout(Tone::Neutral, &html! {
                    p { (strings::compared_by_file()) }
                    @if reverted_count > 0 {
                        @let names = ui::isolated(&reverted.join(", "));
                        p { (strings::reverted(reverted_count, names)) }
                    }
                }))
            }
            @if selection.diff.files_left_out > 0 {
                @let text = strings::files_left_out(selection.diff.files_left_out);
                (ui::callout(Tone::Attention, &html! { (text) " " (download(page)) }))
            }
            @for comment in earlier { (comment.with_place()) }
            @for comment in elsewhere { (with_place(page, comment)) }
        }
    }
}

fn with_place(page: &Page, comment: &Step) -> Markup {
    comments::with_place(comment, &forms::comment_actions(page, comment))
}

/// Renders the link to the raw diff, which exists only for the latest result.
pub(super) fn download(page: &Page) -> Markup {
    html! {
        @if page.review.shown.number == page.review.latest {
            a href={ "/tasks/" (page.review.task.id) "/diff" } { (strings::raw_diff()) }
        }
    }
}

fn empty(page: &Page) -> Markup {
    let shown = &page.review.shown;
    let (title, explanation) = if page.is_since {
        (strings::nothing_new(), strings::nothing_new_explanation())
    } else if shown.number == 0 {
        (strings::nothing_submitted(), strings::nothing_submitted_explanation())
    } else if shown.number == page.review.latest {
        (strings::no_diff(), strings::no_diff_explanation())
    } else {
        (strings::no_diff(), strings::diff_gone_explanation())
    };
    let next = html! {
        @if page.is_since {
            a.button href=(page.url(&[("since", "")])) { (strings::all_changes()) }
        }
        @else if !page.is_embedded {
            a.button href={ "/tasks/" (page.review.task.id) } { (strings::open_task()) }
        }
    };
    ui::empty(lucide::LuFileDiff, title, explanation, &next)
}

fn page_links(page: &Page, current: usize, pages: usize) -> Markup {
    let to = |number: usize| page.url(&[("page", &number.to_string())]);
    html! {
        div.actions.review-pages {
            span.muted { (strings::page_of(current, pages)) }
            @if current > 1 { a.button.small href=(to(current - 1)) { (strings::previous()) } }
            @if current < pages { a.button.small href=(to(current + 1)) { (strings::next()) } }
        }
    }
}

fn section(
    page: &Page,
    selection: &Selection,
    entry: &Entry<'_>,
    lines_left: &mut usize,
) -> Markup {
    let Entry { index, file, comments } = *entry;
    let is_folded = file.is_generated || file.is_large() || file.status == Status::Deleted;
    let is_unfolded = comments > 0 || !is_folded;
    let has_place = |anchor: Anchor| {
        (has_base_numbers(page, selection) || !matches!(anchor, Anchor::Removed(_)))
            && file.lines.iter().any(|line| Anchor::of(line) == Some(anchor))
    };
    let mut on_file = page.comments_on(file);
    on_file.retain(|comment| !has_place(Anchor::of_comment(comment).0));
    let earlier = selection.earlier_on(index).filter(|comment| comment.anchor == Anchor::File);
    let is_cut = file.lines_left_out > 0 || file.lines.iter().any(|it| it.bytes_left_out > 0);
    let mut chunks = Vec::new();
    for (number, chunk) in file.chunks.iter().enumerate() {
        // Comments must not decide this, or adding one would replace other files by placeholders.
        let is_inline = !is_folded && chunk.lines.len() <= *lines_left;
        if !is_folded {
            *lines_left = lines_left.saturating_sub(chunk.lines.len());
        }
        chunks.push(if is_inline {
            let options = options(page, selection, (index, file), number);
            lines::render(file, file.lines_of(chunk), &options)
        } else {
            placeholder(page, selection, entry, number, chunk)
        });
    }
    html! {
        div.review-file id={ "file-" (index) } data-row data-file=(file.name) {
            details.diff-file open[is_unfolded] {
                summary { (headers::heading(file)) }
                (headers::notes(file))
                @if is_cut { p.diff-message { (download(page)) } }
                div.review-file-notes id={ "file-" (index) "-notes" } {
                    @for comment in earlier { div.diff-note { (comment.with_place()) } }
                    @for comment in on_file { div.diff-note { (with_place(page, comment)) } }
                }
                @for (number, chunk) in chunks.into_iter().enumerate() {
                    div id={ "file-" (index) "-" (number) } { (chunk) }
                }
            }
            (controls(page, index, file))
        }
    }
}

/// Renders the controls in a file's heading. `viewed.js` keeps the state of the checkbox.
fn controls(page: &Page, index: usize, file: &File) -> Markup {
    html! {
        div.review-file-controls {
            @if let Some(url) = comment_url(page, (index, file), 0) {
                a.button.quiet.small.review-file-comment href={ (url) "file#new-comment" }
                    data-comment="file" data-key="c" aria-label=(strings::comment_on_file()) {
                    (strings::comment())
                }
            }
            label.review-viewed {
                input type="checkbox" autocomplete="off"
                    data-viewed={ (page.review.task.id) "-" (file.fingerprint) };
                (strings::viewed())
            }
        }
    }
}

fn placeholder(
    page: &Page,
    selection: &Selection,
    entry: &Entry<'_>,
    number: usize,
    chunk: &Chunk,
) -> Markup {
    let lines = entry.file.lines_of(chunk);
    let mut comments = page.comments_on(entry.file);
    comments.retain(|comment| {
        let anchor = Anchor::of_comment(comment).0;
        lines.iter().any(|line| Anchor::of(line) == Some(anchor))
    });
    let earlier = selection.earlier_on(entry.index).filter(|it| it.anchor != Anchor::File);
    // A part is loaded again when its URL changes.
    let mut version = format!("{}.{}", u8::from(page.is_open), comments.len() + earlier.count());
    if !comments.is_empty() {
        // An edit leaves the number of comments as it is.
        version += &format!(".{}", page.review.task.updated_at);
    }
    let file = entry.index.to_string();
    let part = number.to_string();
    let url = page.review_url(&[("file", &file), ("chunk", &part), ("version", &version)]);
    let label = strings::show_lines(lines.len());
    html! {
        div.diff-tall[lines.len() >= TALL_LINES] {
            (ui::part(&format!("part-{file}-{part}"), &url, &label, Load::Visible))
        }
    }
}

/// Returns whether the numbers of removed lines are those of the task's base, as in comments.
pub(super) fn has_base_numbers(page: &Page, selection: &Selection) -> bool {
    !page.is_since || selection.earlier.is_some()
}

fn options(page: &Page, selection: &Selection, file: (usize, &File), chunk: usize) -> Options {
    let notes = page.comments_on(file.1).into_iter();
    let notes = notes.map(|it| {
        (Anchor::of_comment(it).0, comments::in_place(it, &forms::comment_actions(page, it)))
    });
    let earlier = selection.earlier_on(file.0).map(|it| (it.anchor, it.in_place()));
    Options {
        is_split: page.is_split,
        is_plain: false,
        comment_url: comment_url(page, file, chunk),
        has_base_numbers: has_base_numbers(page, selection),
        notes: earlier.chain(notes).collect(),
        gaps: context::links(page, file, chunk),
    }
}

pub(super) fn comment_url(
    page: &Page,
    (index, file): (usize, &File),
    chunk: usize,
) -> Option<String> {
    (page.is_open && !file.name.is_empty()).then(|| {
        let url = page.review_url(&[("file", &index.to_string()), ("chunk", &chunk.to_string())]);
        format!("{url}&comment=")
    })
}
