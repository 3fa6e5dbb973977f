//! The structure of a conversation: an outline for lists, and the assembly of messages.
//!
//! A message can span several lines, and some formats put tool calls on lines of their own. Such
//! steps belong to the preceding assistant message, which often announces them. After a user
//! message they belong to the next assistant message, which then starts at the first step.
//!
//! Messages form a tree, because a rewind continues from an earlier one. The conversation is the
//! path to the latest message, and a message's place is its index on that path.

use std::ops::Range;

use nexus_contract::agents::{Role, SessionMessage};
use nexus_vendors::sessions::text::{NOTICE, one_line, prompt_title};
use nexus_vendors::sessions::{Position, Record};

/// Maximum length of a title.
pub(super) const TITLE_CHARS: usize = 80;
/// Maximum length of a message preview.
const MESSAGE_CHARS: usize = 160;
/// Maximum size of a message in a transcript.
pub(super) const TEXT_BYTES_MAX: usize = 512 * 1024;
/// The source of the part of a text that exceeds the limit of a transcript.
pub(super) const IN_FILE: &str = "The session's file, on the agent's machine, has them.";
/// Maximum number of steps per message; the last ones are kept.
const STEPS_MAX: usize = 100;

/// The positions of a session's messages, and the previews for a list.
#[derive(Debug, Clone, Default)]
pub(super) struct Outline {
    /// All messages in file order, including rewound ones.
    nodes: Vec<Node>,
    /// The conversation, as ascending indexes into `nodes`.
    path: Vec<usize>,
    /// The id and the first node of each turn, in file order.
    turns: Vec<(u64, usize)>,
    /// The position of the steps that belong to the next assistant message.
    steps: Option<u64>,
    /// The node that `first_user` is from, and whether a later prompt should replace it.
    title: Option<(usize, bool)>,
    pub(super) first_user: String,
    pub(super) last_user: String,
    pub(super) last_assistant: String,
    /// Set after a rewind: the last messages may no longer be part of the conversation.
    pub(super) is_rewound: bool,
}

#[derive(Debug, Clone, Copy)]
struct Node {
    /// The position of the message's first line.
    at: u64,
    role: Role,
    /// True if [`Position::Back`] counts the message.
    is_prompt: bool,
    previous: Option<usize>,
}

impl Outline {
    pub(super) fn messages(&self) -> u32 {
        u32::try_from(self.path.len()).unwrap_or(u32::MAX)
    }

    /// Returns the place of the message that a position lies in; `None` if it was rewound.
    pub(super) fn place_of(&self, at: u64) -> Option<u32> {
        let node = self.nodes.partition_point(|node| node.at <= at).checked_sub(1)?;
        self.path.binary_search(&node).ok()?.try_into().ok()
    }

    /// Returns the position at which a message starts.
    pub(super) fn start_of(&self, place: u32) -> Option<u64> {
        Some(self.nodes.get(*self.path.get(place as usize)?)?.at)
    }

    /// Returns the number of messages that start before a position.
    pub(super) fn messages_before(&self, at: u64) -> u32 {
        let nodes = self.nodes.partition_point(|node| node.at < at);
        u32::try_from(self.path.partition_point(|node| *node < nodes)).unwrap_or(u32::MAX)
    }

    /// Returns the byte ranges that hold these messages, in a session that was read up to `end`.
    pub(super) fn spans(&self, places: Range<u32>, end: u64) -> Vec<Range<u64>> {
        let at = |node: usize| self.nodes.get(node).map_or(end, |node| node.at);
        let mut spans: Vec<Range<u64>> = Vec::new();
        for node in self.path.iter().take(places.end as usize).skip(places.start as usize) {
            match spans.last_mut() {
                Some(span) if span.end == at(*node) => span.end = at(node + 1),
                _ => spans.push(at(*node)..at(node + 1)),
            }
        }
        spans
    }

    pub(super) fn push(&mut self, at: u64, record: Record) {
        self.go_to(record.position);
        let is_answering = self.roles().next_back() == Some(Role::Assistant);
        if record.text.is_empty() {
            if !is_answering && !record.steps.is_empty() {
                self.steps.get_or_insert(at);
            }
            return;
        }
        let is_better =
            self.title.is_none_or(|(_, is_poor_title)| is_poor_title && !record.is_poor_title);
        if is_better && record.role == Role::User && !record.text.starts_with(NOTICE) {
            self.title = Some((self.nodes.len(), record.is_poor_title));
            self.first_user = one_line(prompt_title(&record.text), TITLE_CHARS);
        }
        let last = self.last_of(record.role);
        if record.is_continuation {
            *last = one_line(&format!("{last} {}", record.text), MESSAGE_CHARS);
        } else {
            *last = record.text;
            let steps = self.steps.take();
            let at = if record.role == Role::Assistant { steps.unwrap_or(at) } else { at };
            let previous = self.path.last().copied();
            self.path.push(self.nodes.len());
            let is_prompt = record.role == Role::User && record.position != Position::Uncounted;
            self.nodes.push(Node { at, role: record.role, is_prompt, previous });
        }
    }

