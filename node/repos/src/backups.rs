//! Puts repositories into backups, and brings their replicas into a new cluster's data folder.
//!
//! Each added repository is one attachment of the backup, named by its id. It has the whole
//! history, so that a restore depends on no clone and no origin. An offer's repository is left out:
//! its results are branches of the owner's clone.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_agents::GitError;
use nexus_agents::repos::{Replica, is_object_id};
use nexus_domain::repos::{self, Repository};
use nexus_domain::{CommitId, Fault, Read, RepoId};
use nexus_node_core::Context;
use nexus_raft::{Backup, BackupError, ReadError};
use nexus_rt::{boxed, error_chain};

use crate::error::{RepoError, blocking};
use crate::replicas::{Replicas, logged_code};

/// The parent of the replicas, relative to the data folder.
const FOLDER: &str = "repos";

/// A repository in a backup's state.
struct Recorded {
    repo: Repository,
    head: CommitId,
    /// The commits of all target branches and tasks, without the sessions.
    commits: Vec<CommitId>,
}

/// Attaches the commits that a backup's state names, and returns warnings about those that it
/// lacks. An error in one repository never prevents the backup of the rest.
///
/// # Errors
/// If the backup's state cannot be read.
#[boxed]
pub async fn attach_repositories(
    context: &Context,
    replicas: &Replicas,
    backup: Backup,
) -> Result<(Backup, Vec<String>), RepoError> {
    if context.cluster.read_local(|view| repos::all(view))?.is_empty() {
        return Ok((backup, Vec::new()));
    }
    // Tasks keep moving their refs, so the current state would name other commits.
    let read = |backup: &mut Backup| {
        recorded(&backup.state()?).map_err(|fault| BackupError::Read(ReadError::Fault(fault)))
    };
    let (mut backup, all) = with_backup(context, backup, read).await?;
    let all = all.map_err(|error| RepoError::Unavailable(error_chain(&error)))?;
    let mut warnings = Vec::new();
    for recorded in all {
        let name = &recorded.repo.name;
        let (file, missing) = match Box::pin(archive(context, replicas, &recorded)).await {
            Ok(archived) => archived,
            Err(error) => {
                warnings.push(format!("the backup lacks the commits of {name}: {error}"));
                continue;
            }
        };
        let id = recorded.repo.id.clone();
        let attached;
        (backup, attached) = with_backup(context, backup, move |it| it.attach(&id, file)).await?;
        if let Err(error) = attached {
            warnings.push(format!("the backup lacks the commits of {name}: {error}"));
        } else if missing > 0 {
            warnings.push(format!(
                "the backup lacks {missing} of the commits of {name}, which only offline machines \
                 have: repeat it when they are online"
            ));
        }
    }
    Ok((backup, warnings))
}

/// Runs blocking work on a backup, and returns the backup too.
async fn with_backup<T: Send + 'static>(
    context: &Context,
    mut backup: Backup,
    work: impl FnOnce(&mut Backup) -> T + Send + 'static,
) -> Result<(Backup, T), RepoError> {
    let job = context.jobs.blocking("back up repositories", move || {
        let result = work(&mut backup);
        (backup, result)
    });
    job.await.map_err(|error| RepoError::Unavailable(error.to_string()))
}

fn recorded(state: &dyn Read) -> Result<Vec<Recorded>, Fault> {
    let mut all = Vec::new();
    for repo in repos::all(state)? {
        let Some(head) = repo.target.as_ref().map(|it| it.head.commit.clone()) else { continue };
        let commits = logged_code(state, &repo)?;
        all.push(Recorded { repo, head, commits: Vec::from_iter(commits) });
    }
    Ok(all)
}

