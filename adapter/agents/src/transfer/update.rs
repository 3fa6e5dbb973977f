//! Updates an existing repository to the state in an archive, without losing any of its content.
//!
//! Only paths that differ are touched. A failure restores the files, the index and the branch.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use nexus_git::preserve::{SetAside, keep_commit};
use nexus_git::snapshot::Flags;
use nexus_git::{Entries, GitError, copy_with_time, joined, listed};

use super::new_folder::unbundle;
use super::repository::Repository;
use super::shadow::Shadow;
use super::snapshot::Snapshot;
use super::state::{BUNDLE, PastState, State, UNTRACKED_LIMITS, bundle};
use super::swap::{Swap, is_file, obstacle};
use super::{Manifest, MoveError, at};

/// The message of entries in the reflog.
const REFLOG_MESSAGE: &str = "nexus move";

/// A validated plan for updating a repository.
#[derive(Debug)]
pub(super) struct RepositoryUpdate {
    repository: Repository,
    shadow: Shadow,
    /// The index file when the plan was made.
    index: Option<Vec<u8>>,
    /// A commit with the uncommitted changes, if they are an earlier state of the incoming ones.
    older: Option<String>,
    branch: Option<String>,
    /// The local commit of that branch; `None` if the branch is new.
    old_tip: Option<String>,
    commit: Option<String>,
    files: Snapshot,
    flags: Flags,
    /// The paths whose present files are replaced or deleted.
    outgoing: BTreeSet<PathBuf>,
    /// Files of the incoming commit, which git converts as in a checkout.
    committed: BTreeSet<PathBuf>,
    /// Files with uncommitted changes, which are written byte for byte.
    changed: BTreeSet<PathBuf>,
    /// Files that stay outside a sparse checkout.
    absent: BTreeSet<PathBuf>,
}

impl RepositoryUpdate {
    /// Plans and validates the update; `None` if the repository is up to date.
    pub(super) fn new(
        repository: Repository,
        manifest: &Manifest,
        state: &State,
        bundle_path: &Path,
        scratch: &Path,
    ) -> Result<Option<Self>, MoveError> {
        let checkout = &repository.checkout;
        let index = fs::read(checkout.index_file()).ok();
        let shadow = Shadow::new(&checkout.root, Some(&repository))?;
        let here = Snapshot::take(&shadow, Some(&repository), UNTRACKED_LIMITS, &mut Vec::new())?;
        let here = here.unwrap_or_default();
        let is_there = repository.commit == manifest.commit && repository.branch == manifest.branch;
        if is_there && here == state.files {
            return Ok(None);
        }
        if let Some(what) = repository.operation_in_progress() {
            return refuse(&repository, format!("has a {what} in progress: finish or abort it"));
        }
        if !checkout.git.run(&["ls-files", "--unmerged"])?.is_empty() {
            return refuse(&repository, "has unresolved conflicts: resolve them");
        }
        let before = shadow.base(&repository)?;
        let current = PastState { commit: repository.commit.clone(), files: here.clone() };
        let older = if here.work == before && here.index == before {
            None
        } else if state.earlier.contains(&current) {
            let folder = scratch.join("older");
            fs::create_dir(&folder).map_err(at(&folder))?;
            let known: Vec<_> = repository.commit.iter().cloned().collect();
            let older = bundle(&shadow, Some(&repository), &here, &known, &folder)?;
            unbundle(&checkout.git, &folder.join(BUNDLE))?;
            Some(older)
        } else {
            return refuse(&repository, "has uncommitted changes of its own: commit or stash them");
        };
        if let Some(why) = history_mismatch(&repository, manifest, bundle_path)? {
            return refuse(&repository, why);
        }
        let mut update = Self {
            old_tip: check_branch(&repository, manifest)?,
            flags: Flags::read(&checkout.git)?,
            branch: manifest.branch.clone(),
            commit: manifest.commit.clone(),
            files: state.files.clone(),
            outgoing: BTreeSet::new(),
            committed: BTreeSet::new(),
            changed: BTreeSet::new(),
            absent: BTreeSet::new(),
            repository,
            shadow,
            index,
            older,
        };
        update.plan(&here.work)?;
        Ok(Some(update))
    }

