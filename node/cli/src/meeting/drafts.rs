//! Numbers a meeting's drafts from 1, as the web UI does. JSON keeps the ids of the drafts'
//! messages, and arguments take either.

use std::collections::BTreeMap;

use nexus_contract::chat::{Category, Message, ReadMessages};
use nexus_contract::limits;
use nexus_contract::mail::DirectMessage;
use nexus_node_format::drafts::{number, rename};
use nexus_node_format::names::CLUSTER;

use super::lookup;
use crate::person::PersonArgs;
use crate::{LocalArgs, chat};

/// The words before the `#` with which nexus names a draft's message, and their replacements.
const REFERENCES: [(&str, &str); 3] =
    [("draft ", "draft "), ("Draft ", "Draft "), ("objects to ", "objects to draft ")];

/// The drafts of a meeting.
#[derive(Debug, Default)]
pub(crate) struct Drafts {
    /// The ids of their messages, oldest first.
    ids: Vec<u64>,
    /// The names of the messages' authors, by id.
    authors: BTreeMap<String, String>,
}

impl Drafts {
    /// Reads the drafts of a meeting; a room has none. A read error must not fail a command whose
    /// change was made, so the remaining drafts then keep their ids.
    pub(crate) async fn load(person: &PersonArgs, local: &LocalArgs, meeting: &str) -> Self {
        let mut drafts = Self::default();
        let mut last = 0;
        while lookup::is_full_id(meeting) {
            let input = chat::after(meeting, last, limits::MESSAGES_MAX);
            let Ok((read, _)) = Box::pin(person.call::<ReadMessages>(local, &input)).await else {
                break;
            };
            let Some(newest) = read.messages.last() else { break };
            last = newest.id;
            for message in &read.messages {
                drafts.record(message);
            }
        }
        drafts
    }

    /// Records the meeting's next message.
    pub(super) fn record(&mut self, message: &Message) {
        if let Some(name) = &message.sender_name {
            self.authors.insert(message.from.clone(), name.clone());
        }
        if message.category == Some(Category::Proposal) {
            self.ids.push(message.id);
        }
    }

    /// Returns the name under which an author has posted; empty if there is none.
    pub(super) fn author_name(&self, id: &str) -> &str {
        self.authors.get(id).map_or("", String::as_str)
    }

    /// Returns the number of the draft with this id, or `#ID` if it has none.
    pub(super) fn label(&self, id: u64) -> String {
        number(&self.ids, id).map_or_else(|| format!("#{id}"), |number| number.to_string())
    }

    /// Returns the id of the draft that a person means. An id takes precedence over a number, so
    /// that the id of a replaced draft never stands for a newer one.
    pub(super) fn resolve(&self, given: u64) -> u64 {
        if self.ids.contains(&given) {
            return given;
        }
        let numbered = (1..).zip(&self.ids).find(|(number, _)| *number == given);
        numbered.map_or(given, |(_, id)| *id)
    }

    /// Replaces references such as "draft #7" in a text of nexus.
    pub(super) fn rename(&self, text: &str) -> String {
        rename(&self.ids, text, &REFERENCES)
    }

    /// Returns the text of a message. The words of agents and people stay as they are.
    pub(crate) fn text_of(&self, message: &Message) -> String {
        if message.from == CLUSTER { self.rename(&message.text) } else { message.text.clone() }
    }
}

/// Numbers the drafts in a meeting's outcome, which nexus sends as "Meeting ID (TOPIC) …".
pub(crate) async fn rename_in_outcome(
    person: &PersonArgs,
    local: &LocalArgs,
    message: &mut DirectMessage,
) {
    if message.from.id != CLUSTER || !message.text.contains("draft #") {
        return;
    }
    let named = message.text.strip_prefix("Meeting ").and_then(|rest| rest.split_once(" ("));
    let Some((short_id, _)) = named else { return };
    let Ok(id) = Box::pin(lookup::full_id(person, local, short_id)).await else { return };
    message.text = Drafts::load(person, local, &id).await.rename(&message.text);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(id: u64, from: &str, text: &str, category: Option<Category>) -> Message {
        Message {
            id,
            from: from.to_owned(),
            sender_name: None,
            text: text.to_owned(),
            category,
            timestamp: String::new(),
            again: false,
        }
    }

    #[test]
    fn draft_is_found_by_its_id_or_else_by_its_number() {
        let drafts = Drafts { ids: vec![2, 7, 9], ..Drafts::default() };
        assert_eq!([1, 2, 3, 4, 7].map(|given| drafts.resolve(given)), [2, 2, 9, 4, 7]);
    }

    #[test]
    fn draft_after_many_messages_is_numbered() {
        let mut drafts = Drafts::default();
        for id in 1..=600 {
            drafts.record(&message(id, "person:ann", "REST?", None));
        }
        drafts.record(&message(601, "person:ann", "REST.", Some(Category::Proposal)));
        assert_eq!(drafts.label(601), "1");
    }

    #[test]
    fn only_references_of_nexus_to_known_drafts_are_numbered() {
        let mut drafts = Drafts::default();
        drafts.record(&message(6, "person:ann", "REST?", None));
        drafts.record(&message(7, "person:ann", "REST.", Some(Category::Proposal)));
        assert_eq!([drafts.label(7), drafts.label(6)], ["1", "#6"]);
        for (from, stored, shown) in [
            (CLUSTER, "ben objects to #7: see #7", "ben objects to draft 1: see #7"),
            (CLUSTER, "ann now revises draft #7.", "ann now revises draft 1."),
            (CLUSTER, "ann now revises draft #70.", "ann now revises draft #70."),
            ("person:ben", "I like draft #7.", "I like draft #7."),
        ] {
            assert_eq!(drafts.text_of(&message(8, from, stored, None)), shown);
        }
    }
}
