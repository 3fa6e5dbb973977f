//! A git worktree and a branch for each task, so that agents do not interfere with other work.
//!
//! The repository's own files and branches stay as they are: nothing is merged into them, and
//! nothing is pushed. Every step can be repeated after a crash.

mod dependencies;
mod final_tip;
mod limits;
mod start;

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

pub use dependencies::DependencyResult;
pub use final_tip::{FinalTip, abandoned_branches, abandoned_tip};
use nexus_git::preserve::{self, SetAside};
use nexus_git::snapshot::{Differences, Flags, stage_submodules};
use nexus_git::{Checkout, Entry, Git, GitError, IGNORED, at, listed};
use nexus_ids::CommitId;

use crate::repos::Visits;

/// The age in seconds at which the index lock of an agent whose turn has ended counts as stale.
const STALE_LOCK_SECONDS: u64 = 60;

/// The worktree of a task.
#[derive(Debug, Clone)]
pub struct Worktree {
    /// The worktree's path.
    pub folder: PathBuf,
    /// The task's branch.
    pub branch: String,
    /// The date of new commits, in seconds since 1970.
    pub now: u64,
    /// The folder that receives files which are in no commit when the worktree is removed.
    pub aside: PathBuf,
}

/// The changes that an agent made in its worktree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorktreeChanges {
    /// The commit against which the changes are shown, an ancestor of `commit`.
    pub base: CommitId,
    /// The tip of the task's branch.
    pub commit: CommitId,
    /// The files that were changed.
    pub files: Vec<String>,
    /// The changes, unless they are too long.
    pub diff: Option<String>,
    /// Folders that are repositories of their own: neither the branch nor the diff has their files.
    pub nested: Vec<String>,
    /// Sentences on content that is not on the branch, and where it is kept.
    pub notes: Vec<String>,
}

/// Returns the root of the repository that contains a folder; `None` if there is none, or it has no
/// commit.
///
/// # Errors
/// If git cannot be run, or refuses the repository.
pub fn repository(folder: &Path) -> Result<Option<PathBuf>, GitError> {
    let found = if folder.is_dir() { Checkout::find(folder)? } else { None };
    let Some(checkout) = found else { return Ok(None) };
    Ok(has(&checkout.git, "HEAD")?.then_some(checkout.root))
}

/// Returns whether a repository's files need git-crypt, which finds no key in a linked worktree.
/// A locked repository does not: its files stay encrypted.
///
/// # Errors
/// If git cannot be run, or refuses the repository.
pub fn needs_git_crypt(repository: &Path) -> Result<bool, GitError> {
    let Some(Checkout { root, config, git, .. }) = Checkout::find(repository)? else {
        return Ok(false);
    };
    // The owner's own command in the global config may know where the key is.
    let custom = config.custom_filters();
    let mut failing = config.filters();
    failing.retain(|name| {
        name.starts_with("git-crypt")
            && (!custom.contains(name) || git.blocked_filters().contains(name))
    });
    if failing.is_empty() {
        return Ok(false);
    }
    let filtered = git.filters_of(git.index()?.keys())?;
    Ok(filtered.iter().any(|(path, name)| failing.contains(name) && root.join(path).exists()))
}

impl Worktree {
    /// Creates the worktree from the repository's HEAD, and applies the results of earlier tasks.
    /// An existing worktree or branch is reused as it is. Returns the names of the results that it
    /// lacks.
    ///
    /// # Errors
    /// If git fails.
    pub fn prepare(
        &self,
        repository: &Path,
        earlier: &[DependencyResult],
    ) -> Result<Vec<String>, GitError> {
        let main = Checkout::find(repository)?.ok_or_else(|| {
            refused(
                repository,
                "it is no longer a repository: run `nexus task offer` in another one",
            )
        })?;
        let has_base = has(&main.git, &self.base())?;
        if self.exists() && has_base && self.open()?.index_file().exists() {
            return self.missing_dependencies(&self.open()?.git, earlier);
        }
        let was_made = has_base && has(&main.git, &self.branch)?;
        if !has(&main.git, &self.branch)? {
            main.git.run(&["branch", &self.branch])?;
        }
        if !self.exists() {
            main.add_worktree(&self.folder, &self.branch)?;
        }
        let checkout = self.open()?;
        self.reset(&checkout)?;
        if was_made {
            return self.missing_dependencies(&checkout.git, earlier);
        }
        let branch = main.git.line(&["symbolic-ref", "--quiet", "--short", "HEAD"])?;
        let missing = self.apply_dependencies(&checkout, earlier)?;
        self.set_start_branch(&checkout.git, branch.as_deref())?;
        checkout.git.run(&["update-ref", &self.base(), "HEAD"])?;
        Ok(missing)
    }

