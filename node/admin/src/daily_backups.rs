//! Daily backups in the data folder, made only if the state has changed.
//!
//! Replication already protects against a lost machine. These protect against mistakes that
//! replicate, such as deleting or overwriting something.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_node_config::folder::{BACKUPS, backup_name};
use nexus_node_core::{Context, keys};
use nexus_node_repos::Replicas;
use nexus_node_repos::backups::{attach_repositories, replica_bytes};
use nexus_raft::{Backup, Fresh, attachment_names, remove_attachments};
use nexus_rt::boxed;
use tokio_util::sync::CancellationToken;

/// The interval between backups.
const BACKUP_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);
/// The interval between checks. It is short, so a machine that runs an hour a day gets backups.
const POLL_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The maximum total size of all backups but the newest.
const OLDER_BYTES_MAX: u64 = 1 << 30;
/// The disk space that must stay free, since a node that cannot write stops.
const RESERVE_BYTES: u64 = 1 << 30;

/// Parses the name of a daily backup into its time and its last applied index.
fn parse(name: &str) -> Option<(u64, u64)> {
    let (at, applied) = name.strip_prefix("nexus-")?.strip_suffix(".tar")?.split_once('-')?;
    let at = jiff::civil::DateTime::strptime("%Y%m%dT%H%M%SZ", at).ok()?;
    let at = jiff::tz::TimeZone::UTC.to_timestamp(at).ok()?.as_millisecond();
    Some((u64::try_from(at).ok()?, applied.parse().ok()?))
}

/// Makes the daily backups.
#[derive(Debug)]
pub struct DailyBackups {
    /// The node's handles.
    pub context: Context,
    /// The repositories of this machine.
    pub replicas: Arc<Replicas>,
    /// The number of backups to keep; 0 disables them.
    pub keep: u32,
}

impl DailyBackups {
    /// Makes a backup whenever one is due, until the node stops.
    #[boxed]
    pub async fn run(self, token: CancellationToken) {
        let work = async {
            if self.keep == 0 {
                return;
            }
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                if let Err(error) = self.make_if_due().await {
                    let folder = self.context.data.join(BACKUPS);
                    tracing::warn!("{}: no backup today: {error:#}", folder.display());
                }
            }
        };
        token.run_until_cancelled(work).await;
    }

    async fn make_if_due(&self) -> anyhow::Result<()> {
        let folder = self.context.data.join(BACKUPS);
        let now = self.context.clock.wall_millis();
        let newest = list(&folder)?.pop();
        if newest.as_ref().is_some_and(|saved| !saved.is_old(now)) {
            return Ok(());
        }
        // A snapshot flushes the database, and a flush that fails stops the node.
        nexus_rt::disk::check_space(&self.context.data, 0)?;
        let Fresh { value: backup, applied, .. } = keys::backup(&self.context).await?;
        if newest.is_some_and(|saved| saved.applied == applied) {
            return Ok(());
        }
        let (backup, warnings) = self.with_repositories(backup).await?;
        let path = folder.join(backup_name(now, Some(applied)));
        let keep = self.keep;
        let write = move || {
            save(&backup, &path)?;
            prune(&folder, keep, |path| attachment_names(path).unwrap_or_default())
        };
        self.context.jobs.blocking("daily backup", write).await??;
        tracing::info!(applied, "daily backup written");
        for warning in warnings {
            tracing::warn!("daily backup: {warning}");
        }
        Ok(())
    }

    /// Attaches the repositories if the disk has room for them twice: packed, and in the backup.
    /// A large repository must neither fill the disk nor prevent a backup of the state.
    async fn with_repositories(&self, backup: Backup) -> anyhow::Result<(Backup, Vec<String>)> {
        let data = Arc::clone(&self.context.data);
        let measure = move || anyhow::Ok((replica_bytes(&data), free_bytes(&data)?));
        let (bytes, free) = self.context.jobs.blocking("measure replicas", measure).await??;
        let state = backup.bytes().saturating_add(RESERVE_BYTES);
        let needed = bytes.saturating_mul(2).saturating_add(state);
        if free < needed {
            let warning = format!(
                "the backup lacks all repositories: the disk has {free} bytes free, and {needed} \
                 are needed"
            );
            return Ok((backup, vec![warning]));
        }
        Ok(Box::pin(attach_repositories(&self.context, &self.replicas, backup)).await?)
    }
}

/// A backup in the folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct BackupFile {
    at: u64,
    applied: u64,
    bytes: u64,
    path: PathBuf,
}

