//! Tests with sessions that Gemini CLI 0.72, Qwen Code 0.24 and Copilot CLI 1.0 wrote, shortened.
//!
//! In each, the model looks at its peers, runs a command that fails, and edits a file.

use nexus_contract::agents::{AgentKind, SessionStatus};
use nexus_contract::timeline::{Anchor, Content, FileEdit, ToolKind, ToolStatus};
use serde_json::json;

use super::{Home, Page, lines, now, texts};

const GEMINI: &str = include_str!("recorded/gemini.jsonl");
const GEMINI_ID: &str = "b84ae9b9-ff07-4f1a-815b-6edff31d2bc6";
const GEMINI_FILE: &str = ".gemini/tmp/project/chats/session-2026-12-26T19-02-b84ae9b9.jsonl";
const QWEN: &str = include_str!("recorded/qwen.jsonl");
const QWEN_PROJECT: &str = ".qwen/projects/-home-ann-project";
const COPILOT: &str = include_str!("recorded/copilot.jsonl");
const NOTICE: &str = "[nexus] 1 new direct message";

/// Returns the input and output tokens of a session.
fn tokens(home: &Home, agent: AgentKind, id: &str) -> (u64, u64) {
    let answers = home.sessions.answers(agent, id);
    let all = answers.iter().map(|answer| answer.cost.usage.unwrap());
    all.fold((0, 0), |sum, it| (sum.0 + it.input_tokens, sum.1 + it.output_tokens))
}

/// Checks what all recordings have in common, in the list, a search and the timeline.
fn assert_first_turn(home: &Home, agent: AgentKind, id: &str) {
    let session = home.only();
    assert_eq!((session.agent, &*session.id), (agent, id));
    assert_eq!((&*session.workspace, session.status), ("/home/ann/project", SessionStatus::Active));
    let hits = home.sessions.search("looking", Some(agent), 9, now());
    assert_eq!(hits.iter().map(|hit| hit.place).collect::<Vec<_>>(), [1]);

    let timeline = |anchor| home.sessions.timeline(agent, id, anchor, now()).unwrap().entries;
    let entries = timeline(Anchor::Latest);
    assert_eq!(entries[0].content, Content::User("fix the lid".to_owned()));
    assert_eq!(entries[1].content, Content::Agent("Looking.".to_owned()));
    // A call that the user expands is parsed again, without the lines before it.
    let whole = entries.iter().filter(|it| matches!(it.content, Content::Tool(_))).map(|entry| {
        let anchor = Anchor::Entry { position: entry.position, index: entry.index };
        let Content::Tool(call) = timeline(anchor).remove(0).content else { panic!("{entry:?}") };
        *call
    });
    let calls: Vec<_> = whole.collect();
    let only = |kind: ToolKind| {
        let found: Vec<_> = calls.iter().filter(|call| call.kind == kind).collect();
        assert_eq!(found.len(), 1, "{kind:?}: {calls:?}");
        found[0]
    };
    let peers = only(ToolKind::Nexus);
    let command = only(ToolKind::Command);
    assert_eq!((&*peers.name, peers.status), ("peers", ToolStatus::Succeeded));
    assert!(peers.output.starts_with("{\"note\""), "{peers:?}");
    assert_eq!((command.status, command.exit_code), (ToolStatus::Failed, Some(2)));
    assert!(command.input == "ls nothing" && command.output.contains("cannot access"));
    let [path, old, new] = ["a.txt", "old", "new"].map(str::to_owned);
    assert_eq!(only(ToolKind::Edit).edits, [FileEdit::Replace { path, old, new }]);
}

#[test]
fn gemini_messages_count_once_although_they_are_written_again() {
    let home = Home::new();
    home.write(GEMINI_FILE, GEMINI, 0);
    home.write(".gemini/tmp/project/.project_root", "/home/ann/project", 0);
    home.write(".gemini/tmp/project/chats/session-damaged.jsonl", "{\"sessionId\": ", 0);
    let unused = lines(&[json!({"sessionId": "unused", "kind": "main"})]);
    home.write(".gemini/tmp/project/chats/session-unused.jsonl", unused, 0);
    assert_first_turn(&home, AgentKind::Gemini, GEMINI_ID);
    let messages = home.read(AgentKind::Gemini, GEMINI_ID).transcript;
    // The prompt after "slow one" met an API error, and was rewound.
    let expected = ["fix the lid", "Looking.", "First answer", NOTICE, "Second answer", "slow one"];
    assert_eq!(texts(&messages), expected);
    assert_eq!(messages[1].steps, ["peers", "run_shell_command: ls nothing", "replace: a.txt"]);
    assert_eq!(tokens(&home, AgentKind::Gemini, GEMINI_ID), (303, 19));

    let counts = json!({"input": 50, "output": 5, "thoughts": 2});
    let answer = json!({
        "id": "s", "timestamp": "2026-12-26T19:02:48.551Z", "type": "gemini", "tokens": counts,
    });
    home.write(&format!(".gemini/tmp/project/chats/{GEMINI_ID}/3fd2.jsonl"), lines(&[answer]), 0);
    assert_eq!(tokens(&home, AgentKind::Gemini, GEMINI_ID), (353, 26), "with its subagent");
    home.write(GEMINI_FILE, format!("{GEMINI}{}\n", json!({"$set": {"summary": "Lids"}})), 0);
    assert_eq!(home.only().title, "Lids");
}

