//! Runs a person's shell command for a notification.
//!
//! The values are in environment variables, and as JSON on standard input. They never become part
//! of the text that the shell parses.

use std::pin::pin;
use std::process::Stdio;
use std::time::Duration;

use futures::future::{Either, select};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStderr, ChildStdin, Command};
use tokio::time::timeout;

use crate::attempt::{Failure, TIMEOUT};
use crate::notice::{Notice, one_line};

/// The part of standard error that is kept for the reason of a failure.
const STDERR_BYTES_MAX: u64 = 1_024;
/// The wait for the end of standard error after the exit. A background process may keep it open.
const STDERR_TIMEOUT: Duration = Duration::from_millis(100);
/// The maximum length of a program's name in a list.
const PROGRAM_CHARS_MAX: usize = 60;

/// Runs a command. If it does not end in time, it is killed together with its children.
pub(crate) async fn send(command: &str, notice: &Notice) -> Result<(), Failure> {
    let mut shell = Command::new("/bin/sh");
    shell.arg("-c").arg(command).current_dir("/").process_group(0).kill_on_drop(true);
    shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    shell.envs([
        ("NEXUS_NOTIFY_KIND", notice.kind),
        ("NEXUS_NOTIFY_TITLE", notice.title.as_str()),
        ("NEXUS_NOTIFY_TEXT", notice.text.as_str()),
        ("NEXUS_NOTIFY_FROM", notice.from.as_str()),
        ("NEXUS_NOTIFY_LINK", notice.link.as_str()),
    ]);
    let failed = |error: std::io::Error| Failure::transient(&format!("cannot run sh: {error}"));
    let mut child = shell.spawn().map_err(failed)?;
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    let mut stderr = Vec::new();
    let exit = {
        let pipes =
            Box::pin(exchange(child.stdin.take(), child.stderr.take(), notice, &mut stderr));
        match select(pin!(timeout(TIMEOUT, child.wait())), pipes).await {
            Either::Left((exit, pipes)) => {
                timeout(STDERR_TIMEOUT, pipes).await.ok();
                exit
            }
            Either::Right(((), exit)) => exit.await,
        }
    };
    let Ok(status) = exit else {
        if let Some(group) = group {
            kill_process_group(group, Signal::KILL).ok();
        }
        return Err(Failure::timed_out());
    };
    let status = status.map_err(failed)?;
    if status.success() {
        return Ok(());
    }
    let reason = format!("{status}: {}", String::from_utf8_lossy(&stderr));
    Err(Failure::transient(reason.trim_end().trim_end_matches(':')))
}

/// Writes the notification, and reads standard error to its end. A command may ignore both.
async fn exchange(
    stdin: Option<ChildStdin>,
    stderr: Option<ChildStderr>,
    notice: &Notice,
    kept: &mut Vec<u8>,
) {
    if let (Some(mut stdin), Ok(json)) = (stdin, serde_json::to_string(notice)) {
        stdin.write_all(format!("{json}\n").as_bytes()).await.ok();
    }
    if let Some(mut stderr) = stderr {
        (&mut stderr).take(STDERR_BYTES_MAX).read_to_end(kept).await.ok();
        tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await.ok();
    }
}

/// Returns a command without its variables and arguments, which may be secrets.
pub(crate) fn mask(command: &str) -> String {
    let mut words = command.split_whitespace();
    let Some(program) = words.next().filter(|word| !word.contains('=')) else {
        return "…".to_owned();
    };
    let rest = if words.next().is_some() { " …" } else { "" };
    format!("{}{rest}", one_line(program, PROGRAM_CHARS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notice::tests::{STYLE, item};

    #[tokio::test]
    async fn values_arrive_as_text_in_variables_and_as_json() {
        let folder = tempfile::tempdir().unwrap();
        let text = "$(echo run) `echo run` '; \"";
        let command = format!(
            "cd '{}' && cat > json && printf %s \"$NEXUS_NOTIFY_TEXT\" > text",
            folder.path().display()
        );
        send(&command, &Notice::of(&[item("a", text)], STYLE)).await.unwrap();
        let read = |name| std::fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!(read("text"), text);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&read("json")).unwrap()["text"], text);
    }

    #[tokio::test]
    async fn failure_has_the_status_and_the_start_of_the_errors() {
        let command = "echo broken >&2; head -c 1000000 /dev/zero >&2; exit 3";
        let failure = send(command, &Notice::test(STYLE)).await.unwrap_err();
        assert!(failure.reason.starts_with("exit status: 3: broke"), "{failure:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn command_that_hangs_times_out() {
        assert_eq!(send("sleep 600", &Notice::test(STYLE)).await, Err(Failure::timed_out()));
    }

    #[test]
    fn masked_command_has_only_its_program() {
        let masked = ["/bin/notify", "curl -H secret", "TOKEN=secret curl"].map(mask);
        assert_eq!(masked, ["/bin/notify", "curl …", "…"]);
    }
}