    /// Moves the end of the conversation.
    fn go_to(&mut self, position: Position) {
        let last = match position {
            Position::End | Position::Uncounted => return,
            Position::Turn { id, after } => {
                let turn = self.turns.iter().rposition(|(id, _)| *id == after);
                let next = self.turns.get(turn.map_or(0, |turn| turn + 1));
                let end = next.map_or(self.nodes.len(), |(_, first)| *first);
                self.turns.push((id, self.nodes.len()));
                end.checked_sub(1)
            }
            Position::Back(count) => {
                let nodes = self.path.iter().rev().filter_map(|node| self.nodes.get(*node));
                let prompts = nodes.filter(|node| node.is_prompt);
                let count = usize::try_from(count).unwrap_or(usize::MAX);
                let Some(first) = prompts.take(count).last() else { return };
                first.previous
            }
        };
        if last == self.path.last().copied() {
            return;
        }
        self.path = std::iter::successors(last, |node| self.nodes.get(*node)?.previous).collect();
        self.path.reverse();
        self.steps = None;
        self.is_rewound = true;
        if self.title.take_if(|(node, _)| self.path.binary_search(node).is_err()).is_some() {
            self.first_user.clear();
        }
    }

    fn roles(&self) -> impl DoubleEndedIterator<Item = Role> + ExactSizeIterator {
        self.path.iter().map(|node| self.nodes.get(*node).map_or(Role::User, |node| node.role))
    }

    fn last_of(&mut self, role: Role) -> &mut String {
        match role {
            Role::User => &mut self.last_user,
            Role::Assistant => &mut self.last_assistant,
        }
    }

    /// Returns the places of the user's and the agent's last message.
    pub(super) fn last_of_each_role(&self) -> Vec<u32> {
        let last = |role| self.roles().rposition(|it| it == role)?.try_into().ok();
        [Role::User, Role::Assistant].into_iter().filter_map(last).collect()
    }

    /// Replaces the last message of both roles.
    pub(super) fn set_last(&mut self, messages: Vec<SessionMessage>) {
        (self.last_user, self.last_assistant) = Default::default();
        for message in messages {
            *self.last_of(message.role) = message.text;
        }
        self.shorten();
    }

    /// Shortens the previews. Doing that for every message would be slow.
    pub(super) fn shorten(&mut self) {
        for last in [&mut self.last_user, &mut self.last_assistant] {
            *last = one_line(last, MESSAGE_CHARS);
        }
    }

    /// Forgets steps whose message is not read.
    pub(super) fn skip(&mut self) {
        self.steps = None;
    }
}

/// Assembles messages from records.
#[derive(Debug, Default)]
pub(super) struct Messages {
    /// The latest message, which may continue.
    pub(super) last: Option<SessionMessage>,
    /// The number of characters that did not fit in that message.
    omitted: usize,
    /// The steps for the next assistant message.
    steps: Vec<String>,
}

impl Messages {
    /// Adds a record. Returns the previous message if the record starts a new one.
    pub(super) fn push(&mut self, record: Record) -> Option<SessionMessage> {
        let is_step = record.text.is_empty();
        let is_continuation = |last: &&mut SessionMessage| {
            record.is_continuation || (is_step && last.role == Role::Assistant)
        };
        if let Some(last) = self.last.as_mut().filter(is_continuation) {
            if !is_step {
                self.omitted = append(&mut last.text, self.omitted, &format!("\n{}", record.text));
            }
            add(&mut last.steps, record.steps);
            return None;
        }
        if is_step {
            add(&mut self.steps, record.steps);
            return None;
        }
        let mut steps = std::mem::take(&mut self.steps);
        if record.role == Role::User {
            steps.clear();
        }
        add(&mut steps, record.steps);
        let mut text = String::new();
        self.omitted = append(&mut text, 0, &record.text);
        self.last.replace(SessionMessage { role: record.role, text, steps })
    }

    /// Forgets steps whose message is not read.
    pub(super) fn skip(&mut self) {
        self.steps.clear();
    }
}

/// Appends to a message that lacks `omitted` characters, and returns how many it lacks afterwards.
/// A full message ends with a note of that number.
fn append(text: &mut String, omitted: usize, more: &str) -> usize {
    let room = if omitted == 0 {
        TEXT_BYTES_MAX.saturating_sub(text.len())
    } else {
        text.truncate(text.len() - nexus_text::note(omitted, IN_FILE).len());
        0
    };
    let (start, rest) = more.split_at(more.floor_char_boundary(room));
    text.push_str(start);
    let omitted = omitted + rest.chars().count();
    if omitted > 0 {
        text.push_str(&nexus_text::note(omitted, IN_FILE));
    }
    omitted
}

fn add(steps: &mut Vec<String>, more: Vec<String>) {
    steps.extend(more);
    steps.drain(..steps.len().saturating_sub(STEPS_MAX));
}
