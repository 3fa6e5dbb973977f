//! The changes of a result in a terminal: its diff in git's colours, and the list of its files.

use anstyle::{AnsiColor, Style};
use nexus_node_format::generated;

use crate::out::Out;

/// The start of the first line of each file. No line of a file's content can begin like that.
const FILE_HEADER: &str = "diff --git ";
/// The number of lines from which the diff of a generated file is folded.
const FOLDED_LINES_MIN: usize = 40;
/// The most files that are listed beside the question.
const LISTED_FILES_MAX: usize = 20;

/// A diff, file by file.
#[derive(Debug, Default)]
pub(super) struct Changes<'a> {
    files: Vec<File<'a>>,
}

#[derive(Debug, Default)]
struct File<'a> {
    /// Empty for a diff that git has not written.
    name: &'a str,
    lines: Vec<(Style, &'a str)>,
    added: usize,
    removed: usize,
    /// The number of the next line in the new version, once the first hunk has begun.
    next_line: Option<u64>,
    has_generator_mark: bool,
}

impl<'a> Changes<'a> {
    /// Splits a diff. Every line is kept, whatever it is.
    pub(super) fn parse(diff: &'a str) -> Self {
        let mut files: Vec<File<'a>> = Vec::new();
        for line in diff.lines() {
            if files.is_empty() || line.starts_with(FILE_HEADER) {
                files.push(File { name: name_in(line), ..File::default() });
            }
            if let Some(file) = files.last_mut() {
                file.push(line);
            }
        }
        Self { files }
    }

    /// Shows the diff, in the user's pager if it is longer than the screen.
    pub(super) fn show_diff(&self, task: &str, out: &mut Out) {
        if self.files.is_empty() {
            return;
        }
        let folded = format!("(generated, and folded: `nexus task show {task} --diff` has it)");

        let mut lines = vec![(Style::new(), ""), (Style::new(), "Diff:")];
        for file in &self.files {
            if file.is_folded() {
                lines.extend(file.lines.first());
                lines.push((Style::new().dimmed(), &folded));
            } else {
                lines.extend(&file.lines);
            }
        }
        out.paged(&lines);
    }

    /// Returns a line for each file, with the size of its change.
    pub(super) fn file_list(&self) -> String {
        let named: Vec<_> = self.files.iter().filter(|file| !file.name.is_empty()).collect();
        let listed = || named.iter().take(LISTED_FILES_MAX);
        let size = |file: &File<'_>| format!("+{} -{}", file.added, file.removed);
        let width = listed().map(|file| size(file).len()).max().unwrap_or_default();

        let mut lines = Vec::new();
        for file in listed() {
            let note = if file.is_folded() { " (generated, not shown)" } else { "" };
            lines.push(format!("{:width$}  {}{note}", size(file), file.name));
        }

        let rest = named.get(LISTED_FILES_MAX..).unwrap_or_default();
        if !rest.is_empty() {
            let folded = rest.iter().filter(|file| file.is_folded()).count();
            let note =
                if folded > 0 { format!(", {folded} of them not shown") } else { String::new() };
            lines.push(format!("and {} more{note}", rest.len()));
        }
        lines.join("\n")
    }
}

impl<'a> File<'a> {
    fn push(&mut self, line: &'a str) {
        if line.starts_with("@@") {
            self.next_line = Some(first_new_line(line));
            self.lines.push((AnsiColor::Cyan.on_default(), line));
            return;
        }
        let Some(number) = self.next_line else {
            self.lines.push((Style::new().bold(), line));
            return;
        };

        if line.starts_with('-') {
            self.removed += 1;
            self.lines.push((AnsiColor::Red.on_default(), line));
            return;
        }

        self.has_generator_mark |= generated::is_mark(number, line);
        self.next_line = Some(number.saturating_add(1));
        if line.starts_with('+') {
            self.added += 1;
            self.lines.push((AnsiColor::Green.on_default(), line));
        } else {
            self.lines.push((Style::new(), line));
        }
    }

