//! The labels of workers, such as `linux` or `gpu`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::protocol::limits::team::{LABEL_CHARS_MAX, LABELS_MAX};
use crate::protocol::rejection::Rejection;

/// The other usual names of the labels that workers give themselves.
const ALIASES: [(&str, &str); 5] = [
    ("amd64", "x86_64"),
    ("x64", "x86_64"),
    ("arm64", "aarch64"),
    ("darwin", "macos"),
    ("mac", "macos"),
];

/// Returns labels as they are stored: in lower case, sorted, and without blank or repeated ones.
///
/// # Errors
/// If a label has other characters, or there are too many.
pub fn normalized(field: &str, given: &[String]) -> Result<Vec<String>, Rejection> {
    let mut labels = Vec::new();
    for label in given.iter().map(|it| it.trim().to_ascii_lowercase()).filter(|it| !it.is_empty()) {
        let is_allowed = |it: u8| it.is_ascii_alphanumeric() || b"._-".contains(&it);
        if label.len() > LABEL_CHARS_MAX || label.starts_with('-') || !label.bytes().all(is_allowed)
        {
            let shown: String = label.chars().take(LABEL_CHARS_MAX).collect();
            let rule = format!("has the label {shown:?}: use up to 32 of a-z 0-9 . _ -");
            return Err(Rejection::invalid(field, rule));
        }
        let alias = ALIASES.iter().find(|(alias, _)| *alias == label);
        labels.push(alias.map_or(label, |(_, name)| String::from(*name)));
    }
    labels.sort();
    labels.dedup();
    if labels.len() > LABELS_MAX {
        return Err(Rejection::invalid(field, "must be at most 16 labels"));
    }
    Ok(labels)
}
