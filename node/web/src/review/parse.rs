//! A streaming parser of unified diffs, with bounded memory.
//!
//! It accepts any bytes, because agents also write diffs by hand. It drops only header lines and
//! the data of binary files, and counts whatever exceeds a limit.

use super::diff::{Diff, Ending, File, Kind, Line, Status};

/// The length at which a line is cut.
const LINE_BYTES_MAX: usize = 8_000;
/// The memory for the lines of one file.
const FILE_BYTES_MAX: usize = 8 << 20;
/// The memory for the lines of all files.
const DIFF_BYTES_MAX: usize = 48 << 20;
/// The maximum number of files.
const FILES_MAX: usize = 20_000;
/// The length of the longest line in the data of a binary file.
const BINARY_LINE_BYTES_MAX: usize = 66;

/// Parses a whole diff.
pub(super) fn parse(bytes: &[u8]) -> Diff {
    let mut parser = Parser::default();
    parser.feed(bytes);
    parser.finish()
}

/// The state between two pieces of input.
#[derive(Debug, Default)]
pub(super) struct Parser {
    diff: Diff,
    file: File,
    part: Part,
    /// True if the current file began with `diff --git`.
    is_git: bool,
    /// The line whose end has not arrived.
    partial: RawLine,
    /// A line that starts with `--- `. The next line tells whether it is a header.
    held: Option<RawLine>,
    next_old: Option<u64>,
    next_new: Option<u64>,
    /// The number of lines of the old file that the current hunk still has.
    old_left: u64,
}

#[derive(Debug, Default)]
struct RawLine {
    bytes: Vec<u8>,
    left_out: usize,
}

/// The part of a file's diff that the parser is in.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Part {
    Header,
    #[default]
    Hunks,
    BinaryData,
}