    fn is_folded(&self) -> bool {
        let is_generated = self.has_generator_mark || generated::is_name(self.name);
        is_generated && !self.name.is_empty() && self.lines.len() >= FOLDED_LINES_MIN
    }
}

/// Returns the new name in the first line of a file, as git has quoted it.
fn name_in(header: &str) -> &str {
    let Some(names) = header.strip_prefix(FILE_HEADER) else { return "" };
    if let Some((_, quoted)) = names.rsplit_once(" \"b/") {
        return quoted.trim_end_matches('"');
    }

    // A name may contain the separator itself, so two equal names are split in the middle.
    let halves = names.split_at_checked(names.len() / 2);
    if let Some((old, new)) = halves
        && let Some(name) = new.strip_prefix(" b/")
        && old.strip_prefix("a/") == Some(name)
    {
        return name;
    }
    names.split_once(" b/").map_or(names, |(_, name)| name)
}

/// Returns the number with which a hunk begins in the new version, as in `@@ -3,7 +4,8 @@`.
fn first_new_line(hunk: &str) -> u64 {
    let range = hunk.split_once(" +").and_then(|(_, rest)| rest.split([',', ' ']).next());
    range.and_then(|start| start.parse().ok()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom as _;
    use rand::{SeedableRng as _, rngs::SmallRng};

    use super::*;

    fn file(name: &str, start: u64, lines: &str) -> String {
        format!(
            "diff --git a/{name} b/{name}\n--- a/{name}\n+++ b/{name}\n@@ -1 +{start} @@\n{lines}"
        )
    }

    #[test]
    fn only_long_generated_files_are_folded() {
        let many = "+x\n".repeat(3_000);
        let diff = [
            file("src/vat.rs", 7, " a\n--- b\n+++ c\n+d\n"),
            file("Cargo.lock", 1, &many),
            file("small.lock", 1, "+x\n"),
            file("api.go", 1, &format!("+// DO NOT EDIT\n{many}")),
            file("late.go", 90, &format!("+// DO NOT EDIT\n{many}")),
        ];

        insta::assert_snapshot!(Changes::parse(&diff.concat()).file_list(), @r"
        +2 -1     src/vat.rs
        +3000 -0  Cargo.lock (generated, not shown)
        +1 -0     small.lock
        +3001 -0  api.go (generated, not shown)
        +3001 -0  late.go
        ");
    }

    #[test]
    fn long_list_counts_the_rest_and_its_folded_files() {
        let mut diff: String = (0..21).map(|it| file(&it.to_string(), 1, "+x\n")).collect();
        diff.push_str(&file("yarn.lock", 1, &"+x\n".repeat(50)));
        assert!(Changes::parse(&diff).file_list().ends_with("\nand 2 more, 1 of them not shown"));
    }

    #[test]
    fn name_is_the_new_one() {
        for (header, name) in [
            ("diff --git a/old.rs b/new name.rs", "new name.rs"),
            ("diff --git a/x b/y.lock b/x b/y.lock", "x b/y.lock"),
            ("diff --git \"a/t\\tab\" \"b/t\\tab\"", "t\\tab"),
            ("diff --git a/日本 b/語", "語"),
            ("--- a/plain", ""),
        ] {
            assert_eq!(name_in(header), name, "{header}");
        }
    }

    #[test]
    fn every_line_of_any_text_is_kept_in_order() {
        let parts = [FILE_HEADER, "a/é", " b/", "\"", "@@", " +", "9", "-", "+", "\n", "\r\n"];
        for seed in 0..500 {
            let mut random = SmallRng::seed_from_u64(seed);
            let text: String = (0..60).map(|_| *parts.choose(&mut random).unwrap()).collect();

            let changes = Changes::parse(&text);
            let kept = changes.files.iter().flat_map(|file| &file.lines).map(|(_, line)| *line);
            assert!(kept.eq(text.lines()), "seed {seed}");
        }
    }
}
