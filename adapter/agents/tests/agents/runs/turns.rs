//! Tests of an agent's prompt, arguments and environment, and of its streamed output.

use std::process::Command;

use nexus_agents::runs::{PriorSession, RunError, RunRequest};
use nexus_contract::agents::{AgentKind, PermissionMode, RunEventKind, RunStatus};

use crate::runs::skip::skip;
use crate::runs::support::{FAKED, Machine, SESSION, TIMEOUT, assert_done, request, resume};

/// Saves its prompt and arguments, and succeeds.
const WRITE_TEXT: &str = r#"
printf '%s' "$last" > text
say ok; success
printf '%s\n' "$@" > arguments
"#;

#[tokio::test]
async fn a_text_arrives_whole_whatever_it_begins_with() {
    let machine = Machine::new(WRITE_TEXT);
    for agent in FAKED {
        for text in ["-x", "--help", "review", "resume", "two\n  lines\n", "$HOME `ls` \"'%s ä"] {
            let run = machine.finish(request(agent, text)).await;
            assert_eq!(run.text, text);
            let arrived = std::fs::read_to_string(machine.home("text")).unwrap();
            let arrived = match agent == AgentKind::Claude {
                true => serde_json::from_str(&format!("\"{arrived}\"")).unwrap(),
                false => arrived,
            };
            assert_eq!(arrived, text, "{agent}");
        }
    }
}

#[tokio::test]
async fn codex_keeps_its_sandbox_on_resume() {
    let machine = Machine::new(WRITE_TEXT);
    let session_id = Some(SESSION.to_owned());
    let permission_mode = PermissionMode::Edit;
    machine
        .finish(RunRequest { session_id, permission_mode, ..request(AgentKind::Codex, "x") })
        .await;
    let arguments = machine.written("arguments").await;
    assert!(arguments.starts_with(&format!("exec\nresume\n{SESSION}\n")), "{arguments}");
    assert!(arguments.contains("\n-c\nsandbox_mode=\"workspace-write\"\n"), "{arguments}");
}

#[tokio::test]
async fn read_only_runs_are_refused_for_agents_that_cannot_be_restricted() {
    let machine = Machine::new(WRITE_TEXT);
    for agent in [AgentKind::Codex, AgentKind::Cursor] {
        let run = machine
            .finish(RunRequest { permission_mode: PermissionMode::ReadOnly, ..request(agent, "x") })
            .await;
        assert!(run.error.contains("cannot be restricted"), "{run:?}");
        assert!(!machine.home("text").exists());
    }
}

#[tokio::test]
async fn message_is_streamed_without_duplicates() {
    let machine = Machine::new(
        "begin s-1; part Hel; until test -e go; do sleep 0.01; done
         part lo; say Hello; tool; say Bye; success",
    );
    let run = machine.runs.start(request(AgentKind::Claude, "x")).unwrap();
    assert_eq!(run.status, RunStatus::Running);
    let seen = machine.until(&run.id, |run| run.output == "Hel").await;
    assert_eq!((seen.session_id.as_str(), seen.ended_at), ("s-1", None));
    std::fs::write(machine.home("go"), "").unwrap();
    let events = machine.events(&run.id).await;
    let received: Vec<_> = events
        .iter()
        .map(|event| (event.seq, event.kind, event.text.as_str(), event.partial))
        .collect();
    let expected = [
        (1, RunEventKind::Started, "", false),
        (2, RunEventKind::Text, "Hel", true),
        (3, RunEventKind::Text, "lo", true),
        (4, RunEventKind::Text, "Hello", false),
        (5, RunEventKind::Tool, "Bash", false),
        (6, RunEventKind::Text, "Bye", false),
        (7, RunEventKind::Done, "", false),
    ];
    assert_eq!(received, expected);
    let run = machine.ended(&run.id).await;
    assert_done(&run, "Hello\nBye");
    assert_eq!((run.tools, run.resumed), (1, false));
    assert_eq!(machine.runs.follow(&run.id, 7, TIMEOUT).await, Some(Vec::new()));
    assert_eq!(machine.runs.follow("run_0", 0, TIMEOUT).await, None);
}

#[tokio::test]
async fn output_of_each_agent_is_parsed() {
    for (agent, lines, output) in [
        (
            AgentKind::Claude,
            include_str!("../../../../vendors/src/claude/output.jsonl"),
            "Looking.\nBuilt.",
        ),
        (AgentKind::Codex, include_str!("../../../../vendors/src/codex/output.jsonl"), "One file."),
        (
            AgentKind::Cursor,
            include_str!("../../../../vendors/src/cursor/output.jsonl"),
            "Adding.\nDone.",
        ),
    ] {
        let machine = Machine::new(&format!("cat <<'END'\n{lines}END\n"));
        assert_done(&machine.finish(request(agent, "x")).await, output);
    }
}

