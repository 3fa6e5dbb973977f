//! Command lines of the drivers, and their parsing of recorded and malformed output.

use serde_json::json;

use super::*;
use crate::claude::driver::ClaudeDriver;
use crate::codex::driver::exec::CodexExec;
use crate::cursor::driver::CursorDriver;
use nexus_contract::agents::{AgentKind, Phase};

fn of(agent: AgentKind) -> &'static dyn Driver {
    crate::driver_of(agent).unwrap()
}

fn turn<'a>(permission_mode: PermissionMode, session: Option<&'a str>, text: &'a str) -> Turn<'a> {
    Turn {
        session,
        folder: Path::new("/w"),
        permission_mode,
        text,
        model: None,
        is_shared: false,
        is_fork: false,
        confinement: None,
        gate: None,
        sandbox: None,
        is_task: false,
        schema: None,
        context: None,
    }
}

fn line(driver: &dyn Driver, turn: &Turn<'_>) -> String {
    driver.arguments(turn).join(&OsString::from(" ")).into_string().unwrap()
}

fn all_of(driver: &dyn Driver, lines: &str) -> Vec<Event> {
    let mut protocol = driver.protocol(&turn(PermissionMode::Edit, None, "x"));
    protocol.start();
    lines.lines().filter_map(parse_line).flat_map(|line| protocol.on_line(&line)).collect()
}

fn all(agent: AgentKind, lines: &str) -> Vec<Event> {
    all_of(of(agent), lines)
}

fn tool(phase: Phase, text: &str, counts: bool) -> Event {
    Event::Tool { phase, text: text.to_owned(), counts }
}

#[test]
fn claude_code_tool_result_ends_a_tool_call() {
    let protocol = ClaudeDriver.protocol(&turn(PermissionMode::Edit, None, "x"));
    let message = |kind: &str| json!({"type": "user", "message": {"content": [{"type": kind}]}});
    assert!(protocol.ends_tool_call(&message("tool_result")));
    assert!(!protocol.ends_tool_call(&message("text")));
}

#[test]
fn claude_code_gets_the_permission_mode() {
    let begin = "-p --input-format stream-json --output-format stream-json --verbose \
                 --permission-prompt-tool stdio --replay-user-messages --include-partial-messages";
    let of = |permission_mode, session| line(&ClaudeDriver, &turn(permission_mode, session, "-x"));
    assert_eq!(of(PermissionMode::Edit, None), format!("{begin} --permission-mode acceptEdits"));
    let read = of(PermissionMode::ReadOnly, Some("s"));
    let no_edits = "Edit,Write,NotebookEdit,EnterPlanMode,ExitPlanMode,EnterWorktree";
    assert_eq!(
        read,
        format!("{begin} --permission-mode default --resume s --disallowedTools={no_edits}")
    );
    assert_eq!(
        of(PermissionMode::Full, None),
        format!("{begin} --permission-mode bypassPermissions")
    );
}

#[test]
fn fork_copies_the_session_instead_of_resuming_it() {
    let turn = Turn { is_fork: true, ..turn(PermissionMode::Edit, Some("s"), "x") };
    assert!(line(of(AgentKind::Claude), &turn).ends_with("--resume s --fork-session"));
    let mut server = of(AgentKind::Codex).protocol(&turn);
    server.start();
    let sent = format!("{:?}", server.on_line(&json!({"id": 1, "result": {}})));
    assert!(sent.contains("thread/fork") && !sent.contains("thread/resume"), "{sent}");
}

