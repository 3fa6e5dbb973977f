//! Recognises Cursor's CLI under its second name, `agent`, which other programs use too.

use std::io::Read as _;
use std::path::Path;

/// The CLI's names for itself. The word "cursor" alone appears in many other help texts.
const NAMES: [&str; 3] = ["cursor agent", "cursor-agent", "cursor cli"];
/// Number of lines in which a program names itself. Later lines may mention other programs.
const HEAD_LINES: usize = 3;

/// Returns true for a link to `cursor-agent`, or a script that names it.
pub(super) fn matches_file(program: &Path) -> bool {
    const NAME: &str = "cursor-agent";
    const SCRIPT_BYTES: u64 = 16_384;
    if program.canonicalize().is_ok_and(|real| real.iter().any(|part| part == NAME)) {
        return true;
    }
    let mut begin = Vec::new();
    let read = std::fs::File::open(program)
        .and_then(|file| file.take(SCRIPT_BYTES).read_to_end(&mut begin));
    read.is_ok() && begin.starts_with(b"#!") && String::from_utf8_lossy(&begin).contains(NAME)
}

/// Returns true if a version or help text identifies Cursor.
pub(super) fn matches_output(text: &str) -> bool {
    let text = text.to_lowercase();
    let mut head = text.lines().filter(|line| !line.trim().is_empty()).take(HEAD_LINES);
    text.split_whitespace().next() == Some("cursor")
        || head.any(|line| NAMES.iter().any(|name| line.contains(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_lines_of_a_help_text_identify_cursor() {
        for (text, is_cursor) in [
            ("Cursor 1.2", true),
            ("cursor-agent 2026.01.02", true),
            ("Usage: agent [options] [prompt...]\n\n\n\nStart the Cursor Agent\n", true),
            ("2026.01.02-abc", false),
            ("Other Agent 3, with a cursor", false),
            ("Usage: agent\n  --cursor N  where to go on", false),
            ("Other Agent\nUsage: agent\nOptions:\n  --import  the rules of Cursor Agent", false),
            ("", false),
        ] {
            assert_eq!(matches_output(text), is_cursor, "{text}");
        }
    }
}
