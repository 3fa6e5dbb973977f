//! Edits TOML settings by adding and removing whole lines. In an inline table, only the entry
//! itself changes.
//!
//! The `toml_edit` crate would change line endings, and put new tables before trailing comments.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::files::EditError;

/// A key, its place in the text, and its value.
type Entry<'t, 'i> = (&'t Spanned<toml::de::DeString<'i>>, &'t Spanned<DeValue<'i>>);

/// Parses a text. An error has its line and column.
pub(crate) fn parse(text: &str) -> Result<DeTable<'_>, EditError> {
    let root = DeTable::parse(text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start));
        let at = before.map(|before| {
            let column = before.rsplit('\n').next().unwrap_or_default().chars().count();
            (before.matches('\n').count() + 1, column + 1)
        });
        EditError::at(at, format!("invalid TOML: {}", error.message()))
    })?;
    Ok(root.into_inner())
}

/// Returns the value at a path of keys.
pub(crate) fn value<'t, 'i>(table: &'t DeTable<'i>, path: &[&str]) -> Option<&'t DeValue<'i>> {
    entry(table, path).map(|(_, value)| value.get_ref())
}

fn entry<'t, 'i>(table: &'t DeTable<'i>, path: &[&str]) -> Option<Entry<'t, 'i>> {
    let (first, rest) = path.split_first()?;
    let found = table.iter().find(|(key, _)| key.get_ref().as_ref() == *first)?;
    if rest.is_empty() { Some(found) } else { entry(found.1.get_ref().as_table()?, rest) }
}

/// Adds a table whose entries are `KEY = VALUE` lines.
///
/// The table goes at the end, because a commented-out line still belongs to the table above it. If
/// the parent is an inline table, the new table is added inline.
///
/// # Errors
/// If the result does not parse to that table.
pub(crate) fn with_table(
    text: &str,
    path: &[&str],
    entries: &[String],
) -> Result<String, EditError> {
    let root = parse(text)?;
    let table = lines(text, path, entries)?;
    let whole = match braces(text, &root, path) {
        Some((inside, _)) => between_braces(text, inside, table.trim_end()),
        None => at_end(text, &table),
    };
    let is_there = parse(&whole).is_ok_and(|root| value(&root, path).is_some());
    is_there.then_some(whole).ok_or_else(|| {
        let (last, parents) = path.split_last().unwrap_or((&"", &[]));
        let fix = format!("add `{last} = {{ {} }}` there yourself", entries.join(", "));
        EditError::manual_fix(format!("cannot add an entry to {}", parents.join(".")), fix)
    })
}

/// Returns the lines that add a table, in the form that this text needs.
pub(crate) fn lines(text: &str, path: &[&str], entries: &[String]) -> Result<String, EditError> {
    let root = parse(text)?;
    let keys: Vec<String> = path.iter().map(|key| quote_key(key)).collect();
    let Some((_, depth)) = braces(text, &root, path) else {
        return Ok(format!("[{}]\n{}\n", keys.join("."), entries.join("\n")));
    };
    let keys = keys.get(depth..).unwrap_or_default().join(".");
    Ok(format!("{keys} = {{ {} }}\n", entries.join(", ")))
}

fn at_end(text: &str, table: &str) -> String {
    let end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let mut whole = text.to_owned();
    if !text.is_empty() {
        whole.push_str(if text.ends_with('\n') { "" } else { end });
        whole.push_str(end);
    }
    whole.push_str(&table.replace('\n', end));
    whole
}

/// Quotes a key if TOML requires it.
fn quote_key(key: &str) -> String {
    let is_bare = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
    if !key.is_empty() && key.chars().all(is_bare) {
        return key.to_owned();
    }
    serde_json::Value::from(key).to_string()
}

/// Returns the entries of a table, in the form that [`with_table`] takes.
pub(crate) fn entries(text: &str, root: &DeTable<'_>, path: &[&str]) -> Vec<String> {
    let table = value(root, path).and_then(DeValue::as_table).into_iter().flatten();
    table.map(|entry| copied(text, entry)).collect()
}

/// Returns the entry at a path as `KEY = VALUE`, with only the last key.
pub(crate) fn copy_of(text: &str, root: &DeTable<'_>, path: &[&str]) -> Option<String> {
    entry(root, path).map(|entry| copied(text, entry))
}

