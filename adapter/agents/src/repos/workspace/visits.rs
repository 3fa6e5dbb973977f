//! Records that someone other than the worker has used a task's workspace or worktree.
//!
//! The records are files beside that folder, so they survive a restart of the node.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The prompts and the shells in one workspace.
#[derive(Debug)]
pub struct Visits {
    /// The latest prompt whose result is not submitted.
    prompt: PathBuf,
    /// The file on which each open shell has a shared lock. It names the latest shell's person.
    shell: PathBuf,
    /// The name of that file once its shells have ended.
    closed: PathBuf,
    /// The file that makes every run in the workspace read-only.
    read_only: PathBuf,
}

impl Visits {
    /// Returns the records of the workspace in a folder.
    pub fn of(folder: &Path) -> Self {
        let state = super::state_folder(folder);
        Self {
            prompt: state.join("follow-up"),
            shell: state.join("shell.lock"),
            closed: state.join("opened"),
            read_only: state.join("read-only"),
        }
    }

    /// Makes all later runs in the workspace read-only, for every caller.
    ///
    /// # Errors
    /// If the folder is no workspace.
    pub fn make_read_only(&self) -> io::Result<()> {
        fs::write(&self.read_only, "")
    }

    /// Returns whether runs in the workspace are read-only.
    pub fn is_read_only(&self) -> bool {
        self.read_only.exists()
    }

    /// Records a prompt. Does nothing if the folder is no workspace.
    pub fn record_prompt(&self, text: &str) {
        match fs::write(&self.prompt, text) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot write {}", self.prompt.display());
            }
            Ok(()) | Err(_) => {}
        }
    }

    /// Returns the recorded prompt.
    pub fn prompt(&self) -> Option<String> {
        fs::read_to_string(&self.prompt).ok()
    }

    /// Records a person's shell, which counts as open until the file is dropped.
    ///
    /// # Errors
    /// If the folder is no workspace.
    pub fn open_shell(&self, person: &str) -> io::Result<File> {
        let mut file = File::create(&self.shell)?;
        file.write_all(person.as_bytes())?;
        file.lock_shared().map(|()| file)
    }

    /// Returns the name of the person who opened the workspace last. Older versions recorded none.
    pub fn person(&self) -> Option<String> {
        let name = fs::read_to_string(&self.shell).or_else(|_| fs::read_to_string(&self.closed));
        name.ok().filter(|name| !name.is_empty())
    }

    /// Returns whether a shell is open, or was since the last [`Self::forget_shell`].
    pub fn had_shell(&self) -> bool {
        self.shell.exists()
    }

    /// Returns whether a shell is open.
    pub fn has_shell(&self) -> bool {
        File::open(&self.shell).is_ok_and(|file| file.try_lock().is_err())
    }

    /// Returns whether a person has opened the workspace before. Their editor may still have it.
    pub fn was_opened(&self) -> bool {
        self.closed.exists()
    }

    /// Turns the record of a shell that has ended into that of [`Self::was_opened`].
    pub fn forget_shell(&self) {
        if !self.has_shell() {
            // There may be none.
            fs::rename(&self.shell, &self.closed).ok();
        }
    }

    /// Returns the time at which the latest shell was opened.
    pub fn shell_opened_at(&self) -> Option<SystemTime> {
        self.shell.metadata().and_then(|it| it.modified()).ok()
    }

    /// Deletes the record of the prompt, and returns whether there was one.
    pub fn forget_prompt(&self) -> bool {
        fs::remove_file(&self.prompt).is_ok()
    }
}
