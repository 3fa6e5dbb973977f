//! Sessions in the homes that the setting `agentHomes` lists.

use std::os::unix::fs::symlink;

use super::super::RemotePeriods;
use super::*;

const OTHER: &str = "box/.claude/projects/-app";
const OWN: &str = ".claude/projects/-app";

/// Returns a home whose folder `box` is the home of a container.
fn with_box() -> Home {
    let folder = tempfile::tempdir().unwrap();
    let homes = Homes::for_user(folder.path()).with_others(["~/box", "/missing"]);
    Home { sessions: Sessions::new(homes), folder }
}

fn session(text: &str) -> String {
    let usage = json!({"input_tokens": 7, "output_tokens": 3});
    let message = json!({"id": text, "role": "assistant", "content": "ok", "usage": usage});
    let at = "2026-03-02T10:00:00.000Z";
    lines(&[
        claude("user", text),
        json!({"type": "assistant", "timestamp": at, "message": message}),
    ])
}

#[test]
fn sessions_are_listed_read_searched_and_counted_but_not_resumed() {
    let home = with_box();
    home.write(&format!("{OTHER}/inside.jsonl"), session("fix the cart"), 0);
    let listed = home.only();
    assert_eq!(listed.other_home, Some(home.path("box").display().to_string()));
    assert!(!listed.resumable && home.sessions.origin(AgentKind::Claude, "inside").is_none());
    assert_eq!(texts(&home.read(AgentKind::Claude, "inside").transcript), ["fix the cart", "ok"]);
    assert_eq!(home.sessions.search("cart", None, 9, now()).len(), 1);
    let answers = home.sessions.answers_since(0, &RemotePeriods::new());
    assert_eq!(answers[&(AgentKind::Claude, "inside".to_owned())].len(), 1);
}

#[test]
fn own_session_wins_over_one_with_the_same_id() {
    let home = with_box();
    home.write(&format!("{OTHER}/same.jsonl"), session("forged"), 0);
    assert_eq!(home.only().title, "forged");
    home.write(&format!("{OWN}/same.jsonl"), session("my own"), 900);
    assert_eq!(home.sessions.origin(AgentKind::Claude, "same").unwrap().session.title, "my own");
    assert_eq!((home.only().title.as_str(), home.only().other_home), ("my own", None));
}

#[test]
fn links_are_not_followed_even_if_they_appear_after_the_listing() {
    let home = with_box();
    home.write("private/projects/-app/secret.jsonl", session("secret"), 0);
    fs::create_dir(home.path("box")).unwrap();
    symlink(home.path("private"), home.path("box/.claude")).unwrap();
    assert!(home.sessions.files(None).is_empty());

    fs::remove_file(home.path("box/.claude")).unwrap();
    home.write(&format!("{OTHER}/secret.jsonl"), session("public"), 0);
    let listed = home.sessions.files(None).remove(0);
    fs::rename(home.path("box/.claude"), home.path("box/moved")).unwrap();
    symlink(home.path("private"), home.path("box/.claude")).unwrap();
    assert!(home.sessions.unread(&listed, None).is_none());
}