impl Parser {
    /// Parses the next piece, which may end anywhere.
    pub(super) fn feed(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            let room = LINE_BYTES_MAX.saturating_sub(self.partial.bytes.len());
            let (kept, rest) = text.split_at(room.min(text.len()));
            self.partial.bytes.extend_from_slice(kept);
            self.partial.left_out += rest.len();
            if text.len() < piece.len() {
                self.end_line();
            }
        }
    }

    /// Returns the diff.
    pub(super) fn finish(mut self) -> Diff {
        if !self.partial.bytes.is_empty() {
            self.end_line();
        }
        if let Some(held) = self.held.take() {
            self.content(&held);
        }
        self.end_file();
        self.diff
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.partial);
        if line.left_out > 0 {
            // The cut may be inside a character.
            let start = line.bytes.iter().rposition(|byte| byte & 0xc0 != 0x80);
            let end =
                start.filter(|start| start + 4 >= line.bytes.len()).unwrap_or(line.bytes.len());
            line.left_out += line.bytes.len() - end;
            line.bytes.truncate(end);
        }
        if let Some(held) = self.held.take() {
            if let (Some(old), Some(new)) = (held.bytes.get(4..), line.bytes.strip_prefix(b"+++ "))
            {
                self.end_file();
                self.old_path(old);
                self.new_path(new);
                return;
            }
            self.content(&held);
        }
        if let Some(paths) = line.bytes.strip_prefix(b"diff --git ") {
            self.end_file();
            self.file.name = name(second_path(paths.trim_ascii_end()), b"b/");
            self.part = Part::Header;
            self.is_git = true;
        } else if !self.is_git && self.old_left == 0 && line.bytes.starts_with(b"--- ") {
            self.held = Some(line);
        } else if !self.skip(&line.bytes) {
            self.part = Part::Hunks;
            self.content(&line);
        }
    }

    fn end_file(&mut self) {
        let mut file = std::mem::take(&mut self.file);
        self.part = Part::Hunks;
        self.is_git = false;
        self.next_old = None;
        self.next_new = None;
        self.old_left = 0;
        if file == File::default() {
            return;
        }
        if self.diff.files.len() >= FILES_MAX {
            self.diff.files_left_out += 1;
            return;
        }
        file.finish();
        self.diff.bytes += file.bytes + file.name.len() + size_of::<File>();
        self.diff.files.push(file);
    }

    /// Returns whether a line is a header or binary data, which pages do not show as a line.
    fn skip(&mut self, line: &[u8]) -> bool {
        match self.part {
            Part::Header => self.header(line.strip_suffix(b"\r").unwrap_or(line)),
            Part::Hunks => false,
            Part::BinaryData => {
                let is_base85 = line.len() <= BINARY_LINE_BYTES_MAX
                    && line.first().is_none_or(u8::is_ascii_alphabetic)
                    && !line.contains(&b' ');
                is_base85 || line.starts_with(b"literal ") || line.starts_with(b"delta ")
            }
        }
    }

    /// Applies one of git's header lines, and returns whether it is one.
    fn header(&mut self, line: &[u8]) -> bool {
        let after = |prefix: &str| line.strip_prefix(prefix.as_bytes());
        let text = |bytes: &[u8]| Some(visible(bytes).0);
        if let Some(path) = after("--- ") {
            self.old_path(path);
        } else if let Some(path) = after("+++ ") {
            self.new_path(path);
        } else if let Some(blobs) = after("index ") {
            self.file.blobs = text(blobs);
        } else if let Some(mode) = after("old mode ") {
            self.file.old_mode = text(mode);
        } else if let Some(mode) = after("new mode ") {
            self.file.new_mode = text(mode);
        } else if let Some(mode) = after("new file mode ") {
            self.file.status = Status::Added;
            self.file.new_mode = text(mode);
        } else if let Some(mode) = after("deleted file mode ") {
            self.file.status = Status::Deleted;
            self.file.old_mode = text(mode);
        } else if let Some(path) = after("rename from ") {
            self.file.status = Status::Renamed;
            self.file.old_name = Some(name(path, b""));
        } else if let Some(path) = after("copy from ") {
            self.file.status = Status::Copied;
            self.file.old_name = Some(name(path, b""));
        } else if let Some(path) = after("rename to ").or_else(|| after("copy to ")) {
            self.file.name = name(path, b"");
        } else if after("GIT binary patch").or_else(|| after("Binary files ")).is_some() {
            self.file.is_binary = true;
            self.part = Part::BinaryData;
        } else {
            return after("similarity index ").or_else(|| after("dissimilarity index ")).is_some();
        }
        true
    }

    fn old_path(&mut self, field: &[u8]) {
        match header_path(field) {
            Some(path) if self.file.name.is_empty() => self.file.name = name(path, b"a/"),
            Some(_) => {}
            None => self.file.status = Status::Added,
        }
    }

    fn new_path(&mut self, field: &[u8]) {
        match header_path(field) {
            Some(path) => self.file.name = name(path, b"b/"),
            None => self.file.status = Status::Deleted,
        }
    }

    fn content(&mut self, raw: &RawLine) {
        let without_return = if raw.left_out == 0 { raw.bytes.strip_suffix(b"\r") } else { None };
        let ending = if without_return.is_some() { Ending::CrLf } else { Ending::Lf };
        let bytes = without_return.unwrap_or(&raw.bytes);
        if bytes == b"\\ No newline at end of file"
            && let Some(last) = self.file.lines.last_mut()
        {
            if self.file.lines_left_out == 0 {
                last.ending = Ending::Missing;
            }
            return;
        }
        let (kind, text) = match bytes.split_first() {
            Some((b'+', text)) => (Kind::Added, text),
            Some((b'-', text)) => (Kind::Removed, text),
            Some((b' ', text)) => (Kind::Context, text),
            // Editors strip the space of an empty context line.
            None if self.old_left > 0 => (Kind::Context, bytes),
            _ if bytes.starts_with(b"@@") => (Kind::Hunk, bytes),
            _ => (Kind::Other, bytes),
        };
        let (old, new) = self.count(kind, bytes);
        let is_full = self.file.bytes >= FILE_BYTES_MAX
            || self.diff.bytes + self.file.bytes >= DIFF_BYTES_MAX;
        if is_full {
            self.file.lines_left_out += 1;
            return;
        }
        let (text, has_escapes) = visible(text);
        self.file.has_escapes |= has_escapes;
        self.file.bytes += text.len() + size_of::<Line>();
        self.file.lines.push(Line { kind, old, new, text, bytes_left_out: raw.left_out, ending });
    }

    /// Counts a line, and returns its numbers in the old and the new file.
    fn count(&mut self, kind: Kind, line: &[u8]) -> (Option<u64>, Option<u64>) {
        if kind == Kind::Hunk {
            let header = String::from_utf8_lossy(line);
            let old = hunk_range(&header, 1, '-');
            let new = hunk_range(&header, 2, '+');
            self.next_old = old.map(|it| it.0);
            self.next_new = new.map(|it| it.0);
            self.old_left = old.map_or(0, |(_start, count)| count);
        }
        self.file.added += usize::from(kind == Kind::Added);
        self.file.removed += usize::from(kind == Kind::Removed);
        let is_old = matches!(kind, Kind::Context | Kind::Removed);
        let is_new = matches!(kind, Kind::Context | Kind::Added);
        self.old_left = self.old_left.saturating_sub(u64::from(is_old));
        let take = |next: &mut Option<u64>, is_counted: bool| {
            let number = (*next)?;
            if !is_counted {
                return None;
            }
            *next = number.checked_add(1);
            Some(number)
        };
        (take(&mut self.next_old, is_old), take(&mut self.next_new, is_new))
    }
}

