//! One machine of a team: its node, its owner's home and clone, and faults of the whole machine.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_domain::tasks::WORKTREES;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::PROJECT;
use crate::command::{self, Output};
use crate::process::{Node, TIMEOUT};
use crate::wait;

/// The person who types the commands, except on a colleague's machine.
const PERSON: &str = "anna";

/// A node, and the home of its owner.
#[derive(Debug)]
pub struct Machine {
    /// The node.
    pub node: Node,
    /// The name under which commands act. It can be used on one owner's machines only.
    pub person: &'static str,
    home: PathBuf,
    /// While the machine is frozen, the descendants of the node that the freeze has stopped.
    frozen: Option<Vec<u32>>,
}

impl Machine {
    pub(super) fn new(node: Node, homes: &Path) -> Self {
        Self { home: homes.join(node.name()), node, person: PERSON, frozen: None }
    }

    /// Returns the machine's name.
    pub fn name(&self) -> &str {
        self.node.name()
    }

    /// Returns the owner's home. Its `bin` folder is first in the node's `PATH`.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the folder of the owner's clone.
    pub fn clone_folder(&self) -> PathBuf {
        self.home.join(PROJECT)
    }

    /// Returns the folder of a task's workspace, if this machine has one.
    pub fn workspace(&self, task: &str) -> Option<PathBuf> {
        let prefix = format!("task-{task}-");
        let folders = std::fs::read_dir(self.node.data().join(WORKTREES)).ok()?.flatten();
        folders
            .filter(|folder| folder.file_name().to_string_lossy().starts_with(&prefix))
            .map(|folder| folder.path().join(PROJECT))
            .find(|workspace| workspace.exists())
    }

    /// Waits until this machine has removed a task's workspace.
    pub async fn wait_for_cleanup(&self, task: &str) {
        let what = format!("the removal of task {task}'s workspace on {}", self.name());
        wait::until(&what, TIMEOUT, async || {
            self.workspace(task).map_or(Ok(()), |folder| Err(folder.display().to_string()))
        })
        .await;
    }

    /// Returns a `nexus` command that a person types in the home, without running it.
    pub fn command(&self, arguments: &[&str]) -> Command {
        // The words after `--` belong to another program.
        let end = arguments.iter().position(|it| *it == "--").unwrap_or(arguments.len());
        let (own, rest) = arguments.split_at(end);
        let mut command = self.node.command(own);
        if !own.contains(&"--as") {
            command.args(["--as", self.person]);
        }

        command.args(rest).current_dir(&self.home).envs(variables(&self.home));
        command
    }

    /// Runs a `nexus` command that takes `--as`.
    pub async fn try_nexus(&self, arguments: &[&str]) -> Output {
        command::run(self.command(arguments)).await
    }

    /// As [`Self::try_nexus`], for a command that must succeed. Returns its standard output.
    pub async fn nexus(&self, arguments: &[&str]) -> String {
        self.try_nexus(arguments).await.success().stdout
    }

    /// Runs `nexus repo add` for the clone. The scripted agent and its checks talk to the test
    /// through files outside their workspace, so they get a sandbox only with `--sandbox`.
    pub async fn add_repository(&self, arguments: &[&str]) {
        let mut all = [&["repo", "add", PROJECT][..], arguments].concat();
        let has_chosen = arguments.iter().any(|it| it.starts_with("--sandbox"));
        if !has_chosen && self.home.join("bin/claude").exists() {
            all.push("--sandbox=false");
        }
        self.nexus(&all).await;
    }

    /// Returns the repository, as `nexus repo list --json` prints it.
    pub async fn repository(&self) -> Value {
        self.try_nexus(&["repo", "list", "--json"]).await.success().json()["repositories"][0].take()
    }

    /// Returns a git command of the owner, without running it.
    pub fn git_command(&self, folder: &Path, arguments: &[&str]) -> Command {
        let mut git = self.node.command_of(Path::new("git"), arguments);
        git.current_dir(folder).envs(variables(&self.home)).env_remove("NEXUS_ROOT");
        git
    }

    /// Runs git in a folder, where it must succeed. Returns its output without the last newline.
    pub async fn git_in(&self, folder: &Path, arguments: &[&str]) -> String {
        let output = command::run(self.git_command(folder, arguments)).await;
        output.success().stdout.trim_end().to_owned()
    }

    /// As [`Self::git_in`], in the clone.
    pub async fn git(&self, arguments: &[&str]) -> String {
        self.git_in(&self.clone_folder(), arguments).await
    }

    /// Runs git in the clone, where it may fail.
    pub async fn try_git(&self, arguments: &[&str]) -> Output {
        command::run(self.git_command(&self.clone_folder(), arguments)).await
    }

    /// Writes files in the clone, commits all changes, and returns the commit.
    pub async fn commit(&self, subject: &str, files: &[(&str, &str)]) -> String {
        for (path, content) in files {
            write_file(&self.clone_folder().join(path), content);
        }
        self.git(&["add", "--all"]).await;
        self.git(&["commit", "--allow-empty", "-m", subject]).await;
        self.git(&["rev-parse", "HEAD"]).await
    }

    /// Runs `git pull nexus main`, and returns the head.
    pub async fn pull(&self) -> String {
        self.git(&["pull", "--ff-only", "nexus", "main"]).await;
        self.git(&["rev-parse", "HEAD"]).await
    }

