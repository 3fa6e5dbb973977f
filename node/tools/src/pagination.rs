//! Pagination of results that are too long for a model.
//!
//! Clients silently truncate long results, or divert them to a file. So a call from a model states
//! a maximum size, and any tool's result is cut to fit here. Short fields appear in every part,
//! while lists and long texts are spread over the parts. `next` explains how to get the rest.
//!
//! Unread messages are not paginated: only as many are taken as fit ([`fitting`]).
//!
//! # Rationale (decision 70)
//!
//! If a client truncated a result, messages that the model never saw would count as read. Cutting
//! in the MCP server would come too late for the read cursor, and keeping the rest would tie the
//! client to one node. `lastUpdated` reveals a document that changed between two parts.

use nexus_contract::ToolSpec;
use nexus_contract::chat::ReadMessages;
use nexus_contract::documents::ListGlobalDocs;
use nexus_contract::mail::Read;
use nexus_contract::meetings::ListMeetings;
use nexus_contract::tasks::ListTasks;
use nexus_contract::tool::{OFFSET, Tool as _};
use serde::Serialize;
use serde_json::{Map, Value};

/// Values up to this length are in every part: ids, names, short lists.
const SHORT_BYTES: usize = 2_000;
/// The minimum amount of new content in a part, which guarantees progress.
const PART_BYTES_MIN: usize = 2_000;

/// Lists that continue after the id of their last item, which stays right if the list changes
/// meanwhile: the tool, its list, the field with the id, and the argument that takes it.
const CONTINUED_BY_ID: [(&str, &str, &str, &str); 4] = [
    (ReadMessages::NAME, "messages", "id", "afterId"),
    (ListMeetings::NAME, "meetings", "id", "before"),
    (ListTasks::NAME, "tasks", "id", "before"),
    (ListGlobalDocs::NAME, "docs", "docId", "before"),
];

/// Returns the offset in the arguments of a call, which need not have been checked yet.
pub(crate) fn offset(args: &Value) -> usize {
    // Some clients write integers as `10.0`.
    let given = args.get(OFFSET).and_then(Value::as_f64);
    given.and_then(|given| format!("{given:.0}").parse().ok()).unwrap_or_default()
}

/// Returns the part of a result that begins at `offset` and has at most `bytes_max` bytes. A single
/// item may exceed that by half, if that avoids splitting it.
pub(crate) fn part(
    spec: &ToolSpec,
    mut result: Map<String, Value>,
    offset: usize,
    bytes_max: Option<usize>,
) -> Map<String, Value> {
    if (offset == 0 && bytes_max.is_none()) || has_taken_several(spec, &result) {
        return result;
    }
    let bytes_max = bytes_max.unwrap_or(usize::MAX);
    let size: usize = result.values().map(json_bytes).fold(0, usize::saturating_add);
    if offset > 0 || size > bytes_max {
        let movable = result.values().map(movable_bytes).fold(0, usize::saturating_add);
        let bytes_left = bytes_max.saturating_sub(size.saturating_sub(movable)).max(PART_BYTES_MIN);
        let mut part = Part { offset, position: 0, bytes_left, has_content: false, end: None };
        result.retain(|_, field| part.cut(field));
        correct_count(&mut result);
        if let Some(end) = part.end {
            result.insert("more".into(), true.into());
            let next = next_by_id(spec, &result, &end).unwrap_or_else(|| {
                if !spec.takes_offset() {
                    return "The call succeeded, but its result is too long to show in full."
                        .to_owned();
                }
                result.insert("nextOffset".into(), end.offset.into());
                format!(
                    "There is more: call {} again with the same arguments and {OFFSET} {}.",
                    spec.name, end.offset
                )
            });
            result.insert("next".into(), next.into());
        }
    }
    result
}