    /// Finds the paths to change, and checks that no local content is in their way.
    fn plan(&mut self, present: &str) -> Result<(), MoveError> {
        let checkout = &self.repository.checkout;
        let root = &checkout.root;
        let git = &self.shadow.git;
        let old = git.tree(present)?;
        let new = git.tree(&self.files.work)?;
        let commit = self.commit.as_ref().map_or(Ok(Entries::new()), |commit| git.tree(commit))?;
        let differing = old.iter().filter(|(path, entry)| new.get(*path) != Some(entry));
        let differing = differing.filter(|(_, entry)| !entry.is_gitlink());
        self.outgoing = differing.map(|(path, _)| path.clone()).collect();
        if let Some(names) = listed(self.flags.edited(checkout)?.intersection(&self.outgoing)) {
            let why = format!(
                "has local edits in {names} (marked assume-unchanged or skip-worktree), which the \
                 move would overwrite: save and revert them"
            );
            return refuse(&self.repository, why);
        }
        for (path, entry) in new.iter().filter(|(path, entry)| old.get(*path) != Some(entry)) {
            let is_committed = commit.get(path) == Some(entry);
            if entry.is_gitlink() && root.join(path).is_dir() {
                continue;
            }
            if is_committed && self.flags.skipped.contains(path) && !is_file(root, path) {
                self.absent.insert(path.clone());
                continue;
            }
            if let Some(name) = obstacle(root, path, &|file| self.outgoing.contains(file)) {
                let why = format!(
                    "has the ignored file {}, which the move would overwrite: move it elsewhere",
                    name.display()
                );
                return refuse(&self.repository, why);
            }
            if is_committed { &mut self.committed } else { &mut self.changed }.insert(path.clone());
        }
        Ok(())
    }

    /// Applies the plan, and returns notes for the user.
    pub(super) fn finish(&self, aside: &mut SetAside) -> Result<Vec<String>, MoveError> {
        let checkout = &self.repository.checkout;
        let mut swap = Swap::new(&checkout.root)?;
        let hidden = swap.folder().display().to_string();
        let mut notes = match self.apply(&mut swap) {
            Ok(notes) => notes,
            Err(error) => {
                let kept = match swap.undo(checkout, &self.files.work, aside) {
                    Ok(()) => aside.used().map(|folder| folder.display().to_string()),
                    Err(_) => Some(format!("{hidden} or {}", aside.folder().display())),
                };
                let Some(kept) = kept else { return Err(error) };
                let why = format!("was not updated ({error}), and some of its files are in {kept}");
                return refuse(&self.repository, why);
            }
        };
        let proof = self.older.as_ref().or(self.repository.commit.as_ref());
        if let Err(error) = swap.finish(checkout, proof.map(String::as_str), aside) {
            notes.push(format!("replaced files are kept in {hidden}: {error}"));
        }
        notes.extend(aside.used().map(|folder| {
            format!("replaced files that were not committed are kept in {}", folder.display())
        }));
        // This only saves time later; it fails if there are changes.
        checkout.git.try_run(&["update-index", "-q", "--refresh"], &[], u64::MAX).ok();
        Ok(notes)
    }

    fn apply(&self, swap: &mut Swap) -> Result<Vec<String>, MoveError> {
        let checkout = &self.repository.checkout;
        for (git, paths) in [(&checkout.git, &self.committed), (&self.shadow.git, &self.changed)] {
            let git = git.with_index(None)?.0.in_work_tree(&swap.staging());
            let git = git.set("core.sparseCheckout", "false").set("index.sparse", "false");
            git.run(&["read-tree", &self.files.work])?;
            git.run_with_input(&["checkout-index", "-z", "--stdin"], &joined(paths))?;
        }
        // git's own lock keeps other git commands out until the new index is in place.
        let index = checkout.index_file();
        let lock = checkout.own.join("index.lock");
        File::create_new(&lock).map_err(at(&lock))?;
        let mut locked = || {
            if fs::read(&index).ok() != self.index {
                return refuse(&self.repository, "was changed during the move: try again");
            }
            self.write_index(&lock)?;
            let notes = self.keep_history()?;
            self.outgoing.iter().try_for_each(|path| swap.remove(path))?;
            self.committed.union(&self.changed).try_for_each(|path| swap.add(path))?;
            let switched = self.switch().map_err(MoveError::from);
            let done = switched.and_then(|()| fs::rename(&lock, &index).map_err(at(&index)));
            done.inspect_err(|_| self.switch_back()).map(|()| notes)
        };
        locked().inspect_err(|_| drop(fs::remove_file(&lock)))
    }

    /// Writes the incoming index, with the flags of the present one.
    fn write_index(&self, to: &Path) -> Result<(), MoveError> {
        let checkout = &self.repository.checkout;
        let (git, file) = checkout.git.with_index(Some(&checkout.index_file()))?;
        let git = git.skipping_blocked_filters();
        git.run(&["read-tree", "--reset", &self.files.index])?;
        let tracked: BTreeSet<_> = git.index()?.into_keys().collect();
        let written = &self.committed | &self.changed;
        for (flag, paths) in [
            // git would overlook an incoming change in a flagged file.
            ("--assume-unchanged", &self.flags.assumed - &self.changed),
            ("--skip-worktree", self.absent.clone()),
            ("--no-skip-worktree", &self.flags.skipped & &written),
            ("--no-assume-unchanged", &self.flags.assumed & &self.changed),
        ] {
            let paths = joined(paths.intersection(&tracked));
            if !paths.is_empty() {
                git.run_with_input(&["update-index", flag, "-z", "--stdin"], &paths)?;
            }
        }
        copy_with_time(&file, to).map(drop).map_err(at(to))
    }

