//! Tests of session files that are damaged, very large, or in another agent's format.

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;

use nexus_contract::agents::AgentKind;
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::json;

use super::{Home, claude, codex, cursor, item, lines, texts};

const CLAUDE: &str = ".claude/projects/-srv/a.jsonl";
const MIB: u64 = 1024 * 1024;

#[test]
fn a_bad_first_line_hides_no_session() {
    let home = Home::new();
    let id = "019aaaaa-0000-7000-8000-0000000000b2";
    let name = format!(".codex/sessions/2026/03/02/rollout-2026-03-02T10-00-00-{id}.jsonl");
    let context = codex("turn_context", &json!({"cwd": "/srv/loom"}));
    let text = format!("{{\"timestamp\": \"20\n{}", lines(&[context, item("user", "hello")]));
    home.write(&name, text, 0);
    let session = home.only();
    assert_eq!((session.id.as_str(), session.title.as_str()), (id, "hello"));
    assert_eq!(session.workspace, "/srv/loom");
}

#[test]
fn lines_in_another_agents_format_are_ignored() {
    let home = Home::new();
    let all = [
        item("user", "codex"),
        cursor("user", "cursor"),
        json!({"type": "item.completed", "item": {"type": "agent_message", "text": "x"}}),
        json!({"type": "thread.started", "thread_id": "t"}),
    ];
    home.write(CLAUDE, lines(&all), 0);
    home.write(
        ".codex/sessions/rollout-x.jsonl",
        lines(&[&[claude("user", "x")], &all[1..]].concat()),
        1,
    );
    home.write(".cursor/projects/p/agent-transcripts/c.jsonl", lines(&[claude("user", "x")]), 2);
    let all = home.list();
    assert!(all.iter().all(|session| session.messages == 0));
    let titles: Vec<_> = all.iter().map(|session| session.title.as_str()).collect();
    assert_eq!(titles, ["Untitled session", "Untitled thread", "Untitled chat"]);
}

#[test]
fn very_long_file_is_read_at_both_ends() {
    let home = Home::new();
    home.write(CLAUDE, "", 0);
    let mut file = File::options().append(true).open(home.path(CLAUDE)).unwrap();
    let first = lines(&[claude("user", "the first"), claude("assistant", "well")]);
    file.write_all(first.as_bytes()).unwrap();
    // A sparse range takes no disk space.
    let hole = file.metadata().unwrap().len() + 90 * 1024 * 1024;
    file.set_len(hole).unwrap();
    let last = lines(&[claude("user", "the last"), claude("assistant", "bye")]);
    file.write_all(format!("\n{last}").as_bytes()).unwrap();
    super::touch(&home.path(CLAUDE), 5);

    let read = home.read(AgentKind::Claude, "a");
    assert_eq!((read.session.title.as_str(), read.session.truncated), ("the first", true));
    assert_eq!(texts(&read.transcript), ["the first", "well", "the last", "bye"]);

    // The scan resumes from there, even if the next line is very long.
    let long = claude("user", "x".repeat(20 * 1024 * 1024));
    let more = lines(&[long, claude("user", "more")]);
    file.write_all(more.as_bytes()).unwrap();
    super::touch(&home.path(CLAUDE), 4);
    assert_eq!(home.read(AgentKind::Claude, "a").transcript.len(), 5);
    let fresh = super::Sessions::new(super::Homes::find(home.folder.path(), |_| None));
    let origin = fresh.origin(AgentKind::Claude, "a").unwrap();
    assert_eq!(texts(&origin.last).last(), Some(&"more"));
}

#[test]
fn a_long_last_line_does_not_hide_the_messages_before_it() {
    let home = Home::new();
    home.write(CLAUDE, lines(&[claude("user", "only"), claude("assistant", "answer")]), 0);
    let file = File::options().write(true).open(home.path(CLAUDE)).unwrap();
    file.set_len(80 * 1024 * 1024).unwrap();
    super::touch(&home.path(CLAUDE), 5);
    let session = home.only();
    assert_eq!((session.title.as_str(), session.last_assistant.as_str()), ("only", "answer"));
    assert_eq!(session.messages, 2);
}

#[test]
fn decompression_is_bounded() {
    let home = Home::new();
    let line = item("user", &"x".repeat(1024 * 1024)).to_string() + "\n";
    let packed = compress_to_vec(line.repeat(70).as_bytes(), CompressionLevel::Fastest);
    home.write(".codex/sessions/rollout-a.jsonl.zst", packed, 0);
    let session = home.only();
    assert!(session.truncated);
    assert_eq!(session.messages, 63);
    home.write(".codex/sessions/rollout-b.jsonl.zst", "no zstd", 0);
    assert_eq!(home.list().len(), 1);
}

#[test]
fn nul_bytes_and_joined_objects_lose_no_message() {
    let home = Home::new();
    let record = ["a", "b", "c\0"];
    for (name, [a, b, c]) in [
        (CLAUDE, record.map(|text| claude("user", text))),
        (".codex/sessions/rollout-a.jsonl", record.map(|text| item("user", text))),
        (".cursor/projects/p/agent-transcripts/a.jsonl", record.map(|text| cursor("user", text))),
    ] {
        home.write(name, format!("\0\0\n{a}{b}\n\0\0{c}\n\0"), 0);
    }
    assert_eq!(home.list().len(), 3);
    for session in home.list() {
        assert_eq!(texts(&home.read(session.agent, &session.id).transcript), record);
    }
}

/// Writes a message at an offset of a sparse file.
fn say_at(home: &Home, at: u64, text: &str) {
    let file = File::options().write(true).open(home.path(CLAUDE)).unwrap();
    file.write_all_at(format!("\n{}\n", claude("user", text)).as_bytes(), at).unwrap();
}

#[test]
fn lines_of_a_hundred_megabytes_at_both_ends_hide_no_message() {
    let home = Home::new();
    home.write(CLAUDE, r#"{"type": "user", "picture": ""#, 0);
    say_at(&home, 100 * MIB, "between");
    say_at(&home, 200 * MIB, "");
    let read = home.read(AgentKind::Claude, "a");
    assert_eq!((texts(&read.transcript), read.session.truncated), (vec!["between"], true));
}

#[test]
fn the_middle_of_a_gigabyte_is_searched_but_not_read_for_a_list() {
    let home = Home::new();
    home.write(CLAUDE, lines(&[claude("user", "first")]), 0);
    say_at(&home, 512 * MIB, "middle");
    say_at(&home, 1024 * MIB, "");
    assert_eq!((home.only().messages, home.only().truncated), (1, true));
    assert_eq!(home.sessions.search("middle", None, 9, super::now())[0].place, 1);
    assert_eq!(texts(&home.read(AgentKind::Claude, "a").transcript), ["first", "middle"]);
}

#[test]
fn a_file_that_has_grown_by_a_gigabyte_is_read_at_its_ends() {
    let home = Home::new();
    home.write(CLAUDE, "", 0);
    say_at(&home, MIB, "first");
    assert!(!home.only().truncated);
    say_at(&home, 512 * MIB, "middle");
    say_at(&home, 1024 * MIB, "last");
    let origin = home.sessions.origin(AgentKind::Claude, "a").unwrap();
    assert_eq!(texts(&origin.last), ["first", "last"]);
}
