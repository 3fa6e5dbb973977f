//! The paths in formatted Rust code that begin with `crate` or `super`.

use super::{identifier, is_identifier_char, without_comment};

/// A path in a file, resolved from the crate's root.
pub(super) struct UsedPath<'a> {
    /// The line on which the path begins.
    pub(super) line: usize,
    /// Its segments, from `crate` on. A glob import ends with `*`.
    pub(super) segments: Vec<&'a str>,
    /// The number of `super`s with which it was written.
    pub(super) parents: usize,
}

/// Returns the segments of the path of a file's module, from `crate` on.
pub(super) fn module_path(file: &str) -> Vec<&str> {
    let inside = file.rsplit_once("src/").map_or(file, |(_, inside)| inside);
    let segments = inside.trim_end_matches(".rs").split('/');
    ["crate"].into_iter().chain(segments.filter(|name| !["lib", "mod"].contains(name))).collect()
}

/// Returns the paths in a file. A `use` with braces gives one for each of its items.
pub(super) fn used<'a>(file: &'a str, text: &'a str) -> Vec<UsedPath<'a>> {
    let mut found = Vec::new();
    let mut module = module_path(file);
    // The indentation of each inline module around the line.
    let mut indents = Vec::new();
    let mut rest = text;
    for (line, whole) in (1..).zip(text.split_inclusive('\n')) {
        let code = without_comment(whole);
        let indent = code.len() - code.trim_start().len();
        if let Some(name) = inline_module(code) {
            module.push(name);
            indents.push(indent);
        } else if code.trim() == "}" && indents.last() == Some(&indent) {
            module.pop();
            indents.pop();
        }

        for start in starts(code) {
            // A `use` may continue on the following lines.
            let mut written = Vec::new();
            parse_tree(rest.split_at(start).1, Vec::new(), &mut written);
            found.extend(written.iter().map(|segments| resolve(&module, segments, line)));
        }
        rest = rest.split_at(whole.len()).1;
    }
    found
}

/// Returns `name` of `mod name {`.
fn inline_module(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace().rev();
    match (words.next()?, words.next()?, words.next()?) {
        ("{", name, "mod") => Some(name),
        _ => None,
    }
}

/// Returns the offsets in a line at which a path begins with `crate` or `super`.
fn starts(line: &str) -> Vec<usize> {
    let candidates = ["crate::", "super::", "crate as ", "super as "];
    let offsets = candidates.into_iter().flat_map(|start| line.match_indices(start));
    let is_first = |offset: &usize| {
        let before = line.split_at(*offset).0;
        !before.trim_end_matches("self::").ends_with(|last| last == ':' || is_identifier_char(last))
    };
    offsets.map(|(offset, _)| offset).filter(is_first).collect()
}

/// Parses a path that may end with a list in braces, and returns the text after it.
fn parse_tree<'a>(text: &'a str, mut path: Vec<&'a str>, found: &mut Vec<Vec<&'a str>>) -> &'a str {
    let mut rest = text.trim_start();
    if let Some(list) = rest.strip_prefix('{') {
        rest = list.trim_start();
        while !rest.is_empty() && !rest.starts_with('}') {
            rest = parse_tree(rest, path.clone(), found);
            // This skips an alias.
            rest = rest.trim_start_matches(|character| character != ',' && character != '}');
            rest = rest.trim_start_matches(',').trim_start();
        }
        return rest.strip_prefix('}').unwrap_or(rest);
    }

    let name = if rest.starts_with('*') { "*" } else { identifier(rest) };
    rest = rest.split_at(name.len()).1;
    if name != "self" {
        path.push(name);
    }
    match rest.strip_prefix("::") {
        Some(rest) => parse_tree(rest, path, found),
        None => {
            found.push(path);
            rest
        }
    }
}

/// Resolves a path as it is written in a module.
fn resolve<'a>(module: &[&'a str], written: &[&'a str], line: usize) -> UsedPath<'a> {
    let parents = written.iter().take_while(|name| **name == "super").count();
    let kept = if parents == 0 { 0 } else { module.len().saturating_sub(parents) };
    let segments = module.iter().take(kept).chain(written.iter().skip(parents)).copied().collect();
    UsedPath { line, segments, parents }
}

/// Splits a file into its top-level items, without comments.
pub(super) fn top_level_items(text: &str) -> Vec<String> {
    let mut items = Vec::<String>::new();
    for line in text.lines().map(without_comment) {
        if line.starts_with(char::is_alphabetic) {
            items.push(String::new());
        }
        if let Some(item) = items.last_mut() {
            item.push_str(line);
            item.push('\n');
        }
    }
    items
}

/// Returns whether a top-level item may give a name its meaning: as an import, as a type alias, or
/// as an inline module.
pub(super) fn may_define(item: &str, name: &str) -> bool {
    let words = item.split(|character| !is_identifier_char(character));
    let mut words = words.filter(|word| !["", "pub", "crate", "super"].contains(word));
    match words.next() {
        Some("use") => item.contains('*') || words.any(|word| word == name),
        Some("mod" | "type") => words.next() == Some(name),
        Some(_) | None => false,
    }
}

/// Returns whether code has a path with a module in it.
pub(super) fn has_segment(code: &str, module: &str) -> bool {
    let is_word = |(offset, _)| !code.split_at(offset).0.ends_with(is_identifier_char);
    code.match_indices(&format!("{module}::")).any(is_word)
}

/// Returns whether code has a path that begins with a module.
pub(super) fn starts_path(code: &str, module: &str) -> bool {
    code.match_indices(&format!("{module}::")).any(|(offset, _)| {
        !code.split_at(offset).0.ends_with(|last| last == ':' || is_identifier_char(last))
    })
}
