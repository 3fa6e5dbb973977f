//! Checks submodules out from the owner's copies of them, and finds changes inside them.
//!
//! `git submodule update` would connect to URLs from `.gitmodules`, which an agent can change, and
//! would read each submodule's config. So a submodule is treated like a workspace of its own, with
//! one git directory for the agent and one for the node.

use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use ring::digest::{SHA256, digest};

use super::agent_git::AgentGit;
use super::private_git::{PrivateGit, Record};
use super::{files, lfs, staging};
use crate::git::{GitError, joined};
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
        match check_out(parent, owner, path, &entry.id, discards) {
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

fn has_changes(submodule: &PrivateGit) -> Result<bool, GitError> {
    if !submodule.has(Record::Saved) {
        return Ok(files::has_entries(&submodule.folder));
    }
    submodule.remove_stale_locks();
    let git = submodule.git();
    git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
    // A submodule that git cannot compare counts as changed.
    let is_empty = |list: &[&str]| git.run(list).is_ok_and(|paths| paths.is_empty());
    Ok(!is_empty(&staging::MODIFIED)
        || !is_empty(&staging::UNTRACKED)
        || !changed(submodule)?.is_empty())
}

fn check_out(
    parent: &PrivateGit,
    owner: &OwnerClone,
    path: &Path,
    commit: &str,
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
        match submodule.text(Record::Saved)? {
            Some(saved) if saved == commit => return Ok(Vec::new()),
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
