//! What was said in a session: the places of its messages for lists, and then the messages.
//!
//! A message can be spread over several lines, and Codex writes what its agent does on lines of
//! their own. Such steps belong to the agent's message before them, which often announces them. If
//! the user spoke last, they belong to the agent's next one, which then begins with the first step.
//!
//! Messages form a tree, because a rewind continues from an earlier one. The conversation is the
//! path to the latest message, and a message's place is its number on that path.

use std::ops::Range;

use nexus_contract::agents::{Role, SessionMessage};
use nexus_vendors::sessions::text::{beginning, one_line};
use nexus_vendors::sessions::{Position, Record};

/// How many characters a title has at most.
pub(super) const TITLE_CHARS: usize = 80;
/// How many characters the beginning of a message has at most.
const MESSAGE_CHARS: usize = 160;
/// How long a message of a transcript is at most, in bytes.
pub(super) const TEXT_BYTES_MAX: usize = 512 * 1024;
/// How many steps a message has at most: the last ones.
const STEPS_MAX: usize = 100;

/// What a list needs.
#[derive(Debug, Clone, Default)]
pub(super) struct Talk {
    /// All messages in file order, including rewound ones.
    nodes: Vec<Node>,
    /// The conversation, as ascending indexes into `nodes`.
    path: Vec<usize>,
    /// The id and the first node of each turn, in file order.
    turns: Vec<(u64, usize)>,
    /// Where the steps begin that belong to the agent's next message.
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
    previous: Option<usize>,
}

impl Talk {
    pub(super) fn messages(&self) -> u32 {
        u32::try_from(self.path.len()).unwrap_or(u32::MAX)
    }

    /// Returns the place of the message that a position lies in; `None` if it was rewound.
    pub(super) fn place_of(&self, at: u64) -> Option<u32> {
        let node = self.nodes.partition_point(|node| node.at <= at).checked_sub(1)?;
        self.path.binary_search(&node).ok()?.try_into().ok()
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

    pub(super) fn hear(&mut self, at: u64, said: Record) {
        self.go_to(said.position);
        let is_answering = self.roles().next_back() == Some(Role::Assistant);
        if said.text.is_empty() {
            if !is_answering && !said.steps.is_empty() {
                self.steps.get_or_insert(at);
            }
            return;
        }
        let is_better = self.title.is_none_or(|(_, is_aside)| is_aside && !said.is_aside);
        if is_better && said.role == Role::User {
            self.title = Some((self.nodes.len(), said.is_aside));
            self.first_user = one_line(&said.text, TITLE_CHARS);
        }
        let last = self.last_of(said.role);
        if said.is_continuation {
            *last = one_line(&format!("{last} {}", said.text), MESSAGE_CHARS);
        } else {
            *last = said.text;
            let at = self.steps.take().filter(|_| said.role == Role::Assistant).unwrap_or(at);
            let previous = self.path.last().copied();
            self.path.push(self.nodes.len());
            self.nodes.push(Node { at, role: said.role, previous });
        }
    }

    /// Moves the end of the conversation.
    fn go_to(&mut self, position: Position) {
        let last = match position {
            Position::End => return,
            Position::Turn { id, after } => {
                let turn = self.turns.iter().rposition(|(id, _)| *id == after);
                let next = self.turns.get(turn.map_or(0, |turn| turn + 1));
                let end = next.map_or(self.nodes.len(), |(_, first)| *first);
                self.turns.push((id, self.nodes.len()));
                end.checked_sub(1)
            }
            Position::Back(count) => {
                let nodes = self.path.iter().rev().filter_map(|node| self.nodes.get(*node));
                let prompts = nodes.filter(|node| node.role == Role::User);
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
        (self.steps, self.is_rewound) = (None, true);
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

    /// Keeps only the beginnings of the last messages: to do so for each takes long.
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

/// Puts messages together.
#[derive(Debug, Default)]
pub(super) struct Messages {
    /// The one that may go on.
    pub(super) last: Option<SessionMessage>,
    /// What belongs to the agent's next one.
    steps: Vec<String>,
}

impl Messages {
    /// Returns the message before this, if this begins another one.
    pub(super) fn hear(&mut self, said: Record) -> Option<SessionMessage> {
        let is_step = said.text.is_empty();
        let is_continuation = |last: &&mut SessionMessage| {
            said.is_continuation || (is_step && last.role == Role::Assistant)
        };
        if let Some(last) = self.last.as_mut().filter(is_continuation) {
            if !is_step {
                let room = TEXT_BYTES_MAX.saturating_sub(last.text.len() + 1);
                last.text.push('\n');
                last.text.push_str(beginning(&said.text, room));
            }
            add(&mut last.steps, said.steps);
            return None;
        }
        if is_step {
            add(&mut self.steps, said.steps);
            return None;
        }
        let mut steps = std::mem::take(&mut self.steps);
        if said.role == Role::User {
            steps.clear();
        }
        add(&mut steps, said.steps);
        let text = beginning(&said.text, TEXT_BYTES_MAX).to_owned();
        self.last.replace(SessionMessage { role: said.role, text, steps })
    }

    /// Forgets steps whose message is not read.
    pub(super) fn skip(&mut self) {
        self.steps.clear();
    }
}

fn add(steps: &mut Vec<String>, more: Vec<String>) {
    steps.extend(more);
    steps.drain(..steps.len().saturating_sub(STEPS_MAX));
}
