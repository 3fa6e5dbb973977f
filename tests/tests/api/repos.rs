//! `nexus repo`, and plain git with the remote `nexus`. No test here runs an agent.

mod add;
mod clone;
mod git;
mod remove;
mod tokens;
mod web;

use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_tests::agent::Home;
use nexus_tests::command::{self, Output};
use nexus_tests::process::{Node, text};
use serde_json::Value;

/// A machine with a fake Claude Code, and the place of its clone.
struct Machine {
    node: Node,
    home: Home,
    shop: PathBuf,
}

impl Machine {
    fn new(name: &str) -> Self {
        let home = Home::new();
        let shop = home.path().canonicalize().unwrap().join("shop");
        Self { node: Node::with(name, home.setup()), home, shop }
    }

    /// Starts a cluster's only voter, with a clone that is not added yet.
    async fn desk() -> Self {
        let mut desk = Self::new("desk");
        init(&desk.shop).await;
        desk.node.start(&[]).await;
        desk
    }

    /// Joins a colleague's machine, which has no clone and gets no copy.
    async fn lap(desk: &Self) -> Self {
        let mut lap = Self::new("lap");
        lap.node.join_as_colleague(&desk.node, &["--learner"]).await;
        tokio::join!(desk.node.trust_all(), lap.node.trust_all());
        lap
    }

    /// Runs `nexus repo`.
    async fn repo(&self, words: &[&str]) -> Output {
        self.node.nexus(&[&["repo"][..], words].concat()).await
    }

    /// Runs `nexus repo add` on its clone.
    async fn add(&self, flags: &[&str]) -> Output {
        self.repo(&[&["add", path(&self.shop)][..], flags].concat()).await
    }

    /// Returns the first repository of the list.
    async fn listed(&self) -> Value {
        self.repo(&["list", "--json"]).await.success().json()["repositories"][0].clone()
    }

    async fn replica(&self) -> PathBuf {
        self.node.data().join(format!("repos/{}.git", text(&self.listed().await["id"])))
    }

    /// Gives it a clone of another machine's folder, without an origin that nexus would follow.
    async fn copy_clone_of(&self, other: &Self) {
        git(self.home.path(), &["clone", path(&other.shop), "shop"]).await;
        git(&self.shop, &["remote", "remove", "origin"]).await;
    }
}

/// Starts two machines that both keep a copy of shop, and run no agents.
async fn two_holders() -> (Machine, Machine) {
    let desk = Machine::desk().await;
    assert_succeeded(&desk.add(&["--max-agents", "0"]).await);
    let lap = Machine::lap(&desk).await;
    assert_succeeded(&lap.repo(&["clone", "shop", path(&lap.shop)]).await);
    (desk, lap)
}

/// Makes a repository whose history differs from all others, and returns its commit.
async fn init(folder: &Path) -> String {
    std::fs::create_dir_all(folder).unwrap();
    git(folder, &["init", "--initial-branch=main"]).await;
    commit(folder, "README.md", path(folder)).await
}

/// Commits a file, and returns the commit.
async fn commit(folder: &Path, file: &str, content: &str) -> String {
    std::fs::write(folder.join(file), content).unwrap();
    git(folder, &["add", "--all"]).await;
    git(folder, &["commit", "-m", file]).await;
    git(folder, &["rev-parse", "HEAD"]).await
}

/// Runs git with a `NEXUS_ROOT` at which no node runs, which the remote must ignore.
async fn try_git(folder: &Path, arguments: &[&str]) -> Output {
    let mut git = Command::new("git");
    git.current_dir(folder).env("NEXUS_ROOT", folder.join("no-node")).env("LC_ALL", "C");
    git.args(["-c", "user.name=test", "-c", "user.email=test@localhost"]).args(arguments);
    command::run(git).await
}

/// Runs git, which must succeed, and returns its trimmed output.
async fn git(folder: &Path, arguments: &[&str]) -> String {
    try_git(folder, arguments).await.success().stdout.trim().to_owned()
}

fn path(folder: &Path) -> &str {
    folder.to_str().unwrap()
}

#[track_caller]
fn assert_succeeded(output: &Output) {
    assert!(output.status.success(), "{output}");
}

/// Asserts that a command succeeded and printed a text, on either stream.
#[track_caller]
fn assert_says(output: &Output, part: &str) {
    assert!(output.status.success() && output.to_string().contains(part), "{part:?}: {output}");
}

/// Asserts that a command failed and printed a text, on either stream.
#[track_caller]
fn assert_refused(output: &Output, part: &str) {
    assert!(!output.status.success() && output.to_string().contains(part), "{part:?}: {output}");
}
