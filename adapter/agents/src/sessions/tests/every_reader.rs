//! One table of inputs, which is written in the format of every agent and read back.
//!
//! A rule that is fixed for one reader gets a row in [`CASES`]. A new reader needs a [`Format`].

use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use serde_json::{Value, json};

use super::{Home, claude, codex, cursor, item, lines, now, texts};
use crate::sessions::{RemotePeriods, Sessions};
use Input::{Prompt, Shell, Tokens, WithContext};

/// Text that the user did not type. No search may find it.
const ADDED: &str = "zebra";
const CROP: &str = "crop the picture";
const HEADINGS: &str = "# Plan\nBe brief.\n\n## My request:\ncrop it";

#[derive(Debug, Clone, Copy)]
enum Input {
    Prompt(&'static str),
    /// A prompt to which the agent adds context. It is written once for each form of context.
    WithContext(&'static str),
    /// A command that the user runs with `!`.
    Shell(&'static str),
    /// A line of the answer with this id, and its output tokens so far.
    Tokens(&'static str, u64),
}

/// The inputs of a session, its title, and its output tokens.
const CASES: &[(&[Input], &str, u64)] = &[
    (&[Prompt(CROP)], CROP, 0),
    (&[Prompt("<div> is not centred")], "<div> is not centred", 0),
    (&[Prompt(HEADINGS)], "# Plan Be brief. ## My request: crop it", 0),
    (&[WithContext(CROP)], CROP, 0),
    (&[Shell("echo walrus")], "!echo walrus", 0),
    (&[Shell("echo walrus"), Prompt(CROP)], CROP, 0),
    (&[Prompt(CROP), Shell("echo `date` \\\n  \"walrus\" > log")], CROP, 0),
    (&[Prompt(CROP), Tokens("a", 1), Tokens("a", 300)], CROP, 300),
    (&[Prompt(CROP), Tokens("a", 1), Tokens("b", 1), Tokens("a", 300)], CROP, 301),
    (&[Prompt(CROP), Tokens("a", 300), Tokens("b", 1), Tokens("a", 300)], CROP, 301),
    (&[Prompt(CROP), Tokens("a", 300), Tokens("b", 1), Tokens("a", 0)], CROP, 301),
];

/// An agent, its session file, that file's first line, and a function that returns each form in
/// which the agent writes an input. An input that the agent does not record has no form.
type Format = (AgentKind, &'static str, &'static str, fn(Input) -> Vec<Value>);

const ROLLOUT: &str = ".codex/sessions/rollout-a.jsonl";
const PAGINATED: &str = r#"{"type": "session_meta", "payload": {"history_mode": "paginated"}}"#;
const GEMINI_HEADER: &str = r#"{"sessionId": "a"}"#;
const FORMATS: &[Format] = &[
    (AgentKind::Claude, ".claude/projects/-srv/a.jsonl", "{}", claude_forms),
    (AgentKind::Codex, ROLLOUT, r#"{"type": "session_meta", "payload": {}}"#, codex_forms),
    (AgentKind::Codex, ROLLOUT, PAGINATED, paginated_codex_forms),
    (AgentKind::Cursor, ".cursor/projects/srv/agent-transcripts/a.jsonl", "{}", cursor_forms),
    (AgentKind::Gemini, ".gemini/tmp/srv/chats/session-a.jsonl", GEMINI_HEADER, gemini_forms),
    (AgentKind::Opencode, "recorded/opencode/a.jsonl", r#"{"type": "other"}"#, recorded_forms),
    (AgentKind::Copilot, ".copilot/session-state/a/events.jsonl", "{}", copilot_forms),
    (AgentKind::Qwen, ".qwen/projects/-srv/chats/a.jsonl", "{}", qwen_forms),
    (AgentKind::Pi, ".pi/agent/sessions/--srv--/2026_a.jsonl", "{}", pi_forms),
];

fn claude_forms(input: Input) -> Vec<Value> {
    match input {
        Prompt(text) => vec![claude("user", text)],
        WithContext(text) => ["system-reminder", "ide_opened_file", "ide_selection"]
            .map(|tag| claude("user", format!("<{tag}>{ADDED}</{tag}>\n{text}")))
            .into(),
        Shell(command) => vec![claude("user", format!("<bash-input>{command}</bash-input>"))],
        Tokens(id, count) => {
            let usage = json!({"input_tokens": 1, "output_tokens": count});
            vec![json!({"type": "assistant", "message": {"id": id, "usage": usage}})]
        }
    }
}

fn with_codex_context(text: &str) -> [String; 4] {
    let files = format!("# Files mentioned by the user:\n\n## a.png: /tmp/{ADDED}.png\n");
    let browser = format!("<in-app-browser-context source=\"ui\">{ADDED}</in-app-browser-context>");
    [
        format!("# Context from my IDE setup:\n{ADDED}\n## My request for Codex:\n{text}"),
        format!("\n{files}\n## My request:\n{text}\n"),
        format!("{browser}\n## My request:\n{text}"),
        format!("{browser}\n{files}\n## My request:\n{text}"),
    ]
}

fn codex_forms(input: Input) -> Vec<Value> {
    match input {
        Prompt(text) => vec![item("user", text)],
        WithContext(text) => with_codex_context(text).map(|text| item("user", &text)).into(),
        Shell(command) => {
            let parts = format!("<command>\n{command}\n</command>\n<result>\n{ADDED}\n</result>");
            vec![item("user", &format!("<user_shell_command>\n{parts}\n</user_shell_command>"))]
        }
        Tokens(id, count) => {
            let used = json!({"input_tokens": 1, "cached_input_tokens": 0, "output_tokens": count});
            vec![codex("token_usage_record", &json!({"response_id": id, "usage": used}))]
        }
    }
}

fn paginated_codex_forms(input: Input) -> Vec<Value> {
    let completed = |it: Value| codex("event_msg", &json!({"type": "item_completed", "item": it}));
    let message = |text: &str| {
        completed(json!({"type": "UserMessage", "content": [{"type": "text", "text": text}]}))
    };
    match input {
        Prompt(text) => vec![message(text)],
        WithContext(text) => with_codex_context(text).map(|text| message(&text)).into(),
        Shell(command) => vec![completed(json!({
            "type": "CommandExecution", "command": ["/bin/bash", "-lc", command],
            "source": "user_shell", "aggregated_output": ADDED,
        }))],
        Tokens(..) => codex_forms(input),
    }
}

fn cursor_forms(input: Input) -> Vec<Value> {
    let context = format!("<user_info>{ADDED}</user_info>");
    match input {
        Prompt(text) => vec![cursor("user", text)],
        WithContext(it) => vec![cursor("user", &format!("{context}<user_query>{it}</user_query>"))],
        Shell(_) | Tokens(..) => Vec::new(),
    }
}

fn gemini_forms(input: Input) -> Vec<Value> {
    let context = format!("<hook_context>{ADDED}</hook_context>");
    vec![match input {
        Prompt(text) => json!({"type": "user", "content": [{"text": text}]}),
        WithContext(it) => json!({"type": "user", "content": [{"text": it}, {"text": context}]}),
        Shell(command) => {
            let command = command.replace('\\', r"\\").replace('`', r"\`");
            let text = format!(
                "I ran the following shell command:\n```sh\n{command}\n```\n\n\
                 This produced the following result:\n```\n{ADDED}\n```"
            );
            json!({"type": "user", "content": [{"text": text}]})
        }
        Tokens(id, count) => json!({"type": "gemini", "id": id, "tokens": {"output": count}}),
    }]
}

fn recorded_forms(input: Input) -> Vec<Value> {
    let Prompt(text) = input else { return Vec::new() };
    vec![json!({"type": "prompt", "cwd": "/srv", "agent_session": "a", "text": text})]
}

fn copilot_forms(input: Input) -> Vec<Value> {
    vec![match input {
        Prompt(text) => json!({"type": "user.message", "data": {"content": text}}),
        WithContext(text) => {
            json!({"type": "user.message", "data": {"content": text, "transformedContent": ADDED}})
        }
        Shell(command) => {
            json!({"type": "tool.user_requested", "data": {"arguments": {"command": command}}})
        }
        Tokens(id, count) => {
            let usage = json!({"inputTokens": 1, "outputTokens": count});
            json!({"type": "session.usage_record", "id": id, "data": {"usage": usage}})
        }
    }]
}

fn qwen_forms(input: Input) -> Vec<Value> {
    let user = |parts: Value| vec![json!({"type": "user", "message": {"parts": parts}})];
    match input {
        Prompt(text) => user(json!([{"text": text}])),
        WithContext(text) => user(json!([{"text": text}, {"text": format!("<qwen:a>{ADDED}")}])),
        Shell(_) => Vec::new(),
        Tokens(id, count) => {
            let usage = json!({"promptTokenCount": 1, "candidatesTokenCount": count});
            vec![json!({"type": "assistant", "uuid": id, "usageMetadata": usage})]
        }
    }
}

fn pi_forms(input: Input) -> Vec<Value> {
    let line = |id: &str, it: Value| vec![json!({"type": "message", "id": id, "message": it})];
    match input {
        Prompt(text) => line("p", json!({"role": "user", "content": text})),
        WithContext(_) => Vec::new(),
        Shell(it) => line("s", json!({"role": "bashExecution", "command": it, "output": ADDED})),
        Tokens(id, count) => {
            line(id, json!({"role": "assistant", "usage": {"input": 1, "output": count}}))
        }
    }
}

fn check(&(agent, file, header, forms): &Format, inputs: &[Input], title: &str, tokens: u64) {
    let mut written = Vec::new();
    let mut typed = Vec::new();
    for &input in inputs {
        for mut line in forms(input) {
            line["timestamp"] = json!("2026-03-02T10:00:00Z");
            written.push(line);
            match input {
                Prompt(text) | WithContext(text) => typed.push(text.to_owned()),
                Shell(command) => typed.push(format!("!{command}")),
                Tokens(..) => {}
            }
        }
    }
    let mut home = Home::new();
    let case = format!("{file} {header} {inputs:?}");
    let homes = Homes::for_user(home.folder.path()).with_transcripts(home.path("recorded"));
    home.sessions = Sessions::new(homes);
    home.write(file, format!("{header}\n{}", lines(&written)), 0);
    let read = home.read(agent, &home.only().id);
    assert_eq!(read.session.title, title, "{case}");
    assert_eq!(texts(&read.transcript), typed, "{case}");
    for text in &typed {
        assert_eq!(home.sessions.search(text, None, 9, now()).len(), 1, "{case}");
    }
    assert!(home.sessions.search(ADDED, None, 9, now()).is_empty(), "{case}");
    let answers = home.sessions.answers_since(0, &RemotePeriods::new()).into_values().flatten();
    let total: u64 = answers.filter_map(|it| it.cost.usage).map(|it| it.output_tokens).sum();
    let last_turn = read.last_turn.map_or(0, |it| it.output_tokens);
    assert_eq!((total, last_turn), (tokens, tokens), "{case}");
}

#[test]
fn every_reader_shows_finds_and_counts_the_same_inputs() {
    for format in FORMATS {
        for &(inputs, title, tokens) in CASES {
            if inputs.iter().all(|input| !(format.3)(*input).is_empty()) {
                check(format, inputs, title, tokens);
            }
        }
    }
}

#[test]
fn every_vendor_has_a_format_in_the_table() {
    for agent in nexus_vendors::all().map(|vendor| vendor.kind()) {
        let has_format = FORMATS.iter().any(|format| format.0 == agent);
        assert!(has_format || agent.id() == "example", "add {agent} to FORMATS");
    }
}

#[test]
fn a_codex_rollback_does_not_count_shell_commands() {
    let mut all = [Prompt(CROP), Prompt("mistake"), Shell("ls")].map(codex_forms).concat();
    all.push(codex("event_msg", &json!({"type": "thread_rolled_back", "num_turns": 1})));
    let home = Home::new();
    home.write(ROLLOUT, lines(&all), 0);
    assert_eq!(texts(&home.read(AgentKind::Codex, "rollout-a").transcript), [CROP]);
}
