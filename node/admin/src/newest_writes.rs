//! The newest changes in this machine's data, by which a person tells the sides of a fork apart.

use nexus_domain::command::Room;
use nexus_domain::{Fault, Read, chat, events};
use nexus_node_format::time;

/// The number of changes that are listed.
const LISTED: usize = 8;
/// The number of events that are searched for them.
const EVENTS_MAX: usize = 1_000;
/// The characters that are shown of a message.
const TEXT_CHARS_MAX: usize = 60;
/// The beginnings of the actions that nexus takes by itself.
const ROUTINE: [&str; 3] = ["node.", "cluster.", "conversation."];

/// Returns a line for each of the newest events and chat messages, the newest first.
pub(crate) fn list(state: &dyn Read) -> Result<Vec<String>, Fault> {
    let mut changes = Vec::new();
    for event in events::list_for_display(state, None, EVENTS_MAX)? {
        if !ROUTINE.iter().any(|prefix| event.action.starts_with(prefix)) {
            let target = event.target.unwrap_or_default();
            changes.push((event.at, format!("{} {target}", event.action)));
        }
    }
    for message in chat::latest(state, &Room::Global, LISTED)? {
        let line = message.text.lines().next().unwrap_or_default();
        let sender = message.sender_name.as_ref().unwrap_or(&message.from);
        changes.push((message.at, format!("{sender} in chat: {line:.TEXT_CHARS_MAX$}")));
    }

    changes.sort_by(|one, other| other.cmp(one));
    changes.truncate(LISTED);
    Ok(changes.into_iter().map(|(at, text)| format!("{}  {text}", time::text(at))).collect())
}
