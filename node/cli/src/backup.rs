//! `nexus backup`: writes all user data to one file.

use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use bytesize::ByteSize;
use data_encoding::BASE64;
use nexus_adapter::client::Download;
use nexus_contract::http::{HEADER_AS_OF, HEADER_STALE, HEADER_WARNINGS, PATH_BACKUP};
use nexus_node_config::folder::{BACKUPS, backup_name};
use nexus_node_format::time::local_times;
use nexus_node_format::to_u64;
use nexus_rt::disk::CheckedWriter;
use nexus_rt::{Clock as _, SystemClock, boxed};
use serde::Serialize;
use tokio::sync::watch;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, progress};

const AFTER_HELP: &str = "\
The node keeps running during the backup. The file contains all messages, meetings, projects,
documents and tasks, and the repositories that were added on this machine. It has the keys to your
direct messages and webhooks, so keep it private. `nexus restore FILE` creates a new cluster
from it.

Each machine also keeps daily backups in backups/ in its data folder (setting \"backups\").";

/// The file name that means standard output.
const STDOUT: &str = "-";

/// Arguments of `nexus backup`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct BackupArgs {
    /// File to write, a folder for a file named after the date, or - for standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// The result of a backup.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupResult {
    file: PathBuf,
    bytes: u64,
    /// Set if no quorum confirmed that the data is current.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stale: Option<bool>,
    /// The time up to which stale data is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub as_of: Option<String>,
    /// A warning for each repository whose commits the backup lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

/// The contents of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Contents {
    /// The cluster's state, and the objects of repositories.
    All,
    /// Only the cluster's state.
    State,
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed(?Send)]
pub async fn run(args: BackupArgs, out: &mut Out) -> Result<Exit, Failure> {
    crate::words::check_output_path("backup", &args.file)?;
    let to_stdout = args.file == Path::new(STDOUT);
    if to_stdout && out.is_json() {
        let text = "cannot write both the backup and JSON to standard output: remove --json";
        return Err(Failure::Usage(text.to_owned()));
    }
    let file = if !to_stdout && args.file.is_dir() {
        args.file.join(backup_name(SystemClock.wall_millis(), None))
    } else {
        args.file
    };
    if !to_stdout && let Some(data) = data_folder_of(&file) {
        let text = format!(
            "{} is inside the data folder {}: choose another location",
            file.display(),
            data.display()
        );
        return Err(Failure::Usage(text));
    }
    if !args.force && !to_stdout && file.exists() {
        let text =
            format!("{} already exists: choose another name, or add --force", file.display());
        return Err(Failure::Usage(text));
    }
    let written = fetch(&args.local, &file, Contents::All, out).await?;
    if out.is_json() {
        out.value(&written);
    } else if !to_stdout {
        let size = ByteSize(written.bytes).display().iec();
        out.line(&format!("Saved the backup to {} ({size}).", written.file.display()));
    }
    Ok(Exit::Done)
}

/// Returns the data folder that contains a path, unless the path is in its `backups/`. A backup
/// there could overwrite the node's files.
fn data_folder_of(file: &Path) -> Option<PathBuf> {
    let file = std::path::absolute(file).ok()?;
    let is_data = |folder: &&Path| ["member", "format"].iter().all(|it| folder.join(it).is_file());
    let data = file.ancestors().skip(1).find(is_data)?;
    (!file.starts_with(data.join(BACKUPS))).then(|| data.to_owned())
}

