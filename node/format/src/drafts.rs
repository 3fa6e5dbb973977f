//! The numbers of a meeting's drafts. The log and the tools know a draft by the id of its message,
//! which people would take for a task's number, so the CLI and the web UI count drafts from 1.

use nexus_domain::command::{Category, Room};
use nexus_domain::{Fault, Read, chat, rooms};

/// The words before the `#` with which nexus names a draft's message, in English and in Chinese,
/// and their replacements.
pub const REFERENCES: [(&str, &str); 5] = [
    ("draft ", "Draft "),
    ("Draft ", "Draft "),
    ("objects to ", "objects to Draft "),
    ("草案 ", "草案 "),
    ("反对 ", "反对草案 "),
];

/// Returns the ids of a meeting's drafts, oldest first.
///
/// # Errors
/// If the local state cannot be read.
pub fn of_meeting(state: &dyn Read, meeting: &str) -> Result<Vec<u64>, Fault> {
    // A named room has no drafts, and may have years of messages.
    if rooms::is_named(meeting) {
        return Ok(Vec::new());
    }

    let room = Room::Meeting(meeting.to_owned());
    let mut drafts = Vec::new();
    let mut last = 0;
    loop {
        let page = chat::after(state, &room, last, usize::MAX)?;
        let Some(newest) = page.last() else { return Ok(drafts) };
        last = newest.id;
        drafts.extend(page.iter().filter(|it| it.category == Category::Proposal).map(|it| it.id));
    }
}

/// Returns the number of the draft in a message. `drafts` has the ids of all drafts, oldest first.
pub fn number(drafts: &[u64], message: u64) -> Option<usize> {
    drafts.iter().position(|id| *id == message).map(|index| index + 1)
}

/// Replaces references such as "draft #7" in a text of nexus. `references` has the words before the
/// `#` with which the text names a draft's message, and their replacements.
pub fn rename(drafts: &[u64], text: &str, references: &[(&str, &str)]) -> String {
    let mut pieces = text.split('#');
    let mut shown = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let rest = piece.trim_start_matches(|it: char| it.is_ascii_digit());
        let message = piece.strip_suffix(rest).and_then(|digits| digits.parse::<u64>().ok());
        let reference = references.iter().copied().find(|(old, _)| shown.ends_with(*old));
        if let Some((number, (old, new))) =
            message.and_then(|message| number(drafts, message)).zip(reference)
        {
            shown.truncate(shown.len() - old.len());
            shown.extend([new, number.to_string().as_str(), rest]);
        } else {
            shown.extend(["#", piece]);
        }
    }
    shown
}
