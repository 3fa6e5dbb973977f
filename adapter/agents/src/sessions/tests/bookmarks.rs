//! Tests of reading a session from a bookmark.

use serde_json::{Value, json};

use super::{Home, claude, lines};
use crate::sessions::Bookmark;

const FILE: &str = ".claude/projects/-srv/a.jsonl";

fn prompt(id: &str, parent: Option<&str>, text: &str) -> Value {
    let mut line = claude("user", text);
    line["uuid"] = json!(id);
    line["parentUuid"] = json!(parent);
    line
}

/// Writes the session, and returns the texts after the bookmark, which it then moves.
fn unread(home: &Home, all: &[Value], age: u64, bookmark: &mut Option<Bookmark>) -> Vec<String> {
    home.write(FILE, lines(all), age);
    let file = home.sessions.files(None).remove(0);
    assert!(!bookmark.as_ref().is_some_and(|bookmark| bookmark.is_current(&file)));
    let unread = home.sessions.unread(&file, bookmark.as_ref()).unwrap();
    let mut texts = Vec::new();
    unread.read(|_, message, _| texts.push(message.text)).unwrap();
    assert!(unread.bookmark.is_current(&file));
    *bookmark = Some(unread.bookmark);
    texts
}

#[test]
fn reading_resumes_at_the_last_message_until_a_rewind() {
    let home = Home::new();
    let mut bookmark = None;
    let mut all = vec![prompt("1", None, "one"), prompt("2", Some("1"), "two")];
    assert_eq!(unread(&home, &all, 9, &mut bookmark), ["one", "two"]);
    all.push(prompt("3", Some("2"), "three"));
    assert_eq!(unread(&home, &all, 8, &mut bookmark), ["two", "three"]);
    all.push(prompt("4", Some("2"), "four"));
    assert_eq!(unread(&home, &all, 7, &mut bookmark), ["one", "two", "four"]);
}

#[test]
fn rewritten_session_is_read_from_its_start() {
    let home = Home::new();
    let mut bookmark = None;
    for (age, first) in [(9, "one"), (8, "uno"), (7, "a longer one"), (6, "1")] {
        let all = [claude("user", first), claude("user", "two")];
        assert_eq!(unread(&home, &all, age, &mut bookmark), [first, "two"]);
    }
}