/// Writes a backup to a file, or to standard output if that is `-`.
///
/// # Errors
/// If the node does not answer, or the file cannot be written.
#[boxed(?Send)]
pub async fn fetch(
    local: &LocalArgs,
    file: &Path,
    contents: Contents,
    out: &mut Out,
) -> Result<BackupResult, Failure> {
    let (sender, progress_bytes) = watch::channel((0, 0));
    let node = local.node()?.of_any_version();
    let work = async {
        let query = if contents == Contents::State { "?stateOnly=true" } else { "" };
        let download = node.download(&format!("{PATH_BACKUP}{query}")).await?;
        let warnings = download.header(HEADER_WARNINGS).map(decode_warnings).unwrap_or_default();
        let header = |name| download.header(name).map(str::to_owned);
        let stale = header(HEADER_STALE).map(|_true| true);
        let as_of = header(HEADER_AS_OF);
        let bytes = if file == Path::new(STDOUT) {
            let failed = |error| anyhow::Error::new(error).context("cannot write the backup");
            copy_download(download, io::stdout().lock(), failed, &sender).await?
        } else {
            save(download, file, &sender).await?
        };
        Ok::<_, Failure>(BackupResult { file: file.to_owned(), bytes, stale, as_of, warnings })
    };
    let written = progress::follow(out, "backup", &progress_bytes, work).await??;
    if written.stale == Some(true) {
        let as_of = local_times(written.as_of.as_deref().unwrap_or("an unknown time"));
        out.warning(&format!(
            "this machine is not in sync with the others: the backup has its data, complete up to \
             {as_of}"
        ));
    }
    for warning in &written.warnings {
        out.warning(warning);
    }
    Ok(written)
}

fn decode_warnings(header: &str) -> Vec<String> {
    let bytes = BASE64.decode(header.as_bytes()).unwrap_or_default();
    String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect()
}

/// Writes the file, readable only by its owner. It gets its name only once it is complete.
async fn save(
    download: Download,
    file: &Path,
    progress_bytes: &watch::Sender<progress::Bytes>,
) -> Result<u64, Failure> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty());
    // `Path` ignores a trailing slash.
    let is_folder = file.as_os_str().as_encoded_bytes().ends_with(b"/");
    let folder = if is_folder { file } else { folder.unwrap_or_else(|| Path::new(".")) };
    if !folder.is_dir() {
        let text = format!("{} is not a folder: create it first", folder.display());
        return Err(Failure::Usage(text));
    }
    let failed = |error| write_error(file, &error);
    let part = tempfile::NamedTempFile::new_in(folder).map_err(failed)?;
    let bytes = copy_download(download, part.as_file(), failed, progress_bytes).await?;
    part.as_file().sync_all().map_err(failed)?;
    part.persist(file).map_err(|error| failed(error.error))?;
    Ok(bytes)
}

/// Describes a failure to write to a path that the user chose, with the fix if one is known.
pub fn write_error(path: &Path, error: &io::Error) -> anyhow::Error {
    let path = path.display();
    let kind = error.kind();
    if matches!(kind, ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) {
        anyhow::anyhow!("cannot write {path}: {kind}: choose a folder that you can write to")
    } else {
        anyhow::anyhow!("cannot write {path}: {error}")
    }
}

/// Writes a download, unless it would fill the disk: the node's log may be on the same one.
async fn copy_download(
    mut download: Download,
    to: impl Write + AsFd,
    failed: impl Fn(io::Error) -> anyhow::Error + Copy,
    progress_bytes: &watch::Sender<progress::Bytes>,
) -> Result<u64, Failure> {
    let total = download.bytes().unwrap_or(0);
    let mut to = CheckedWriter::new(to, total);
    let mut bytes: u64 = 0;
    while let Some(part) = download.next().await? {
        to.write_all(&part).map_err(failed)?;
        bytes = bytes.saturating_add(to_u64(part.len()));
        progress_bytes.send_replace((bytes, total));
    }
    to.flush().map_err(failed)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_error_suggests_another_folder_or_keeps_the_cause() {
        let text = |error| write_error(Path::new("/out"), &error).to_string();
        assert_eq!(
            text(ErrorKind::PermissionDenied.into()),
            "cannot write /out: permission denied: choose a folder that you can write to"
        );
        assert_eq!(text(io::Error::other("bad sector")), "cannot write /out: bad sector");
    }
}
