//! Tests of Cursor's session format.

use std::path::PathBuf;

use md5::{Digest as _, Md5};
use nexus_contract::agents::{AgentKind, SessionStatus};
use nexus_vendors::sessions::slug;
use serde_json::json;

use super::{Home, cursor, lines, now, texts};
use crate::sessions::ListFilter;

const FILE: &str = ".cursor/projects/srv-teapot/agent-transcripts/c1/c1.jsonl";

fn teapot() -> String {
    let mut answer = cursor("assistant", "Adding it.\n\n[REDACTED]");
    let tool = json!({"type": "tool_use", "name": "Write", "input": {"path": "lid.rs"}});
    answer["message"]["content"].as_array_mut().unwrap().push(tool);
    lines(&[
        cursor("user", "<timestamp>Mon</timestamp>\n<user_query>\nadd a lid\n</user_query>"),
        answer,
        json!({"type": "turn_ended", "status": "success"}),
    ])
}

#[test]
fn editor_chat_is_not_resumable() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    let session = home.only();
    assert_eq!((session.agent, session.id.as_str()), (AgentKind::Cursor, "c1"));
    assert_eq!((session.title.as_str(), session.messages), ("add a lid", 2));
    assert_eq!((session.source.as_str(), session.resumable), ("ide", false));
    assert_eq!(session.status, SessionStatus::Active);
    assert!(session.created_at <= session.updated_at);
    let read = home.read(AgentKind::Cursor, "c1");
    assert_eq!(texts(&read.transcript), ["add a lid", "Adding it.\n\n[tool: Write]"]);

    let open = [cursor("user", "a"), json!({"type": "turn_ended"}), cursor("user", "b")];
    home.write(FILE, lines(&open), 10);
    assert_eq!(home.only().status, SessionStatus::Running);
}

#[test]
fn cli_chat_takes_title_and_folder_from_its_metadata() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    let began = 1_772_442_000_500_i64;
    let about = json!({"cwd": "/srv/tea-pot", "createdAtMs": began, "title": "Teapot lid"});
    home.write(".cursor/chats/0a1b/c1/meta.json", about.to_string(), 0);
    let session = home.only();
    assert_eq!(
        (session.title.as_str(), session.workspace.as_str()),
        ("Teapot lid", "/srv/tea-pot")
    );
    assert_eq!((session.source.as_str(), session.resumable), ("cli", true));
    assert_eq!(session.created_at, 1_772_442_000.5);
    let wanted =
        |folder: &str| ListFilter { agent: None, workspace: Some(PathBuf::from(folder)), limit: 9 };
    assert_eq!(home.sessions.list(&wanted("/srv/tea-pot"), now()), [session]);
    assert!(home.sessions.list(&wanted("/srv/teapot"), now()).is_empty());

    // Older versions have only the database.
    std::fs::remove_file(home.path(".cursor/chats/0a1b/c1/meta.json")).unwrap();
    assert!(!home.only().resumable);
    home.write(".cursor/chats/0a1b/c1/store.db", "", 0);
    assert!(home.only().resumable);
}

#[test]
fn transcript_without_a_subfolder_is_listed_and_read() {
    let home = Home::new();
    home.write(".cursor/projects/srv/agent-transcripts/flat.jsonl", teapot(), 10);
    home.write(".cursor/projects/srv/agent-transcripts/c2/agents/s.jsonl", teapot(), 10);
    assert_eq!(home.ids(), ["flat"]);
    assert_eq!(home.read(AgentKind::Cursor, "flat").session, home.only());
}

#[test]
fn a_project_that_is_trusted_names_its_folder() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    let trusted = json!({"workspacePath": "/srv/tea.pot"}).to_string();
    home.write(".cursor/projects/srv-teapot/.workspace-trusted", trusted, 0);
    assert_eq!(home.only().workspace, "/srv/tea.pot");
}

#[test]
fn a_chat_without_a_title_keeps_its_folder() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    let about = json!({"cwd": "/srv/tea-pot", "title": null, "createdAtMs": "noon"});
    home.write(".cursor/chats/0a1b/c1/meta.json", about.to_string(), 0);
    let session = home.only();
    assert_eq!((session.title.as_str(), session.workspace.as_str()), ("add a lid", "/srv/tea-pot"));
}

#[test]
fn chat_metadata_is_not_read_through_an_escaping_symlink() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    home.write(".cursor/chats/0a1b/c1/store.db", "", 0);
    let before = home.only();
    home.write("outside", json!({"title": "private", "workspacePath": "/private"}).to_string(), 0);
    for name in ["chats/0a1b/c1/meta.json", "projects/srv-teapot/.workspace-trusted"] {
        std::os::unix::fs::symlink(home.path("outside"), home.path(".cursor").join(name)).unwrap();
        assert_eq!(home.only(), before, "{name}");
    }
}

