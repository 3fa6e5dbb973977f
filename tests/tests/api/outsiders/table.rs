//! The tables of calls. A row has the form `[MODE: ]CALL[ => NOTE]`.
//!
//! | Table | Call |
//! | --- | --- |
//! | `tools.txt` | `TOOL ARGUMENTS` |
//! | `routes.txt`, `pages.txt` | `METHOD PATH[ BODY]` |
//! | `commands.txt` | `ARGUMENTS[ <<< INPUT]` |
//!
//! `$ME`, `$NAME` and `$THREAD` are the id, the name and the Codex session of the caller. A row is
//! repeated with those of the victim. `victim.rs` and `calls.rs` define the other variables.
//!
//! A call that is rejected for its arguments fails the test, because it has tested nothing. If that
//! rejection is the right answer to an outsider, give a part of its text as the row's note.

use std::collections::BTreeMap;

/// The values of the variables in rows, by name.
pub(super) type Variables = BTreeMap<&'static str, String>;

/// An interface of nexus.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Tool,
    Route,
    Page,
    Command,
}

impl Kind {
    pub(super) const ALL: [Self; 4] = [Self::Tool, Self::Route, Self::Page, Self::Command];
}

/// The way in which a row is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// By every outsider, to its end.
    Plain,
    /// `wait:` The call may never end, so the test stops it after a moment.
    Wait,
    /// `spare:` The call ends the node, so it gets a machine of its own.
    Spare,
    /// `never:` The row is not called, and its note says why.
    Never,
}

#[derive(Debug)]
pub(super) struct Row {
    pub(super) kind: Kind,
    pub(super) mode: Mode,
    pub(super) call: &'static str,
    pub(super) note: Option<&'static str>,
}

/// Returns the rows of a table, in the order in which they are called.
pub(super) fn rows(kind: Kind) -> Vec<Row> {
    let table = match kind {
        Kind::Tool => include_str!("tools.txt"),
        Kind::Route => include_str!("routes.txt"),
        Kind::Page => include_str!("pages.txt"),
        Kind::Command => include_str!("commands.txt"),
    };
    let lines = table.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| parse(kind, line)).collect()
}

fn parse(kind: Kind, line: &'static str) -> Row {
    let (mode, rest) = match line.split_once(": ") {
        Some(("wait", rest)) => (Mode::Wait, rest),
        Some(("spare", rest)) => (Mode::Spare, rest),
        Some(("never", rest)) => (Mode::Never, rest),
        Some(_) | None => (Mode::Plain, line),
    };
    let (call, note) = match rest.split_once(" => ") {
        Some((call, note)) => (call, Some(note)),
        None => (rest, None),
    };
    assert!(mode != Mode::Never || note.is_some(), "{line}: add ` => REASON`");
    Row { kind, mode, call, note }
}

/// Replaces each `$VARIABLE` in a call.
pub(super) fn expand(call: &str, variables: &Variables) -> String {
    let mut parts = call.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|it: char| it.is_ascii_uppercase() || it == '_');
        let name = &part[..part.len() - rest.len()];
        let value = variables.get(name).unwrap_or_else(|| panic!("{call}: ${name} is undefined"));
        expanded.push_str(value);
        expanded.push_str(rest);
    }
    expanded
}
