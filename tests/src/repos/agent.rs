//! The scripted agent for tasks, `tests/clients/task_agent.sh`. Its header lists the functions that
//! a task's script can use.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::machine::{write_file, write_script};
use crate::process::{TIMEOUT, text};
use crate::wait;

const PROGRAM: &str = include_str!("../../clients/task_agent.sh");

/// The folder through which a test and the agents of all machines talk.
#[derive(Debug)]
pub struct ScriptedAgent {
    shared: PathBuf,
    homes: Vec<PathBuf>,
}

/// One start of the agent.
#[derive(Debug, Clone)]
pub struct Turn {
    /// The machine's name.
    pub machine: String,
    /// The session's id.
    pub session: String,
    /// The number of prompts in the session, including this one.
    pub number: u64,
    /// The agent's process id. In a sandbox, it is not that of the host.
    pub pid: u32,
    /// The working directory.
    pub folder: PathBuf,
    /// The prompt.
    pub prompt: String,
}

impl ScriptedAgent {
    /// Installs the agent in the homes with these names.
    pub(super) fn install(folder: &Path, homes: &[&str]) -> Self {
        for home in homes {
            write_script(&folder.join(home).join("bin/claude"), PROGRAM);
        }
        let shared = folder.join("agent");
        for name in ["scripts", "signals", "turns"] {
            std::fs::create_dir_all(shared.join(name)).expect("a folder can be made");
        }
        Self { shared, homes: homes.iter().map(|home| folder.join(home)).collect() }
    }

    /// Sets the shell script for the tasks with this title, which must be a valid file name.
    pub fn set_script(&self, title: &str, script: &str) {
        write_file(&self.shared.join("scripts").join(title), &format!("{script}\n"));
        let is_moved = self.shared.is_symlink();
        if !is_moved && (title == "meeting" || title.starts_with('@')) {
            self.show_in_sandboxes();
        }
    }

    /// Moves the shared folder into Claude Code's folder in one home, so that another person's run
    /// on that machine can talk to the test. The sandbox of such a run hides the owner's plugins.
    ///
    /// # Panics
    /// If the folder cannot be moved.
    pub fn move_into_home(&self, home: &Path) {
        let claude = home.join(".claude");
        let moved = claude.join("scripted");
        std::fs::create_dir_all(claude).expect("a folder can be made");
        std::fs::rename(&self.shared, &moved).expect("a folder can be moved");
        std::os::unix::fs::symlink(moved, &self.shared).expect("a link can be made");
    }

    /// Lets the agent of a meeting or a mention, which has a sandbox, talk to the test. Claude Code
    /// may write its plugins' data there, wherever a link leads.
    fn show_in_sandboxes(&self) {
        for plugins in self.homes.iter().map(|home| home.join(".claude/plugins")) {
            let link = plugins.join("data");
            if !link.is_symlink() {
                std::fs::create_dir_all(&plugins).expect("a folder can be made");
                // An earlier sandbox may have created it.
                std::fs::remove_dir(&link).ok();
                std::os::unix::fs::symlink(&self.shared, link).expect("a link can be made");
            }
        }
    }

    /// Returns the file of a signal. Checks and hooks can create it, or wait for it.
    pub fn signal_file(&self, name: &str) -> PathBuf {
        self.shared.join("signals").join(name)
    }

    /// Sends a signal, which ends an `await` now or later.
    pub fn signal(&self, name: &str) {
        write_file(&self.signal_file(name), "");
    }

    /// Returns whether a signal was sent.
    pub fn has_signal(&self, name: &str) -> bool {
        self.signal_file(name).exists()
    }

    /// Waits until a script has sent a signal.
    pub async fn wait_for_signal(&self, name: &str) {
        wait::file(&self.signal_file(name), TIMEOUT).await;
    }

    /// Returns the turns of a task so far, on all machines.
    pub fn turns(&self, task: &str) -> Vec<Turn> {
        let log = std::fs::read(self.shared.join("turns").join(task)).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        // A line is incomplete while the agent writes it, or if the agent was killed meanwhile.
        let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.filter_map(|line| Turn::read(&line)).collect()
    }

    /// Waits until the agent has been started `count` times for a task, and returns that turn.
    pub async fn wait_for_turn(&self, task: &str, count: usize) -> Turn {
        wait::until(&format!("turn {count} of task {task}"), TIMEOUT, async || {
            let turns = self.turns(task);
            turns.get(count - 1).cloned().ok_or_else(|| format!("{} turns", turns.len()))
        })
        .await
    }
}

impl Turn {
    fn read(line: &Value) -> Option<Self> {
        Some(Self {
            machine: text(&line["machine"]),
            session: text(&line["session"]),
            number: line["turn"].as_u64()?,
            pid: u32::try_from(line["pid"].as_u64()?).ok()?,
            folder: text(&line["folder"]).into(),
            prompt: text(&line["input"]["message"]["content"]),
        })
    }
}
