//! The search over tasks, chat, documents, projects and the sessions of all machines.
//!
//! People use [`PATH_SEARCH_ALL`]. Agents use the tool [`Search`], which leaves out sessions.

use std::ops::Range;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::limits;
use crate::marks::is_false;
use crate::schema::brief;
use crate::tool::{Hints, Tool, ToolSpec};

/// The tool of this family.
pub(crate) const TOOLS: &[fn() -> ToolSpec] = &[ToolSpec::of::<Search>];

/// `GET` the [`Results`] for `words=`, with `in=`, `room=` and `limit=`.
pub const PATH_SEARCH_ALL: &str = "/api/search";
/// The id of the strategy among the hits of [`Kind::Document`]. No document can have this id.
pub const STRATEGY_ID: &str = "(strategy)";
/// The default number of hits.
pub const HITS_DEFAULT: usize = 20;
/// The maximum number of hits.
pub const HITS_MAX: usize = 200;
/// The number of characters of a query that count. The rest is ignored.
pub const QUERY_CHARS_MAX: usize = 500;

/// A kind of content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A task, with its criteria and comments.
    Task,
    /// A message in the global chat, a room or a meeting; or the topic of a room or meeting.
    Chat,
    /// A message with a decision or the result of a vote. Its [`Hit`] has the kind `chat`.
    Decision,
    /// A document.
    Document,
    /// A project, with its notes.
    Project,
    /// A session of a coding agent, with its commands. The tool does not accept this kind.
    #[schemars(skip)]
    Session,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Task, Self::Chat, Self::Decision, Self::Document, Self::Project, Self::Session];

    /// Returns the name in JSON and in queries.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Task => "task",
            Self::Chat => "chat",
            Self::Decision => "decision",
            Self::Document => "document",
            Self::Project => "project",
            Self::Session => "session",
        }
    }
}

impl FromStr for Kind {
    type Err = &'static str;

    /// Accepts a name in the singular or plural, and `docs`.
    fn from_str(given: &str) -> Result<Self, Self::Err> {
        let given = given.trim().to_ascii_lowercase();
        let name = given.strip_suffix('s').unwrap_or(&given);
        let name = if name == "doc" { "document" } else { name };
        let kind = Self::ALL.into_iter().find(|kind| kind.as_str() == name);
        kind.ok_or("use tasks, chat, decisions, docs, projects or sessions")
    }
}

/// One line of plain text, in which the matched words are marked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The text.
    pub text: String,
    /// The matched words, as ascending ranges of UTF-8 bytes.
    pub matches: Vec<Range<usize>>,
}

impl Excerpt {
    /// Splits the text into parts, each with whether it is a match. Invalid ranges are ignored.
    #[must_use]
    pub fn parts(&self) -> Vec<(&str, bool)> {
        let mut parts = Vec::new();
        let mut end = 0;
        for range in &self.matches {
            let texts = self.text.get(end..range.start).zip(self.text.get(range.clone()));
            if let Some((before, matched)) = texts {
                parts.extend([(before, false), (matched, true)]);
                end = range.end;
            }
        }
        parts.push((self.text.get(end..).unwrap_or_default(), false));
        parts.retain(|(text, _)| !text.is_empty());
        parts
    }
}

/// A search result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Hit {
    /// The kind of content.
    pub kind: Kind,
    /// True for a chat message with a decision or the result of a vote.
    #[serde(default, skip_serializing_if = "is_false")]
    pub decision: bool,
    /// The id of the task, room, meeting, document or project. A session's is `AGENT:ID`.
    pub id: String,
    /// The number of a chat message, or the index of a session's message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<u64>,
    /// The title. A chat message has the name of its room, or the topic of its meeting.
    pub title: Excerpt,
    /// The text around the best match.
    pub snippet: Excerpt,
    /// The name of a chat message's sender.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// A session's machine, if it is not the local one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The time of the last change.
    pub at: String,
    /// The relevance; higher is better. Scores of different machines can be compared.
    pub score: f32,
}

