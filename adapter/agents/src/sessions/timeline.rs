//! Reads pages of a session's timeline.
//!
//! A page is the lines that start in a range of session positions, so only that range is parsed,
//! and a little more to find the results of its tool calls. The ranges start on a grid: the link to
//! the previous page then stays the same while a session grows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _};
use std::ops::Range;

use nexus_contract::agents::SessionMessage;
use nexus_contract::timeline::{Anchor, Content, Entry, FileEdit, ToolStatus, ToolUse};
use nexus_vendors::sessions::{Metadata, ToolEvent};

use super::cache::Scanned;
use super::lines::{next, objects, repaired};
use super::outline::{IN_FILE, TEXT_BYTES_MAX};

/// The usual number of messages in a page. The last page has up to twice as many.
const PAGE_MESSAGES: u32 = 24;
/// The usual size of a page's range, and larger ones for ranges with too few entries.
const PAGE_BYTES: [u64; 3] = [1 << 20, 8 << 20, 64 << 20];
/// Minimum and maximum number of entries in a page.
const ENTRIES_MIN: usize = 8;
const ENTRIES_MAX: usize = 200;
/// Bytes after a page, and after a single entry, in which results are looked for.
const PAGE_LOOKAHEAD_BYTES: u64 = 2 << 20;
const ENTRY_LOOKAHEAD_BYTES: u64 = 32 << 20;
/// Maximum size of each of a tool call's input, output and edits: in a page, and on its own.
const PREVIEW_BYTES: usize = 2 * 1024;
const DETAIL_BYTES: usize = 160 * 1024;
/// The source of the part of a tool call that a page leaves out.
const IN_DETAILS: &str = "Open this call in the web UI to see more.";

/// A page, with the positions of its neighbours.
#[derive(Debug, Default)]
pub(super) struct Page {
    pub(super) entries: Vec<Entry>,
    pub(super) earlier: Option<u64>,
    pub(super) later: Option<u64>,
}

/// Reads a page, or a single entry.
pub(super) fn read(scanned: &Scanned, anchor: Anchor) -> io::Result<Page> {
    let end = scanned.scan.end();
    let (entries, range) = match anchor {
        Anchor::Latest => before(scanned, end)?,
        Anchor::Before(position) => before(scanned, position.min(end))?,
        Anchor::After(position) => after(scanned, position.min(end))?,
        Anchor::Message(place) => match scanned.scan.outline.start_of(place) {
            Some(position) => after(scanned, position)?,
            None => before(scanned, end)?,
        },
        Anchor::Entry { position, index } => {
            let range = position.min(end)..position.saturating_add(1).min(end);
            let mut entries = collect(scanned, range, ENTRY_LOOKAHEAD_BYTES)?;
            entries.retain(|entry| entry.index == index);
            entries
                .iter_mut()
                .for_each(|entry| shorten(entry, DETAIL_BYTES, DETAIL_BYTES, IN_FILE));
            return Ok(Page { entries, ..Page::default() });
        }
    };
    let has_earlier = scanned.scan.outline.messages_before(range.start) > 0;
    let earlier = has_earlier.then_some(range.start);
    Ok(Page { entries, earlier, later: (range.end < end).then_some(range.end) })
}

/// Reads the page that ends at a position, and returns it with its range.
fn before(scanned: &Scanned, end: u64) -> io::Result<(Vec<Entry>, Range<u64>)> {
    let outline = &scanned.scan.outline;
    let first = outline.messages_before(end).saturating_sub(PAGE_MESSAGES);
    let first = first - first % PAGE_MESSAGES;
    let limit = if first > 0 { outline.start_of(first).unwrap_or(0).min(end) } else { 0 };
    let mut entries = Vec::new();
    let mut start = limit;
    for bytes in PAGE_BYTES {
        start = limit.max(end.saturating_sub(bytes) / bytes * bytes);
        entries = previews(scanned, start..end)?;
        if entries.len() >= ENTRIES_MIN || start == limit {
            break;
        }
    }
    if let Some(last_dropped) = first_excess(entries.iter().rev()) {
        start = last_dropped + 1;
        entries.retain(|entry| entry.position >= start);
    }
    Ok((entries, start..end))
}