/// Returns the start and the length in a word of `@@ -5,2 +7,3 @@`.
fn hunk_range(header: &str, word: usize, sign: char) -> Option<(u64, u64)> {
    let range = header.split(' ').nth(word)?.strip_prefix(sign)?;
    let (start, count) = range.split_once(',').unwrap_or((range, "1"));
    Some((start.parse().ok()?, count.parse().ok()?))
}

/// Returns the path of a `---` or `+++` line, unless the file does not exist on that side.
fn header_path(field: &[u8]) -> Option<&[u8]> {
    let field = field.strip_suffix(b"\r").unwrap_or(field);
    // A tab ends a path with spaces, and may be followed by a time.
    field.split(|byte| *byte == b'\t').next().filter(|path| *path != b"/dev/null")
}

/// Returns the second path of `a/OLD b/NEW`, either of which may be quoted.
fn second_path(paths: &[u8]) -> &[u8] {
    // Unless the file was renamed, both halves are equal. That also holds for names with " b/".
    let (old, new) = paths.split_at(paths.len() / 2);
    if new.strip_prefix(b" b/").is_some_and(|new| old.strip_prefix(b"a/") == Some(new)) {
        return new.trim_ascii_start();
    }
    let start: &[u8] = if paths.ends_with(b"\"") { b" \"b/" } else { b" b/" };
    let found = paths.windows(start.len()).rposition(|window| window == start);
    found.and_then(|space| paths.get(space + 1..)).unwrap_or(paths)
}

/// Returns a path for display, without git's quotes and `prefix`.
fn name(path: &[u8], prefix: &[u8]) -> String {
    let quoted = path.strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\""));
    let path = quoted.map_or_else(|| path.to_vec(), unquote);
    visible(path.strip_prefix(prefix).unwrap_or(&path)).0.replace('\t', "\\t")
}

/// Resolves the escapes of a C string.
fn unquote(quoted: &[u8]) -> Vec<u8> {
    let mut path = Vec::new();
    let mut bytes = quoted.iter().copied().peekable();
    while let Some(byte) = bytes.next() {
        if byte != b'\\' {
            path.push(byte);
            continue;
        }
        path.push(match bytes.next() {
            Some(b'a') => 0x07,
            Some(b'b') => 0x08,
            Some(b't') => b'\t',
            Some(b'n') => b'\n',
            Some(b'v') => 0x0b,
            Some(b'f') => 0x0c,
            Some(b'r') => b'\r',
            Some(first @ b'0'..=b'3') => {
                let digits = std::iter::from_fn(|| bytes.next_if(|it| matches!(it, b'0'..=b'7')));
                digits.take(2).fold(first - b'0', |value, digit| value * 8 + (digit - b'0'))
            }
            Some(other) => other,
            None => b'\\',
        });
    }
    path
}

/// Escapes invalid UTF-8, and characters with which code could look like other code. Also returns
/// whether there were any.
fn visible(bytes: &[u8]) -> (String, bool) {
    let is_hidden = |character: char| {
        let is_direction = matches!(
            character,
            '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
        );
        let is_blank =
            matches!(character, '\u{200b}' | '\u{2028}' | '\u{2029}' | '\u{2060}' | '\u{feff}');
        is_direction || is_blank || (character.is_control() && character != '\t')
    };
    let mut text = String::with_capacity(bytes.len());
    let mut has_escapes = false;
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            if is_hidden(character) {
                has_escapes = true;
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        has_escapes |= !chunk.invalid().is_empty();
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    (text, has_escapes)
}

#[cfg(test)]
mod tests;