/// Writes a repository into a file without a name, which no crash can leave behind. Also returns
/// the number of commits that it lacks.
async fn archive(
    context: &Context,
    replicas: &Replicas,
    Recorded { repo, head, commits }: &Recorded,
) -> Result<(File, usize), RepoError> {
    // A backup must not make a machine keep a repository that nobody has added there.
    if repo.holder(context.cluster.node()).is_none() && !has_replica(&context.data, &repo.id) {
        let why = if repo.holders.is_empty() {
            "no machine has added it, so run `nexus repo add` in a clone first"
        } else {
            "this machine has no copy, so run `nexus backup` on one that `nexus repo` lists"
        };
        return Err(RepoError::Invalid(why.to_owned()));
    }
    let fetched = replicas.fetch(&repo.id, commits, &[]).await;
    let replica = replicas.open(&repo.id).await?.until(context.jobs.token());
    let data = Arc::clone(&context.data);
    let commits = commits.clone();
    let write = move || {
        let mut file = tempfile::tempfile_in(&data)
            .map_err(|source| GitError::File { path: data.to_path_buf(), source })?;
        let missing = replica.write_archive(&commits, &mut file)?;
        Ok((file, missing))
    };
    let (file, missing) = blocking(&context.jobs, write).await?;
    if missing.contains(head) {
        fetched?;
    }
    Ok((file, missing.len()))
}

/// Turns the unpacked attachments of a backup into replicas in a data folder, and deletes them.
/// Blocks.
///
/// # Errors
/// If an id is invalid, an attachment is damaged, or git or the disk fails.
pub fn restore_replicas(
    attachments: &Path,
    data: &Path,
    repositories: &[Repository],
) -> Result<(), RepoError> {
    for Repository { id, name, .. } in repositories {
        // The id comes from the backup, and becomes part of a path.
        if !is_object_id(id) {
            let why = format!("the backup has the invalid repository id {id:?}: use another one");
            return Err(RepoError::Invalid(why));
        }
        let archive = attachments.join(id.as_str());
        if archive.is_file() {
            let restored = Replica::open(&replica_folder(data, id), id)
                .and_then(|replica| replica.read_archive(&archive));
            restored.map_err(|error| {
                let error = error_chain(&error);
                RepoError::Invalid(format!("cannot restore repository {name}: {error}"))
            })?;
        }
    }
    // A backup without repositories has no such folder.
    fs::remove_dir_all(attachments).ok();
    Ok(())
}

/// Copies the replicas of added repositories from a data folder in which no node runs. Returns the
/// names of those that it found. Blocks.
///
/// # Errors
/// If the disk fails.
pub fn link_replicas(
    from: &Path,
    to: &Path,
    repositories: &[Repository],
) -> Result<Vec<String>, RepoError> {
    let mut names = Vec::new();
    for repo in repositories.iter().filter(|repo| repo.target.is_some()) {
        if let Some(replica) = Replica::existing(&replica_folder(from, &repo.id)) {
            replica.copy_to(&replica_folder(to, &repo.id))?;
            names.push(repo.name.clone());
        }
    }
    Ok(names)
}

/// Returns whether a data folder has a replica of a repository.
pub fn has_replica(data: &Path, repo: &RepoId) -> bool {
    Replica::existing(&replica_folder(data, repo)).is_some()
}

/// Returns whether a data folder has any replica.
pub fn has_replicas(data: &Path) -> bool {
    replicas_in(data).next().is_some()
}

/// Returns the size of all replicas in a data folder. Blocks.
pub fn replica_bytes(data: &Path) -> u64 {
    replicas_in(data).map(|replica| replica.stored_bytes()).sum()
}

fn replicas_in(data: &Path) -> impl Iterator<Item = Replica> + use<> {
    let entries = fs::read_dir(data.join(FOLDER)).into_iter().flatten().flatten();
    entries.filter_map(|entry| Replica::existing(&entry.path()))
}

fn replica_folder(data: &Path, repo: &RepoId) -> PathBuf {
    data.join(FOLDER).join(format!("{repo}.git"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restore_refuses_a_repository_id_that_is_a_path() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let outside = root.path().join("notes");
        fs::write(&outside, "mine").unwrap();
        let repo =
            Repository { id: RepoId(outside.display().to_string()), ..Repository::default() };
        let error = restore_replicas(&data.join("attachments"), &data, &[repo]).unwrap_err();
        assert!(error.to_string().contains("invalid repository id"), "{error}");
        assert!(!root.path().join("notes.git").exists());
    }
}
