//! Runs a program in a terminal, reads its screen and sends it keys.
//!
//! The terminal is tmux, with a separate server for each program.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::{command, wait};

/// The timeout for a text to appear on the screen.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A terminal with a program in it. Both end with this value.
#[derive(Debug)]
pub struct Terminal {
    socket: PathBuf,
    folder: tempfile::TempDir,
}

impl Terminal {
    /// Returns the reason why terminals are unavailable, if they are.
    pub fn missing() -> Option<String> {
        let version = Command::new("tmux").arg("-V").stdout(Stdio::null()).status();
        version.is_err().then(|| "tmux is not installed".to_owned())
    }

    /// Starts a program with its environment and working directory.
    ///
    /// # Panics
    /// When tmux does not start.
    pub fn start(program: &Command) -> Self {
        let folder = tempfile::tempdir_in(command::scratch()).expect("a folder can be made");
        let terminal = Self { socket: folder.path().join("tmux"), folder };
        let mut tmux = terminal.tmux(&["new-session", "-d", "-x", "160", "-y", "50"]);
        if let Some(folder) = program.get_current_dir() {
            tmux.arg("-c").arg(folder);
        }
        tmux.args(["env", "-i", "TERM=xterm-256color"]);
        for (name, value) in program.get_envs() {
            if let Some(value) = value {
                let mut variable = name.to_owned();
                variable.push("=");
                variable.push(value);
                tmux.arg(variable);
            }
        }
        tmux.arg(program.get_program()).args(program.get_args());
        let started = tmux.output().expect("tmux can be started");
        assert!(started.status.success(), "{started:?}");
        terminal
    }

    /// Like [`Self::start`], but the screen stays, and ends with `exit code N`.
    pub fn start_and_stay(program: &Command) -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", "trap : INT; \"$@\"; echo \"exit code $?\"; read -r line", "sh"]);
        shell.arg(program.get_program()).args(program.get_args());
        shell.envs(program.get_envs().filter_map(|(name, value)| Some((name, value?))));
        if let Some(folder) = program.get_current_dir() {
            shell.current_dir(folder);
        }
        Self::start(&shell)
    }

    /// Waits for a question, and answers it.
    pub async fn answer(&self, question: &str, line: &str) {
        wait::until(&format!("the question {question:?}"), TIMEOUT, async || {
            let screen = self.screen();
            let last = screen.trim_end().lines().last().unwrap_or_default();
            if last.contains(question) { Ok(()) } else { Err(screen) }
        })
        .await;
        self.press(&["-l", line]);
        self.press(&["Enter"]);
    }

    fn tmux(&self, arguments: &[&str]) -> Command {
        let mut tmux = Command::new("tmux");
        tmux.env_remove("TMUX").arg("-f").arg("/dev/null").arg("-S").arg(&self.socket);
        tmux.args(arguments);
        tmux
    }

    /// Returns the text on the screen.
    pub fn screen(&self) -> String {
        let shown = self.tmux(&["capture-pane", "-p"]).output();
        shown.map_or_else(
            |error| error.to_string(),
            |shown| String::from_utf8_lossy(&shown.stdout).into_owned(),
        )
    }

    /// Returns whether the program has ended by itself.
    pub fn has_ended(&self) -> bool {
        let looked = self.tmux(&["has-session"]).output();
        looked.is_ok_and(|looked| !looked.status.success())
    }

    /// Returns a folder that is deleted with the terminal.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Waits until the screen shows a text.
    ///
    /// # Panics
    /// On timeout, with the text on the screen.
    pub async fn shows(&self, text: &str) {
        wait::until(&format!("a screen with {text:?}"), TIMEOUT, async || {
            let screen = self.screen();
            if screen.contains(text) { Ok(()) } else { Err(screen) }
        })
        .await;
    }

    /// Types a line and sends it off, once the screen shows it.
    ///
    /// # Panics
    /// When the program does not take it.
    pub async fn enter(&self, line: &str) {
        self.press(&["-l", line]);
        self.shows(line).await;
        self.press(&["Enter"]);
    }

    /// Presses keys, by tmux's names for them.
    ///
    /// # Panics
    /// When the terminal has gone.
    pub fn press(&self, keys: &[&str]) {
        let pressed = self.tmux(&["send-keys"]).args(keys).output().expect("tmux can be started");
        assert!(pressed.status.success(), "{pressed:?}\n{}", self.screen());
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The program may have ended, and tmux with it.
        self.tmux(&["kill-server"]).output().ok();
    }
}