/// Returns how many items fit into a result, at least one; `None` if all do.
pub(crate) fn fitting<T: Serialize>(items: &[T], bytes_max: usize) -> Option<u32> {
    let mut bytes: usize = 0;
    let is_too_much = |item: &T| {
        let size = serde_json::to_vec(item).map_or(0, |json| json.len());
        bytes = bytes.saturating_add(size);
        bytes > bytes_max
    };
    let fitting = items.iter().position(is_too_much)?;
    if items.len() == 1 { None } else { u32::try_from(fitting.max(1)).ok() }
}

/// Returns whether these are unread messages. They are marked as read, so none may be left out;
/// only a single one can be long.
fn has_taken_several(spec: &ToolSpec, result: &Map<String, Value>) -> bool {
    let takes = spec.name == Read::NAME || result.get("mode").is_some_and(|mode| mode == "unread");
    let messages = result.get("messages").and_then(Value::as_array);
    takes && messages.is_some_and(|messages| messages.len() != 1)
}

/// The end of a part that is not the last.
#[derive(Debug, PartialEq)]
struct End {
    /// The offset of the next part.
    offset: usize,
    /// The start of the item, if the part ends inside an oversized one.
    item: Option<usize>,
}

/// A part being built. Positions count the bytes of list items and long texts.
struct Part {
    /// The start position.
    offset: usize,
    /// The current position.
    position: usize,
    /// The number of bytes that still fit.
    bytes_left: usize,
    /// Set once the part has an item or text.
    has_content: bool,
    /// The end, once the part is full.
    end: Option<End>,
}

