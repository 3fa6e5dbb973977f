//! Tests of lists, pages and searches, independent of the agent.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use nexus_contract::agents::AgentKind;
use serde_json::{Value, json};

use super::{Home, claude, codex, cursor, item, lines, now, texts, touch};
use crate::sessions::{ListFilter, Page};

fn path(id: &str) -> String {
    format!(".claude/projects/-srv/{id}.jsonl")
}

#[test]
fn list_sorts_all_agents_newest_first_and_stably() {
    let home = Home::new();
    assert!(home.list().is_empty(), "no folder is no error");
    home.write(&path("old"), lines(&[claude("user", "a")]), 30);
    home.write(&path("b"), lines(&[claude("user", "a")]), 20);
    home.write(&path("a"), lines(&[claude("user", "a")]), 20);
    home.write(".codex/sessions/2026/03/02/rollout-x.jsonl", lines(&[item("user", "a")]), 20);
    home.write(".cursor/projects/p/agent-transcripts/new.jsonl", lines(&[cursor("user", "a")]), 10);
    assert_eq!(home.ids(), ["new", "a", "b", "rollout-x", "old"]);
    let wanted = ListFilter { agent: Some(AgentKind::Claude), workspace: None, limit: 2 };
    let some = home.sessions.list(&wanted, now());
    assert_eq!(some.iter().map(|session| session.id.as_str()).collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn hidden_sessions_do_not_count_towards_the_limit() {
    let home = Home::new();
    let part = codex("session_meta", &json!({"thread_source": "subAgent"}));
    home.write(".codex/sessions/rollout-part.jsonl", lines(&[part, item("user", "a")]), 1);
    home.write(&path("a"), lines(&[claude("user", "a")]), 2);
    home.write(&path("b"), lines(&[claude("user", "a")]), 3);
    let wanted = ListFilter { agent: None, workspace: None, limit: 1 };
    let some = home.sessions.list(&wanted, now());
    assert_eq!(some.iter().map(|session| session.id.as_str()).collect::<Vec<_>>(), ["a"]);
}

#[test]
fn reading_changes_nothing() {
    let home = Home::new();
    home.write(&path("a"), lines(&[claude("user", "a")]), 10);
    home.write(".codex/sessions/rollout-x.jsonl", lines(&[item("user", "a")]), 20);
    home.write(".cursor/projects/p/agent-transcripts/c.jsonl", lines(&[cursor("user", "a")]), 30);
    let before = tree(home.folder.path());
    for session in home.list() {
        home.read(session.agent, &session.id);
    }
    assert_eq!(home.sessions.search("a", None, 9, now()).len(), 3);
    assert_eq!(tree(home.folder.path()), before);
}

/// Lists a folder recursively, with sizes and modification times.
fn tree(folder: &Path) -> Vec<(PathBuf, u64, SystemTime)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        let about = entry.metadata().unwrap();
        found.push((entry.path(), about.len(), about.modified().unwrap()));
        if about.is_dir() {
            found.extend(tree(&entry.path()));
        }
    }
    found.sort();
    found
}

#[test]
fn a_folder_is_the_same_through_a_link() {
    let home = Home::new();
    std::fs::create_dir_all(home.path("real")).unwrap();
    let at = |folder: &str| {
        let mut line = claude("user", "a");
        line["cwd"] = json!(home.path(folder));
        lines(&[line])
    };
    home.write(".claude/projects/-no-such-folder/here.jsonl", at("real"), 10);
    home.write(".claude/projects/-no-such-folder/there.jsonl", at("other"), 5);
    let wanted =
        |folder: &str| ListFilter { agent: None, workspace: Some(home.path(folder)), limit: 9 };
    let ids = |folder: &str| -> Vec<String> {
        home.sessions.list(&wanted(folder), now()).into_iter().map(|session| session.id).collect()
    };
    assert_eq!(ids("real"), ["here"]);
    std::os::unix::fs::symlink(home.path("real"), home.path("link")).unwrap();
    assert_eq!(ids("link"), ["here"]);
}