    /// Returns sentences that tell an agent which files lack their content in this worktree.
    ///
    /// # Errors
    /// If git fails.
    pub fn missing_content(&self) -> Result<Vec<String>, GitError> {
        let git = self.open()?.git;
        let is_pointer = |path: &PathBuf| {
            let path = self.folder.join(path);
            path.symlink_metadata().is_ok_and(|file| file.is_file() && file.len() < 1024)
                && fs::read(path).is_ok_and(|bytes| bytes.starts_with(b"version https://git-lfs"))
        };
        let filtered = git.filters_of(git.index()?.keys())?.into_iter();
        let large = filtered.filter(|(_, filter)| filter == "lfs").map(|(path, _)| path);
        let pointers = listed(large.filter(is_pointer)).map(|names| {
            format!("These files are Git LFS pointers (`git lfs pull` gets the content): {names}.")
        });
        let is_empty = |path: &PathBuf| !self.folder.join(path).join(".git").exists();
        let empty = listed(git.gitlinks()?.into_iter().filter(is_empty)).map(|names| {
            format!(
                "These submodules are empty (`git submodule update --init` fills them): {names}."
            )
        });
        let included = self.folder.join(".worktreeinclude").exists().then(|| {
            "The files that .worktreeinclude names are missing: only `nexus repo add` copies \
 them."
                .to_owned()
        });
        Ok(pointers.into_iter().chain(empty).chain(included).collect())
    }