impl Hit {
    /// Returns the kind to show, which tells decisions from other messages.
    #[must_use]
    pub fn shown_kind(&self) -> Kind {
        if self.decision { Kind::Decision } else { self.kind }
    }
}

/// The reason why results of a machine may be missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "lowercase")]
pub enum Cause {
    /// The machine is still building its index.
    Indexing {
        /// The progress, from 0 to 99.
        percent: u8,
    },
    /// The machine is offline, or did not answer in time.
    Offline,
    /// The caller lacks the permission to read the machine's sessions.
    Refused,
    /// The machine runs a version of nexus without this search.
    Outdated,
    /// Some session files cannot be read.
    Unreadable,
    /// The search failed there.
    Failed,
}

/// A machine whose results may be missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The machine's name.
    pub machine: String,
    /// The reason.
    #[serde(flatten)]
    pub cause: Cause,
    /// The reason in English, with the fix.
    pub message: String,
}

/// The results of a search.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Results {
    /// The hits, best first. A session appears once, with its best message.
    pub hits: Vec<Hit>,
    /// True if there are more hits than the limit.
    pub more: bool,
    /// True if nothing matches every word, and the hits match only some.
    #[serde(default, skip_serializing_if = "is_false")]
    pub partial: bool,
    /// The machines whose results may be missing. Empty if everything was searched.
    pub gaps: Vec<Gap>,
    /// The time of the local data, if no majority confirmed that it is current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
}

/// Arguments of `search`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SearchInput {
    /// The words to find. Put a phrase in double quotes.
    #[schemars(length(min = 1, max = limits::QUERY_CHARS_MAX))]
    #[schemars(transform = brief)]
    pub query: String,
    /// The only kind of content to find.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<Kind>,
    /// The maximum number of hits.
    #[serde(default = "limit_default")]
    #[schemars(range(min = 1, max = limits::SEARCH_MAX))]
    pub limit: u32,
}

fn limit_default() -> u32 {
    limits::SEARCH_DEFAULT
}

/// A [`Hit`] as an agent sees it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ToolHit {
    /// The kind of content.
    pub kind: Kind,
    /// The id of the task, room, meeting, document or project.
    pub id: String,
    /// The number of a message or decision in its room or meeting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_id: Option<u64>,
    /// The title, the name of the room, or the topic of the meeting.
    pub title: String,
    /// The text around the best match.
    pub snippet: String,
    /// The name of a message's sender.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// The time of the last change.
    pub at: String,
}

/// Result of `search`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SearchOutput {
    /// The hits, best first.
    pub hits: Vec<ToolHit>,
    /// True if there are more hits than the limit.
    pub more: bool,
    /// True if nothing matches every word, and the hits match only some.
    pub partial: bool,
    /// True if hits may be missing, because the index is still being built.
    #[serde(default, skip_serializing_if = "is_false")]
    pub indexing: bool,
    /// The limits of this result, and how to read a hit in full.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The tool `search`.
#[derive(Debug)]
pub struct Search;

impl Tool for Search {
    const NAME: &'static str = "search";
    const TITLE: &'static str = "Search";
    const DESCRIPTION: &'static str = "Searches decisions, tasks, docs and chat.";
    const HINTS: Hints = Hints::READ_ONLY;
    const PUBLISHES_OUTPUT: bool = false;
    type Input = SearchInput;
    type Output = SearchOutput;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_accepted_in_the_singular_and_plural() {
        for kind in Kind::ALL {
            assert_eq!(kind.as_str().parse(), Ok(kind));
            assert_eq!(format!("{}s", kind.as_str()).parse(), Ok(kind));
        }
        assert_eq!("Docs".parse(), Ok(Kind::Document));
        assert!("mail".parse::<Kind>().is_err() && "".parse::<Kind>().is_err());
    }

    #[test]
    fn invalid_ranges_lose_no_text() {
        let excerpt = Excerpt { text: "ä b c".to_owned(), matches: vec![1..2, 3..4, 0..2, 5..99] };
        assert_eq!(excerpt.parts(), [("ä ", false), ("b", true), (" c", false)]);
    }
}