#[test]
fn an_id_is_found_only_if_a_file_has_exactly_this_name() {
    let home = Home::new();
    home.write(&path("abc"), lines(&[claude("user", "a")]), 0);
    home.write(".claude/secret.jsonl", lines(&[claude("user", "a")]), 0);
    home.write(".codex/sessions/2026/03/02/rollout-1-abc.jsonl", lines(&[item("user", "a")]), 0);
    let out = ["../secret", "../../secret", "..", "-srv/abc", "..\\secret"];
    for id in ["", "*", "a*", "ab?", "[a]bc", "{abc}", "abc\0", "bc", "ab", "abc.jsonl"]
        .into_iter()
        .chain(out)
    {
        for agent in AgentKind::ALL {
            assert!(home.sessions.origin(agent, id).is_none(), "{id}");
            assert!(home.sessions.changed(agent, id).is_none(), "{id}");
        }
    }
    assert!(home.sessions.origin(AgentKind::Claude, "abc").is_some());
}

#[test]
fn symlinks_out_of_the_agent_folder_are_not_followed() {
    use std::os::unix::fs::symlink;
    let home = Home::new();
    home.write(&path("real"), lines(&[claude("user", "a")]), 0);
    home.write("outside/x.jsonl", lines(&[claude("user", "secret")]), 0);
    symlink(home.path("outside/x.jsonl"), home.path(&path("file"))).unwrap();
    symlink(home.path("outside"), home.path(".claude/projects/folder")).unwrap();
    std::fs::create_dir_all(home.path(".cursor/projects/p")).unwrap();
    symlink(home.path("outside"), home.path(".cursor/projects/p/agent-transcripts")).unwrap();
    assert_eq!(home.ids(), ["real"]);
    symlink(home.path(&path("real")), home.path(&path("within"))).unwrap();
    assert_eq!(home.ids(), ["real", "within"]);
}

#[test]
fn cached_folder_replaced_by_a_symlink_is_not_followed() {
    let home = Home::new();
    for (folder, name) in [
        (".claude/projects/-srv", "a.jsonl"),
        (".codex/sessions/2026", "rollout-a.jsonl"),
        (".cursor/projects/p", "agent-transcripts/a.jsonl"),
    ] {
        home.write(&format!("{folder}/{name}"), "", 0);
        let session = home.only();
        let outside = home.path(session.agent.id());
        std::fs::rename(home.path(folder), &outside).unwrap();
        std::os::unix::fs::symlink(outside, home.path(folder)).unwrap();
        assert!(home.sessions.origin(session.agent, &session.id).is_none(), "{folder}");
    }
}

#[test]
fn the_folder_of_all_sessions_may_itself_be_a_link() {
    let home = Home::new();
    home.write("disk/projects/-srv/a.jsonl", lines(&[claude("user", "a")]), 0);
    std::os::unix::fs::symlink(home.path("disk"), home.path(".claude")).unwrap();
    assert_eq!(home.only(), home.read(AgentKind::Claude, "a").session);
}

#[test]
fn a_long_first_line_does_not_hide_a_session_from_its_folder() {
    let home = Home::new();
    let meta = json!({"cwd": "/srv/loom", "instructions": "x".repeat(100_000)});
    home.write(".codex/sessions/rollout-a.jsonl", lines(&[codex("session_meta", &meta)]), 0);
    let wanted = ListFilter { agent: None, workspace: Some("/srv/loom".into()), limit: 9 };
    assert_eq!(home.sessions.list(&wanted, now()).len(), 1);
}

#[test]
fn a_list_reads_only_what_it_shows_and_names_no_file() {
    let home = Home::new();
    home.write(&path("new"), lines(&[claude("user", "ä".repeat(81))]), 1);
    home.write(&path("old"), lines(&[claude("user", "a")]), 2);
    let some = home.sessions.list(&ListFilter { agent: None, workspace: None, limit: 1 }, now());
    assert_eq!(some[0].title, "ä".repeat(79) + "…");
    assert!(home.sessions.cache.get(AgentKind::Claude, "old").is_none());
    assert!(!json!(some).to_string().contains(".jsonl"));
}

