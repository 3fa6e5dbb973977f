//! Long texts in a task's history, such as an agent's answer or the output of a check.
//!
//! A step holds only the start and the end of such a text. Between them, a note says how much is
//! missing and how to read it. So lists, prompts and notifications stay small, and none of them can
//! hide the cut. The middle is stored in parts under the task, each by an entry of its own.
//!
//! The note also has the id of the middle. Texts are quoted and copied into others, which a field
//! beside the text would not survive. No rule depends on that id: only readers look it up.
//!
//! The bodies of `content` do not fit: only callers can upload them, under a quota that checks
//! would take from documents.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use nexus_ids::TaskId;

use crate::kernel::codec;
use crate::kernel::store::{Direction, Fault, Read};
use crate::protocol::command::repos::TextPart;
use crate::protocol::limits::team;
use crate::protocol::texts;
use crate::work::tasks::tables::TEXT_PARTS;

/// The words before the id in a note.
const ID_OPENING: &str = " (text ";
/// The number of middles that one text gets back. A brief has one for each long comment.
const RESTORED_MAX: usize = 32;
/// The source of a text that exceeds even the limit of long texts.
const OVER_LIMIT: &str = "nexus keeps at most 1,000,000 characters of a text.";

/// Returns the sentence that says how to read all texts of a task.
#[must_use]
pub fn history_source(task: TaskId) -> String {
    format!(
        "To read them, run `nexus task show {task} --full`, or call get_task with taskId {task} \
         and full true."
    )
}

/// Shortens a text for a task's history, and returns the parts that have to be stored with it.
pub fn split_text(task: TaskId, text: &mut String, chars_max: usize) -> Vec<TextPart> {
    if texts::has_at_most(text, chars_max) {
        return Vec::new();
    }
    let whole = texts::shorten(text, team::LONG_TEXT_CHARS_MAX, OVER_LIMIT);
    // A retry gets the same id, and so stores nothing twice.
    let hash = codec::sha256(format!("{chars_max} {whole}").as_bytes());
    let id = u64::from_be_bytes(hash.first_chunk().copied().unwrap_or_default());
    let (short, mut rest) = nexus_text::split(&whole, chars_max, &source_of(task, id));
    *text = short;

    let mut parts = Vec::new();
    for position in 0..team::TEXT_PARTS_MAX {
        if rest.is_empty() {
            break;
        }
        let (part, later) = rest.split_at(rest.floor_char_boundary(team::TEXT_PART_BYTES_MAX));
        parts.push(TextPart { task, id, position, text: part.into() });
        rest = later;
    }
    parts
}

/// Returns a text of a history with the middles that its notes name. A note stays if its task was
/// deleted or purged.
pub fn whole_text(state: &dyn Read, text: &str) -> Result<String, Fault> {
    let mut whole = String::from(text);
    let mut seen = BTreeSet::new();
    while seen.len() < RESTORED_MAX {
        let next = nexus_text::notes(&whole)
            .filter_map(|note| Some((note.range, id_in(note.source)?)))
            .find(|(_, id)| !seen.contains(id));
        let Some((range, id)) = next else { break };
        seen.insert(id);

        let rows = TEXT_PARTS.prefix_range::<(TaskId, u64)>(id);
        let parts = TEXT_PARTS.rows(state, rows, Direction::Forward).map(|row| Ok(row?.1));
        let middle = parts.collect::<Result<String, Fault>>()?;
        if !middle.is_empty() {
            whole.replace_range(range, &middle);
        }
    }
    Ok(whole)
}

/// Makes the note in a text that several tasks share name one task's copy, if it has one.
pub(crate) fn point_to_copy(
    state: &dyn Read,
    task: TaskId,
    text: &mut String,
) -> Result<(), Fault> {
    let own = nexus_text::notes(text)
        .find_map(|note| Some((note.range, note.count, id_in(note.source)?)));
    let Some((range, count, (_, id))) = own else { return Ok(()) };
    if TEXT_PARTS.has(state, (task, id, 0_u8))? {
        text.replace_range(range, &nexus_text::note(count, &source_of(task, id)));
    }
    Ok(())
}

/// Returns the source in the note of a stored middle.
fn source_of(task: TaskId, id: u64) -> String {
    format!("{}{ID_OPENING}{task}/{id:x})", history_source(task))
}

/// Reads the task and the id of a middle from the source in its note.
fn id_in(source: &str) -> Option<(TaskId, u64)> {
    let (task, id) = source.rsplit_once(ID_OPENING)?.1.strip_suffix(')')?.split_once('/')?;
    Some((task.parse().ok()?, u64::from_str_radix(id, 16).ok()?))
}