/// Reads the page that starts at a position, and returns it with its range.
fn after(scanned: &Scanned, start: u64) -> io::Result<(Vec<Entry>, Range<u64>)> {
    let outline = &scanned.scan.outline;
    let last = outline.messages_before(start).saturating_add(PAGE_MESSAGES);
    let limit = outline.start_of(last).unwrap_or(scanned.scan.end());
    let mut entries = Vec::new();
    let mut end = limit;
    for bytes in PAGE_BYTES {
        end = limit.min(start.saturating_add(bytes));
        entries = previews(scanned, start..end)?;
        if entries.len() >= ENTRIES_MIN || end == limit {
            break;
        }
    }
    if let Some(first_dropped) = first_excess(entries.iter()) {
        end = first_dropped;
        entries.retain(|entry| entry.position < end);
    }
    Ok((entries, start..end))
}

/// Returns the position of the first entry that does not fit in a page. The first line always fits.
fn first_excess<'a>(entries: impl Iterator<Item = &'a Entry>) -> Option<u64> {
    let mut bytes = 0;
    let mut first = None;
    for (count, entry) in entries.enumerate() {
        bytes += match &entry.content {
            Content::User(text) | Content::Notice(text) | Content::Agent(text) => text.len(),
            Content::Tool(call) => call.input.len() + call.output.len(),
        };
        let is_first_line = *first.get_or_insert(entry.position) == entry.position;
        if !is_first_line && (count >= ENTRIES_MAX || bytes > TEXT_BYTES_MAX) {
            return Some(entry.position);
        }
    }
    None
}

fn previews(scanned: &Scanned, range: Range<u64>) -> io::Result<Vec<Entry>> {
    let mut entries = collect(scanned, range, PAGE_LOOKAHEAD_BYTES)?;
    entries.iter_mut().for_each(|entry| shorten(entry, PREVIEW_BYTES, 0, IN_DETAILS));
    Ok(entries)
}

fn shorten(entry: &mut Entry, text_bytes: usize, edit_bytes: usize, source: &str) {
    let call = match &mut entry.content {
        Content::User(text) | Content::Notice(text) | Content::Agent(text) => {
            omit_middle(text, TEXT_BYTES_MAX, IN_FILE);
            return;
        }
        Content::Tool(call) => call.as_mut(),
    };
    for text in [&mut call.input, &mut call.output] {
        call.is_partial |= omit_middle(text, text_bytes, source);
    }
    let count = call.edits.len();
    let mut bytes = 0;
    call.edits.retain(|edit| {
        bytes += match edit {
            FileEdit::Patch { path, hunks } => path.len() + hunks.len(),
            FileEdit::Replace { path, old, new } => path.len() + old.len() + new.len(),
        };
        bytes < edit_bytes
    });
    let omitted = count - call.edits.len();
    call.is_partial |= omitted > 0;
    // A page has no edits at all, and loads them when the call is opened.
    if omitted > 0 && edit_bytes > 0 {
        call.output = format!("{}\n[Edits omitted: {omitted}. {source}]\n", call.output);
    }
}

/// Replaces the middle of a text with a note if it exceeds a size, and returns whether it did.
fn omit_middle(text: &mut String, bytes_max: usize, source: &str) -> bool {
    if text.len() <= bytes_max {
        return false;
    }
    let from = text.floor_char_boundary(bytes_max / 2);
    let to = text.floor_char_boundary(text.len() - bytes_max / 2);
    let count = text.get(from..to).unwrap_or_default().chars().count();
    text.replace_range(from..to, &nexus_text::note(count, source));
    true
}