impl BackupFile {
    /// Returns whether the next backup is due. A timestamp far in the future does not delay it.
    fn is_old(&self, now: u64) -> bool {
        now.abs_diff(self.at) >= u64::try_from(BACKUP_INTERVAL.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Returns the backups of a folder, oldest first.
fn list(folder: &Path) -> io::Result<Vec<BackupFile>> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let mut saved = Vec::new();
    for entry in entries {
        let entry = entry?;
        let Some((at, applied)) = entry.file_name().to_str().and_then(parse) else { continue };
        saved.push(BackupFile { at, applied, bytes: entry.metadata()?.len(), path: entry.path() });
    }
    saved.sort();
    Ok(saved)
}

fn free_bytes(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Writes a backup, which gets its name only once it is complete.
fn save(backup: &Backup, path: &Path) -> anyhow::Result<()> {
    let folder = path.parent().unwrap_or_else(|| Path::new("."));
    fs::create_dir_all(folder)?;
    let free = free_bytes(folder)?;
    let needed = backup.bytes().saturating_add(RESERVE_BYTES);
    anyhow::ensure!(free >= needed, "the disk has {free} bytes free, and {needed} are needed");
    let file = tempfile::NamedTempFile::new_in(folder)?;
    backup.write(BufWriter::new(file.as_file()))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    File::open(folder)?.sync_all()?;
    Ok(())
}

/// Deletes the oldest backups that exceed the count or the size limit. Over that limit, older
/// backups lose their repositories first, since a newer backup has the same history. The size limit
/// does not apply to a backup with a repository that all newer ones lack.
fn prune(
    folder: &Path,
    keep: u32,
    repositories_in: impl Fn(&Path) -> Vec<String>,
) -> anyhow::Result<()> {
    let saved = list(folder)?;
    let older = saved.iter().rev().skip(1).map(|saved| saved.bytes);
    let is_over_limit = older.fold(0, u64::saturating_add) > OLDER_BYTES_MAX;
    let mut count = 0;
    let mut older_bytes = 0_u64;
    let mut in_newer = BTreeSet::new();
    for BackupFile { bytes, path, .. } in saved.into_iter().rev() {
        let repositories = repositories_in(&path);
        let is_limited = count > 0 && repositories.iter().all(|id| in_newer.contains(id));
        in_newer.extend(repositories);
        if is_limited {
            let left = is_over_limit.then(|| remove_attachments(&path).ok()).flatten();
            older_bytes = older_bytes.saturating_add(left.unwrap_or(bytes));
        }
        if count >= keep || (is_limited && older_bytes > OLDER_BYTES_MAX) {
            fs::remove_file(path)?;
        }
        count = count.saturating_add(1);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_name_has_time_and_index() {
        let name = backup_name(1_764_561_600_000, Some(42));
        assert_eq!(name, "nexus-20251201T040000Z-42.tar");
        assert_eq!(parse(&name), Some((1_764_561_600_000, 42)));
        let given = backup_name(1_764_561_600_000, None);
        assert_eq!(given, "nexus-20251201T040000Z.tar");
        for other in [
            given.as_str(),
            "nexus.tar",
            "nexus-20251201T040000Z-42.tar.part",
            "nexus-x-42.tar",
            "",
        ] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn size_limit_spares_the_last_backup_of_a_repository() {
        let folder = tempfile::tempdir().unwrap();
        let path = |number: u64| folder.path().join(backup_name(number * 1000, Some(number)));
        for number in 1..=3 {
            File::create(path(number)).unwrap().set_len(OLDER_BYTES_MAX + 1).unwrap();
        }
        let repositories =
            |file: &Path| if file == path(3) { Vec::new() } else { vec!["shop".to_owned()] };
        prune(folder.path(), 7, repositories).unwrap();
        assert_eq!([1, 2, 3].map(|number| path(number).exists()), [false, true, true]);
    }

    #[test]
    fn prune_keeps_the_newest_backups() {
        let folder = tempfile::tempdir().unwrap();
        let day = 24 * 60 * 60 * 1000;
        for number in 1..=5 {
            File::create(folder.path().join(backup_name(number * day, Some(number)))).unwrap();
        }
        fs::write(folder.path().join("mine.tar"), "").unwrap();
        prune(folder.path(), 3, |_| Vec::new()).unwrap();
        let saved = list(folder.path()).unwrap();
        assert_eq!(saved.iter().map(|saved| saved.applied).collect::<Vec<_>>(), [3, 4, 5]);
        assert!(folder.path().join("mine.tar").exists(), "other files are kept");
        assert!(!saved[2].is_old(5 * day + day / 2));
        assert!(saved[2].is_old(6 * day));
        let big = File::create(&saved[1].path).unwrap();
        big.set_len(OLDER_BYTES_MAX + 1).unwrap();
        prune(folder.path(), 3, |_| Vec::new()).unwrap();
        assert_eq!(list(folder.path()).unwrap().len(), 1, "older backups exceed the size limit");
        assert_eq!(list(&folder.path().join("none")).unwrap(), []);
    }
}