impl Part {
    /// Cuts a value down to its share of this part. Returns `false` if that is empty.
    fn cut(&mut self, value: &mut Value) -> bool {
        if json_bytes(value) <= SHORT_BYTES {
            return true;
        }
        match value {
            Value::String(text) => self.cut_text(text),
            Value::Array(items) => {
                items.retain_mut(|item| self.cut_item(item));
                !items.is_empty()
            }
            Value::Object(fields) if is_list(fields) => {
                fields.retain(|_, item| self.cut_item(item));
                !fields.is_empty()
            }
            Value::Object(fields) => {
                fields.retain(|_, field| self.cut(field));
                !fields.is_empty()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => true,
        }
    }

    /// Takes an item if it fits. The first item may exceed the limit, and an item that no part
    /// could hold is split.
    fn cut_item(&mut self, item: &mut Value) -> bool {
        let start = self.position;
        let size = json_bytes(item);
        let after = start.saturating_add(size);
        self.position = after;
        if self.end.is_some() || after <= self.offset {
            return false;
        }
        let is_whole = start >= self.offset;
        if is_whole && self.reserve(size) {
            return true;
        }
        if is_whole && self.has_content {
            self.end = Some(End { offset: start, item: None });
            return false;
        }
        self.position = start;
        self.bytes_left = self.bytes_left.saturating_sub(size.saturating_sub(movable_bytes(item)));
        let is_kept = self.cut(item);
        self.position = after;
        if let Some(end) = &mut self.end {
            end.item = Some(start);
        }
        is_kept
    }

    /// Takes as much of a text as fits, up to the end of a line if there is one near.
    fn cut_text(&mut self, text: &mut String) -> bool {
        let start = self.position;
        self.position = start.saturating_add(text.len());
        if self.end.is_some() || self.position <= self.offset {
            return false;
        }
        let begin = text.floor_char_boundary(self.offset.saturating_sub(start));
        let mut rest = text.split_off(begin);
        if !self.reserve(escaped_bytes(&rest)) {
            if self.has_content && self.bytes_left < PART_BYTES_MIN {
                self.end = Some(End { offset: start.saturating_add(begin), item: None });
                return false;
            }
            rest.truncate(fitting_text(&rest, self.bytes_left.max(PART_BYTES_MIN)));
            let offset = start.saturating_add(begin).saturating_add(rest.len());
            self.end = Some(End { offset, item: None });
        }
        *text = rest;
        true
    }

    /// Reserves `size` bytes if they fit, and returns whether they did.
    fn reserve(&mut self, size: usize) -> bool {
        let extra = if self.has_content { 0 } else { self.bytes_left / 2 };
        let fits = size <= self.bytes_left.saturating_add(extra);
        if fits {
            self.bytes_left = self.bytes_left.saturating_sub(size);
            self.has_content = true;
        }
        fits
    }
}

/// Returns the instructions for fetching the next part, if the list continues by id.
fn next_by_id(spec: &ToolSpec, result: &Map<String, Value>, end: &End) -> Option<String> {
    let tool = spec.name;
    let last_of = |list: &str| result.get(list)?.as_array()?.last();
    if let Some(start) = end.item {
        // The same call may not find a message again, or not in the same place.
        let message = last_of("messages")?;
        let offset = end.offset.saturating_sub(start);
        if tool == Read::NAME {
            let id = text(message.get("messageId"));
            return Some(format!(
                "The message continues: call read with messageId {id} and offset {offset}."
            ));
        }
        let before = message.get("id")?.as_u64()?.saturating_sub(1);
        let meeting = result.get("meetingId").map(|id| format!("meetingId {}, ", text(Some(id))));
        let meeting = meeting.unwrap_or_default();
        return Some(format!(
            "The message continues: call {tool} with {meeting}afterId {before}, count 1 and offset \
             {offset}."
        ));
    }
    let &(_, list, id, argument) = CONTINUED_BY_ID.iter().find(|(name, ..)| *name == tool)?;
    let id = text(last_of(list)?.get(id));
    let instead = if tool == ReadMessages::NAME { ", without latest" } else { "" };
    Some(format!("There is more: call {tool} again with {argument} {id}{instead}."))
}

/// Formats an id without JSON quotes.
fn text(id: Option<&Value>) -> String {
    match id {
        Some(Value::String(id)) => id.clone(),
        Some(id) => id.to_string(),
        None => String::new(),
    }
}

/// Corrects the number of items that are listed, if the result has one list.
fn correct_count(result: &mut Map<String, Value>) {
    let mut lists = result.values().filter_map(Value::as_array);
    if let (Some(list), None) = (lists.next(), lists.next()) {
        let listed = list.len().into();
        if let Some(count) = result.get_mut("count") {
            *count = listed;
        }
    }
}

/// Returns whether an object is a list of items by their ids.
fn is_list(fields: &Map<String, Value>) -> bool {
    fields.values().all(Value::is_object)
}

/// Returns how many bytes of a value are in list items and long texts, which are spread over parts.
fn movable_bytes(value: &Value) -> usize {
    let size = json_bytes(value);
    if size <= SHORT_BYTES {
        return 0;
    }
    match value.as_object().filter(|fields| !is_list(fields)) {
        Some(fields) => fields.values().map(movable_bytes).fold(0, usize::saturating_add),
        None => size,
    }
}

fn json_bytes(value: &Value) -> usize {
    value.to_string().len()
}

/// Returns how many bytes a text has in JSON.
fn escaped_bytes(text: &str) -> usize {
    text.chars().map(escaped_char_bytes).fold(0, usize::saturating_add)
}

fn escaped_char_bytes(letter: char) -> usize {
    match letter {
        '"' | '\\' | '\n' | '\r' | '\t' => 2,
        _ if letter.is_ascii_control() => 6,
        _ => letter.len_utf8(),
    }
}

/// Returns the length of the longest prefix that fits into `bytes_max` bytes of JSON. The prefix
/// ends at a line break if its last quarter has one.
fn fitting_text(text: &str, bytes_max: usize) -> usize {
    let mut bytes: usize = 0;
    let too_long = |(_, letter): &(usize, char)| {
        bytes = bytes.saturating_add(escaped_char_bytes(*letter));
        bytes > bytes_max
    };
    let fitting = text.char_indices().find(too_long).map_or(text.len(), |(at, _)| at);
    let line_end = text.get(..fitting).and_then(|text| text.rfind('\n'));
    let line_end = line_end.map_or(0, |at| at.saturating_add(1));
    if line_end > fitting.saturating_sub(fitting / 4) { line_end } else { fitting }
}

#[cfg(test)]
mod tests;
