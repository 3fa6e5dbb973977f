//! The footers of commit messages: git's trailers, and the footers of Conventional Commits.

/// The starts of a footer whose value may have several paragraphs, without indentation.
const BREAKING: [&str; 2] = ["BREAKING CHANGE:", "BREAKING-CHANGE:"];
/// The start of the line that `git cherry-pick -x` adds to the trailers.
const CHERRY_PICK: &str = "(cherry picked from commit ";

/// The footers of several messages, in their order and without duplicates.
#[derive(Debug, Default)]
pub(super) struct Footers(Vec<String>);

impl Footers {
    /// Collects the footers of a message, and returns the rest of it.
    pub(super) fn take_from(&mut self, message: &str) -> String {
        let lines: Vec<_> = message.trim().lines().map(str::trim_end).collect();
        let closing = closing_footers(&lines);
        let mut text = Vec::new();
        let mut found = Vec::<String>::new();
        let mut is_in_footer = false;
        for (at, line) in lines.into_iter().enumerate() {
            // A subject such as "fix: tax" looks like a trailer.
            let begins = at > 0 && (is_breaking(line) || is_credit(line) || closing.contains(&at));
            let open = if is_in_footer && !begins { found.last_mut() } else { None };
            if let Some(footer) = open.filter(|it| is_breaking(it) || is_indented(line)) {
                footer.extend(["\n", line]);
                continue;
            }
            is_in_footer = begins;
            if begins {
                found.push(line.to_owned());
            } else if !line.is_empty() || text.last() != Some(&"") {
                text.push(line);
            }
        }
        for footer in found {
            if !self.0.iter().any(|known| is_same(known, &footer)) {
                self.0.push(footer.trim_end().to_owned());
            }
        }
        text.join("\n").trim_end().to_owned()
    }

    /// Returns the paragraphs that end a message. git reads trailers only in the last paragraph,
    /// and ignores all of them if it has another kind of footer.
    pub(super) fn paragraphs(&self) -> Vec<String> {
        let all = self.0.iter().map(String::as_str);
        let (trailers, others): (Vec<_>, Vec<_>) = all.partition(|it| is_trailer(it));
        let (breaking, references): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|it| is_breaking(it));
        let mut paragraphs = vec![breaking.join("\n\n"), references.join("\n")];
        paragraphs.push(trailers.join("\n"));
        paragraphs.retain(|it| !it.is_empty());
        paragraphs
    }
}

/// Returns the indexes of the lines that begin a footer, and that only footers follow.
fn closing_footers(lines: &[&str]) -> Vec<usize> {
    let breaking = lines.iter().position(|line| is_breaking(line));
    let mut found = Vec::new();
    let mut unsure = Vec::new();
    let mut is_closing = true;
    for (at, (before, line)) in lines.iter().zip(lines.iter().skip(1)).enumerate().rev() {
        // Any text after this line was its value.
        is_closing |= is_breaking(line);
        if is_closing && is_footer(line) {
            unsure.push(at + 1);
            // "Note: …" may be the last line of an ordinary paragraph, but "Change-Id: …" is not.
            let has_hyphen = key(line).is_some_and(|(key, _)| key.contains('-'));
            if before.is_empty() || has_hyphen || breaking.is_some_and(|first| first <= at) {
                found.append(&mut unsure);
            }
        } else if !line.is_empty() && (!is_indented(line) || before.is_empty()) {
            is_closing = false;
            unsure.clear();
        }
    }
    found
}

/// Splits a line into its first word and the rest, if that word could be the key of a footer.
fn key(line: &str) -> Option<(&str, &str)> {
    let end = line.find(|it: char| !it.is_ascii_alphanumeric() && it != '-')?;
    line.starts_with(|it: char| it.is_ascii_alphabetic()).then(|| line.split_at(end))
}

/// Returns whether a line is like `Refs: 12`. After a key with a hyphen, the value may start on the
/// next line.
fn has_value(line: &str) -> bool {
    key(line)
        .is_some_and(|(key, rest)| rest.starts_with(": ") || (rest == ":" && key.contains('-')))
}

fn is_footer(line: &str) -> bool {
    // The task of an issue has a wide sign, which closes nothing.
    let is_reference = |rest: &str| rest.starts_with(" #") || rest.starts_with(" ＃");
    has_value(line)
        || is_breaking(line)
        || line.starts_with(CHERRY_PICK)
        || key(line).is_some_and(|(_, rest)| is_reference(rest))
}

fn is_breaking(line: &str) -> bool {
    BREAKING.iter().any(|start| line.starts_with(start))
}

/// Returns whether a line is like `Co-authored-by: …`, which is a trailer wherever it is.
fn is_credit(line: &str) -> bool {
    has_value(line) && key(line).is_some_and(|(key, _)| key.to_ascii_lowercase().ends_with("-by"))
}

/// Returns whether git accepts a whole footer among its trailers.
fn is_trailer(footer: &str) -> bool {
    let mut lines = footer.lines();
    let first = lines.next().unwrap_or_default();
    (has_value(first) || first.starts_with(CHERRY_PICK)) && lines.all(is_indented)
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Compares footers without regard to case and line breaks.
fn is_same(one: &str, other: &str) -> bool {
    let one = one.split_whitespace();
    let other = other.split_whitespace();
    one.map(str::to_lowercase).eq(other.map(str::to_lowercase))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(message: &str) -> (String, Vec<String>) {
        let mut footers = Footers::default();
        (footers.take_from(message), footers.paragraphs())
    }

    #[test]
    fn subjects_and_prose_are_not_footers() {
        for message in [
            "fix: tax",
            "fix: tax\n\nNote: this rounds down,\nas the law says.",
            "fix: tax\n\nIt rounds down.\nReason: the law",
            "fix: tax\n\nhttps://example.com/law",
            "fix: tax\n\nChanges:\n  - round down",
            "fix: tax\n\nExample: run this\n\n    make tax",
        ] {
            assert_eq!(split(message), (message.to_owned(), Vec::new()));
        }
    }

    #[test]
    fn footers_are_found_in_any_layout() {
        for (end, expected) in [
            ("\n\nRefs: 1\n\nRefs: 2", &["Refs: 1\nRefs: 2"][..]),
            ("\nChange-Id: I1", &["Change-Id: I1"]),
            ("\r\n\r\nRefs: 1,\r\n  2\r\nrefs: 1, 2\r\n", &["Refs: 1,\n  2"]),
            ("\n\nSee-also:\n\tthe law\nFixes #1", &["Fixes #1", "See-also:\n\tthe law"]),
            ("\n\nBREAKING-CHANGE: a\nRefs: 1", &["BREAKING-CHANGE: a\nRefs: 1"]),
            ("\n\nBREAKING CHANGE: a\nb\n\nc\nRefs: 1", &["BREAKING CHANGE: a\nb\n\nc", "Refs: 1"]),
            (
                "\n\nRefs: 1\n(cherry picked from commit 1a)",
                &["Refs: 1\n(cherry picked from commit 1a)"],
            ),
        ] {
            let (text, paragraphs) = split(&format!("fix: tax{end}"));
            assert_eq!(text, "fix: tax", "{end}");
            assert_eq!(paragraphs, expected, "{end}");
        }
    }

    #[test]
    fn co_author_is_found_before_other_text() {
        let (text, paragraphs) = split("fix: tax\n\nCo-Authored-By: Ann\n\nMade with a tool");
        assert_eq!(text, "fix: tax\n\nMade with a tool");
        assert_eq!(paragraphs, ["Co-Authored-By: Ann"]);
    }
}
