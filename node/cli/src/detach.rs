//! `nexus up --detach`: starts the node in the background, and returns once it is ready.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nexus_node_config::Folder;
use nexus_node_format::to_u64;
use nexus_rt::{Jobs, boxed};

use crate::out::Out;
use crate::{Exit, Failure, log_file};

/// The interval at which the starting node's warnings are shown.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The flag to omit when starting the background process.
const FLAG: &str = "--detach";

/// Starts the node.
///
/// # Errors
/// If the node cannot be started.
#[boxed]
pub async fn run(folder: &Folder, out: &mut Out) -> Result<Exit, Failure> {
    run_with(folder, std::env::args_os().skip(1).filter(|it| it != FLAG).collect(), out).await
}

/// Starts the node with other arguments than those of this process.
///
/// # Errors
/// If the node cannot be started.
#[boxed]
pub async fn run_with(
    folder: &Folder,
    arguments: Vec<OsString>,
    out: &mut Out,
) -> Result<Exit, Failure> {
    let path = log_file::path(folder);
    let (mut child, mut log) = start(&path, arguments)?;
    let mut stdout = BufReader::new(child.stdout.take().ok_or_else(|| anyhow::anyhow!("no pipe"))?);
    let jobs = Jobs::new();
    let reading = jobs.blocking("first line", move || {
        let mut line = String::new();
        stdout.read_line(&mut line).map(|_length| line)
    });
    tokio::pin!(reading);
    let line = loop {
        match tokio::time::timeout(POLL_INTERVAL, &mut reading).await {
            Ok(line) => break line.map_err(anyhow::Error::new)?.map_err(anyhow::Error::new)?,
            Err(_elapsed) => show(&mut log, out),
        }
    };
    if !line.is_empty() {
        show(&mut log, out);
        out.line(line.trim_end());
        out.note(&format!("The node logs to {}.", path.display()));
        let is_default = Folder::find(None).is_ok_and(|usual| usual == *folder);
        let data = folder.path().display();
        let data = if is_default { String::new() } else { format!(" --data '{data}'") };
        out.hint(&format!(
            "`nexus logs{data}` shows the log, and `nexus down{data}` stops the node"
        ));
        return Ok(Exit::Done);
    }
    // The node has exited, and its log says why.
    let status = child.wait().map_err(anyhow::Error::new)?;
    show(&mut log, out);
    Ok(if status.code() == Some(2) { Exit::Usage } else { Exit::Failed })
}

/// Starts this binary. Returns the child and its log file, opened for reading.
fn start(path: &Path, arguments: Vec<OsString>) -> Result<(Child, File), Failure> {
    let cannot = |what: &'static str| move |error| anyhow::Error::new(error).context(what);
    let log = log_file::open(path).map_err(cannot("cannot write the log"))?;
    let reader = File::open(path).and_then(|mut file| file.seek(SeekFrom::End(0)).map(|_| file));
    let reader = reader.map_err(cannot("cannot read the log"))?;
    let program = std::env::current_exe().map_err(cannot("cannot find the nexus binary"))?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log);
    // Ctrl-C and closing the terminal must not reach the node.
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let child = command.spawn().map_err(cannot("cannot start the node"))?;
    Ok((child, reader))
}

/// Shows the problems that were logged since the last call.
fn show(log: &mut File, out: &mut Out) {
    let mut text = Vec::new();
    let from = log.stream_position().unwrap_or_default();
    log.read_to_end(&mut text).ok();
    // The last line may be incomplete.
    let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    log.seek(SeekFrom::Start(from.saturating_add(to_u64(whole)))).ok();
    let text = String::from_utf8_lossy(text.get(..whole).unwrap_or_default()).into_owned();
    let is_problem = |line: &&str| !line.contains(" INFO ");
    text.lines().filter(is_problem).for_each(|line| out.note(line));
}
