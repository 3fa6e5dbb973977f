//! A shell that enforces a run's deadline if the node hangs or dies while its agent keeps running.

use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};

use super::process_tree::ProcessTree;

/// Counts down the number of ticks that it read last, and then suspends the process group `$1`,
/// its descendants, and on Linux the processes with the mark `$2`. A second scan finds those that
/// were forked during the first.
///
/// The end of its input means that the node has died: the agent has then been sent `SIGTERM`, and
/// gets two seconds to end its commands. POSIX has no `read` with a timeout, hence the ticks.
const SCRIPT: &str = r#"
group=$1 mark=$2
members() {
    ps -A -o pid= -o ppid= -o pgid= | awk -v group="$group" '
        { parent[$1] = $2; if ($3 == group) found[$1] = 1 }
        END {
            do {
                grown = 0
                for (id in parent)
                    if (!(id in found) && (parent[id] in found)) { found[id] = 1; grown = 1 }
            } while (grown)
            for (id in found) print id
        }'
    grep -lzxF -e "$mark" /proc/[0-9]*/environ | cut -d / -f 3
}
signal() {
    kill -s "$1" -- "-$group"
    for id in $2 $(members); do kill -s "$1" "$id"; done
}
{ while sleep 1; do echo tick || exit; done & cat; echo end; } | {
    left=0
    while read -r word; do
        case $word in
            tick) left=$((left - 1)); [ "$left" -ne 0 ] || { signal STOP; signal STOP; } ;;
            end) known=$(members); sleep 2; signal KILL "$known"; kill -s KILL 0 ;;
            *) left=$word ;;
        esac
    done
}"#;

/// The shell, which is killed when this is dropped.
#[derive(Debug)]
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// Starts a watchdog for the processes of a run; `None` if there is no shell.
    pub(super) fn start(tree: &ProcessTree<'_>) -> Option<Self> {
        let group = tree.group?.as_raw_nonzero().to_string();
        let mut shell = Command::new("/bin/sh");
        // Without `cat`, the script would take the node for dead.
        let script = format!("command -v cat && command -v sleep || exit{SCRIPT}");
        shell.args(["-c", script.as_str(), "sh"]).args([group, tree.mark()]);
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