#[tokio::test]
async fn agent_without_a_protocol_gets_empty_stdin() {
    let machine = Machine::new("cat; say read; success");
    assert_done(&machine.finish(request(AgentKind::Cursor, "x")).await, "read");
    let codex =
        Machine::new(r#"test /dev/stdin -ef /dev/null && echo '{"type":"turn.completed"}'"#);
    assert_done(&codex.finish(request(AgentKind::Codex, "x")).await, "");
}

#[tokio::test]
async fn a_run_works_in_the_folder_that_was_named() {
    let machine = Machine::new("say \"$(pwd -P)\"; success");
    let home = machine.home("").canonicalize().unwrap();
    let plain = machine.finish(request(AgentKind::Claude, "x")).await;
    assert_done(&plain, home.to_str().unwrap());
    let folder = home.join("käse lab");
    std::fs::create_dir(&folder).unwrap();
    let workspace = Some(folder.clone());
    let run = machine.finish(RunRequest { workspace, ..request(AgentKind::Claude, "x") }).await;
    assert_done(&run, folder.to_str().unwrap());
}

#[tokio::test]
async fn session_resumes_in_its_own_folder_by_default() {
    let machine = Machine::new("say \"${PWD##*/}\"; success");
    let prior = PriorSession {
        folder: Some(machine.path("bin")),
        resumable: true,
        ..PriorSession::default()
    };
    let request = RunRequest { prior: Some(prior), ..resume("x") };
    assert_done(&machine.finish(request.clone()).await, "bin");
    let workspace = Some(machine.path("home"));
    assert_done(&machine.finish(RunRequest { workspace, ..request }).await, "home");
}

#[tokio::test]
async fn run_gets_an_id_at_once_and_its_own_process_group() {
    let machine = Machine::new("kill -s 0 -- -$$ && say leads; success");
    let run = machine.runs.start(resume("x")).unwrap();
    let digits = run.id.strip_prefix("run_").unwrap();
    assert!(digits.len() == 8 && u32::from_str_radix(digits, 16).is_ok(), "{digits}");
    assert_eq!((run.session_id.as_str(), run.ended_at), (SESSION, None));
    assert_done(&machine.ended(&run.id).await, "leads");
}

#[tokio::test]
async fn invalid_requests_are_refused_with_a_fix() {
    let machine = Machine::new("success");
    let refused = |request: RunRequest| machine.runs.start(request).unwrap_err();
    let plain = || request(AgentKind::Codex, "x");
    assert_eq!(refused(request(AgentKind::Codex, " \n")), RunError::NoText(AgentKind::Codex));
    let long = "ä".repeat(20_001);
    assert_eq!(refused(request(AgentKind::Codex, &long)), RunError::TooLong(20_001));
    for id in ["", "-p", "../x", "*", "a b"] {
        let session_id = Some(id.to_owned());
        let error = refused(RunRequest { session_id, ..plain() });
        assert_eq!(error, RunError::NoSession(id.to_owned()));
    }
    for folder in ["/nowhere/at/all", "relative"] {
        let error = refused(RunRequest { workspace: Some(folder.into()), ..plain() });
        assert_eq!(error, RunError::NoFolder(folder.into()));
    }
    std::fs::remove_file(machine.path("bin/codex")).unwrap();
    assert_eq!(refused(request(AgentKind::Codex, "")), RunError::NoText(AgentKind::Codex));
    let prior = Some(PriorSession { folder: Some("/gone".into()), ..PriorSession::default() });
    assert_eq!(refused(RunRequest { prior, ..resume("x") }), RunError::NoFolder("/gone".into()));
    let error = refused(plain()).to_string();
    assert!(error.contains("npm install -g @openai/codex"), "{error}");
    assert!(machine.runs.list(9).is_empty());
    let whole = request(AgentKind::Claude, &"ä".repeat(20_000));
    assert_done(&machine.finish(whole).await, "");
}

#[tokio::test]
async fn root_is_refused_for_another_users_files() {
    if !rustix::process::geteuid().is_root() {
        skip("files of another user", "chown needs root");
        return;
    }
    let machine = Machine::new("success");
    let files = machine.home(".claude");
    std::fs::create_dir(&files).unwrap();
    std::os::unix::fs::chown(&files, Some(12_345), None).unwrap();
    let error = machine.runs.start(request(AgentKind::Claude, "x")).unwrap_err();
    assert_eq!(error, RunError::OtherUser(files));
}

/// A test cannot change its own environment, so this one runs another test in a child process.
#[test]
fn agent_environment_has_no_unrelated_secrets() {
    let mut inner = Command::new(std::env::current_exe().unwrap());
    inner.args(["--exact", "runs::turns::environment_of_a_program", "--ignored", "--nocapture"]);
    inner.envs([("CLAUDECODE", "1"), ("DB_PASSWORD", "x"), ("ANTHROPIC_API_KEY", "k")]);
    inner.envs([("NEXUS_TOKEN", "x"), ("HOME", "/home/of/somebody")]);
    inner.envs([("CI", "0"), ("NO_COLOR", ""), ("NEXUS_RUN", "run_of_another")]);
    let output = inner.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
#[ignore = "it is started by the test above, with an environment"]
async fn environment_of_a_program() {
    let machine = Machine::new("env > all; echo >> all; success");
    let resume = resume("x");
    let run = machine.finish(resume).await;
    let all = machine.written("all").await;
    let has = |line: &str| all.lines().any(|own| own == line);
    for line in ["ANTHROPIC_API_KEY=k", "HOME=/home/of/somebody", "NO_COLOR=1", "CI=1"] {
        assert!(has(line), "{line} is missing in {all}");
    }
    assert!(has(&format!("NEXUS_RUN={}", run.id)), "{all}");
    for name in ["CLAUDECODE", "DB_PASSWORD", "NEXUS_TOKEN"] {
        assert!(!all.contains(name), "{name} is in {all}");
    }
}

#[tokio::test]
async fn the_last_event_of_codex_has_its_whole_answer() {
    let machine = Machine::new(
        r#"echo '{"type":"item.completed","item":{"type":"agent_message","text":"One file."}}'
        echo '{"type":"turn.completed"}'"#,
    );
    let run = machine.finish(request(AgentKind::Codex, "count")).await;
    let last = machine.events(&run.id).await.pop().unwrap();
    assert_eq!((last.kind, last.text.as_str()), (RunEventKind::Done, "One file."));
}