    /// Returns the name of the git operation that is unfinished in this worktree, such as `merge`.
    /// The files may contain conflict markers then.
    ///
    /// # Errors
    /// If git fails.
    pub fn unfinished_operation(&self) -> Result<Option<&'static str>, GitError> {
        let Checkout { own, git, .. } = self.open()?;
        if own.join("rebase-merge").exists() || own.join("rebase-apply").exists() {
            return Ok(Some("rebase"));
        }
        for (head, name) in [
            ("MERGE_HEAD", "merge"),
            ("CHERRY_PICK_HEAD", "cherry-pick"),
            ("REVERT_HEAD", "revert"),
        ] {
            if has(&git, head)? {
                return Ok(Some(name));
            }
        }
        // `git stash pop` and `git merge --squash` leave only the conflicts.
        Ok((!git.run(&["ls-files", "--unmerged"])?.is_empty()).then_some("merge"))
    }

    /// Commits pending changes, and returns the difference from the merge base.
    ///
    /// # Errors
    /// If git fails.
    pub fn collect(
        &self,
        message: &str,
        diff_bytes_max: usize,
    ) -> Result<WorktreeChanges, GitError> {
        let checkout = self.open()?;
        let mut notes = Vec::from_iter(self.commit(&checkout, message)?);
        let git = &checkout.git;
        let base = CommitId(self.update_base(git)?);
        let commit = CommitId(git.text(&["rev-parse", "HEAD"])?);
        git.run(&["update-ref", &self.collected(), &commit])?;
        notes.extend(listed(git.paths(&IGNORED)?).map(|names| {
            format!(
                "Files that git ignores are not included; when the task is finished, they move \
                 from {} to {}: {names}.",
                self.folder.display(),
                SetAside::new(&self.aside).folder().display(),
            )
        }));
        notes.extend(Differences::find(git, &base)?.notes());
        let names = git.run(&["diff-tree", "-r", "--name-only", "-z", &base, "HEAD"])?;
        let files: Vec<String> =
            String::from_utf8_lossy(&names).split_terminator('\0').map(Into::into).collect();
        notes.extend(self.limits(&checkout, &base, &files)?);
        let diff = git.text_diff(&base, "HEAD", diff_bytes_max)?;
        let nested = self.nested(git)?;
        Ok(WorktreeChanges { base, commit, files, diff, nested, notes })
    }

    /// Returns the id of the files' tree, if it differs from what [`Self::collect`] returned last.
    ///
    /// # Errors
    /// If git fails.
    pub fn edits(&self) -> Result<Option<String>, GitError> {
        let checkout = self.open()?;
        let private = checkout.git.with_index(Some(&checkout.index_file()))?.0;
        let files = stage_files(&private)?;
        let collected = format!("{}^{{tree}}", self.collected());
        let collected = private.line(&["rev-parse", "--verify", "--quiet", &collected])?;
        Ok(collected.is_some_and(|tree| tree != files).then_some(files))
    }

    /// Returns whether the commits after `base` contain a secret of this machine.
    ///
    /// # Errors
    /// If git fails.
    pub fn has_secret(&self, base: &CommitId, commit: &CommitId) -> Result<bool, GitError> {
        self.open()?.git.history_has_secret(base, commit)
    }

    /// Commits pending changes, leaves the branch at `tip`, sets aside all files that no commit
    /// has, and removes the folder. Returns notes on where content is kept. A folder that is a
    /// repository of its own, as after a session move, is left as it is.
    ///
    /// # Errors
    /// If git fails, or the folder is locked or holds another repository. Then it stays.
    pub fn remove(&self, tip: &FinalTip) -> Result<Vec<String>, GitError> {
        // A linked worktree has a file there.
        let link = self.folder.join(".git");
        if link.is_dir() {
            return Ok(Vec::new());
        }
        let checkout = self.open()?;
        if checkout.own == checkout.common || checkout.own.join("locked").exists() {
            return Err(refused(
                &self.folder,
                "the worktree is locked or not linked: remove it manually",
            ));
        }
        let mut notes = Vec::new();
        // Without an index, the files are incomplete: a checkout or a removal was interrupted.
        if checkout.index_file().exists() {
            notes.extend(self.save_leftovers(&checkout)?);
        }
        notes.extend(self.set_final_tip(&checkout.git, tip)?);
        if !self.nested(&checkout.git)?.is_empty() || checkout.own.join("modules").exists() {
            return Err(refused(
                &self.folder,
                "the worktree contains another repository: remove it manually",
            ));
        }
        notes.extend(self.clear(&checkout)?);
        checkout.git.run(&["update-ref", "-d", &self.collected()])?;
        Visits::of(&self.folder).remove();
        fs::remove_file(&link).and_then(|()| fs::remove_dir(&self.folder)).map_err(at(&link))?;
        fs::remove_dir_all(&checkout.own).map_err(at(&checkout.own))?;
        Ok(notes)
    }

    /// Returns the commit from which the agent started.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn base_commit(&self) -> Result<Option<CommitId>, GitError> {
        Ok(self.open()?.git.line(&["rev-parse", "--verify", &self.base()])?.map(CommitId))
    }

    /// Adopts a folder that was moved from another machine, where the task started at this commit.
    ///
    /// # Errors
    /// If the repository lacks that commit.
    pub fn adopt(&self, base_commit: &CommitId) -> Result<(), GitError> {
        self.open()?.git.run(&["update-ref", &self.base(), base_commit]).map(drop)
    }

    /// Commits pending changes, unless they may contain conflict markers.
    fn save_leftovers(&self, checkout: &Checkout) -> Result<Option<String>, GitError> {
        let Some(operation) = self.unfinished_operation()? else {
            return self.commit(checkout, "Save uncommitted changes at the end of the task");
        };
        let head = checkout.git.text(&["rev-parse", "HEAD"])?;
        let kept = preserve::keep_commit(&checkout.git, &head)?;
        Ok(Some(format!("The last commit of an unfinished {operation} is kept as {kept}.")))
    }

    fn nested(&self, git: &Git) -> Result<Vec<String>, GitError> {
        let links = git.gitlinks()?.into_iter();
        let filled = links.filter(|name| self.folder.join(name).join(".git").exists());
        let all = filled.chain(Differences::find(git, "HEAD")?.nested);
        Ok(all.map(|name| name.components().as_path().display().to_string()).collect())
    }

    /// Empties the folder, and returns a sentence on the files that were set aside.
    fn clear(&self, checkout: &Checkout) -> Result<Option<String>, GitError> {
        let index = checkout.index_file();
        let mut aside = SetAside::new(&self.aside);
        if index.exists() {
            fs::remove_file(&index).map_err(at(&index))?;
        }
        preserve::clear(checkout, &self.folder, Some("HEAD"), &mut aside)?;
        Ok(aside.used().map(|to| format!("Uncommitted files were saved in {}.", to.display())))
    }

    /// Checks the branch out. Files that were in the folder before are set aside.
    fn reset(&self, checkout: &Checkout) -> Result<(), GitError> {
        if let Some(note) = self.clear(checkout)? {
            tracing::warn!("{} is checked out again. {note}", self.folder.display());
        }
        checkout.git.run(&["reset", "-q", "--hard"]).map(drop)
    }

    fn exists(&self) -> bool {
        self.folder.join(".git").exists()
    }

    /// Returns the reference to the commit from which the agent began.
    fn base(&self) -> String {
        format!("refs/nexus/base/{}", self.branch)
    }

    /// Returns the reference to the commit that [`Self::collect`] returned last.
    fn collected(&self) -> String {
        format!("refs/nexus/collected/{}", self.branch)
    }

    fn open(&self) -> Result<Checkout, GitError> {
        let real = self.folder.canonicalize().map_err(at(&self.folder))?;
        // An agent can delete `.git`, or point it to a repository that it must not change.
        let found = Checkout::find(&real)?.filter(|it| it.root == real && it.owns_git_dir());
        let why = "its .git is missing or belongs to another folder: run `git worktree repair`";
        let mut checkout = found.ok_or_else(|| refused(&self.folder, why))?;
        let date = format!("{} +0000", self.now);
        checkout.git = checkout.git.env("GIT_AUTHOR_DATE", &date).env("GIT_COMMITTER_DATE", date);
        Ok(checkout)
    }

    /// Removes the index lock of a git command that was killed, as by a tool's timeout.
    fn remove_stale_lock(&self, checkout: &Checkout) {
        let lock = checkout.own.join("index.lock");
        let written = lock.symlink_metadata().ok().and_then(|it| u64::try_from(it.mtime()).ok());
        let is_stale = written.is_some_and(|at| self.now.saturating_sub(at) >= STALE_LOCK_SECONDS);
        // A person's git may hold the lock for longer: in a shell, or in their own clone, where a
        // moved agent may work.
        if is_stale && checkout.own != checkout.common && !Visits::of(&self.folder).has_shell() {
            // If this fails, git reports the lock.
            fs::remove_file(lock).ok();
        }
    }

    /// Commits the folder to the task's branch, whatever the agent has checked out. Returns a
    /// sentence on staged content that the commit does not have.
    fn commit(&self, checkout: &Checkout, message: &str) -> Result<Option<String>, GitError> {
        let git = &checkout.git;
        let own = format!("refs/heads/{}", self.branch);
        let left_branch = git.line(&["symbolic-ref", "--quiet", "HEAD"])?.as_ref() != Some(&own);
        if left_branch {
            git.run(&["update-ref", "--no-deref", "HEAD", "HEAD"])?;
        }
        self.remove_stale_lock(checkout);
        Flags::reveal_edits(checkout)?;
        let head = git.tree("HEAD")?;
        let before = git.index()?;
        // With a private index, the agent cannot change the entries meanwhile.
        let private = git.with_index(Some(&checkout.index_file()))?.0;
        let staged = private.line(&["write-tree"])?;
        let files = stage_files(&private)?;
        let after = private.index()?;
        let is_lost = |(path, entry): (&PathBuf, &Entry)| {
            ![head.get(path), after.get(path)].contains(&Some(entry))
        };
        let mut note = None;
        if let Some(tree) = staged
            && before.iter().any(is_lost)
        {
            let commit = git.text(&["commit-tree", &tree, "-p", "HEAD", "-m", "Staged files"])?;
            let kept = preserve::keep_commit(git, &commit)?;
            note = Some(format!("Staged versions that were edited again are kept as {kept}."));
        }
        git.run(&["read-tree", "--reset", &files])?;
        git.try_run(&["update-index", "-q", "--refresh"], &[], u64::MAX)?;
        if private.line(&["diff-index", "--cached", "--quiet", "HEAD", "--"])?.is_none() {
            private.run_with_input(&["commit", "--quiet", "--file=-"], message.as_bytes())?;
        }
        if left_branch {
            if has(git, &own)? {
                // Keeps the commits that only the task's branch has in its history.
                git.run(&["merge", "--strategy=ours", "--no-ff", "--no-edit", &own])?;
            }
            git.run(&["checkout", "-q", "-B", &self.branch])?;
        }
        Ok(note)
    }
}

