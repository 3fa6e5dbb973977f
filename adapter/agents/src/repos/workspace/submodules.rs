//! Checks submodules out from the owner's copies of them, and finds changes inside them.
//!
//! `git submodule update` would connect to URLs from `.gitmodules`, which an agent can change, and
//! would read each submodule's config. So a submodule is treated like a workspace of its own, with
//! one git directory for the agent and one for the node.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nexus_git::{GitError, files, joined, snapshot};
use nexus_ids::CommitId;
use ring::digest::{SHA256, digest};

use super::agent_git::AgentGit;
use super::lfs;
use super::private_git::{PrivateGit, Record};
use crate::repos::OwnerClone;

/// Checks out the submodules in the index, recursively, and returns sentences on those that are
/// missing. Changes inside them are kept, unless `discards` is true.
pub(super) fn update(
    parent: &PrivateGit,
    owner: &OwnerClone,
    discards: bool,
) -> Result<Vec<String>, GitError> {
    if !files::is_file(&parent.folder.join(".gitmodules")) {
        return Ok(Vec::new());
    }
    let mut links = parent.git().index()?;
    links.retain(|_, entry| entry.is_gitlink());
    let mut known = parent.paths(Record::Submodules)?;
    known.extend(links.keys().cloned());
    parent.write(Record::Submodules, &joined(&known))?;
    let mut notes = Vec::new();
    for (path, entry) in &links {
        match check_out(parent, owner, path, &entry.id.as_str().into(), discards) {
            Ok(inner) => notes.extend(inner),
            Err(error) if error.is_transient() => return Err(error),
            Err(error) => notes.push(format!(
                "The submodule {} is not checked out at {:.12}: {error}.",
                path.display(),
                entry.id
            )),
        }
    }
    Ok(notes)
}

/// Returns the submodules that the node has checked out, with their paths. A parent comes before
/// its own submodules.
pub(super) fn checked_out(parent: &PrivateGit) -> Result<Vec<(PathBuf, PrivateGit)>, GitError> {
    let mut found = Vec::new();
    for path in parent.paths(Record::Submodules)? {
        let submodule = private_git_of(parent, &path);
        if submodule.has(Record::Saved)
            && files::has_real_parents(&parent.folder, &path.join(".git"))
        {
            let inner = checked_out(&submodule)?;
            found.push((path.clone(), submodule));
            found.extend(inner.into_iter().map(|(name, inner)| (path.join(name), inner)));
        }
    }
    Ok(found)
}

/// Returns the submodules whose files differ from what the node put there.
pub(super) fn changed(parent: &PrivateGit) -> Result<Vec<PathBuf>, GitError> {
    let mut changed = Vec::new();
    for path in parent.paths(Record::Submodules)? {
        let submodule = private_git_of(parent, &path);
        if !files::has_real_parents(&parent.folder, &path.join(".git")) {
            continue;
        }
        if has_changes(&submodule)? {
            changed.push(path);
        }
    }
    Ok(changed)
}

/// Returns the files in submodules that neither the node put there, nor belong to the published
/// commit that the index names. A submodule that cannot be compared is returned as a whole.
pub(super) fn changed_files(
    parent: &PrivateGit,
    owner: &OwnerClone,
) -> Result<BTreeSet<PathBuf>, GitError> {
    let changed = changed(parent)?;
    let mut found = BTreeSet::new();
    if changed.is_empty() {
        return Ok(found);
    }
    let links = parent.git().index()?;
    for path in changed {
        // Ordinary files may have replaced the submodule.
        let Some(link) = links.get(&path).filter(|entry| entry.is_gitlink()) else { continue };
        let submodule = private_git_of(parent, &path);
        match owner
            .submodule(&path)
            .and_then(|source| compare(&submodule, &source, &link.id.as_str().into()))
        {
            Ok(names) => found.extend(names.iter().map(|name| path.join(name))),
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => drop(found.insert(path)),
        }
    }
    Ok(found)
}

/// Returns the files that differ from the commit `linked`, or from the one that the node checked
/// out if only the workspace has that commit.
fn compare(
    submodule: &PrivateGit,
    source: &OwnerClone,
    linked: &CommitId,
) -> Result<BTreeSet<PathBuf>, GitError> {
    let saved = submodule.commit(Record::Saved)?;
    let (git, _) = submodule.git().with_index(Some(&submodule.index()))?;
    if *linked != saved && (source.has_commit(linked)? || source.fetch_commit(linked).is_ok()) {
        git.run(&["read-tree", linked])?;
        git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
    }
    let mut names = git.paths(&snapshot::MODIFIED)?;
    names.extend(git.paths(&snapshot::UNTRACKED)?);
    names.extend(changed_files(submodule, source)?);
    Ok(names)
}

