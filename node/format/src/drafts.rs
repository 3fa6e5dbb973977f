//! The numbers of a meeting's drafts. The log and the tools know a draft by the id of its message,
//! which people would take for a task's number, so the CLI and the web UI count drafts from 1.

/// The number of a meeting's first messages among which drafts are numbered.
pub const NUMBERED_MESSAGES_MAX: usize = 500;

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