/// Makes a private index match the files, and returns the id of its tree.
fn stage_files(private: &Git) -> Result<String, GitError> {
    stage_submodules(private)?;
    Differences::find(private, "HEAD")?.stage(private, None)?;
    private.text(&["write-tree"])
}

fn refused(folder: &Path, why: &str) -> GitError {
    GitError::Refused { folder: folder.to_owned(), why: why.to_owned() }
}

fn has(git: &Git, revision: &str) -> Result<bool, GitError> {
    Ok(git.line(&["rev-parse", "--verify", "--quiet", revision])?.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Worktree {
        fn git(&self) -> Git {
            Git::unconfined(&self.folder)
        }
    }

    #[test]
    fn git_crypt_is_needed_only_for_unlocked_files() {
        let root = tempfile::tempdir().unwrap();
        let shop = root.path();
        let git = Git::unconfined(root.path());
        git.run(&["init"]).unwrap();
        fs::write(shop.join(".gitattributes"), "*.key filter=git-crypt\n").unwrap();
        fs::write(shop.join("api.key"), "secret").unwrap();
        git.run(&["add", "--all"]).unwrap();
        assert!(!needs_git_crypt(shop).unwrap(), "the repository is locked");
        git.run(&["config", "filter.git-crypt.smudge", "git-crypt smudge"]).unwrap();
        assert!(needs_git_crypt(shop).unwrap());
        fs::write(shop.join(".gitattributes"), "*.pem filter=git-crypt\n").unwrap();
        assert!(!needs_git_crypt(shop).unwrap(), "no file is encrypted");
    }

    #[test]
    fn a_task_builds_on_others_and_leaves_the_repository_alone() {
        let root = tempfile::tempdir().unwrap();
        let shop = root.path().join("shop");
        let git = Git::unconfined(root.path());
        git.run(&["init", "shop"]).unwrap();
        assert_eq!(repository(&shop).unwrap(), None);
        Git::unconfined(&shop).run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        let tree = |name: &str| Worktree {
            folder: root.path().join(name).join("shop"),
            branch: format!("nexus/{name}"),
            now: 1_800_000_000,
            aside: root.path().join("aside"),
        };
        let first = tree("1");
        first.prepare(&shop, &[]).unwrap();
        fs::write(first.folder.join("ü.txt"), "one\r\n").unwrap();
        fs::write(first.folder.join("latin"), b"caf\xe9\n").unwrap();
        first.prepare(&shop, &[]).unwrap();
        assert_eq!(first.collect("one", 10).unwrap().diff, None);
        let left = first.collect("one", 9_999).unwrap();
        assert_eq!(left.files, ["latin", "ü.txt"]);
        assert!(left.diff.as_ref().unwrap().contains("+one"));
        first.remove(&FinalTip::Latest).unwrap();
        assert!(!first.folder.exists() && !shop.join("ü.txt").exists());

        let result = |revision, diff| DependencyResult { name: "first".into(), revision, diff };
        let near = result(Some(first.branch.clone()), String::new());
        let far = result(None, left.diff.unwrap());
        for (name, earlier) in
            [("2", vec![near.clone()]), ("3", vec![far.clone()]), ("4", vec![near, far])]
        {
            assert!(tree(name).prepare(&shop, &earlier).unwrap().is_empty(), "{name}");
            assert_eq!(fs::read(tree(name).folder.join("ü.txt")).unwrap(), b"one\r\n");
            assert_eq!(fs::read(tree(name).folder.join("latin")).unwrap(), b"caf\xe9\n");
            assert!(tree(name).collect("none", 9_999).unwrap().files.is_empty());
        }
        assert_eq!(tree("5").prepare(&shop, &[result(None, "words".into())]).unwrap(), ["first"]);
        // A task that is reopened finds its work again.
        first.prepare(&shop, &[]).unwrap();
        assert_eq!(first.collect("one", 9_999).unwrap().files, left.files);
    }

    #[test]
    fn a_repository_in_the_place_of_a_worktree_is_left_as_it_is() {
        let root = tempfile::tempdir().unwrap();
        let tree = Worktree {
            folder: root.path().join("shop"),
            branch: "task".into(),
            now: 1 << 30,
            aside: root.path().join("aside"),
        };
        Git::unconfined(root.path()).run(&["init", "--initial-branch=mine", "shop"]).unwrap();
        tree.git().run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        fs::write(tree.folder.join("draft"), "not for a commit").unwrap();
        tree.remove(&FinalTip::Latest).unwrap();
        let status = tree.git().run(&["status", "--short", "--branch"]).unwrap();
        assert_eq!(String::from_utf8_lossy(&status), "## mine\n?? draft\n");
    }

    #[test]
    fn nothing_is_lost_whatever_an_agent_does_with_git() {
        let root = tempfile::tempdir().unwrap();
        let shop = root.path().join("shop");
        let main = Git::unconfined(&shop);
        Git::unconfined(root.path()).run(&["init", "shop"]).unwrap();
        main.run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        main.run(&["branch", "theirs"]).unwrap();
        let begun = |name: &str| {
            let tree = Worktree {
                folder: root.path().join(name),
                branch: name.into(),
                now: 1 << 30,
                aside: root.path().join("aside"),
            };
            tree.prepare(&shop, &[]).unwrap();
            tree
        };
        for (name, strays) in [
            ("new", "checkout -b feature"),
            ("none", "checkout --detach"),
            ("other", "checkout theirs"),
            ("renamed", "branch -m better"),
        ] {
            let tree = begun(name);
            tree.git().run(&["commit", "--allow-empty", "-m", "early"]).unwrap();
            tree.git().run(&strays.split(' ').collect::<Vec<_>>()).unwrap();
            fs::write(tree.folder.join("work"), name).unwrap();
            assert_eq!(tree.collect("late", 999).unwrap().files, ["work"]);
            tree.remove(&FinalTip::Latest).unwrap();
            assert_eq!(main.run(&["show", &format!("{name}:work")]).unwrap(), name.as_bytes());
            assert!(main.line(&["log", name]).unwrap().unwrap().contains("early"), "{name}");
        }
        assert!(!has(&main, "theirs~").unwrap());

        let tree = begun("nested");
        tree.git().run(&["init", "sub"]).unwrap();
        tree.git().run(&["-C", "sub", "commit", "--allow-empty", "-m", "inner"]).unwrap();
        assert_eq!(tree.collect("outer", 999).unwrap().nested, ["sub"]);
        tree.remove(&FinalTip::Latest).unwrap_err();
        assert!(tree.folder.join("sub/.git").exists());
    }
}