/// A submodule whose folder is empty, because it cannot be checked out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingSubmodule {
    /// The submodule's path and the cause.
    pub why: String,
    /// True if the owner's clone lacks the submodule too, which may be intended.
    pub may_be_optional: bool,
}

/// Checks out the submodules of the commit `base` whose folders are empty, recursively, and returns
/// those that stay empty. One whose commit the task has changed does not count.
pub(super) fn complete(
    parent: &PrivateGit,
    owner: &OwnerClone,
    base: &CommitId,
) -> Result<Vec<MissingSubmodule>, GitError> {
    let mut missing = Vec::new();
    if parent.paths(Record::Submodules)?.is_empty() {
        return Ok(missing);
    }
    let git = parent.git();
    let changed = git.paths(&["diff-index", "--cached", "-z", "--name-only", base, "--"])?;
    let mut links = git.index()?;
    links.retain(|path, entry| entry.is_gitlink() && !changed.contains(path));
    for (path, entry) in &links {
        let submodule = private_git_of(parent, path);
        let source = owner.submodule(path).ok();
        let is_empty = !files::has_entries(&submodule.folder);
        match is_empty.then(|| check_out(parent, owner, path, &entry.id.as_str().into(), false)) {
            Some(Err(error)) if error.is_transient() => return Err(error),
            Some(Err(error)) => missing.push(MissingSubmodule {
                why: format!("the submodule {} cannot be checked out: {error}", path.display()),
                may_be_optional: source.is_none(),
            }),
            Some(Ok(_)) | None => {
                if let Some((source, saved)) =
                    source.zip(submodule.text(Record::Saved)?.map(CommitId))
                {
                    missing.extend(complete(&submodule, &source, &saved)?);
                }
            }
        }
    }
    Ok(missing)
}

fn has_changes(submodule: &PrivateGit) -> Result<bool, GitError> {
    if !submodule.has(Record::Saved) {
        return Ok(files::has_entries(&submodule.folder));
    }
    submodule.remove_stale_locks();
    let git = submodule.git();
    git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
    // A submodule that git cannot compare counts as changed.
    let is_empty = |list: &[&str]| git.run(list).is_ok_and(|paths| paths.is_empty());
    Ok(!is_empty(&snapshot::MODIFIED)
        || !is_empty(&snapshot::UNTRACKED)
        || !changed(submodule)?.is_empty())
}

fn check_out(
    parent: &PrivateGit,
    owner: &OwnerClone,
    path: &Path,
    commit: &CommitId,
    discards: bool,
) -> Result<Vec<String>, GitError> {
    let submodule = private_git_of(parent, path);
    let agent = AgentGit(&submodule);
    let refused = |why: String| GitError::Refused { folder: submodule.folder.clone(), why };
    if !files::create_parents(&parent.folder, &path.join(".git"))? {
        return Err(refused("a file or a link is in its place".to_owned()));
    }
    if !files::has_entries(&submodule.folder) {
        files::remove(&submodule.directory)?;
    } else if !discards {
        match submodule.text(Record::Saved)?.map(CommitId) {
            Some(saved) if saved == *commit => return Ok(Vec::new()),
            Some(_) => {}
            None => return Err(refused("its folder has other files".to_owned())),
        }
    }
    let source = owner.submodule(path)?;
    if !source.has_commit(commit)? {
        source.fetch_commit(commit).map_err(|error| refused(error.to_string()))?;
    }
    let objects = source.git_folder().join("objects");
    submodule.configure(&source, (&objects, &source.lfs_folder()), commit)?;
    submodule.remove_stale_locks();
    let git = submodule.git();
    if discards {
        agent.remove()?;
        git.run(&["read-tree", "--reset", "-u", commit])?;
        git.run(&["clean", "-ffdq"])?;
    } else {
        git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
        git.run(&["read-tree", "-m", "-u", commit])?;
    }
    let mut notes = Vec::from_iter(lfs::fill(&submodule, &source, commit)?);
    notes.extend(update(&submodule, &source, discards)?);
    agent.init(&source, commit)?;
    if let Ok(shallow) = fs::read_to_string(source.git_folder().join("shallow")) {
        agent.write("shallow", shallow.trim_end())?;
    }
    agent.copy_index(&submodule.index())?;
    agent.set_head(None, commit)?;
    submodule.write(Record::Saved, commit.as_bytes())?;
    Ok(notes)
}

fn private_git_of(parent: &PrivateGit, path: &Path) -> PrivateGit {
    // A path could collide with the files of another submodule's git directory.
    let hash = digest(&SHA256, path.as_os_str().as_bytes());
    let name: String = hash.as_ref().iter().take(16).map(|byte| format!("{byte:02x}")).collect();
    PrivateGit {
        folder: parent.folder.join(path),
        directory: parent.directory.join("nexus-modules").join(name),
    }
}
