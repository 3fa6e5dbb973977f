//! `nexus doctor --self-test` passes, reports failures, and leaves nothing behind.

mod demo;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nexus_tests::command::{Running, binary, run};
use nexus_tests::network::Network;
use nexus_tests::{skip, wait};
use tempfile::TempDir;

/// The timeout of one self-test, for an unoptimised build on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// A user's home, with a broken git config, an installed agent and a temporary folder.
struct User(TempDir);

impl User {
    fn new() -> Self {
        // The self-test would not use a folder with a long path.
        let user = Self(tempfile::tempdir_in("/tmp").unwrap());
        fs::create_dir(user.path("tmp")).unwrap();
        fs::create_dir(user.path("bin")).unwrap();
        fs::write(user.path(".gitconfig"), "[broken").unwrap();
        user.script("bin/claude", &format!("touch {}", user.path("agent-ran").display()));
        user
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn script(&self, name: &str, text: &str) -> PathBuf {
        fs::write(self.path(name), format!("#!/bin/sh\n{text}\n")).unwrap();
        fs::set_permissions(self.path(name), Permissions::from_mode(0o755)).unwrap();
        self.path(name)
    }

    /// Returns the command, which probes multicast only in a network namespace.
    fn self_test(&self, namespace: Option<&str>) -> Command {
        let mut command = Command::new(if namespace.is_some() { "ip".into() } else { binary() });
        if let Some(namespace) = namespace {
            command.args(["netns", "exec", namespace]).arg(binary());
        }
        command.args(["doctor", "--self-test"]).args(namespace.is_none().then_some("--no-mdns"));
        self.at_home(command)
    }

    fn at_home(&self, mut command: Command) -> Command {
        let path = std::env::var_os("PATH").unwrap();
        command
            .env_clear()
            .env("PATH", format!("{}:{}", self.path("bin").display(), path.display()))
            .env("HOME", self.0.path())
            .env("TMPDIR", self.path("tmp"))
            .env("DBUS_SYSTEM_BUS_ADDRESS", format!("unix:path={}", self.path("bus").display()));
        command
    }

    /// Waits until no file or process of the self-test is left.
    async fn assert_clean(&self) {
        let folder = self.path("tmp");
        wait::until("the cleanup", TIMEOUT, async || {
            let mut left = names(&folder);
            for process in fs::read_dir("/proc").into_iter().flatten().flatten() {
                let line = fs::read_to_string(process.path().join("cmdline")).ok();
                left.extend(line.filter(|line| line.contains(folder.to_str().unwrap())));
            }
            if left.is_empty() { Ok(()) } else { Err(left.join("\n")) }
        })
        .await;
        assert_eq!(names(self.0.path()), [".gitconfig", "bin", "tmp"]);
    }
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<_> =
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[tokio::test]
async fn self_test_merges_a_task_through_a_failover_without_user_data() {
    let user = User::new();
    let output = Running::start(user.self_test(None)).wait(TIMEOUT).await.success();
    for text in [
        // ops/smoke-test reads the processor from this line.
        std::env::consts::ARCH,
        "a message reached another node",
        "resumed the task, checked it and merged it",
        "the killed leader restarted and caught up",
        "nexus-hook registered an agent",
        "Self-test passed.",
    ] {
        assert!(output.stdout.contains(text), "no {text:?} in {}", output.stdout);
    }
    if cfg!(target_arch = "x86_64") {
        assert!(output.stdout.contains("hardware checksums"), "{output}");
    }
    user.assert_clean().await;
}

#[tokio::test]
async fn killed_self_test_leaves_no_nodes_or_files() {
    let user = User::new();
    user.script("bin/git", "echo git version 2.9.5");
    let running = Running::start(user.self_test(None));
    wait::until("the warning about git", TIMEOUT, async || {
        let report = running.stdout();
        if report.contains("install git 2.32") { Ok(()) } else { Err(report) }
    })
    .await;
    drop(running);
    user.assert_clean().await;
}

#[tokio::test]
async fn failures_are_reported_with_advice_and_without_secrets() {
    let user = User::new();
    let peer = user.script("bin/peer", r#"echo "$0 cannot run $*" >&2; exit 1"#);
    let mut command = user.self_test(None);
    command.args(["--json", "--peer"]).arg(peer).arg("--data").arg(user.path(".gitconfig"));
    let output = run(command).await;
    let report = output.json();
    assert!(output.code() == 1 && report["ok"] == false, "{report}");
    for text in ["cannot write to the data folder", "node two did not", ".[redacted] --seed"] {
        assert!(output.stdout.contains(text), "no {text:?} in {report}");
    }
    assert!(!output.stdout.contains(user.0.path().to_str().unwrap()), "{report}");
    for finding in report["findings"].as_array().unwrap() {
        assert_eq!(finding["grade"] == "ok", finding["cure"].is_null(), "{finding}");
    }
    user.assert_clean().await;
}

#[tokio::test]
async fn multicast_probe_receives_its_own_announcement() {
    let mut network = match Network::new('Y') {
        Ok(network) => network,
        Err(error) => return skip("network namespaces", error),
    };
    let user = User::new();
    let mut command = user.self_test(Some(&network.host(1).unwrap()));
    // The broken peer ends the test soon after the probes.
    command.arg("--peer").arg(user.script("bin/peer", "exit 1"));
    let report = run(command).await.stdout;
    assert!(report.contains("sends and receives multicast DNS"), "{report}");
}