#[test]
fn every_driver_passes_the_model() {
    let turn = Turn { model: Some("-large"), ..turn(PermissionMode::Edit, None, "x") };
    for driver in [of(AgentKind::Claude), of(AgentKind::Cursor), &CodexExec] {
        assert!(line(driver, &turn).contains(" --model=-large"), "{driver:?}");
    }
    let mut server = of(AgentKind::Codex).protocol(&turn);
    server.start();
    let sent = server.on_line(&json!({"id": 1, "result": {}}));
    assert!(matches!(&sent[1], Event::Send(line) if line.contains(r#""model":"-large""#)));
}

#[test]
fn codex_gets_its_sandbox_also_on_resume() {
    let options = "--json --skip-git-repo-check -c sandbox_mode";
    let of = |permission_mode, session| line(&CodexExec, &turn(permission_mode, session, "-x"));
    let new = of(PermissionMode::Edit, None);
    assert_eq!(new, format!("exec {options}=\"workspace-write\" -C /w -- -x"));
    let on = of(PermissionMode::ReadOnly, Some("s"));
    assert_eq!(on, format!("exec resume s {options}=\"read-only\" -- -x"));
    let full = of(PermissionMode::Full, Some("s"));
    assert_eq!(full, format!("exec resume s {options}=\"danger-full-access\" -- -x"));
    let dash = CodexExec.arguments(&turn(PermissionMode::Edit, None, "-"));
    assert_eq!(dash.last().unwrap(), " -", "else it would read its input");
}

#[test]
fn cursor_is_forced_only_with_full_permissions() {
    let begin = "-p --output-format stream-json --stream-partial-output --trust";
    let of = |permission_mode, session| line(&CursorDriver, &turn(permission_mode, session, "-x"));
    let edit = of(PermissionMode::Edit, Some("s"));
    assert_eq!(edit, format!("{begin} --resume s --workspace /w -- -x"));
    assert_eq!(of(PermissionMode::Full, None), format!("{begin} --force --workspace /w -- -x"));
    assert_eq!(
        of(PermissionMode::ReadOnly, None),
        format!("{begin} --mode ask --workspace /w -- -x")
    );
}

#[test]
fn each_driver_recognises_only_its_own_unknown_session_error() {
    let claude = "No conversation found with session ID: 1";
    assert!(of(AgentKind::Claude).is_unknown_session(claude));
    assert!(!of(AgentKind::Codex).is_unknown_session(claude));
    assert!(!of(AgentKind::Cursor).is_unknown_session(claude));
    let codex = "Error: no rollout found for thread id 1";
    assert!(of(AgentKind::Codex).is_unknown_session(codex));
    assert!(!of(AgentKind::Codex).is_unknown_session("cannot resume: file not found"));
}

#[test]
fn a_message_that_comes_too_late_for_a_turn_opens_the_next_one() {
    let mut protocol = ClaudeDriver.protocol(&turn(PermissionMode::Edit, None, "x"));
    let acknowledged = json!({"type": "user", "isReplay": true});
    let over = json!({"type": "result", "subtype": "success"});
    protocol.start();
    assert_eq!(protocol.on_line(&acknowledged), []);
    protocol.steer("y").unwrap();
    assert_eq!(protocol.on_line(&over), [], "it has not taken the second one yet");
    assert_eq!(protocol.on_line(&acknowledged), []);
    assert_eq!(protocol.on_line(&over), [Event::Finished(Ok(String::new()))]);
}

#[test]
fn claude_code_streams_deltas_and_subagents_are_ignored() {
    let events = all(AgentKind::Claude, include_str!("../claude/output.jsonl"));
    let expected = [
        Event::Session { id: "s-1".to_owned(), model: Some("m".to_owned()) },
        Event::Delta("Look".to_owned()),
        Event::Message("Looking.".to_owned()),
        tool(Phase::Started, "Bash: make", true),
        Event::Finished(Ok("Built.".to_owned())),
    ];
    assert_eq!(events, expected);
}

#[test]
fn a_result_is_a_success_only_if_it_says_so() {
    let over = |line: &str| all(AgentKind::Claude, line);
    let error = |text: &str| [Event::Finished(Err(text.to_owned()))];
    for name in ["error_during_execution", "error_max_turns", "error_max_budget_usd"] {
        let named = json!({"type": "result", "subtype": name, "is_error": false});
        assert_eq!(over(&named.to_string()), error(name));
    }
    let sent = r#"{"type":"result","subtype":"error_x","is_error":true,"errors":["a","b"]}"#;
    assert_eq!(over(sent), error("a; b"));
    let odd = r#"{"type":"result","subtype":"success","is_error":true,"result":"API Error"}"#;
    assert_eq!(over(odd), error("API Error"));
}

#[test]
fn codex_reports_warnings_without_ending_the_turn() {
    let events = all_of(&CodexExec, include_str!("../codex/output.jsonl"));
    let expected = [
        Event::Session { id: "t-1".to_owned(), model: None },
        tool(Phase::Started, "shell: ls", false),
        tool(Phase::Completed, "shell: ls", true),
        tool(Phase::Completed, "edit: a, b", true),
        tool(Phase::Completed, "tool: s/t", true),
        tool(Phase::Completed, "search: q", true),
        Event::Warning("Reconnecting... 1/5".to_owned()),
        Event::Message("One file.".to_owned()),
        Event::Finished(Ok(String::new())),
        Event::UnknownApiError,
        Event::Finished(Err("no".to_owned())),
    ];
    assert_eq!(events, expected);
}

#[test]
fn cursor_repeats_its_deltas() {
    let events = all(AgentKind::Cursor, include_str!("../cursor/output.jsonl"));
    let expected = [
        Event::Session { id: "c-1".to_owned(), model: Some("m".to_owned()) },
        Event::Delta("Add".to_owned()),
        Event::Message("Adding.".to_owned()),
        tool(Phase::Started, "shell: cargo test", true),
        tool(Phase::Completed, "shell: cargo test", false),
        Event::Answer("Done.".to_owned()),
        Event::Finished(Ok("Adding.Done.".to_owned())),
    ];
    assert_eq!(events, expected);
}

#[test]
fn a_tool_is_labelled_with_its_most_informative_argument() {
    let keys = ["command", "path", "file_path", "pattern", "query", "url"];
    for (at, key) in keys.iter().enumerate() {
        let input: Value = keys[at..].iter().map(|key| (*key, *key)).collect();
        let block = json!({"type": "tool_use", "name": "Read", "input": input});
        let claude = json!({"type": "assistant", "message": {"content": [block]}});
        let call = json!({"ReadToolCall": {"args": input}});
        let cursor = json!({"type": "tool_call", "subtype": "started", "tool_call": call});
        for (agent, line) in [(AgentKind::Claude, claude), (AgentKind::Cursor, cursor)] {
            let label = format!("Read: {key}");
            assert_eq!(all(agent, &line.to_string()), [tool(Phase::Started, &label, true)]);
        }
    }
}

#[test]
fn codex_tools_are_reported_at_start_and_counted_at_completion() {
    for (item, label) in [
        (json!({"type": "command_execution", "command": "ls"}), "shell: ls"),
        (json!({"type": "file_change", "changes": [{"path": "a"}]}), "edit: a"),
        (json!({"type": "mcp_tool_call", "server": "s", "tool": "t"}), "tool: s/t"),
        (json!({"type": "web_search", "query": "q"}), "search: q"),
    ] {
        let line = |kind| json!({"type": kind, "item": item});
        let lines = format!("{}\n{}", line("item.started"), line("item.completed"));
        let sent = [tool(Phase::Started, label, false), tool(Phase::Completed, label, true)];
        assert_eq!(all_of(&CodexExec, &lines), sent);
    }
}

#[test]
fn cursor_names_its_session_rather_than_its_chat() {
    let line = json!({"type": "system", "subtype": "init", "session_id": "s", "chat_id": "c"});
    let session = Event::Session { id: "s".to_owned(), model: None };
    assert_eq!(all(AgentKind::Cursor, &line.to_string()), [session]);
}

#[test]
fn session_file_lines_are_not_parsed_as_output() {
    let kept = r#"{"type":"response_item","payload":{"type":"message","role":"assistant",
        "content":[{"type":"output_text","text":"x"}]}}"#;
    let kept = kept.replace('\n', "");
    for agent in AgentKind::ALL.into_iter().filter(|agent| crate::can_start(*agent)) {
        assert_eq!(all(agent, &kept), []);
    }
}

proptest::proptest! {
    #![proptest_config(proptest::test_runner::Config {
        cases: 2_000,
        failure_persistence: None,
        rng_seed: proptest::test_runner::RngSeed::Fixed(7),
        ..Default::default()
    })]

    #[test]
    fn arbitrary_lines_do_not_panic(
        kind in proptest::sample::select(vec![
            "system", "assistant", "stream_event", "result", "tool_call", "error", "item.started",
            "item.completed", "turn.failed", "thread.started",
        ]),
        key in proptest::sample::select(vec![
            "message", "event", "item", "tool_call", "error", "errors", "result", "subtype",
        ]),
        value in concat!(
            "(null|1|\"x\"|\\[\\]|\\{\\}|\\[\\{\\}, 1\\]|\\{\"type\": 1\\}|.{0,9}",
            "|\\{\"content\": \\[1, \\{\"type\": \"text\"\\}\\]\\})",
        ),
    ) {
        let line = format!("{{\"type\":\"{kind}\",\"{key}\":{value}}}");
        let is_json = serde_json::from_str::<Value>(&line).is_ok();
        proptest::prop_assert_eq!(parse_line(&line).is_some(), is_json);
        for driver in [of(AgentKind::Claude), &CodexExec, &CursorDriver] {
            all_of(driver, &line);
        }
    }
}