/// Returns the entries of the lines that start in a range.
fn collect(scanned: &Scanned, range: Range<u64>, lookahead: u64) -> io::Result<Vec<Entry>> {
    let Scanned { file, scan, .. } = scanned;
    let mut collector = Collector {
        scanned,
        metadata: scan.metadata.for_rereading(),
        entries: Vec::new(),
        open: BTreeMap::new(),
        completed: BTreeSet::new(),
    };
    let mut line = Vec::new();
    let mut skips = range.start > 0;
    for piece in scan.lineage.pieces(file, range.start.saturating_sub(1), scan.end()) {
        let mut lines = piece.open()?;
        let mut position = piece.from;
        if std::mem::take(&mut skips) {
            position += lines.skip_until(b'\n')? as u64;
        }
        loop {
            let is_inside = position < range.end;
            if !is_inside && (collector.open.is_empty() || position - range.end > lookahead) {
                return Ok(collector.entries);
            }
            let Ok(bytes @ 1..) = next(&mut lines, &mut line) else { break };
            // In a damaged line, a message may start after the first byte.
            let place = if is_inside { scan.outline.place_of(position + bytes - 1) } else { None };
            if collector.add(position, place, &line).is_none() {
                for (_, object) in objects(&repaired(&line)) {
                    collector.add(position, place, object);
                }
            }
            position += bytes;
        }
    }
    Ok(collector.entries)
}

/// Builds entries from lines, and joins tool calls with their results.
struct Collector<'a> {
    scanned: &'a Scanned,
    metadata: Metadata,
    entries: Vec<Entry>,
    /// The index in `entries` of each call without a result, by its id.
    open: BTreeMap<String, usize>,
    /// The ids of the calls whose end was recorded before their start.
    completed: BTreeSet<String>,
}

impl Collector<'_> {
    /// Adds a JSON object; `None` if it is invalid. Without a `place`, it is outside the page or
    /// was rewound, and only its results count.
    fn add(&mut self, position: u64, place: Option<u32>, object: &[u8]) -> Option<()> {
        if !object.trim_ascii_start().starts_with(b"{") {
            return None;
        }
        let reader = self.scanned.file.reader();
        let tools = reader.parse_tools(object, &self.metadata.folder).ok()?;
        let record = place.and_then(|_| reader.parse(&mut self.metadata, object).ok().flatten());
        let message =
            record.map(|it| SessionMessage { role: it.role, text: it.text, steps: it.steps });
        let words = message.as_ref().and_then(Content::of_message);
        let mut new: Vec<_> = words.map(|words| (String::new(), words)).into_iter().collect();
        for (id, event) in tools.events {
            if self.completed.remove(&id) {
                continue;
            }
            match (event, self.open_call(&id)) {
                (ToolEvent::Result(result), Some(call)) => result.apply_to(call),
                (ToolEvent::Result(_), None) => {}
                (ToolEvent::Completed(completed), Some(call)) => *call = completed,
                (ToolEvent::Call(call), _) => new.push((id.clone(), Content::Tool(call.into()))),
                (ToolEvent::Completed(call), None) => {
                    new.push((String::new(), Content::Tool(call.into())));
                    self.completed.extend((!id.is_empty()).then(|| id.clone()));
                }
            }
            if self.open_call(&id).is_some_and(|call| call.status != ToolStatus::Unknown) {
                self.open.remove(&id);
            }
        }
        let Some(place) = place else { return Some(()) };
        for (id, content) in new.into_iter().take(ENTRIES_MAX) {
            let previous = self.entries.last().filter(|last| last.position == position);
            let index = previous.map_or(0, |previous| previous.index + 1);
            if !id.is_empty() {
                self.open.insert(id, self.entries.len());
            }
            self.entries.push(Entry { position, index, place, at: tools.at, content });
        }
        Some(())
    }

    fn open_call(&mut self, id: &str) -> Option<&mut ToolUse> {
        match &mut self.entries.get_mut(*self.open.get(id)?)?.content {
            Content::Tool(call) => Some(call.as_mut()),
            Content::User(_) | Content::Notice(_) | Content::Agent(_) => None,
        }
    }
}
