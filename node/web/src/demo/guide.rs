//! The files through which the demo's process and its nodes talk.
//!
//! The process tells the story and owns the nodes. It writes what to show into every data folder,
//! and a page leaves the press of a button there. So the web UI itself can neither start nor stop a
//! machine.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tokio::time::sleep;

const SHOWN_FILE: &str = "demo-scene.json";
const SWITCH_FILE: &str = "demo-switch.json";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The state of the demo's story.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Scene {
    /// The laptop works on the task, and the viewer can turn it off.
    Working,
    /// The task's machine is off, and no other has taken over yet.
    Offline,
    /// The server continues the task.
    TakenOver,
    /// Only one machine is on.
    Blocked,
    /// The viewer can merge the task.
    Review,
    /// The task is approved.
    Merging,
    /// The task is merged, and the viewer can bring the missing machine back.
    Merged,
    /// All machines are on, and are being compared.
    Verifying,
    /// All machines have all messages and both files.
    Proven,
}

/// A machine, and whether its node runs or is to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// The machine's name.
    pub machine: String,
    /// False for off.
    pub is_on: bool,
}

/// A message between the two agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Said {
    /// The sender's name.
    pub agent: String,
    /// The sender's machine.
    pub machine: String,
    /// The text.
    pub text: String,
    /// False for an answer.
    pub is_question: bool,
    /// True once the other agent has read it.
    pub has_arrived: bool,
}

/// The result of comparing the machines.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The number of messages, each of which every machine has once.
    pub messages: usize,
    /// The merged commit.
    pub commit: String,
}

/// Everything that pages show of the demo.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// The state of the story.
    pub scene: Scene,
    /// The task's id.
    pub task: String,
    /// All machines.
    pub machines: Vec<Switch>,
    /// The change that takes the story further.
    pub suggested: Option<Switch>,
    /// The latest messages, oldest first.
    pub exchange: Vec<Said>,
    /// The result, once there is one.
    pub proof: Option<Proof>,
}

/// The demo's side of the files.
#[derive(Debug)]
pub struct Guide {
    folders: Vec<PathBuf>,
}

impl Guide {
    /// Returns the guide of these data folders. It is hidden until it shows something.
    pub fn of(folders: &[PathBuf]) -> Self {
        Self { folders: folders.to_vec() }
    }

    /// Shows a state on every node.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn show(&self, shown: &Shown) -> io::Result<()> {
        let bytes = serde_json::to_vec(shown)?;
        let write = |data: &PathBuf| nexus_rt::write_atomic(&data.join(SHOWN_FILE), &bytes, 0o600);
        self.folders.iter().try_for_each(write)
    }

    /// Waits until the viewer has pressed a machine's button on any node.
    pub async fn pressed(&self) -> Switch {
        loop {
            if let Some(switch) = self.folders.iter().find_map(|data| take_switch(data)) {
                return switch;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn take_switch(data: &Path) -> Option<Switch> {
    let path = data.join(SWITCH_FILE);
    let bytes = fs::read(&path).ok()?;
    fs::remove_file(&path).ok()?;
    serde_json::from_slice(&bytes).ok()
}

/// Returns what a node shows; `None` unless it belongs to a demo.
pub(crate) fn shown(data: &Path) -> Option<Shown> {
    serde_json::from_slice(&fs::read(data.join(SHOWN_FILE)).ok()?).ok()
}

/// Leaves the press of a button for the demo's process.
pub(super) fn press(data: &Path, switch: &Switch) -> io::Result<()> {
    nexus_rt::write_atomic(&data.join(SWITCH_FILE), &serde_json::to_vec(switch)?, 0o600)
}
