//! The private home folder of the self-test and of the demo, and the commands that run in it.
//!
//! All commands share a process group, whose leader kills the group when its standard input closes.
//! A second shell then removes the folder. Neither depends on how this process ends.

use std::ffi::OsString;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use serde_json::Value;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use crate::harness::full_node::Program;

/// The timeout for one command or wait. It allows for an emulated processor.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a command is repeated.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// The longest temporary folder in which a node's socket stays within the 103 bytes of macOS.
const PARENT_BYTES_MAX: usize = 58;
/// The number of log lines in an error. More would bury the error itself.
const LOG_LINES_MAX: usize = 5;
/// The variables without which a binary may not start.
const LOADER_VARIABLES: [&str; 2] = ["LD_LIBRARY_PATH", "QEMU_LD_PREFIX"];

/// A temporary folder, and the environment that hides the user's own.
#[derive(Debug)]
pub struct Home {
    root: PathBuf,
    environment: Vec<(&'static str, OsString)>,
    group: i32,
    watchdog: Child,
    remover: Child,
}

impl Home {
    /// Creates the folder and the process group.
    ///
    /// # Errors
    /// If there is no shell, or no temporary folder.
    pub fn create(user: &str, agent_binaries: &[&str]) -> anyhow::Result<Self> {
        let (reader, writer) = std::io::pipe()?;
        let watchdog = shell("read -r _; kill -s KILL 0")
            .stdin(Stdio::piped())
            .stdout(writer)
            .spawn()
            .context("cannot start /bin/sh")?;
        let group = i32::try_from(watchdog.id().context("/bin/sh has ended")?)?;
        let root = create_root()
            .context("cannot create a temporary folder (set TMPDIR to a writable folder)")?;
        let remover = shell(include_str!("remove.sh")).arg(&root).stdin(reader).spawn()?;
        fs::create_dir(root.join("tmp"))?;
        let mut environment = vec![
            ("PATH", path_without(agent_binaries, &root)?),
            ("TMPDIR", root.join("tmp").into()),
            ("USER", user.into()),
            ("GIT_CONFIG_NOSYSTEM", "1".into()),
            // The temporary nodes must not register with logind.
            ("DBUS_SYSTEM_BUS_ADDRESS", "unix:path=/dev/null".into()),
        ];
        for name in LOADER_VARIABLES {
            environment.extend(std::env::var_os(name).map(|value| (name, value)));
        }
        Ok(Self { root, environment, group, watchdog, remover })
    }

    /// Returns the path of a file or folder in the home.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Returns a program with the private environment and process group.
    pub(crate) fn program(&self, path: &Path, arguments: Vec<String>) -> Program {
        let environment = self.environment.clone();
        let group = Some(self.group);
        Program { path: path.to_owned(), arguments, group, environment, timing: None }
    }

    /// Returns a command that runs in the home.
    pub(crate) fn command(&self, path: &Path) -> Command {
        let mut command = self.program(path, Vec::new()).isolated(&self.root);
        command.current_dir(&self.root);
        command
    }

    /// Appends the nodes' last warnings and errors, because their log is about to be removed.
    pub fn with_log(&self, error: &anyhow::Error) -> anyhow::Error {
        let log = fs::read_to_string(self.path("log")).unwrap_or_default();
        let problems = log.lines().rev().filter(|line| !line.contains(" INFO "));
        let mut lines: Vec<_> =
            problems.take(LOG_LINES_MAX).map(|line| format!("log: {line}")).collect();
        lines.push(format!("{error:#}"));
        lines.reverse();
        anyhow!(lines.join("\n"))
    }

    /// Kills the remaining processes, and waits until the folder is gone.
    ///
    /// # Errors
    /// If the folder remains.
    pub async fn remove(mut self) -> anyhow::Result<()> {
        // `wait` closes the shell's standard input first.
        self.watchdog.wait().await?;
        let status = self.remover.wait().await?;
        ensure!(status.success(), "cannot remove {}", self.root.display());
        Ok(())
    }
}

/// Returns a shell in a new process group, which Ctrl-C does not reach.
fn shell(script: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script, "sh"]).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
    shell
}

fn create_root() -> std::io::Result<PathBuf> {
    let mut parent = std::env::temp_dir().canonicalize()?;
    if parent.as_os_str().len() > PARENT_BYTES_MAX {
        parent = fs::canonicalize("/tmp")?;
    }
    let id = u32::from_le_bytes(nexus_rt::unique_bytes());
    let root = parent.join(format!("nexus-test-{id:08x}"));
    DirBuilder::new().mode(0o700).create(&root)?;
    Ok(root)
}

/// Returns a `PATH` without the hidden programs. A folder that has one may also have git, so it is
/// replaced by a folder of links to its other programs.
fn path_without(hidden: &[&str], root: &Path) -> anyhow::Result<OsString> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    let mut folders: Vec<_> = std::env::split_paths(&path).filter(|it| it.is_absolute()).collect();
    for (number, folder) in folders.iter_mut().enumerate() {
        if !hidden.iter().any(|name| folder.join(name).is_file()) {
            continue;
        }
        let links = root.join(format!("bin-{number}"));
        fs::create_dir(&links)?;
        for entry in folder.read_dir().into_iter().flatten().flatten() {
            if hidden.iter().all(|name| entry.file_name() != *name) {
                symlink(entry.path(), links.join(entry.file_name()))?;
            }
        }
        *folder = links;
    }
    Ok(std::env::join_paths(folders)?)
}

/// Runs a command that must succeed, and returns its standard output.
pub(crate) async fn output(command: &mut Command) -> anyhow::Result<String> {
    let name = describe(command);
    let ended = Box::pin(tokio::time::timeout(TIMEOUT, command.output())).await;
    let ended = ended.with_context(|| format!("{name} timed out"))?;
    let ended = ended.with_context(|| format!("cannot start {name}"))?;
    // With `--json`, errors go to standard output.
    let error = if ended.stderr.is_empty() { &ended.stdout } else { &ended.stderr };
    let error = String::from_utf8_lossy(error);
    ensure!(ended.status.success(), "{name} failed ({}): {}", ended.status, error.trim());
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}

/// Repeats a command until it succeeds and prints the expected text.
pub(crate) async fn wait_for(command: &mut Command, expected: &str) -> anyhow::Result<()> {
    poll(command, |text| text.contains(expected).then_some(())).await
}

/// Repeats a command until it succeeds and `find` returns a value for its output.
pub(crate) async fn poll<T>(
    command: &mut Command,
    find: impl Fn(&str) -> Option<T>,
) -> anyhow::Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let error = match output(command).await {
            Ok(text) => match find(&text) {
                Some(found) => return Ok(found),
                None => anyhow!("{} last printed: {}", describe(command), text.trim()),
            },
            Err(error) => error,
        };
        if Instant::now() >= deadline {
            return Err(error.context(format!("timed out after {} s", TIMEOUT.as_secs())));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the string at a JSON pointer in a command's output.
pub(crate) fn text_at(json: &str, pointer: &str) -> anyhow::Result<String> {
    let value: Value = serde_json::from_str(json).context("the output is not JSON")?;
    let text = value.pointer(pointer).and_then(Value::as_str);
    text.map(str::to_owned).with_context(|| format!("the output has no {pointer}"))
}

/// Returns the command line, without the program's folder and the environment.
fn describe(command: &Command) -> String {
    let command = command.as_std();
    let words = Path::new(command.get_program()).file_name().into_iter().chain(command.get_args());
    format!("`{}`", words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" "))
}
