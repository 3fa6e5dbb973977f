//! `nexus export`: writes all user data as plain files that can be read without nexus.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use nexus_node_admin::export::{self, ExportCounts};
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure, LocalArgs, backup, progress};
use nexus_node_core::keyring::Keyring;
use nexus_rt::Jobs;
use serde::Serialize;
use tokio::sync::watch;

use super::new_folders::NewFolders;

const AFTER_HELP: &str = "\
Writes Markdown for reading, JSON for scripts, and project files unchanged. A README.md in the
folder describes its contents.

Examples:
  nexus export data                export the cluster's current data to ./data
  nexus export old --from FILE     export a backup to ./old, without a running node";

/// Arguments of `nexus export`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct ExportArgs {
    /// Folder to write to, which must be new or empty
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Export this backup instead of the cluster's current data
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// The result of an export.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct ExportResult {
    folder: PathBuf,
    #[serde(flatten)]
    exported: ExportCounts,
    #[serde(skip_serializing_if = "Option::is_none")]
    stale: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    as_of: Option<String>,
}

/// Makes a folder that only its owner may read, as a backup is.
fn make_private(folder: &Path) -> std::io::Result<()> {
    let mut builder = std::fs::DirBuilder::new();
    builder.recursive(true);
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(folder)
}

/// Moves the contents of a folder into another folder on the same disk.
fn move_contents(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        std::fs::rename(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}

/// Runs the command.
pub(crate) async fn run(args: ExportArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = &args.folder;
    nexus_node_cli::words::check_output_path("export", folder)?;
    if folder == Path::new("-") {
        let text = "cannot export to standard output: name a folder, or use `nexus backup -`";
        return Err(Failure::Usage(text.to_owned()));
    }
    let failed = |error| backup::write_error(folder, &error);
    let has_entries = match std::fs::read_dir(folder) {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => false,
        Err(error) => return Err(failed(error).into()),
    };
    if has_entries {
        let text = format!("{} is not empty: choose a new or empty folder", folder.display());
        return Err(Failure::Usage(text));
    }
    let _created = NewFolders::record(folder);
    make_private(folder).map_err(failed)?;
    // Files stay in a temporary folder on the same disk until the export is complete.
    let scratch = tempfile::TempDir::with_prefix_in("incomplete-", folder).map_err(failed)?;
    let staged = scratch.path().join("export");
    let (file, (stale, as_of)) = match &args.from {
        Some(file) => (file.clone(), (None, None)),
        None => {
            let file = scratch.path().join("backup.tar");
            let fetched = backup::fetch(&args.local, &file, backup::Contents::State, out).await?;
            (file, (fetched.stale, fetched.as_of))
        }
    };
    let (sender, seen) = watch::channel((0, 0));
    let unpacked = scratch.path().join("state");
    let target = staged.clone();
    let jobs = Jobs::new();
    let work = jobs.blocking("export", move || {
        let on_progress = |done, total| {
            sender.send_replace((done, total));
        };
        let state = nexus_raft::open_backup(&file, &unpacked, &on_progress)?;
        let keyring = Keyring::load(&unpacked);
        if let Some(keys) = nexus_raft::keys_in_backup(&file)? {
            keyring.import(&keys).context("cannot read the keys of the backup")?;
        }
        anyhow::Ok(export::write(&keyring.over(&state), &target)?)
    });
    let exported = progress::follow(out, "export", &seen, work).await?;
    let exported = exported.context("the export was aborted")??;
    move_contents(&staged, folder).map_err(failed)?;
    if out.is_json() {
        out.value(&ExportResult { folder: folder.clone(), exported, stale, as_of });
        return Ok(Exit::Done);
    }
    let counts = [
        (exported.messages, "message"),
        (exported.meetings, "meeting"),
        (exported.direct_messages, "direct message"),
        (exported.projects, "project"),
        (exported.files, "file"),
        (exported.documents, "document"),
        (exported.tasks, "task"),
    ];
    let counts = counts
        .map(|(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" }))
        .join(", ");
    out.line(&format!("Exported to {}: {counts}.", folder.display()));
    Ok(Exit::Done)
}
