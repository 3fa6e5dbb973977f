//! Tests of a binary called `agent`, which may be Cursor's or unrelated.

use std::fs;

use nexus_agents::runs::RunError;
use nexus_contract::agents::AgentKind;

use crate::runs::support::{Machine, assert_done, assert_failed, gone, request};

const CURSOR: AgentKind = AgentKind::Cursor;

/// Returns a machine whose only Cursor binary is called `agent`, and logs how it is started.
fn machine(version: &str, help: &str) -> Machine {
    let machine = Machine::new(&act(version, help));
    fs::rename(machine.path("bin/cursor-agent"), machine.path("bin/agent")).unwrap();
    machine
}

fn act(version: &str, help: &str) -> String {
    format!(
        r#"case $0 in */agent) echo "$1" >> "${{0%/*}}/../home/asked";; *) exit;; esac
        case $1 in --version) {version};; --help) {help};; *) say hello; success;; esac"#
    )
}

#[tokio::test]
async fn agent_binary_is_identified_by_version_or_help() {
    for (version, help) in [
        ("echo Cursor 1.2", "exit 2"),
        ("echo 2026.01.02", "echo Usage: agent; echo; echo Start the Cursor Agent"),
        ("echo 2026.01.02", "echo Start the Cursor Agent >&2"),
    ] {
        let listed = machine(version, help);
        let cursor = listed.programs.agents(false).await.remove(2);
        assert_eq!(cursor.cli.as_deref(), listed.path("bin/agent").to_str(), "{help}");
        assert_eq!(Some(cursor.version.as_str()), version.strip_prefix("echo "));
        assert_eq!(listed.programs.cli(CURSOR), Some(listed.path("bin/agent")));
        // A run identifies the binary without an earlier listing.
        assert_done(&machine(version, help).finish(request(CURSOR, "x")).await, "hello");
    }
}

#[tokio::test]
async fn unrelated_agent_binary_is_probed_once_and_gets_no_prompt() {
    let machine = machine("echo Other Agent 3", "echo 'Usage: agent [--cursor N]'");
    let run = machine.finish(request(CURSOR, "x")).await;
    assert_failed(&run, "Cursor is not installed on the agent's machine");
    let cursor = machine.programs.agents(false).await.remove(2);
    assert_eq!((cursor.installed, cursor.cli), (false, None));
    assert_eq!(machine.runs.start(request(CURSOR, "x")).unwrap_err(), RunError::NoProgram(CURSOR));
    let asked = machine.written("asked").await;
    let mut asked: Vec<_> = asked.lines().collect();
    asked.sort_unstable();
    assert_eq!(asked, ["--help", "--version"]);

    fs::write(machine.path("bin/act"), act("echo Cursor 1.2", ":")).unwrap();
    assert!(machine.programs.agents(true).await[2].installed, "somebody has asked anew");
    fs::remove_file(machine.path("bin/agent")).unwrap();
    std::os::unix::fs::symlink("/usr/bin/false", machine.path("bin/agent")).unwrap();
    assert_eq!(machine.programs.find(CURSOR).await, None, "it is another program now");
}

#[tokio::test]
async fn probed_binary_gets_a_clean_environment_and_is_killed() {
    let stays = r#"env > "$HOME/all"; echo $$ > "$HOME/pid"; exec sleep 300 >&- 2>&-"#;
    let machine = machine(stays, "yes");
    assert_eq!(machine.programs.find(CURSOR).await, None);
    gone(&machine.written("pid").await).await;
    let all = machine.written("all").await;
    assert!(all.contains("PATH=") && !all.contains("CARGO_MANIFEST_DIR"), "{all}");
}

#[tokio::test]
async fn ambiguous_binary_is_not_probed_if_cursor_agent_exists() {
    let machine = machine("echo Cursor 1.2", ":");
    std::os::unix::fs::symlink("claude", machine.path("bin/cursor-agent")).unwrap();
    assert_eq!(machine.programs.find(CURSOR).await, Some(machine.path("bin/cursor-agent")));
    assert!(!machine.home("asked").exists());
}
