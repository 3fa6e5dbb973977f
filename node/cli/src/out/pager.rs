//! Shows long text in the pager that the user has chosen for git.

use std::io::Write as _;
use std::process::{Command, Stdio};

/// The options that git gives to `less`: quit if all fits, keep colours, and keep the screen.
const LESS_DEFAULT: &str = "FRX";

/// Returns whether text has more lines than the terminal.
pub(super) fn is_needed(text: &str) -> bool {
    let size = rustix::termios::tcgetwinsize(std::io::stdout());
    size.is_ok_and(|size| size.ws_row > 0 && text.lines().count() >= usize::from(size.ws_row))
}

/// Shows text until the user leaves the pager. Returns `false` if there is none that works.
pub(super) fn show(text: &str) -> bool {
    let Some(pager) = nexus_agents::user_pager() else { return false };
    let script = format!("export LESS=\"${{LESS-{LESS_DEFAULT}}}\"; {pager}");
    let started = Command::new("/bin/sh").args(["-c", &script]).stdin(Stdio::piped()).spawn();
    let Ok(mut child) = started else { return false };

    if let Some(mut input) = child.stdin.take() {
        // The user may quit before the end.
        input.write_all(text.as_bytes()).ok();
    }
    child.wait().is_ok_and(|status| status.success())
}