    /// Fetches a branch from the remote `nexus`, and returns its commit.
    pub async fn fetch(&self, branch: &str) -> String {
        self.git(&["fetch", "nexus", branch]).await;
        self.git(&["rev-parse", "FETCH_HEAD"]).await
    }

    /// Returns the file names and the changed lines between two commits, without their positions.
    pub async fn changed_lines(&self, from: &str, to: &str) -> Vec<String> {
        let diff = self.git(&["diff", from, to]).await;
        let is_change = |line: &&str| line.starts_with(['+', '-']) || line.starts_with("diff ");
        diff.lines().filter(is_change).map(str::to_owned).collect()
    }

    /// Returns the content of a file in the clone, or `None` if it is missing.
    pub fn read(&self, path: &str) -> Option<String> {
        std::fs::read_to_string(self.clone_folder().join(path)).ok()
    }

    /// Returns whether the node runs and is not frozen.
    pub fn is_awake(&self) -> bool {
        self.node.is_running() && self.frozen.is_none()
    }

    /// Suspends the node with its agents and commands, as sleep does.
    pub fn freeze(&mut self) {
        self.node.freeze();
        self.frozen = Some(stop_descendants(self.node.pid()));
    }

    /// Ends a freeze. The node resumes last, so that an agent has its best chance to act first.
    pub fn thaw(&mut self) {
        for pid in self.frozen.take().unwrap_or_default() {
            send(pid, Signal::CONT);
        }
        self.node.thaw();
    }

    /// Kills the descendants of the node whose arguments, separated by NUL, contain these words.
    pub fn kill_descendants(&self, words: &str) {
        for Process { pid, .. } in descendants(self.node.pid()) {
            let arguments = std::fs::read_to_string(format!("/proc/{pid}/cmdline"));
            if arguments.is_ok_and(|arguments| arguments.contains(words)) {
                send(pid, Signal::KILL);
            }
        }
    }

    /// Kills the node with its agents and commands at once, as a power failure does.
    pub fn lose_power(&mut self) {
        self.freeze();
        for process in descendants(self.node.pid()) {
            send(process.pid, Signal::KILL);
        }
        self.node.kill();
        self.frozen = None;
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // A suspended agent would outlive its node.
        if self.node.is_running() {
            self.lose_power();
        }
    }
}

/// Writes the owner's git configuration, and returns the environment of the owner's node.
pub(super) fn prepare_home(home: &Path, machine: &str) -> Vec<(String, String)> {
    let config = format!(
        "[user]\nname = Owner of {machine}\nemail = {machine}@example.com\n\
         [init]\ndefaultBranch = main\n"
    );
    write_file(&home.join(".gitconfig"), &config);
    variables(home)
}

/// Returns an environment that keeps the developer's git configuration, agents and system bus out.
fn variables(home: &Path) -> Vec<(String, String)> {
    let home = home.display();
    let variables = [
        ("HOME", home.to_string()),
        ("NEXUS_AGENTS_HOME", home.to_string()),
        ("XDG_CONFIG_HOME", format!("{home}/.config")),
        ("GIT_CONFIG_NOSYSTEM", "1".to_owned()),
        ("DBUS_SYSTEM_BUS_ADDRESS", format!("unix:path={home}/bus")),
        ("PATH", format!("{home}/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")),
    ];
    variables.map(|(name, value)| (name.to_owned(), value)).into()
}

/// Writes a file, and creates its folder.
///
/// # Panics
/// When that fails.
pub fn write_file(path: &Path, content: &str) {
    let folder = path.parent().expect("a file is in a folder");
    let written = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(path, content));
    written.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
}

/// As [`write_file`], for an executable file.
///
/// # Panics
/// When that fails.
pub fn write_script(path: &Path, content: &str) {
    // Linux refuses to write to a file that a node is starting.
    let new = path.with_added_extension("new");
    write_file(&new, content);
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(&new, executable).expect("a file can be made executable");
    std::fs::rename(new, path).expect("a script can be replaced");
}

/// Returns whether a process exists and is no zombie.
pub fn is_alive(pid: u32) -> bool {
    Process::read(pid).is_some_and(|process| process.state != 'Z')
}

/// A process, as `/proc` describes it.
#[derive(Debug, Clone, Copy)]
struct Process {
    pid: u32,
    parent: u32,
    state: char,
}

impl Process {
    fn read(pid: u32) -> Option<Self> {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        let mut fields = stat.rsplit_once(") ")?.1.split(' ');
        let state = fields.next()?.chars().next()?;
        Some(Self { pid, state, parent: fields.next()?.parse().ok()? })
    }
}

fn descendants(root: u32) -> Vec<Process> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let all: Vec<Process> = pids.filter_map(Process::read).collect();
    let mut found = Vec::new();
    let mut parents = vec![root];
    while let Some(parent) = parents.pop() {
        for child in all.iter().filter(|process| process.parent == parent) {
            parents.push(child.pid);
            found.push(*child);
        }
    }
    found
}

/// Stops the descendants of a process, and returns them. Those that the node has suspended are left
/// out, because waking from sleep does not resume them.
fn stop_descendants(root: u32) -> Vec<u32> {
    let mut stopped = Vec::new();
    loop {
        let mut running = descendants(root);
        running.retain(|process| process.state != 'T' && !stopped.contains(&process.pid));
        if running.is_empty() {
            return stopped;
        }
        // One of them may fork meanwhile, so another round follows.
        for process in running {
            send(process.pid, Signal::STOP);
            stopped.push(process.pid);
        }
    }
}

fn send(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // The process may have ended.
        kill_process(pid, signal).ok();
    }
}
