//! The turn that each line belongs to, in formats where a line names its parent line.
//!
//! A rewind leaves the old lines in the file: the next prompt just links to an earlier line. A
//! format without links names the first prompt that the rewind removes.

use std::hash::{DefaultHasher, Hasher as _};

use super::Position;

/// The turn of the lines before the first prompt.
const START: u64 = 0;

/// The lines that were read so far.
#[derive(Debug, Clone)]
pub(crate) enum Turns {
    /// The hash of each line's id, with that of the prompt that started its turn.
    Tracked(Vec<(u64, u64)>),
    /// Single lines are read, so their links mean nothing.
    Untracked,
}

/// The line that another one follows.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Parent<'a> {
    /// The line starts the conversation.
    None,
    /// The id of a line. An unknown id stands for the previous line, so it hides nothing.
    Line(&'a str),
}

impl Default for Turns {
    fn default() -> Self {
        Self::Tracked(Vec::new())
    }
}

impl Turns {
    /// Records a line, and returns the point from which it continues the conversation.
    pub(crate) fn add(&mut self, id: &str, parent: Parent<'_>, is_prompt: bool) -> Position {
        let Self::Tracked(lines) = self else { return Position::End };
        if id.is_empty() {
            return Position::End;
        }
        let after = match parent {
            Parent::None => START,
            Parent::Line(parent) => {
                let parent = (!parent.is_empty()).then(|| hash(parent));
                let known = parent.and_then(|parent| lines.iter().rfind(|(id, _)| *id == parent));
                known.or(lines.last()).map_or(START, |(_, turn)| *turn)
            }
        };
        let id = hash(id);
        lines.push((id, if is_prompt { id } else { after }));
        if is_prompt { Position::Turn { id, after } } else { Position::End }
    }

    /// Records a prompt, in a format without links; see [`Self::remove_from`].
    pub(crate) fn add_prompt(&mut self, id: &str) {
        if let Self::Tracked(lines) = self {
            lines.push((hash(id), hash(id)));
        }
    }

    /// Removes a prompt and all later ones, and returns the point before it.
    pub(crate) fn remove_from(&mut self, id: &str) -> Position {
        let Self::Tracked(lines) = self else { return Position::End };
        let id = hash(id);
        let first = lines.iter().rposition(|(line, _)| *line == id);
        first.map_or(Position::End, |first| Position::Back(lines.split_off(first).len() as u64))
    }
}

fn hash(id: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(id.as_bytes());
    hasher.finish()
}