#[test]
fn pages_go_back_through_a_session_without_gaps() {
    let home = Home::new();
    let record: Vec<Value> = (0..950).map(|number| claude("user", number.to_string())).collect();
    home.write(&path("a"), lines(&record), 0);
    let page = |before, limit| {
        let read =
            home.sessions.read(AgentKind::Claude, "a", Page { before, limit }, now()).unwrap();
        (read.first, read.transcript)
    };
    let mut before = None;
    let mut all = Vec::new();
    while before != Some(0) {
        let (first, mut messages) = page(before, 1000);
        assert!(messages.len() <= 400);
        messages.append(&mut all);
        before = Some(first);
        all = messages;
    }
    let numbers: Vec<String> = (0..950).map(|number| number.to_string()).collect();
    assert_eq!(texts(&all), numbers);
    assert_eq!(texts(&page(Some(7), 2).1), ["5", "6"]);
    assert_eq!(page(Some(0), 2), (0, Vec::new()));
    assert_eq!(page(Some(5000), 1).0, 949);

    let long: Vec<Value> = (0..9).map(|_| claude("user", "ä".repeat(100_000))).collect();
    home.write(&path("a"), lines(&long), 1);
    let (first, messages) = page(None, 400);
    assert_eq!((first, messages.len()), (7, 2), "about 512 KiB");

    home.write(&path("a"), lines(&[claude("user", "#".repeat(600_000))]), 2);
    let cut = page(None, 400).1.remove(0).text;
    let omitted = nexus_text::notes(&cut).next().unwrap().count;
    assert_eq!(omitted + cut.matches('#').count(), 600_000);
}

#[test]
fn appended_lines_are_scanned_and_rewritten_files_rescanned() {
    let home = Home::new();
    let mut record = vec![claude("user", "one"), claude("assistant", "two")];
    home.write(&path("a"), lines(&record), 9);
    assert_eq!(home.only().messages, 2);
    let before = home.sessions.changed(AgentKind::Claude, "a").unwrap();
    record.push(claude("user", "three"));
    let text = lines(&record);
    // The agent is still writing the last line.
    home.write(&path("a"), &text[..text.len() - 9], 8);
    assert_eq!((home.only().messages, home.only().last_user.as_str()), (2, "one"));
    home.write(&path("a"), &text, 7);
    assert_eq!((home.only().messages, home.only().last_user.as_str()), (3, "three"));
    assert_ne!(home.sessions.changed(AgentKind::Claude, "a"), Some(before));
    home.write(&path("a"), lines(&[&[claude("user", "zero")], &record[..]].concat()), 6);
    assert_eq!((home.only().messages, home.only().title.as_str()), (4, "zero"));
    touch(&home.path(&path("a")), 5);
    assert_eq!(home.only().messages, 4);
}

#[test]
fn the_same_history_under_two_ids_is_two_sessions_and_under_one_id_one() {
    let home = Home::new();
    let text = lines(&[claude("user", "a")]);
    home.write(&path("a"), &text, 9);
    home.write(&path("b"), &text, 8);
    home.write(".claude/projects/-moved/a.jsonl", &text, 7);
    assert_eq!(home.ids(), ["a", "b"]);
    let origin = home.sessions.origin(AgentKind::Claude, "a").unwrap();
    assert_eq!(origin.file, home.path(".claude/projects/-moved/a.jsonl"));
}

#[test]
fn a_search_finds_the_last_message_with_all_words_in_each_session() {
    let home = Home::new();
    let record = ["Das Käse-Labor", "nothing", "ka\u{308}se im LABOR!", "kase labor"];
    let record: Vec<Value> = record.into_iter().map(|text| claude("user", text)).collect();
    home.write(&path("old"), lines(&record), 9);
    home.write(&path("new"), lines(&record[..2]), 5);
    let search = |words: &str, agent, limit| {
        let hits = home.sessions.search(words, agent, limit, now());
        hits.into_iter().map(|hit| (hit.session.id, hit.place, hit.text)).collect::<Vec<_>>()
    };
    let new = ("new".to_owned(), 0, "Das Käse-Labor".to_owned());
    let old = ("old".to_owned(), 2, "ka\u{308}se im LABOR!".to_owned());
    assert_eq!(search("labor KÄSE", None, 9), [new.clone(), old]);
    assert_eq!(search("labor KÄSE", None, 1), [new]);
    assert!(search("labor KÄSE", Some(AgentKind::Codex), 9).is_empty());
    assert!(search("käse moon", None, 9).is_empty() && search(" ", None, 9).is_empty());
}

#[test]
fn unknown_folder_matches_no_session() {
    let home = Home::new();
    home.write(&path("a"), lines(&[claude("user", "a")]), 0);
    let workspace = Some(PathBuf::from("/nowhere"));
    assert!(home.sessions.list(&ListFilter { agent: None, workspace, limit: 9 }, now()).is_empty());
}
