//! Tests of Claude Code's session format.

use std::path::Path;

use nexus_contract::agents::{AgentKind, SessionStatus};
use serde_json::json;

use super::{Home, claude, lines, texts};

const ID: &str = "5f0c1d2e-0000-4000-8000-0000000000a1";
const FILE: &str = ".claude/projects/-srv-kiln/5f0c1d2e-0000-4000-8000-0000000000a1.jsonl";

fn kiln() -> String {
    let mut first = claude("user", "why does the kiln test flake");
    first["timestamp"] = json!("2026-03-02T09:00:01.500Z");
    first["cwd"] = json!("/srv/kiln");
    let mut reads = claude(
        "assistant",
        json!([{"type": "text", "text": "Reading the test."},
            {"type": "tool_use", "id": "t1", "name": "Read", "input": {"file_path": "t.rs"}}]),
    );
    reads["message"]["id"] = json!("msg_x1");
    let mut helper = claude("assistant", json!([{"type": "text", "text": "helper output"}]));
    helper["isSidechain"] = json!(true);
    lines(&[
        first,
        reads,
        claude("user", json!([{"type": "tool_result", "content": "fn heats() {}"}])),
        claude("assistant", json!([{"type": "text", "text": "It reads the clock twice."}])),
        helper,
    ])
}

#[test]
fn answer_in_a_structured_result_is_part_of_the_transcript() {
    let home = Home::new();
    let input = json!({"outcome": "done", "summary": "The test passes."});
    let call =
        json!([{"type": "tool_use", "id": "t1", "name": "StructuredOutput", "input": input}]);
    home.write(FILE, lines(&[claude("user", "fix it"), claude("assistant", call)]), 600);
    let read = home.read(AgentKind::Claude, ID);
    assert_eq!(texts(&read.transcript), ["fix it", "The test passes.\n[tool: StructuredOutput]"]);
}

#[test]
fn a_session_has_its_title_its_folder_and_its_last_messages() {
    let home = Home::new();
    home.write(FILE, kiln(), 600);
    let session = home.only();
    assert_eq!((session.agent, session.id.as_str()), (AgentKind::Claude, ID));
    assert_eq!(session.title, "why does the kiln test flake");
    assert_eq!(session.workspace, "/srv/kiln");
    assert_eq!((session.created_at, session.updated_at), (1_772_442_001.5, 1_799_999_400.0));
    assert_eq!(session.messages, 3);
    assert_eq!(session.last_user, "why does the kiln test flake");
    assert_eq!(session.last_assistant, "It reads the clock twice.");
    assert_eq!((session.status, session.source.as_str()), (SessionStatus::Idle, ""));
    assert!(session.resumable && !session.truncated && session.parent_id.is_none());

    let read = home.read(AgentKind::Claude, ID);
    assert_eq!((read.session, read.first), (session, 0));
    let record = ["Reading the test.\n[tool: Read]", "It reads the clock twice."];
    assert_eq!(texts(&read.transcript), [&["why does the kiln test flake"], &record[..]].concat());
}

#[test]
fn a_message_that_is_spread_over_several_lines_counts_once() {
    let home = Home::new();
    let part = |id: &str, text: &str| {
        json!({"type": "assistant", "message": {"id": id, "role": "assistant",
            "content": [{"type": "text", "text": text}]}})
    };
    let answer = claude("user", json!([{"type": "tool_result", "content": "x"}]));
    let all = [
        claude("user", "go"),
        part("m1", "one"),
        answer,
        part("m1", "two"),
        part("m2", "three"),
        claude("user", "on"),
        part("m2", "four"),
    ];
    home.write(FILE, lines(&all), 0);
    let read = home.read(AgentKind::Claude, ID);
    assert_eq!(texts(&read.transcript), ["go", "one\ntwo", "three", "on", "four"]);
    assert_eq!(read.session.messages, 5);
    home.write(FILE, lines(&all[..4]), 0);
    assert_eq!(home.only().last_assistant, "one two");
}

#[test]
fn subagent_sessions_are_hidden() {
    let home = Home::new();
    home.write(FILE, kiln(), 0);
    home.write(".claude/projects/-srv-kiln/agent-7.jsonl", kiln(), 0);
    home.write(&format!(".claude/projects/-srv-kiln/{ID}/agents/agent-8.jsonl"), kiln(), 0);
    home.write(&format!(".claude/projects/-srv-kiln/{ID}/agents/x.jsonl"), kiln(), 0);
    assert_eq!(home.ids(), [ID]);
    assert!(home.sessions.origin(AgentKind::Claude, "agent-7").is_none());
    assert!(home.sessions.origin(AgentKind::Claude, "x").is_none());
}

