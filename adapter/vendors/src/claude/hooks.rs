//! What Claude Code says in its own files about a running conversation.
//!
//! No hook tells that the user has interrupted a turn. The program writes what it is doing into a
//! file for each of its processes; that format is its own affair, so whatever is not understood
//! says nothing.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use serde::Deserialize;

use crate::hook::Surroundings;

/// How many bytes such a file has at most: it is a few lines.
const BYTES_MAX: usize = 64 * 1024;

/// Where its service lists the sessions in the background, in Claude Code's folder.
const ROSTER: &str = "daemon/roster.json";
/// What it gives as the source of a session that came from `/background`.
const TYPED: &str = "slash";
/// How many bytes of that are read: some kilobytes stand there for each session.
const ROSTER_BYTES_MAX: u64 = 4 * 1024 * 1024;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatusFile {
    session_id: String,
    status: String,
}

/// Returns whether a turn of this conversation is going on, according to the contents of the file;
/// `None` if they do not say.
pub fn is_working(contents: &[u8], session: &str) -> Option<bool> {
    let contents = contents.get(..BYTES_MAX).unwrap_or(contents);
    let file: StatusFile = serde_json::from_slice(contents).ok()?;
    match file.status.as_str() {
        _ if file.session_id != session => None,
        // While it waits for a permission or an answer, the turn goes on.
        "busy" | "waiting" => Some(true),
        // In the second case, only a command in the background still runs.
        "idle" | "shell" => Some(false),
        _ => None,
    }
}

/// What Claude Code's service says of the sessions that it runs in the background.
#[derive(Deserialize)]
struct Roster {
    workers: BTreeMap<String, Worker>,
}

#[derive(Deserialize)]
struct Worker {
    dispatch: Dispatch,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Dispatch {
    session_id: String,
    #[serde(default)]
    source: String,
    launch: Launch,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Launch {
    /// The session that it began with, or the file with its record.
    #[serde(default)]
    session_id: String,
    #[serde(default)]
    fork: bool,
}

/// Returns the session that goes on in this one, if its user sent it to the background.
pub(crate) fn sent_to_background(surroundings: &Surroundings, session: &str) -> Option<String> {
    let file = std::fs::File::open(surroundings.claude_folder()?.join(ROSTER)).ok()?;
    let mut roster = Vec::new();
    file.take(ROSTER_BYTES_MAX).read_to_end(&mut roster).ok()?;
    origin(&roster, session)
}

fn origin(roster: &[u8], session: &str) -> Option<String> {
    let roster: Roster = serde_json::from_slice(roster).ok()?;
    let mut all = roster.workers.into_values().map(|worker| worker.dispatch);
    let dispatch = all.find(|dispatch| dispatch.session_id == session)?;
    // Whoever asks for a copy otherwise keeps the session that it is of.
    let is_moved = dispatch.launch.fork && dispatch.source == TYPED;
    let record = Path::new(&dispatch.launch.session_id).file_stem().filter(|_| is_moved)?;
    record.to_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_in_the_background_names_the_one_that_it_came_from() {
        let roster = |launch: &str| {
            format!(
                r#"{{"proto": 1, "workers": {{"b": {{"dispatch": {{"sessionId": "b-2",
                    "source": "slash", "launch": {launch}}}}}}}}}"#
            )
        };
        let of = |launch: &str, session| origin(roster(launch).as_bytes(), session);
        let moved = r#"{"mode": "resume", "sessionId": "/h/projects/-x/a-1.jsonl", "fork": true}"#;
        assert_eq!(of(moved, "b-2").as_deref(), Some("a-1"));
        assert_eq!(of(moved, "c-3"), None);
        assert_eq!(
            of(r#"{"mode": "resume", "sessionId": "a-1"}"#, "b-2"),
            None,
            "it goes on itself"
        );
        assert_eq!(of(r#"{"mode": "prompt"}"#, "b-2"), None);
        assert_eq!(origin(b"{}", "b-2"), None);
    }

    #[test]
    fn only_what_is_understood_says_something() {
        for (status, says) in [
            ("busy", Some(true)),
            ("waiting", Some(true)),
            ("idle", Some(false)),
            ("shell", Some(false)),
            ("dreaming", None),
        ] {
            let text = format!(r#"{{"pid": 7, "sessionId": "s", "status": "{status}"}}"#);
            assert_eq!(is_working(text.as_bytes(), "s"), says, "{status}");
            assert_eq!(is_working(text.as_bytes(), "other"), None);
        }
        for wrong in ["", "{", "[]", r#"{"sessionId": "s"}"#, r#"{"sessionId": "s", "status": 1}"#]
        {
            assert_eq!(is_working(wrong.as_bytes(), "s"), None, "{wrong}");
        }
    }
}
