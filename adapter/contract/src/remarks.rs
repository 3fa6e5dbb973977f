//! Notes to the caller about arguments that were partly ignored.
//!
//! Such a call still succeeds, since older clients send fields that newer tools do not have. But a
//! caller that sent an unknown field must be told that it was not stored.

use serde_json::{Map, Value};

use crate::spelling;

/// The maximum number of fields that a note names.
const SHOWN_MAX: usize = 5;

/// The parts of the arguments that were ignored or cleaned.
#[derive(Debug, Default)]
pub(crate) struct Remarks {
    /// Fields that the tool does not have, each with the one that may have been meant.
    ignored: Vec<String>,
    ignored_count: usize,
    /// Texts that had terminal codes.
    cleaned: Vec<String>,
    /// Fields whose invalid `0` or `[""]` was taken for a placeholder.
    omitted: Vec<String>,
}

impl Remarks {
    /// Notes a field that is not one of the known ones.
    pub(crate) fn ignored(&mut self, path: String, key: &str, known: &Map<String, Value>) {
        self.ignored_count = self.ignored_count.saturating_add(1);
        if self.ignored.len() < SHOWN_MAX {
            let near = spelling::nearest(key, known.keys().map(String::as_str));
            let near = near.map(|near| format!(" (did you mean {near}?)")).unwrap_or_default();
            self.ignored.push(format!("{path}{near}"));
        }
    }

    /// Notes a text from which terminal codes were removed.
    pub(crate) fn cleaned(&mut self, path: &str) {
        if self.cleaned.len() < SHOWN_MAX && self.cleaned.last().is_none_or(|last| last != path) {
            self.cleaned.push(path.to_owned());
        }
    }

    /// Notes a field whose value counts as omitted.
    pub(crate) fn omitted(&mut self, path: String) {
        if self.omitted.len() < SHOWN_MAX {
            self.omitted.push(path);
        }
    }

    /// Adds the remarks about a part.
    pub(crate) fn append(&mut self, mut part: Self) {
        self.ignored.append(&mut part.ignored);
        self.ignored_count = self.ignored_count.saturating_add(part.ignored_count);
        self.cleaned.append(&mut part.cleaned);
        self.omitted.append(&mut part.omitted);
    }

    /// Returns the fields that were ignored, in words.
    pub(crate) fn unknown_fields(&self) -> Option<String> {
        let more = self.ignored_count.saturating_sub(self.ignored.len());
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        (!self.ignored.is_empty()).then(|| format!("{}{more}", self.ignored.join(", ")))
    }

    /// Returns the note for the caller, if anything was ignored or cleaned.
    pub(crate) fn note(&self, tool: &str, known: &Map<String, Value>) -> Option<String> {
        let ignored = self.unknown_fields().map(|fields| {
            let known = known.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
            let known = if known.is_empty() { "nothing".to_owned() } else { known };
            format!("Ignored, because {tool} has no such field: {fields}. It takes {known}.")
        });
        let cleaned = (!self.cleaned.is_empty()).then(|| {
            let fields = self.cleaned.join(", ");
            format!("Colours and other terminal codes were removed from {fields}.")
        });
        let omitted = (!self.omitted.is_empty()).then(|| {
            let fields = self.omitted.join(", ");
            format!("Taken as not given, because 0 or [\"\"] is no valid value there: {fields}.")
        });
        let all: Vec<String> = ignored.into_iter().chain(cleaned).chain(omitted).collect();
        (!all.is_empty()).then(|| all.join(" "))
    }
}
