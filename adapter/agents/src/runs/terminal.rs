//! A pseudo-terminal attached to an agent's background session.
//!
//! Input from any attached terminal counts as the user's, so nexus types like one.

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use nexus_vendors::driver::BackgroundUi;
use pty_process::{Command, Pty, Size};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Child;
use tokio::time::timeout;

const ENTER: &str = "\r";
/// Timeout for showing the session, and for accepting keys.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Delay after keys. Some keys change their meaning if another one follows at once.
const KEY_DELAY: Duration = Duration::from_millis(300);

/// The command that attaches to a background session.
#[derive(Debug)]
pub(super) struct Background {
    pub(super) ui: &'static BackgroundUi,
    pub(super) program: PathBuf,
    pub(super) environment: Vec<(OsString, OsString)>,
    /// The agent's name for the background job.
    pub(super) job: String,
}

/// An attached terminal. Dropping it leaves the session running.
pub(super) struct Attached {
    ui: &'static BackgroundUi,
    terminal: Pty,
    program: Child,
}

impl Background {
    /// Opens a terminal, and waits until it shows the session.
    pub(super) async fn attach(&self) -> io::Result<Attached> {
        let mut attached = self.start(self.ui.attach)?;
        timeout(TIMEOUT, attached.prompt()).await??;
        attached.pause().await;
        Ok(attached)
    }

    /// Stops the job, so that the agent's daemon does not restart it.
    pub(super) async fn close(&self) -> io::Result<()> {
        let mut stopping = self.start(self.ui.stop)?;
        timeout(TIMEOUT, stopping.program.wait()).await?.map(drop)
    }

    fn start(&self, verb: &str) -> io::Result<Attached> {
        let (terminal, other_end) = pty_process::open().map_err(io::Error::other)?;
        terminal.resize(Size::new(50, 160)).map_err(io::Error::other)?;
        let program = Command::new(&self.program)
            .args([verb, &self.job])
            .env_clear()
            .envs(self.environment.clone())
            .env_remove("CI")
            .env("TERM", "xterm-256color")
            .kill_on_drop(true)
            .spawn(other_end)
            .map_err(io::Error::other)?;
        Ok(Attached { ui: self.ui, terminal, program })
    }
}

impl Attached {
    /// Types a message without sending it.
    pub(super) async fn write(&mut self, text: &str) -> io::Result<()> {
        self.press(self.ui.stash_key).await?;
        self.press(&pasted(text, self.ui.paste_characters_max)).await
    }

    /// Sends the typed message. In a dialog, the same key would approve.
    pub(super) async fn send(&mut self) -> io::Result<()> {
        self.press(ENTER).await
    }

    /// Interrupts the current turn.
    pub(super) async fn interrupt(&mut self) -> io::Result<()> {
        self.press(self.ui.interrupt_key).await
    }

    /// Waits briefly. Drains the screen meanwhile, or the agent would block on its output.
    pub(super) async fn pause(&mut self) {
        timeout(KEY_DELAY, discard(&mut self.terminal)).await.ok();
    }

    async fn press(&mut self, keys: &str) -> io::Result<()> {
        let (screen, mut keyboard) = self.terminal.split();
        tokio::select! {
            written = timeout(TIMEOUT, keyboard.write_all(keys.as_bytes())) => written??,
            () = discard(screen) => {}
        }
        self.pause().await;
        Ok(())
    }

    async fn prompt(&mut self) -> io::Result<()> {
        let prompt = self.ui.prompt.as_bytes();
        let mut shown = Vec::with_capacity(4_096);
        while !shown.windows(prompt.len()).any(|bytes| bytes == prompt) {
            shown.drain(..shown.len().saturating_sub(prompt.len()));
            if self.terminal.read_buf(&mut shown).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

/// Drains a screen for as long as it is polled. The writer notices when the terminal closes.
async fn discard(mut screen: impl tokio::io::AsyncRead + Unpin) {
    tokio::io::copy(&mut screen, &mut tokio::io::sink()).await.ok();
    std::future::pending::<()>().await;
}

/// Returns true if the agent would treat a message as a command, such as `/clear`.
pub(super) fn is_command(ui: &BackgroundUi, text: &str) -> bool {
    printable(text).trim_start().starts_with(ui.command_prefixes)
}

/// Removes control characters, which a terminal would treat as keys.
fn printable(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control() || "\n\t".contains(*letter)).collect()
}

/// Encodes a text as bracketed pastes. The trailing space keeps Enter from completing a file name,
/// or from continuing the line after a backslash.
fn pasted(text: &str, characters_max: usize) -> String {
    let mut keys = String::new();
    for line in format!("{} ", printable(text).trim()).split_inclusive('\n') {
        for part in line.chars().collect::<Vec<_>>().chunks(characters_max) {
            keys.push_str("\x1b[200~");
            keys.extend(part);
            keys.push_str("\x1b[201~");
        }
    }
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn a_paste_has_no_keys(text in "(a|ü{390}|\r|\n|\x03|\u{9b}|\x1b\\[201~){0,20}") {
            let keys = pasted(&text, 400);
            let mut whole = String::new();
            for paste in keys.split_terminator("\x1b[201~") {
                let part = paste.strip_prefix("\x1b[200~").unwrap();
                assert!(!part.trim_end_matches('\n').contains(char::is_control), "{part:?}");
                assert!(part.chars().count() <= 400);
                whole.push_str(part);
            }
            assert_eq!(whole.trim(), text.replace(['\r', '\x03', '\u{9b}', '\x1b'], "").trim());
        }
    }

    #[test]
    fn a_command_is_detected_after_control_characters() {
        let ui = nexus_vendors::all().find_map(|vendor| vendor.driver()?.background()).unwrap();
        assert!(["/clear", " !ls", "\x03\n/exit"].into_iter().all(|text| is_command(ui, text)));
        assert!(!is_command(ui, "look at /srv!"));
    }
}