#[test]
fn title_is_the_recorded_one_or_the_first_prompt() {
    let home = Home::new();
    let with = |key: &str| {
        let mut line = claude("user", "This session is continued from another one");
        line[key] = json!(true);
        line
    };
    let mut all = vec![
        json!({"type": "pr-link", "prUrl": "https://example.org/1"}),
        with("isMeta"),
        with("isCompactSummary"),
        with("isVisibleInTranscriptOnly"),
        claude("user", "<command-name>/clear</command-name>"),
    ];
    home.write(FILE, lines(&all), 0);
    assert_eq!((home.only().title.as_str(), home.only().messages), ("Untitled session", 0));
    all.push(claude("user", "the  first\nreal text"));
    home.write(FILE, lines(&all), 1);
    assert_eq!((home.only().title.as_str(), home.only().messages), ("the first real text", 1));
    all.push(claude("user", "ä ".repeat(200)));
    home.write(FILE, lines(&all), 2);
    assert_eq!(home.only().last_user.chars().count(), 160);
    all.push(json!({"type": "ai-title", "aiTitle": "Made up"}));
    home.write(FILE, lines(&all), 3);
    assert_eq!(home.only().title, "Made up");
    all.insert(0, json!({"type": "custom-title", "customTitle": "Mine"}));
    home.write(FILE, lines(&all), 4);
    assert_eq!(home.only().title, "Mine");
}

#[test]
fn a_turn_is_open_until_the_agent_has_answered() {
    let home = Home::new();
    let says = |text: &str| claude("assistant", json!([{"type": "text", "text": text}]));
    let uses = claude("assistant", json!([{"type": "tool_use", "name": "Bash"}]));
    let answers = claude("user", json!([{"type": "tool_result", "content": "x"}]));
    let stopped =
        claude("user", json!([{"type": "text", "text": "[Request interrupted by user]"}]));
    let mut all = Vec::new();
    for (line, status) in [
        (claude("user", "go"), SessionStatus::Running),
        (says("Well."), SessionStatus::Active),
        (uses, SessionStatus::Running),
        (answers, SessionStatus::Running),
        (stopped, SessionStatus::Active),
        (claude("user", "go on"), SessionStatus::Running),
        (says("Done."), SessionStatus::Active),
    ] {
        all.push(line);
        home.write(FILE, lines(&all), 179);
        assert_eq!(home.only().status, status, "{all:?}");
        home.write(FILE, lines(&all), 180);
        assert_eq!(home.only().status, SessionStatus::Idle);
    }
    assert_eq!(home.only().messages, 5);
}

#[test]
fn id_is_the_file_name_and_folder_is_the_first_cwd() {
    let home = Home::new();
    let mut first = claude("user", "hello");
    first["sessionId"] = json!("another");
    first["forkedFrom"] = json!({"sessionId": "parent", "messageUuid": "u"});
    first["cwd"] = json!("/srv/kiln_v2");
    let mut second = claude("assistant", "hi");
    second["cwd"] = json!("/srv/kiln_v2/below");
    let text = lines(&[json!({"type": "mode", "cwd": ""}), first, second]);
    home.write(FILE, &text, 0);
    // The name of the project fits this folder too.
    home.write(".claude/projects/-srv-kiln/b.jsonl", text.replace("kiln_v2", "kiln-v2"), 5);
    let all = home.list();
    assert_eq!((all[0].id.as_str(), all[0].workspace.as_str()), (ID, "/srv/kiln_v2"));
    assert_eq!((all[1].id.as_str(), all[1].workspace.as_str()), ("b", "/srv/kiln-v2"));
    assert_eq!(all[0].parent_id.as_deref(), Some("parent"));

    let origin = home.sessions.origin(AgentKind::Claude, ID).unwrap();
    assert_eq!(origin.folder.as_deref(), Some(Path::new("/srv/kiln_v2")));
    assert_eq!((origin.file, origin.session.id.as_str()), (home.path(FILE), ID));
    assert_eq!(texts(&origin.last), ["hello", "hi"]);
}

#[test]
fn missing_cwd_is_derived_from_the_project_name() {
    let home = Home::new();
    let folder = home.path("tea_pot/v1.2");
    std::fs::create_dir_all(&folder).unwrap();
    let folder = folder.to_str().unwrap();
    let name = folder.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
    home.write(&format!(".claude/projects/{name}/a.jsonl"), lines(&[claude("user", "a")]), 0);
    assert_eq!(home.only().workspace, folder);
}

#[test]
fn direct_messages_are_shown_and_other_notifications_hidden() {
    let told =
        |text: &str| format!("<task-notification>\n<event>{text}</event>\n</task-notification>");
    let home = Home::new();
    let all = [
        claude("user", told("[nexus] is a &lt; b &amp;&amp; c?")),
        claude("assistant", "Yes."),
        claude("user", told("the build is done")),
        json!({"type": "attachment", "attachment": {"prompt": told("[nexus] and d?")}}),
    ];
    home.write(".claude/projects/-srv/m.jsonl", lines(&all), 0);
    let read = home.read(AgentKind::Claude, "m");
    assert_eq!(texts(&read.transcript), ["[nexus] is a < b && c?", "Yes.", "[nexus] and d?"]);
}

#[test]
fn moved_session_uses_the_folder_of_its_project() {
    let home = Home::new();
    let folder = home.path("moved").display().to_string();
    home.write(
        &FILE.replace("-srv-kiln", &nexus_vendors::sessions::slug::project(&folder)),
        kiln(),
        0,
    );
    assert_eq!(home.only().workspace, "/srv/kiln");
    std::fs::create_dir(&folder).unwrap();
    assert_eq!(home.only().workspace, folder, "its program finds it only from there");
}
