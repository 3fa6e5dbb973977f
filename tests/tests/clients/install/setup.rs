//! `nexus setup` and plain `nexus`, in an empty home, with and without a terminal.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::command::{self, Output};
use nexus_tests::process::text;
use nexus_tests::skip;
use nexus_tests::terminal::Terminal;
use serde_json::{Value, json};

use super::{all, written};

/// A user with Claude Code and Codex. The `PATH` has no service manager, so no test can install a
/// real service. A node that setup has started is stopped on drop.
struct User(tempfile::TempDir);

impl User {
    fn new() -> Self {
        let user = Self(tempfile::tempdir_in(command::scratch()).unwrap());
        for folder in ["home/.claude", "home/.codex", "data", "bin"] {
            std::fs::create_dir_all(user.path(folder)).unwrap();
        }
        let settings = json!({"http": "127.0.0.1:0", "mdns": false});
        std::fs::write(user.path("data/settings.json"), settings.to_string()).unwrap();
        user
    }

    fn path(&self, below: &str) -> PathBuf {
        self.0.path().join(below)
    }

    fn read(&self, below: &str) -> String {
        std::fs::read_to_string(self.path(below)).unwrap_or_default()
    }

    fn command(&self, program: &Path, arguments: &[&str]) -> Command {
        let mut command = Command::new(program);
        command.args(arguments).env_clear().current_dir(self.path("home"));
        command.env("HOME", self.path("home")).env("PATH", self.path("bin"));
        command.env("NEXUS_ROOT", self.path("data"));
        command
    }

    /// Puts a shell script into the `PATH` as the service manager.
    fn fake_service_manager(&self, script: &str) {
        for manager in ["bin/systemctl", "bin/launchctl"] {
            std::fs::write(self.path(manager), format!("#!/bin/sh\n{script}\n")).unwrap();
            std::fs::set_permissions(self.path(manager), Permissions::from_mode(0o755)).unwrap();
        }
    }

    async fn nexus(&self, arguments: &[&str]) -> Output {
        command::run(self.command(&command::binary(), arguments)).await
    }

    /// Runs `nexus` with these arguments in a terminal that stays open afterwards.
    fn terminal(&self, arguments: &str) -> Terminal {
        let script = format!("\"$0\" {arguments}; echo ended $?; read -r line");
        let binary = command::binary();
        let words = ["-c", script.as_str(), binary.to_str().unwrap()];
        Terminal::start(&self.command(Path::new("/bin/sh"), &words))
    }
}

impl Drop for User {
    fn drop(&mut self) {
        // No node may be running.
        self.command(&command::binary(), &["down"]).output().ok();
    }
}

/// Returns the steps of a report as `STEP OUTCOME`.
fn steps(report: &Value) -> Vec<String> {
    let all = report["steps"].as_array().unwrap().iter();
    all.map(|it| format!("{} {}", text(&it["step"]), text(&it["outcome"]))).collect()
}

#[tokio::test]
async fn setup_works_in_an_empty_home_and_is_safe_to_repeat() {
    let user = User::new();
    let empty = written(all(&user.path("home")));
    let first = user.nexus(&["setup", "--yes", "--no-open"]).await.success();
    let tools = nexus_contract::catalog::all().len();
    for words in [
        "Started the node in the background.",
        "Connected Claude Code.",
        &format!(" of the {tools} tools of nexus to permissions.allow"),
        "Connected Codex.",
        "next     start codex, and choose \"Trust all and continue\"",
        "Try this first",
        "run `nexus demo`",
    ] {
        assert!(first.stdout.contains(words), "{words}: {first}");
    }
    assert!(!first.stdout.contains("only after you have trusted them"), "{first}");
    assert!(user.read("home/.claude/settings.json").contains("n2n-nexus__reply"));
    assert!(user.read("home/.codex/config.toml").contains("args = [\"mcp\"]"));

    let files = all(&user.path("home"));
    let endpoint = user.read("data/endpoint.json");
    let again = user.nexus(&["setup", "--yes", "--json"]).await.success().json();
    assert_eq!(steps(&again), ["node unchanged", "connect unchanged", "connect unchanged"]);
    assert!(again["doctor"]["findings"].is_array(), "{again}");
    assert_eq!(all(&user.path("home")), files);
    assert_eq!(user.read("data/endpoint.json"), endpoint);

    let plain = user.nexus(&[]).await.success();
    let status = user.nexus(&["status"]).await.success();
    assert_eq!(plain.stdout.lines().next(), status.stdout.lines().next(), "{plain}");
    let undone = user.nexus(&["uninstall"]).await.success();
    assert!(undone.stdout.contains("Disconnected Claude Code and Codex."), "{undone}");
    let data = user.path("data").display().to_string();
    for kept in [format!("data     {data} "), format!("log      {data}.log")] {
        assert!(undone.stdout.contains(&kept), "{kept}: {undone}");
    }
    assert!(undone.stdout.contains("git remote remove nexus"), "{undone}");
    assert!(undone.stderr.contains("nexus is still running"), "{undone}");
    assert_eq!(written(all(&user.path("home"))), empty);
}

