//! Typed words, rewinds and tokens in the forms that the installed agents cannot be made to write.

use nexus_contract::agents::AgentKind;
use serde_json::{Value, json};

use super::{Home, claude, codex, item, lines, now, texts};

const CLAUDE: &str = ".claude/projects/-srv/a.jsonl";
const CODEX: &str = ".codex/sessions/rollout-a.jsonl";

fn transcript(home: &Home) -> Vec<String> {
    let session = home.only();
    let read = home.read(session.agent, &session.id);
    texts(&read.transcript).into_iter().map(str::to_owned).collect()
}

fn tokens(home: &Home) -> Vec<(String, u64)> {
    let sum = |answers: &[crate::sessions::Answer]| {
        answers.iter().filter_map(|it| it.cost.usage).map(|it| it.input_tokens).sum()
    };
    let spent = home.sessions.answers_since(0, &crate::sessions::RemotePeriods::new());
    spent.into_iter().map(|((_, id), answers)| (id, sum(&answers))).collect()
}

#[test]
fn typed_words_are_shown_found_and_give_the_title() {
    let text = |text: &str| json!({"type": "text", "text": text});
    let queued = json!({"type": "queued_command", "commandMode": "prompt", "prompt": "feed it"});
    let skill = "<command-message>x</command-message>\n<command-name>/x</command-name>\n\
                 <command-args>the marmot</command-args>";
    let refusal = "The user doesn't want to proceed. To tell you how, the user said:\nask first";
    let opened = text("<ide_opened_file>a.rs</ide_opened_file>");
    for (line, typed) in [
        (json!({"type": "attachment", "attachment": queued}), "feed it"),
        (claude("user", json!([opened, text("rename it")])), "rename it"),
        (claude("user", skill), "/x the marmot"),
        (claude("user", json!([{"type": "tool_result", "content": refusal}])), "ask first"),
        (claude("user", "<div></div> is empty"), "<div></div> is empty"),
        (claude("user", "<bash-input>make all</bash-input>"), "!make all"),
    ] {
        let home = Home::new();
        let quoted = json!([{"type": "tool_result", "content": "a log\nthe user said:\nno"}]);
        let output = claude("user", "<local-command-stdout>no</local-command-stdout>");
        home.write(CLAUDE, lines(&[output, claude("user", quoted), line]), 0);
        assert_eq!(
            (transcript(&home), home.only().title.as_str()),
            (vec![typed.to_owned()], typed)
        );
        assert_eq!(home.sessions.search(typed, None, 9, now()).len(), 1, "{typed}");
    }
}

#[test]
fn notice_from_nexus_is_no_title() {
    let notice = || claude("user", "[nexus] 1 new direct message");
    let woken = Home::new();
    woken.write(CLAUDE, lines(&[notice()]), 0);
    assert!(!woken.only().title.contains("[nexus]"));
    let prompted = Home::new();
    prompted.write(CLAUDE, lines(&[notice(), claude("user", "fix the lid")]), 0);
    assert_eq!(prompted.only().title, "fix the lid");
}

#[test]
fn context_that_codex_injects_is_no_title() {
    let home = Home::new();
    let markup = "<task>count</task>";
    let all = [
        item("user", "# AGENTS.md instructions\n\n<INSTRUCTIONS>Be brief</INSTRUCTIONS>"),
        item("user", "<new_context>x</new_context>"),
        item("user", "<div> is not centred"),
        item("user", markup),
        codex("event_msg", &json!({"type": "user_message", "message": markup})),
    ];
    home.write(CODEX, lines(&all), 0);
    assert_eq!(transcript(&home), ["<div> is not centred", markup]);
}

#[test]
fn rewound_turns_are_neither_shown_nor_found() {
    let line = |kind: &str, id: &str, parent: Value| {
        let mut line = claude(kind, id);
        line["uuid"] = json!(id);
        line["parentUuid"] = parent;
        line
    };
    let of_claude = vec![
        line("user", "fence", Value::Null),
        line("assistant", "done", json!("fence")),
        line("user", "purple", json!("done")),
        line("assistant", "painted", json!("purple")),
        line("user", "green", json!("done")),
    ];
    let record =
        [("user", "fence"), ("assistant", "done"), ("user", "purple"), ("assistant", "painted")];
    let mut of_codex = record.map(|(role, text)| item(role, text)).to_vec();
    of_codex.push(codex("event_msg", &json!({"type": "thread_rolled_back", "num_turns": 1})));
    of_codex.push(item("user", "green"));
    for (file, all) in [(CLAUDE, of_claude), (CODEX, of_codex)] {
        let home = Home::new();
        home.write(file, lines(&all[..4]), 1);
        assert_eq!(home.only().messages, 4);
        home.write(file, lines(&all), 0);
        assert_eq!(transcript(&home), ["fence", "done", "green"]);
        assert_eq!(home.only().last_assistant, "done");
        assert!(home.sessions.search("purple", None, 9, now()).is_empty());
        assert_eq!(home.sessions.search("green", None, 9, now())[0].place, 2);
    }
}

#[test]
fn tokens_of_advisors_subagents_and_cut_emoji_count_for_their_session() {
    let answer = |id: &str, usage: Value| {
        let message = json!({"id": id, "content": "fed HALF", "usage": usage});
        let time = "2026-03-02T10:00:00Z";
        json!({"type": "assistant", "sessionId": "a", "timestamp": time, "message": message})
    };
    let used =
        |kind: &str, count: u64| json!({"type": kind, "input_tokens": count, "output_tokens": 1});
    let mut advised = used("", 100);
    advised["iterations"] = json!([used("message", 100), used("advisor_message", 5_000)]);
    let home = Home::new();
    home.write(CLAUDE, lines(&[answer("m1", advised)]).replace("HALF", "\\ud83d"), 0);
    home.write(".claude/projects/-srv/agent-x.jsonl", lines(&[answer("m2", used("", 2_000))]), 0);
    assert_eq!(tokens(&home), [("a".to_owned(), 7_100)]);
    assert_eq!(transcript(&home), ["fed \u{fffd}"]);

    let home = Home::new();
    let usage = json!({"input_tokens": 10, "cached_input_tokens": 0, "output_tokens": 1});
    let record = |id| codex("token_usage_record", &json!({"response_id": id, "usage": usage}));
    let meta = json!({"source": {"subagent": "review"}, "parent_thread_id": "rollout-a"});
    home.write(CODEX, lines(&[record("r1")]), 0);
    home.write(&CODEX.replace("-a", "-b"), lines(&[codex("session_meta", &meta), record("r2")]), 0);
    assert_eq!(tokens(&home), [("rollout-a".to_owned(), 20)]);
}

#[test]
fn a_search_names_the_sessions_that_it_could_not_read() {
    let home = Home::new();
    let base = json!({"history_base": {"thread_id": "gone", "end_byte_offset": 9}});
    home.write(CODEX, lines(&[codex("session_meta", &base), item("user", "hello")]), 0);
    let long = format!("walrus {}", "x".repeat(17 << 20));
    home.write(
        CLAUDE,
        format!("{{\"type\":\"user\",\"message\":{{\"content\":\"{long}\"}}}}\n"),
        1,
    );
    let found = home.sessions.search_visible("walrus", None, 9, &|_, _| true, now());
    assert_eq!(found.unreadable, ["codex:rollout-a", "claude:a"]);
    assert!(
        home.sessions.search_visible("walrus", None, 9, &|_, _| false, now()).unreadable.is_empty()
    );
    assert!(home.read(AgentKind::Codex, "rollout-a").session.truncated);
}