fn copied(text: &str, (key, value): Entry<'_, '_>) -> String {
    let value = match value.get_ref().as_table() {
        Some(table) => {
            let entries = table.iter().map(|entry| copied(text, entry)).collect::<Vec<_>>();
            format!("{{ {} }}", entries.join(", "))
        }
        None => text.get(value.span()).unwrap_or_default().replace('\r', ""),
    };
    format!("{} = {value}", quote_key(key.get_ref()))
}

/// Finds the outermost inline table on a path: the range inside its braces, and its depth.
fn braces(text: &str, root: &DeTable<'_>, path: &[&str]) -> Option<(Range<usize>, usize)> {
    (1..path.len()).find_map(|depth| {
        let (_, value) = entry(root, path.get(..depth)?)?;
        let span = value.span();
        let is_between =
            value.get_ref().is_table() && text.get(span.clone())?.strip_prefix('{')?.ends_with('}');
        is_between.then(|| (span.start + 1..span.end - 1, depth))
    })
}

fn between_braces(text: &str, inside: Range<usize>, entry: &str) -> String {
    let (before, rest) = text.split_at(inside.start);
    let (others, after) = rest.split_at(inside.len());
    let others = others.trim_end();
    let comma = if others.is_empty() || others.ends_with(',') { "" } else { "," };
    format!("{before}{others}{comma} {entry} {after}")
}

/// Removes an entry and its children.
///
/// # Errors
/// If the entry shares lines with others.
pub(crate) fn without(text: &str, path: &[&str]) -> Result<String, EditError> {
    let root = parse(text)?;
    let Some(entry) = entry(&root, path) else { return Ok(text.to_owned()) };
    let rest = match braces(text, &root, path) {
        Some((inside, _)) => without_between(text, inside, entry),
        None => without_lines(text, entry),
    };
    let is_whole = parse(&rest).is_ok_and(|root| value(&root, path).is_none());
    is_whole.then_some(rest).ok_or_else(|| {
        let what = format!("{} shares a line with other entries", path.join("."));
        EditError::manual_fix(what, "remove it yourself")
    })
}

/// Removes an entry from an inline table, with its separating comma.
fn without_between(text: &str, inside: Range<usize>, (key, value): Entry<'_, '_>) -> String {
    let before = text.get(..key.span().start).unwrap_or_default();
    let after = text.get(value.span().end..).unwrap_or_default();
    if let Some(others) = after.trim_start().strip_prefix(',') {
        return format!("{before}{}", others.trim_start());
    }
    let others = before.trim_end();
    let is_first = others.len() <= inside.start;
    let others = if is_first { others } else { others.strip_suffix(',').unwrap_or(others) };
    format!("{others}{after}")
}

fn without_lines(text: &str, entry: Entry<'_, '_>) -> String {
    let mut places = Vec::new();
    collect(entry, &mut places);
    let should_remove = |line: &Range<usize>| {
        places.iter().any(|place| place.start < line.end && line.start < place.end)
    };
    let mut rest = String::new();
    let mut at = 0;
    let mut is_after_gap = false;
    for line in text.split_inclusive('\n') {
        let range = at..at + line.len();
        at = range.end;
        if should_remove(&range) {
            is_after_gap = true;
            continue;
        }
        // The empty line before a table goes with it.
        let is_second = rest.is_empty() || rest.ends_with("\n\n") || rest.ends_with("\n\r\n");
        if !(is_after_gap && is_second && line.trim().is_empty()) {
            rest.push_str(line);
        }
        is_after_gap = false;
    }
    if is_after_gap {
        for gap in ["\n\n", "\n\r\n"] {
            if let Some(shorter) = rest.strip_suffix(gap) {
                rest.truncate(shorter.len() + 1);
            }
        }
    }
    rest
}

/// Collects the spans of an entry: its key or header, its value, and its children.
fn collect((key, value): Entry<'_, '_>, places: &mut Vec<Range<usize>>) {
    places.push(key.span());
    match value.get_ref().as_table() {
        Some(table) => table.iter().for_each(|entry| collect(entry, places)),
        None => places.push(value.span()),
    }
}
