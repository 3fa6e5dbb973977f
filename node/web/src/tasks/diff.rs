//! The changes of a task, file by file, with line numbers.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::TryStreamExt as _;
use maud::{Markup, html};
use nexus_contract::ApiError;
use nexus_contract::board::{Code, Evidence};
use nexus_contract::tasks::Task;
use nexus_node_tools::work::tasks::diffs;

use crate::address::{link, query_link};
use crate::visit::Visit;

/// The size up to which a page shows a diff, in KiB.
const SHOWN_KIB_MAX: usize = 256;
/// The time for which a page waits for a diff, which may come from another machine.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of previews that are kept.
const CACHED_MAX: usize = 8;

/// The beginning of the diff between two commits.
#[derive(Debug)]
struct Preview {
    base: Option<String>,
    commit: Option<String>,
    text: String,
    is_cut: bool,
}

/// The latest previews. An open page is rendered after every write, and must not run git each time.
#[derive(Debug, Default)]
pub(crate) struct PreviewCache(Mutex<VecDeque<Arc<Preview>>>);

impl PreviewCache {
    fn get(&self, code: &Code) -> Option<Arc<Preview>> {
        let cached = nexus_rt::lock(&self.0);
        cached.iter().find(|it| it.base == code.base && it.commit == code.commit).cloned()
    }

    fn insert(&self, preview: Arc<Preview>) {
        let mut cached = nexus_rt::lock(&self.0);
        cached.push_front(preview);
        cached.truncate(CACHED_MAX);
    }
}

/// Renders the submitted changes: from the evidence, or from git if the evidence lacks some.
pub(super) async fn render(visit: &Visit<'_>, task: &Task, evidence: &Evidence) -> Markup {
    let code = task.board.as_ref().and_then(|work| work.code.as_ref());
    let Some(code) = code.filter(|code| evidence.diff_incomplete && code.has_changes()) else {
        return files(&task.id, &evidence.diff);
    };
    let whole = html! { a href=(link(&["tasks", &task.id, "diff"])) { "Open the whole diff" } };
    match preview(visit, &task.id, code).await {
        Ok(preview) => html! {
            @if preview.is_cut {
                p.card.fair { "Only the first " (SHOWN_KIB_MAX) " KiB are shown. " (whole) }
            }
            (files(&task.id, &preview.text))
            @if preview.is_cut { p { "The diff continues. " (whole) } }
        },
        Err(error) => html! {
            p.card.bad { "Cannot load the diff: " (error.describe(|_field| None)) ". " (whole) }
        },
    }
}

async fn preview(visit: &Visit<'_>, id: &str, code: &Code) -> Result<Arc<Preview>, ApiError> {
    if let Some(cached) = visit.web.diff_previews.get(code) {
        return Ok(cached);
    }
    let loaded = tokio::time::timeout(LOAD_TIMEOUT, Box::pin(load(visit, id))).await;
    let too_slow = |_elapsed| ApiError::busy(format!("it takes over {} s", LOAD_TIMEOUT.as_secs()));
    let preview = Arc::new(loaded.map_err(too_slow)??);
    visit.web.diff_previews.insert(Arc::clone(&preview));
    Ok(preview)
}

async fn load(visit: &Visit<'_>, id: &str) -> Result<Preview, ApiError> {
    let mut diff = diffs::open(&visit.node().context, &visit.node().agents, id).await?;
    let (mut bytes, bytes_max) = (Vec::new(), SHOWN_KIB_MAX * 1024);
    while bytes.len() <= bytes_max {
        let Some(part) = diff.parts.try_next().await.map_err(ApiError::busy)? else { break };
        bytes.extend_from_slice(&part);
    }
    let is_cut = bytes.len() > bytes_max;
    bytes.truncate(bytes_max);
    let text = String::from_utf8_lossy(&bytes).into_owned();
    Ok(Preview { base: diff.base, commit: diff.commit, text, is_cut })
}

fn files(task: &str, diff: &str) -> Markup {
    html! {
        @for file in parse(diff) {
            details.diff open {
                summary {
                    code { bdi { (file.name.unwrap_or("Diff")) } } " "
                    ins { "+" (file.count(Kind::Added)) } " "
                    del { "−" (file.count(Kind::Removed)) }
                }
                pre.code-block dir="ltr" tabindex="0" {
                    @for Line { kind, number, text } in &file.lines {
                        @let number = number.map(|number| number.to_string()).unwrap_or_default();
                        @match kind {
                            Kind::Added => { ins data-line=(number) { (text) } }
                            Kind::Removed => { del data-line=(number) { (text) } }
                            Kind::Other => { span data-line=(number) { (text) } }
                        }
                    }
                }
                @if let Some(name) = file.name {
                    @let page = query_link(&["tasks", task], &[("file", name)]);
                    a.quiet href={ (page) "#commenting" } { "Comment on this file" }
                }
            }
        }
    }
}