#[tokio::test]
async fn nothing_changes_without_a_terminal_or_in_a_dry_run() {
    let user = User::new();
    user.fake_service_manager("");
    let before = all(user.0.path());
    let refused = user.nexus(&["setup", "--no-service"]).await;
    assert!(refused.code() == 2 && refused.stderr.contains("nothing was changed"), "{refused}");
    let plain = user.nexus(&[]).await;
    assert!(plain.code() == 2 && plain.stderr.contains("run `nexus setup`"), "{plain}");
    let dry = user.nexus(&["setup", "--dry-run", "--json", "--no-service"]).await.success().json();
    let planned = ["node planned", "connect planned", "permission planned", "connect planned"];
    assert_eq!(steps(&dry), planned);
    assert_eq!(dry["steps"][0]["text"], "Would start the node in the background.");
    let dry = user.nexus(&["setup", "--dry-run"]).await.success();
    assert!(dry.stdout.contains("Would start the node as a service."), "{dry}");
    assert_eq!(all(user.0.path()), before);
}

#[tokio::test]
async fn a_broken_agent_fails_setup_but_not_the_other_steps() {
    let user = User::new();
    std::fs::write(user.path("home/.codex/config.toml"), "a = \n").unwrap();
    let words = ["setup", "--yes", "--json", "--tools", "core", "--no-allow-tools"];
    let ended = user.nexus(&words).await;
    assert_eq!(ended.code(), 1, "{ended}");
    assert_eq!(steps(&ended.json()), ["node done", "connect done", "connect failed"]);
    assert!(user.read("home/.claude/skills/nexus/.mcp.json").contains("\"core\""));
    assert!(!user.path("home/.claude/settings.json").exists());
    assert_eq!(user.read("home/.codex/config.toml"), "a = \n");
}

#[tokio::test]
async fn plain_nexus_offers_setup_which_asks_before_each_change() {
    if let Some(why) = Terminal::missing() {
        return skip("nexus setup in a terminal", why);
    }
    let user = User::new();
    let terminal = user.terminal("");
    for (question, answer, unwritten) in [
        ("Set it up now?", "y", "data/token"),
        ("Start the node in the background", "y", "data/token"),
        ("want to connect Claude Code", "y", "home/.claude/skills"),
        ("want to let Claude Code", "n", "home/.claude/settings.json"),
        ("want to connect Codex", "n", "home/.codex/config.toml"),
        ("Sign in to the web UI", "n", "home/.codex/config.toml"),
    ] {
        terminal.shows(question).await;
        assert!(!user.path(unwritten).exists(), "{question}");
        terminal.press(&[answer, "Enter"]);
    }
    terminal.shows("ended 0").await;
    assert!(!user.read("home/.claude/skills/nexus/.mcp.json").contains("\"core\""));
    assert!(!user.path("home/.claude/settings.json").exists());
    let _running = user.nexus(&["status"]).await.success();
}

#[tokio::test]
async fn failed_handover_to_the_service_leaves_a_node_with_the_same_flags() {
    let user = User::new();
    if std::os::unix::fs::MetadataExt::uid(&user.path("home").metadata().unwrap()) == 0 {
        return skip("a failed handover", "root's service is outside of the test's home");
    }
    user.fake_service_manager("case \"$*\" in *is-active*|*start*|bootstrap*) exit 1;; esac");
    let _started = user.nexus(&["up", "--detach", "--cluster", "127.0.0.1:0"]).await.success();
    let before = user.read("data/endpoint.json");
    for (flag, step) in [("--no-open", "node skipped"), ("--no-service", "node unchanged")] {
        let report = user.nexus(&["setup", "--yes", "--json", flag]).await.success().json();
        assert_eq!(steps(&report)[0], step);
        assert_eq!(user.read("data/endpoint.json"), before);
    }
    let ended = user.nexus(&["setup", "--yes", "--json", "--service"]).await;
    assert_eq!(steps(&ended.json())[..2], ["node failed", "node done"], "{ended}");
    assert!(user.read("data/settings.json").contains("\"cluster\""));
    assert!(!user.path("home/.config/systemd/user/nexus.service").exists());
    let _running = user.nexus(&["status"]).await.success();
}

#[tokio::test]
async fn log_of_a_node_in_a_terminal_is_kept_across_starts() {
    if let Some(why) = Terminal::missing() {
        return skip("a node in a terminal", why);
    }
    let user = User::new();
    let terminal = user.terminal("up --cluster 127.0.0.1:0");
    terminal.shows("nexus ready").await;
    let _stopped = user.nexus(&["down"]).await.success();
    terminal.shows("ended 0").await;
    let first = user.read("data.log");
    assert!(first.contains(" INFO "), "{first}");
    let _started = user.nexus(&["up", "--detach", "--cluster", "127.0.0.1:0"]).await.success();
    assert!(user.read("data.log").starts_with(&first));
}
