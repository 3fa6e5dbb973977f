//! Tests of Codex's session formats.

use nexus_contract::agents::{AgentKind, SessionStatus};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};

use super::{Home, codex, item, lines, now, texts};
use crate::sessions::{Depth, Page};

const ID: &str = "019aaaaa-0000-7000-8000-0000000000b2";
const FILE: &str = ".codex/sessions/2026/03/02/\
                    rollout-2026-03-02T10-00-00-019aaaaa-0000-7000-8000-0000000000b2.jsonl";

fn meta() -> Value {
    codex(
        "session_meta",
        &json!({"id": ID, "timestamp": "2026-03-02T10:00:00.000Z", "cwd": "/srv/loom",
            "originator": "codex_cli_rs", "source": "cli"}),
    )
}

fn event(kind: &str) -> Value {
    codex("event_msg", &json!({"type": kind}))
}

/// A line in which the model runs a command.
fn runs(command: &str) -> Value {
    let arguments = json!({"cmd": command}).to_string();
    let call = json!({"type": "function_call", "name": "exec_command", "arguments": arguments});
    codex("response_item", &call)
}

fn loom() -> Vec<Value> {
    vec![
        meta(),
        item("user", "<environment_context>\n<cwd>/srv/loom</cwd>\n</environment_context>"),
        item("developer", "be kind"),
        event("task_started"),
        item("user", "rename warp to weft"),
        codex("response_item", &json!({"type": "reasoning", "content": null, "summary": []})),
        codex("response_item", &json!({"type": "function_call", "name": "shell"})),
        item("assistant", "Renamed in two files."),
        event("task_complete"),
    ]
}

#[test]
fn a_session_has_its_title_its_folder_and_its_last_messages() {
    let home = Home::new();
    home.write(FILE, lines(&loom()), 10);
    let session = home.only();
    assert_eq!((session.agent, session.id.as_str()), (AgentKind::Codex, ID));
    assert_eq!((session.title.as_str(), session.messages), ("rename warp to weft", 2));
    assert_eq!((session.workspace.as_str(), session.created_at), ("/srv/loom", 1_772_445_600.0));
    assert_eq!((session.source.as_str(), session.status), ("codex_cli_rs", SessionStatus::Active));
    let read = home.read(AgentKind::Codex, ID);
    assert_eq!(texts(&read.transcript), ["rename warp to weft", "Renamed in two files."]);

    let name = |name: &str| json!({"id": ID, "thread_name": name});
    let names = lines(&[name("old"), json!("no name"), name("Weft")]);
    home.write(".codex/session_index.jsonl", names, 0);
    assert_eq!(home.only().title, "Weft");
}

#[test]
fn structured_result_is_shown_as_its_answer_in_both_formats() {
    let result = r#"{"outcome":"done","summary":"The test passes.","commit_message":"Fix it"}"#;
    let mut paginated = meta();
    paginated["payload"]["history_mode"] = json!("paginated");
    let message = json!({"type": "AgentMessage", "content": [{"type": "Text", "text": result}]});
    let completed = codex("event_msg", &json!({"type": "item_completed", "item": message}));
    for all in [[meta(), item("assistant", result)], [paginated, completed]] {
        let home = Home::new();
        home.write(FILE, lines(&all), 0);
        assert_eq!(texts(&home.read(AgentKind::Codex, ID).transcript), ["The test passes."]);
    }
}

