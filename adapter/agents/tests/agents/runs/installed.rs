//! Tests of detecting the installed agents.

use nexus_contract::agents::{Agent, AgentKind};

use crate::runs::support::{Machine, TIMEOUT, gone};

#[tokio::test]
async fn installed_agent_reports_version_and_session_folder() {
    let machine = Machine::new("echo \"fake 1.2 $1\"; echo more");
    std::fs::create_dir_all(machine.home(".codex/sessions")).unwrap();
    std::fs::remove_file(machine.path("bin/codex")).unwrap();
    let mut agents = machine.programs.agents(false).await;
    assert!(agents.split_off(3).iter().all(|agent| !agent.installed));
    let [claude, codex, cursor] = agents.try_into().unwrap();
    let program = machine.path("bin/claude").to_str().map(str::to_owned);
    assert_eq!((claude.id, claude.name.as_str()), (AgentKind::Claude, "Claude Code"));
    assert_eq!((claude.installed, &claude.cli), (true, &program));
    assert_eq!(
        (claude.version.as_str(), claude.sessions_root.as_str()),
        ("fake 1.2 --version", "")
    );
    assert_eq!((codex.installed, codex.cli, codex.version.as_str()), (true, None, ""));
    assert_eq!(codex.sessions_root, machine.home(".codex/sessions").to_str().unwrap());

    // The list of installed agents is cached, unless the caller asks for a fresh one.
    std::fs::remove_file(machine.path("bin/cursor-agent")).unwrap();
    assert_eq!(machine.programs.agents(false).await[2].cli, cursor.cli);
    let cursor = machine.programs.agents(true).await.remove(2);
    assert_eq!((cursor.installed, cursor.cli), (false, None));
}

#[tokio::test]
async fn version_may_be_on_stderr_or_missing() {
    let machine = Machine::new(
        "exec >&-; sleep 300 & echo $! > \"${0%/*}/child\"
         printf '%099d\\n' 1 >&2; sleep 300",
    );
    assert_eq!(machine.programs.agents(true).await[0].version, format!("{:060}", 0));
    gone(&std::fs::read_to_string(machine.path("bin/child")).unwrap()).await;
    let mute = Machine::new("exit 1");
    assert_eq!(mute.programs.agents(true).await[0].version, "");
}

#[tokio::test]
async fn running_agents_are_counted() {
    let machine = Machine::new(
        "case $1 in --version) exit;; esac; echo $$ > pid; until test -e go; do sleep 0.01; done",
    );
    let mut child = std::process::Command::new(machine.path("bin/cursor-agent"))
        .args(["-p", "claude codex"])
        .current_dir(machine.home(""))
        .spawn()
        .unwrap();
    let process = machine.written("pid").await;
    let running = machine.programs.agents(true).await[2].running;
    std::fs::remove_file(machine.path("bin/cursor-agent")).unwrap();
    let without_program = machine.programs.agents(true).await[2].running;
    std::fs::write(machine.home("go"), "").unwrap();
    gone(&process).await;
    child.wait().unwrap();
    // Other agents may run on this machine.
    assert!(running >= 1);
    assert_eq!(without_program, 0);
}

#[tokio::test]
async fn error_of_a_broken_binary_is_not_a_version() {
    let machine = Machine::new("echo 'env: node: not found' >&2; exit 127");
    let claude = machine.programs.agents(true).await.remove(0);
    assert_eq!((claude.installed, claude.version.as_str()), (true, ""));
}

#[tokio::test]
async fn hanging_or_flooding_binary_does_not_hide_the_others() {
    let machine = Machine::new(
        r#"case $0 in
        */claude) echo $$ > "${0%/*}/../home/pid"; sleep 300;;
        */codex) yes | tr -d '\n';;
        *) echo 1.2 >&2;;
        esac"#,
    );
    let agents = tokio::time::timeout(TIMEOUT, machine.programs.agents(true)).await.unwrap();
    // A program that ran into the timeout has no version, so only the first one was waited for.
    let versions: Vec<_> = agents.into_iter().take(3).map(|agent| agent.version).collect();
    assert_eq!(versions, ["", &"y".repeat(60), "1.2"]);
    gone(&machine.written("pid").await).await;
}

#[tokio::test]
async fn each_agent_has_its_id_its_name_and_its_folder_of_sessions() {
    let machine = Machine::new("echo 1.2; echo 3.4 >&2");
    let expected = [
        ("claude", "Claude Code", ".claude/projects", "bin/claude"),
        ("codex", "Codex", ".codex/sessions", "bin/codex"),
        ("cursor", "Cursor", ".cursor/projects", "bin/cursor-agent"),
    ];
    let expected = expected.map(|(id, name, root, program)| {
        std::fs::create_dir_all(machine.home(root)).unwrap();
        serde_json::json!({"id": id, "name": name, "installed": true, "cli": machine.path(program),
            "version": "1.2", "sessions_root": machine.home(root), "running": 0})
    });
    // Other agents may run on this machine.
    let agents = machine.programs.agents(false).await.into_iter().filter(|agent| agent.installed);
    let agents = agents.map(|agent| serde_json::json!(Agent { running: 0, ..agent }));
    assert_eq!(agents.collect::<Vec<_>>(), expected);
}

#[tokio::test]
async fn version_of_gemini_cli_comes_from_its_package() {
    let machine = Machine::new("echo 1.2");
    let package = machine.path("lib/@google/gemini-cli");
    std::fs::create_dir_all(package.join("bundle")).unwrap();
    std::fs::write(package.join("package.json"), r#"{"version": "0.72.0"}"#).unwrap();
    std::fs::copy(machine.path("bin/claude"), package.join("bundle/gemini.js")).unwrap();
    std::os::unix::fs::symlink(package.join("bundle/gemini.js"), machine.path("bin/gemini"))
        .unwrap();
    let agents = machine.programs.agents(true).await;
    assert_eq!((agents[3].id, agents[3].version.as_str()), (AgentKind::Gemini, "0.72.0"));
}
