//! A shell that enforces a run's deadline if the node hangs or dies while its agent keeps running.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

/// Counts down the number of ticks that it read last, and then suspends the process group `$1`.
/// The end of its input means that the node has died: the agent has then been sent `SIGTERM`, and
/// gets two seconds to end its commands. POSIX has no `read` with a timeout, hence the ticks.
const SCRIPT: &str = r#"
{ while sleep 1; do echo tick || exit; done & cat; echo end; } | {
    left=0
    while read -r word; do
        case $word in
            tick) left=$((left - 1)); [ "$left" -ne 0 ] || kill -s STOP -- "-$1" ;;
            end) sleep 2; kill -s KILL -- "-$1"; kill -s KILL 0 ;;
            *) left=$word ;;
        esac
    done
}"#;

/// The shell, which is killed when this is dropped.
#[derive(Debug)]
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// Starts a watchdog for an agent's process group; `None` if there is no shell.
    pub(super) fn start(group: Pid) -> Option<Self> {
        let mut shell = Command::new("/bin/sh");
        // Without `cat`, the script would take the node for dead.
        let script = format!("command -v cat && command -v sleep || exit{SCRIPT}");
        shell.args(["-c", script.as_str(), "sh"]).arg(group.as_raw_nonzero().to_string());
        shell.env_clear().env("PATH", "/usr/bin:/bin");
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        shell.process_group(0).spawn().ok().map(Self)
    }

    /// Sets the time until the suspension, which happens up to two seconds late but never early.
    pub(super) async fn set(&mut self, left: Option<Duration>) {
        let ticks = left.map_or(0, |left| left.as_secs() + 2);
        if let Some(input) = &mut self.0.stdin {
            // If the shell is gone, the node still enforces the deadline.
            input.write_all(format!("{ticks}\n").as_bytes()).await.ok();
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // The shell has not been reaped, so its group id cannot have been reused.
        if let Some(group) = self.0.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
            kill_process_group(group, Signal::KILL).ok();
        }
    }
}