#[test]
fn named_pipes_do_not_block_listing() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    let project = home.path(".cursor/projects/srv-teapot");
    let pipes = [".workspace-trusted", "agent-transcripts/c2.jsonl"].map(|name| project.join(name));
    assert!(std::process::Command::new("mkfifo").args(pipes).status().unwrap().success());
    assert_eq!(home.ids(), ["c1"]);
}

/// Creates three folders with the same project name, and a transcript in that project.
fn colliding_folders(home: &Home) -> [String; 3] {
    let folders = ["tea-pot", "tea.pot", "tea/pot"].map(|name| {
        std::fs::create_dir_all(home.path(name)).unwrap();
        home.path(name).canonicalize().unwrap().display().to_string()
    });
    let project = slug::project(&folders[0]).to_lowercase();
    home.write(&FILE.replace("srv-teapot", project.trim_start_matches('-')), teapot(), 10);
    folders
}

/// Returns the path of a file of the chat, if the chat was started in `folder`.
fn chat_path(folder: &str, name: &str) -> String {
    let sum: String = Md5::digest(folder).iter().map(|byte| format!("{byte:02x}")).collect();
    format!(".cursor/chats/{sum}/c1/{name}")
}

#[test]
fn md5_selects_among_folders_with_one_project_name() {
    for at in 0..3 {
        let home = Home::new();
        let folder = &colliding_folders(&home)[at];
        home.write(&chat_path(folder, "store.db"), "", 0);
        let session = home.only();
        assert_eq!((&session.workspace, session.source.as_str()), (folder, "cli"));
        let wanted = ListFilter { agent: None, workspace: Some(folder.into()), limit: 9 };
        assert_eq!(home.sessions.list(&wanted, now()), [session]);
    }
}

#[test]
fn folder_with_matching_md5_wins_over_the_recorded_one() {
    let home = Home::new();
    home.write(FILE, teapot(), 10);
    // The output of `md5sum` for `/srv/tea.pot`.
    let meta = ".cursor/chats/d0e011edd32d63be6eb93652f769979f/c1/meta.json";
    home.write(meta, json!({"cwd": "/srv/other"}).to_string(), 0);
    assert_eq!((home.only().workspace.as_str(), home.only().resumable), ("/srv/other", true));
    let trusted = json!({"workspacePath": "/srv/tea.pot"}).to_string();
    home.write(".cursor/projects/srv-teapot/.workspace-trusted", trusted, 0);
    assert_eq!(home.only().workspace, "/srv/tea.pot");
}

#[test]
fn recorded_symlink_is_verified_by_its_target() {
    let home = Home::new();
    let [_, folder, _] = colliding_folders(&home);
    std::os::unix::fs::symlink(&folder, home.path("link")).unwrap();
    home.write(&chat_path(&folder, "meta.json"), json!({"cwd": home.path("link")}).to_string(), 0);
    assert_eq!(PathBuf::from(home.only().workspace), home.path("link"));
}

#[test]
fn duplicate_chat_id_resolves_by_the_transcript_project() {
    let home = Home::new();
    let [_, folder, _] = colliding_folders(&home);
    home.write(
        &chat_path(&folder, "meta.json"),
        json!({"cwd": folder, "title": "Own"}).to_string(),
        0,
    );
    for other in ["/srv/a", "/srv/b", "/srv/c"] {
        home.write(&chat_path(other, "meta.json"), json!({"cwd": other}).to_string(), 0);
    }
    std::fs::create_dir_all(home.path(".cursor/chats/ffff/c1")).unwrap();
    let session = home.only();
    assert_eq!((session.workspace, session.title.as_str()), (folder, "Own"));
    assert!(session.resumable);
}

#[test]
fn editor_chat_uses_the_folder_of_its_project() {
    let home = Home::new();
    let [dash, dot, _] = colliding_folders(&home);
    std::fs::remove_dir(dash).unwrap();
    assert_eq!(home.only().workspace, dot);
}

#[test]
fn an_answer_alone_does_not_end_a_turn() {
    let home = Home::new();
    home.write(FILE, lines(&[cursor("user", "a"), cursor("assistant", "Well. [REDACTED]")]), 0);
    let session = home.only();
    assert_eq!(
        (session.status, session.last_assistant.as_str()),
        (SessionStatus::Running, "Well.")
    );
}