#[test]
fn other_json_in_a_message_stays_as_it_is() {
    for (role, text) in [
        ("assistant", r#"{"summary":"A cart."}"#),
        ("assistant", r#"{"action":"click","text":"Buy"}"#),
        ("assistant", r#"{"action":"say","text":"Buy","voice":"low"}"#),
        ("assistant", r#"{"action":"say","text":"Buy"} is the request."#),
        ("user", r#"{"action":"say","text":"Buy"}"#),
    ] {
        let home = Home::new();
        home.write(FILE, lines(&[meta(), item("user", "go"), item(role, text)]), 0);
        assert_eq!(texts(&home.read(AgentKind::Codex, ID).transcript), ["go", text]);
    }
}

#[test]
fn fork_keeps_its_id_and_names_its_parent() {
    let home = Home::new();
    let mut own = meta();
    own["payload"]["forked_from_id"] = json!("019aaaaa-0000-7000-8000-0000000000b1");
    let mut parents = meta();
    parents["payload"]["id"] = json!("019aaaaa-0000-7000-8000-0000000000b1");
    parents["payload"]["cwd"] = json!("/srv/other");
    parents["payload"]["thread_source"] = json!("subAgent");
    own["payload"]["originator"] = json!(null);
    home.write(FILE, lines(&[own, parents, item("user", "hello")]), 0);
    let session = home.only();
    assert_eq!((session.id.as_str(), session.workspace.as_str()), (ID, "/srv/loom"));
    assert_eq!(session.parent_id.as_deref(), Some("019aaaaa-0000-7000-8000-0000000000b1"));
    assert_eq!(session.source, "cli");
}

#[test]
fn subagent_sessions_are_hidden() {
    let home = Home::new();
    for (key, value) in
        [("thread_source", json!("subAgent")), ("source", json!({"SubAgent": {"x": 1}}))]
    {
        let mut own = meta();
        own["payload"][key] = value;
        home.write(FILE, lines(&[own, item("user", "hello")]), 0);
        assert!(home.list().is_empty());
        assert!(home.sessions.origin(AgentKind::Codex, ID).is_none());
        assert!(home.sessions.search("hello", None, 9, now()).is_empty());
    }
}

#[test]
fn old_and_new_turn_event_names_set_the_status() {
    let home = Home::new();
    for (kinds, status) in [
        (&["task_started"][..], SessionStatus::Running),
        (&["turn_started", "token_count"], SessionStatus::Running),
        (&["turn_started", "turn_complete"], SessionStatus::Active),
        (&["task_started", "turn_aborted"], SessionStatus::Active),
        (&["task_started", "error"], SessionStatus::Active),
        (&["task_complete", "task_started"], SessionStatus::Running),
    ] {
        let events = kinds.iter().map(|kind| event(kind));
        home.write(FILE, lines(&[meta()].into_iter().chain(events).collect::<Vec<_>>()), 100);
        assert_eq!(home.only().status, status, "{kinds:?}");
        super::touch(&home.path(FILE), 1000);
        assert_eq!(home.only().status, SessionStatus::Idle, "its program has died");
    }
}

#[test]
fn a_history_only_parent_is_read_only_through_its_fork() {
    let home = Home::new();
    let parent = lines(&loom());
    let base = json!({"history_base": {"thread_id": ID, "end_byte_offset": parent.len()}});
    let fork = lines(&[codex("session_meta", &base), item("user", "dye it")]);
    home.write(FILE, parent, 1);
    home.write(".codex/sessions/rollout-fork.jsonl", fork, 0);
    assert_eq!(home.ids(), ["rollout-fork", ID]);
    home.sessions.set_history_only([ID.to_owned()].into());
    assert_eq!(home.ids(), ["rollout-fork"]);
    assert!(home.sessions.origin(AgentKind::Codex, ID).is_none());
    assert_eq!(home.sessions.search("warp", None, 9, now()).len(), 1);
    assert_eq!(home.read(AgentKind::Codex, "rollout-fork").transcript.len(), 3);
}

#[test]
fn context_injected_by_codex_is_hidden() {
    let home = Home::new();
    let editor =
        "# Context from my IDE setup:\n- a.rs\n\n## My request for Codex:\ncount bobbins\n";
    home.write(
        FILE,
        lines(&[
            meta(),
            item("user", "<user_instructions>be brief</user_instructions>"),
            item("user", "# AGENTS.md instructions for /srv/loom\n\nbe brief"),
            item("user", "<turn_aborted>\nstopped\n</turn_aborted>"),
            item("user", editor),
        ]),
        0,
    );
    assert_eq!(texts(&home.read(AgentKind::Codex, ID).transcript), ["count bobbins"]);
}

#[test]
fn steps_belong_to_the_agents_message_before_them_or_else_to_its_next() {
    let home = Home::new();
    let user = |text| item("user", text);
    let agent = |text| item("assistant", text);
    let first = [meta(), user("go"), runs("a"), runs("b"), agent("I look."), runs("c"), runs("d")];
    let stopped =
        [agent("Done."), user("more"), runs("lost"), user("on"), agent("Yes."), runs("e")];
    let all = [&first[..], &stopped[..]].concat();
    for end in 1..=all.len() {
        // Each time, only the last line is new.
        home.write(FILE, lines(&all[..end]), 100 - end as u64);
        assert_eq!(home.list().len(), 1);
    }
    let record = home.read(AgentKind::Codex, ID).transcript;
    assert_eq!(texts(&record), ["go", "I look.", "Done.", "more", "on", "Yes."]);
    let steps = record.iter().map(|message| message.steps.join(", "));
    let did = ["", "shell: a, shell: b, shell: c, shell: d", "", "", "", "shell: e"];
    assert_eq!(steps.collect::<Vec<_>>(), did);
    for (place, message) in (1..).zip(&record) {
        let page = Page { before: Some(place), limit: 1 };
        let read = home.sessions.read(AgentKind::Codex, ID, page, now()).unwrap();
        assert_eq!(&read.transcript[0], message);
    }
}

#[test]
fn finished_items_replace_the_items_of_the_model() {
    let home = Home::new();
    let mut own = meta();
    own["payload"]["history_mode"] = json!("paginated");
    let done = |kind: &str, text: &str, record: &str| {
        let content = json!([{"type": text, "text": record}]);
        let item = json!({"type": kind, "content": content});
        codex("event_msg", &json!({"type": "item_completed", "item": item}))
    };
    let asked = done("UserMessage", "text", "count the bobbins");
    let answered = done("AgentMessage", "Text", "Twelve.");
    let other = done("Reasoning", "text", "hm");
    let mut does = done("CommandExecution", "text", "no");
    does["payload"]["item"]["command"] = json!(["/bin/bash", "-lc", "wc -l bobbins"]);
    let says = item("assistant", "Twelve.");
    let all = [own, item("user", "injected"), asked, runs("wc"), does, says, other, answered];
    home.write(FILE, lines(&all), 0);
    let read = home.read(AgentKind::Codex, ID);
    assert_eq!(read.transcript[1].steps, ["shell: wc -l bobbins"]);
    assert_eq!(texts(&read.transcript), ["count the bobbins", "Twelve."]);
    assert_eq!(read.session.messages, 2);
}

#[test]
fn files_of_2025_have_their_messages_as_lines() {
    let home = Home::new();
    let text = |role: &str, text: &str| {
        let content = json!([{"type": "input_text", "text": text}]);
        json!({"type": "message", "role": role, "content": content})
    };
    let head = json!({"id": ID, "timestamp": "2025-07-01T08:00:00Z", "instructions": null});
    let state = json!({"record_type": "state"});
    let does = runs("ls")["payload"].take();
    let all = [head, state, text("user", "old hello"), text("assistant", "hi"), does];
    home.write(FILE, lines(&all), 0);
    let session = home.only();
    assert_eq!(home.read(AgentKind::Codex, ID).transcript[1].steps, ["shell: ls"]);
    assert_eq!((session.title.as_str(), session.messages), ("old hello", 2));
    assert_eq!(session.created_at, 1_751_356_800.0);
}

#[test]
fn compressed_and_archived_sessions_are_read() {
    let home = Home::new();
    let plain = lines(&loom());
    home.write(FILE, &plain, 10);
    let unpacked = home.read(AgentKind::Codex, ID);
    let packed = compress_to_vec(plain.as_bytes(), CompressionLevel::Fastest);
    // Both files exist while Codex compresses, and the compressed one may be incomplete.
    home.write(&format!("{FILE}.zst"), &packed[..packed.len() / 2], 5);
    assert_eq!(home.only(), unpacked.session);

    home.write(&format!("{FILE}.zst"), &packed, 10);
    std::fs::remove_file(home.path(FILE)).unwrap();
    let again = home.read(AgentKind::Codex, ID);
    assert_eq!(again.transcript, unpacked.transcript);
    assert_eq!(again.session, unpacked.session);

    let name = FILE.rsplit('/').next().unwrap().replace("b2.jsonl", "b3.jsonl");
    home.write(&format!(".codex/archived_sessions/{name}"), &plain, 20);
    assert_eq!(home.ids(), [ID.to_owned(), ID.replace("b2", "b3")]);
}

#[test]
fn file_compressed_after_listing_is_read() {
    let home = Home::new();
    let plain = lines(&loom());
    home.write(FILE, &plain, 10);
    let listed = home.sessions.files(None).remove(0);
    let packed = compress_to_vec(plain.as_bytes(), CompressionLevel::Fastest);
    home.write(&format!("{FILE}.zst"), packed, 10);
    std::fs::remove_file(home.path(FILE)).unwrap();
    let known = home.sessions.cache.read(&listed, Depth::Whole).unwrap();
    assert_eq!(known.scan.outline.messages(), 2);
    assert_eq!(home.read(AgentKind::Codex, ID).transcript.len(), 2);
}

#[test]
fn an_archived_session_has_all_its_messages_and_only_its_whole_id_finds_it() {
    let home = Home::new();
    home.write(&FILE.replace("sessions/2026/03/02", "archived_sessions"), lines(&loom()), 0);
    home.write(".codex/sessions/2026/03/02/notes.jsonl", lines(&loom()), 0);
    let session = home.only();
    assert_eq!((session.messages, session.resumable), (2, true));
    assert_eq!(home.read(AgentKind::Codex, ID).session, session);
    for id in [&ID[1..], &ID[..35], "*"] {
        assert!(home.sessions.origin(AgentKind::Codex, id).is_none(), "{id}");
    }
}

#[test]
fn thread_uses_the_folder_of_its_last_turn() {
    let home = Home::new();
    let turn = |folder: &str| codex("turn_context", &json!({"cwd": folder}));
    home.write(FILE, lines(&[meta(), turn("/srv/weft"), turn("")]), 0);
    assert_eq!(home.only().workspace, "/srv/weft");
}

#[test]
fn events_that_repeat_a_message_are_ignored() {
    let home = Home::new();
    let repeats = |kind| codex("event_msg", &json!({"type": kind, "message": "again"}));
    let done = json!({"type": "UserMessage", "content": [{"type": "text", "text": "again"}]});
    let more = [
        repeats("user_message"),
        repeats("agent_message"),
        codex("event_msg", &json!({"type": "item_completed", "item": done})),
        codex("compacted", &json!({"message": "in short"})),
        item("user", "<other>added</other>"),
    ];
    home.write(FILE, lines(&[&loom()[..], &more].concat()), 0);
    assert_eq!(home.only().messages, 2);
}
