//! Waking Codex, whose hooks cannot open a turn.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nexus_contract::hook::{HookInput, Process};

use super::{Outcome, Surroundings};

/// The command that runs Codex, if nothing tells a better one.
const COMMAND: &str = "codex";

/// Starts a process that waits for news in place of this one: Codex waits for its hooks, and must
/// not wait for news.
pub(super) fn start_waiting(event: &HookInput) -> Outcome {
    let start = || -> std::io::Result<()> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(std::env::args_os().skip(1)).arg("--wait");
        // Ctrl-C in Codex's terminal is not meant for it.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut waiting = command.spawn()?;
        if let Some(input) = &mut waiting.stdin {
            input.write_all(&serde_json::to_vec(event)?)?;
        }
        Ok(())
    };
    // Without it, the conversation sees its news at the next prompt.
    start().ok();
    Outcome::Done
}

/// Returns whether a turn can be opened in a conversation of Codex whose user has interrupted the
/// last one. Codex then keeps its queue until the user's next prompt; its server does not.
pub(super) fn can_wake_interrupted(surroundings: &Surroundings, session: &str) -> bool {
    #[cfg(unix)]
    let runs =
        surroundings.codex_folder().is_some_and(|codex| super::codex_server::runs(&codex, session));
    #[cfg(not(unix))]
    let runs = false;
    runs
}

/// Opens a turn in a conversation of Codex. Returns whether Codex took the text.
pub(super) fn codex(
    surroundings: &Surroundings,
    client: Option<&Process>,
    session: &str,
    text: &str,
) -> bool {
    #[cfg(unix)]
    if let Some(codex) = surroundings.codex_folder()
        && super::codex_server::start_turn(&codex, session, text)
    {
        return true;
    }
    let mut queue = command(surroundings.codex_command.as_deref(), client);
    queue.args(["queue", "--thread", session, "--message", text]);
    queue.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    queue.status().is_ok_and(|status| status.success())
}

/// Returns the command that runs Codex: what the user says, else the very program that runs the
/// conversation, which need not be on the search path.
fn command(given: Option<&str>, client: Option<&Process>) -> Command {
    if let Some(given) = given {
        let mut words = given.split_whitespace();
        return match words.next() {
            Some(program) if !Path::new(given).is_file() => {
                let mut command = Command::new(program);
                command.args(words);
                command
            }
            _ => Command::new(given),
        };
    }
    let program = client.and_then(|client| nexus_rt::platform::process_executable(client.id));
    Command::new(program.filter(|path| path.is_file()).unwrap_or_else(|| PathBuf::from(COMMAND)))
}