#[test]
fn gemini_pages_agree_with_the_transcript_when_ids_repeat() {
    let line = |kind, id, text| json!({"type": kind, "id": id, "content": text});
    let call = json!({"type": "gemini", "toolCalls": [{"name": "ls", "status": "success"}]});
    let session = [
        json!({"sessionId": GEMINI_ID, "kind": "main"}),
        line("user", "u1", "first"),
        line("gemini", "a", ""),
        line("gemini", "a", "one"),
        line("user", "u2", "second"),
        line("gemini", "a", "two"),
        line("user", "u3", "third"),
        line("user", "u4", "rewound"),
        line("gemini", "a", "rewound"),
        json!({"$rewindTo": "u4"}),
        call,
        line("gemini", "a", "three"),
    ];
    let home = Home::new();
    home.write(GEMINI_FILE, lines(&session), 0);
    let messages = home.read(AgentKind::Gemini, GEMINI_ID).transcript;
    assert_eq!(texts(&messages), ["first", "one", "second", "two", "third", "three"]);
    for (before, message) in (1..).zip(messages) {
        let page = Page { before: Some(before), limit: 1 };
        let read = home.sessions.read(AgentKind::Gemini, GEMINI_ID, page, now()).unwrap();
        assert_eq!(read.transcript, [message]);
    }
}

#[test]
fn qwen_shows_the_notice_that_woke_it_and_hides_rewound_turns() {
    let home = Home::new();
    let file = format!("{QWEN_PROJECT}/chats/a.jsonl");
    home.write(&file, QWEN, 0);
    home.write(&format!("{QWEN_PROJECT}/chats/a.runtime.json"), "{}", 0);
    assert_first_turn(&home, AgentKind::Qwen, "a");
    assert_eq!(home.only().title, "My lid");
    let messages = home.read(AgentKind::Qwen, "a").transcript;
    let first_turn = ["fix the lid", "Looking.", "First answer", "Second answer"];
    assert_eq!(texts(&messages[..4]), first_turn);
    assert_eq!(texts(&messages[4..]), ["[nexus] 1 new message from <bob>", "Woken ok"]);
    let steps = ["peers", "run_shell_command: ls nothing", "read_file: a.txt", "edit: a.txt"];
    assert_eq!(messages[1].steps, steps);
    assert_eq!(tokens(&home, AgentKind::Qwen, "a"), (305, 21));

    let line = QWEN.lines().find(|line| line.contains("Second answer")).unwrap();
    let parent = serde_json::from_str::<serde_json::Value>(line).unwrap()["uuid"].clone();
    let arguments = json!({"name": "mcp__n2n-nexus__send", "arguments": {"text": "hi"}});
    let call = json!({"functionCall": {"id": "1", "name": "tool_call", "args": arguments}});
    let prompt = json!({"parts": [{"text": "go"}]});
    let rewound = lines(&[
        json!({"uuid": "r", "parentUuid": parent, "type": "system", "subtype": "rewind"}),
        json!({"uuid": "p", "parentUuid": "r", "type": "user", "message": prompt}),
        json!({"uuid": "q", "type": "assistant", "message": {"parts": [{"text": "So."}, call]}}),
    ]);
    home.write(&file, format!("{QWEN}{rewound}"), 0);
    let messages = home.read(AgentKind::Qwen, "a").transcript;
    assert_eq!(texts(&messages[3..]), ["Second answer", "go", "So."]);
    assert_eq!(messages[5].steps, ["send: hi"]);
}

#[test]
fn copilot_subagents_count_in_usage_but_not_in_the_transcript() {
    let home = Home::new();
    home.write(".copilot/session-state/a/events.jsonl", COPILOT, 0);
    home.write(".copilot/session-state/a/workspace.yaml", "name: My lid\nuser_named: true\n", 0);
    home.write(".copilot/session-state/unused/workspace.yaml", "id: unused\n", 0);
    assert_first_turn(&home, AgentKind::Copilot, "a");
    assert_eq!(home.only().title, "My lid");
    let messages = home.read(AgentKind::Copilot, "a").transcript;
    assert_eq!(texts(&messages[..4]), ["fix the lid", "Looking.", "First answer", NOTICE]);
    assert_eq!(texts(&messages[4..]), ["Second answer", "delegate", "Sub done"]);
    assert_eq!(messages[1].steps, ["peers", "bash: ls nothing", "view: none.txt", "edit: a.txt"]);
    assert_eq!(tokens(&home, AgentKind::Copilot, "a"), (357, 28));
}

#[test]
fn an_interrupt_ends_the_turn_without_a_hook() {
    let is_working = |agent, tail: &str| {
        nexus_vendors::of(agent).unwrap().sessions().is_working(tail.as_bytes(), "a")
    };
    let (before, _) = GEMINI.split_once("Request cancelled.").unwrap();
    assert_eq!(is_working(AgentKind::Gemini, before), Some(true));
    let during_a_tool = lines(&[
        json!({"type": "info", "content": "Request cancelled."}),
        json!({"type": "gemini", "content": "", "toolCalls": [{"status": "cancelled"}]}),
        json!({"type": "user", "content": [{"functionResponse": {}}]}),
    ]);
    assert_eq!(is_working(AgentKind::Gemini, &during_a_tool), Some(false));
    assert_eq!(is_working(AgentKind::Copilot, COPILOT), Some(true));
    let abort = json!({"type": "abort", "data": {"reason": "user_initiated"}});
    assert_eq!(is_working(AgentKind::Copilot, &format!("{COPILOT}{abort}\n")), Some(false));
}