    /// Creates references for commits and changes that would become unreachable. Returns notes for
    /// the user.
    fn keep_history(&self) -> Result<Vec<String>, GitError> {
        let Repository { checkout, commit, branch } = &self.repository;
        let mut notes = Vec::new();
        if *branch != self.branch && self.commit.is_some() {
            let name = |branch: &Option<String>| {
                branch.as_ref().map_or("a detached HEAD".to_owned(), |it| format!("branch {it}"))
            };
            notes.push(format!(
                "the folder switched from {} to {}",
                name(branch),
                name(&self.branch)
            ));
        }
        if let (None, Some(head), Some(incoming)) = (branch, commit, &self.commit) {
            let only_here = ["rev-list", "-1", head, "--not", incoming, "--glob=refs/*", "--"];
            if !checkout.git.run(&only_here)?.is_empty() {
                let kept = keep_commit(&checkout.git, head)?;
                notes.push(format!("the commits of its detached HEAD are kept as {kept}"));
            }
        }
        if let Some(older) = &self.older {
            let kept = keep_commit(&checkout.git, older)?;
            notes.push(format!("its uncommitted files from before the move are kept as {kept}"));
        }
        Ok(notes)
    }

    /// Points the branch and HEAD to the incoming commit.
    fn switch(&self) -> Result<(), GitError> {
        let git = &self.repository.checkout.git;
        let Some(commit) = &self.commit else { return Ok(()) };
        let Some(branch) = &self.branch else {
            return git
                .run(&["update-ref", "-m", REFLOG_MESSAGE, "--no-deref", "HEAD", commit])
                .map(drop);
        };
        let name = format!("refs/heads/{branch}");
        let old_tip = self.old_tip.as_deref().unwrap_or_default();
        git.run(&["update-ref", "-m", REFLOG_MESSAGE, &name, commit, old_tip])?;
        git.run(&["symbolic-ref", "-m", REFLOG_MESSAGE, "HEAD", &name]).map(drop)
    }

    /// Undoes [`Self::switch`]. A step fails, and changes nothing, where that was not done.
    fn switch_back(&self) {
        let git = &self.repository.checkout.git;
        let Some(commit) = &self.commit else { return };
        match (&self.repository.branch, &self.repository.commit) {
            (Some(old), _) => {
                drop(git.run(&["symbolic-ref", "HEAD", &format!("refs/heads/{old}")]));
            }
            (None, Some(old)) => drop(git.run(&["update-ref", "--no-deref", "HEAD", old, commit])),
            (None, None) => {}
        }
        if let Some(name) = self.branch.as_ref().map(|branch| format!("refs/heads/{branch}")) {
            match &self.old_tip {
                Some(old_tip) => drop(git.run(&["update-ref", &name, old_tip, commit])),
                None => drop(git.run(&["update-ref", "-d", &name, commit])),
            }
        }
    }
}

fn refuse<T>(repository: &Repository, why: impl Into<String>) -> Result<T, MoveError> {
    Err(MoveError::Folder { folder: repository.checkout.root.clone(), why: why.into() })
}

/// Checks that the incoming branch can be fast-forwarded, and returns its present commit.
fn check_branch(repository: &Repository, manifest: &Manifest) -> Result<Option<String>, MoveError> {
    let (Some(branch), Some(commit)) = (&manifest.branch, &manifest.commit) else {
        return Ok(None);
    };
    let git = &repository.checkout.git;
    let name = format!("refs/heads/{branch}");
    git.run(&["check-ref-format", &name])?;
    let Some(old_tip) = git.line(&["rev-parse", "-q", "--verify", &name])? else { return Ok(None) };
    if git.line(&["merge-base", "--is-ancestor", &old_tip, commit])?.is_none() {
        let why = format!(
            "has commits on the branch {branch} that the session lacks: merge them on one machine \
             first"
        );
        return refuse(repository, why);
    }
    if let Some(other) = repository.checkout.other_worktree_on(branch)? {
        let other = other.display();
        let why = format!("has the branch {branch} checked out in {other}: switch that worktree");
        return refuse(repository, why);
    }
    Ok(Some(old_tip))
}

/// Imports the bundle, and returns the reason if its history does not match the repository's.
fn history_mismatch(
    repository: &Repository,
    manifest: &Manifest,
    bundle: &Path,
) -> Result<Option<&'static str>, MoveError> {
    match unbundle(&repository.checkout.git, bundle) {
        Err(GitError::Failed { stderr, .. }) if stderr.contains("prerequisite") => {
            return Ok(Some(
                "lacks commits that the session archive builds on: try the move again",
            ));
        }
        read => read?,
    }
    let is_related = match (&repository.commit, &manifest.commit) {
        (Some(here), Some(commit)) => {
            repository.checkout.git.line(&["merge-base", here, commit])?.is_some()
        }
        // A repository without commits has no history that could conflict.
        (here, _) => here.is_none(),
    };
    Ok((!is_related).then_some("is a repository with an unrelated history: move it elsewhere"))
}