/// The changes to one file. A diff that an agent wrote may lack git's headers, and so a name.
#[derive(Debug, Default)]
struct File<'a> {
    name: Option<&'a str>,
    lines: Vec<Line<'a>>,
}

impl File<'_> {
    fn count(&self, kind: Kind) -> usize {
        self.lines.iter().filter(|line| line.kind == kind).count()
    }
}

#[derive(Debug)]
struct Line<'a> {
    kind: Kind,
    /// The line's number in the new file.
    number: Option<u64>,
    text: &'a str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Added,
    Removed,
    Other,
}

/// The part of a file's diff that the parser is in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Header,
    Hunks,
    BinaryData,
}

/// Splits a diff into files. It leaves out only redundant header lines and binary data.
fn parse(diff: &str) -> Vec<File<'_>> {
    let (mut files, mut file) = (Vec::new(), File::default());
    let (mut part, mut next_number) = (Part::Hunks, None);
    for text in diff.split_inclusive('\n') {
        if let Some(paths) = text.trim_end().strip_prefix("diff --git ") {
            let name = Some(new_path(paths));
            files.push(std::mem::replace(&mut file, File { name, lines: Vec::new() }));
            (part, next_number) = (Part::Header, None);
            continue;
        }
        let is_redundant = ["index ", "--- ", "+++ "].iter().any(|start| text.starts_with(start));
        if part == Part::BinaryData || (part == Part::Header && is_redundant) {
            continue;
        }
        let mut line = Line { kind: Kind::Other, number: None, text };
        if text.starts_with("@@") {
            (part, next_number) = (Part::Hunks, first_number(text));
        } else if part == Part::Header && text.starts_with("GIT binary patch") {
            part = Part::BinaryData;
        } else if text.starts_with('-') {
            line.kind = Kind::Removed;
        } else if text.starts_with(['+', ' ']) {
            line.kind = if text.starts_with('+') { Kind::Added } else { Kind::Other };
            line.number = next_number;
            next_number = next_number.map(|number: u64| number.saturating_add(1));
        }
        file.lines.push(line);
    }
    files.push(file);
    files.retain(|file| file.name.is_some() || !file.lines.is_empty());
    files
}

/// Returns the second path of `a/OLD b/NEW`, or all of the text if git has quoted that path.
fn new_path(paths: &str) -> &str {
    // Unless the file was renamed, both halves are equal. That also holds for names with " b/".
    let halves = paths.split_at_checked(paths.len() / 2);
    let same = halves.and_then(|(old, new)| {
        new.strip_prefix(" b/").filter(|new| old.strip_prefix("a/") == Some(*new))
    });
    same.or_else(|| paths.rsplit_once(" b/").map(|(_, new)| new)).unwrap_or(paths)
}

/// Returns the number of a hunk's first line in the new file: 7 for `@@ -5,2 +7,3 @@`.
fn first_number(header: &str) -> Option<u64> {
    header.split_once(" +")?.1.split([',', ' ']).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DIFF: &str = "\
diff --git a/a b/cart.py b/a b/cart.py
index 1111111..2222222 100644
--- a/a b/cart.py
+++ b/a b/cart.py
@@ -5,2 +7,3 @@ def total():
 kept
--- a removed comment
+<b>new</b>
+++ an added line
diff --git a/old.png b/logo.png
rename from old.png
GIT binary patch
literal 5
McmZQzU|?VY0000
";

    #[test]
    fn diff_is_split_into_files_with_line_numbers() {
        let files = parse(DIFF);
        let [cart, logo] = files.as_slice() else { panic!("{files:?}") };
        assert_eq!((cart.name, logo.name), (Some("a b/cart.py"), Some("logo.png")));
        assert_eq!((cart.count(Kind::Added), cart.count(Kind::Removed)), (2, 1));
        let numbers: Vec<_> = cart.lines.iter().map(|line| line.number).collect();
        assert_eq!(numbers, [None, Some(7), None, Some(8), Some(9)]);
        let shown: Vec<_> = logo.lines.iter().map(|line| line.text).collect();
        assert_eq!(shown, ["rename from old.png\n", "GIT binary patch\n"]);
    }

    #[test]
    fn diff_without_headers_is_shown_whole() {
        let files = parse("--- a\n+oil\nnot a diff");
        assert_eq!((files.len(), files[0].name, files[0].lines.len()), (1, None, 3));
        assert!(parse("").is_empty());
    }

    #[test]
    fn diff_is_escaped() {
        assert!(!files("7", DIFF).into_string().contains("<b>"));
    }
}
