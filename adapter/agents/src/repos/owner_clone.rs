//! The user's own clone of a repository. Its configuration is trusted.
//!
//! nexus adds objects, the remote `nexus` with its remote-tracking branch, settings below `nexus`
//! and references under `refs/nexus`. It never changes the clone's files, index, local branches or
//! tags unasked.

mod divergence;
mod origin;
mod protected;
mod published;
mod remotes;
mod settings;
mod stamp;
mod tracking;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

pub use divergence::Divergence;
use nexus_git::{Checkout, Git, GitError};
use nexus_ids::{CommitId, RepoId};
pub(super) use origin::FETCHED_TAGS;
pub use origin::PushOutcome;
pub use protected::is_protected_by_macos;
use settings::Settings;
use stamp::Stamp;

/// The name of the remote that leads to the replica.
const REMOTE: &str = "nexus";
/// The usual names of a repository's main branch.
const MAIN_BRANCHES: [&str; 3] = ["main", "master", "trunk"];

/// The clone in which the user ran `nexus repo add`.
#[derive(Debug, Clone)]
pub struct OwnerClone {
    checkout: Arc<Checkout>,
    /// Absent if the config has sources that a stamp does not cover.
    stamp: Option<Arc<Stamp>>,
    /// The settings at the time of the stamp, once they were needed.
    settings: Arc<OnceLock<Arc<Settings>>>,
    /// True if fetches and pushes go to the remote of pull requests.
    is_for_pull_requests: bool,
}

impl OwnerClone {
    /// Opens the clone that contains a folder.
    ///
    /// # Errors
    /// If the folder is gone or protected, or is not in a repository with a work tree.
    pub fn open(folder: &Path) -> Result<Self, GitError> {
        let refused =
            |why: &str| GitError::Refused { folder: folder.to_owned(), why: why.to_owned() };
        protected::check(folder, |folder| folder.read_dir().map(drop))?;
        if !folder.is_dir() {
            return Err(refused(
                "the folder was deleted or moved: run `nexus repo add` in another clone",
            ));
        }
        let stamp = Stamp::take(folder);
        let checkout = Checkout::find(folder)?.ok_or_else(|| {
            refused("it is not a git repository: run `nexus repo add` in a clone")
        })?;
        let is_covered = !checkout.config.has_includes()
            && folder.join(".git").canonicalize().is_ok_and(|it| it == checkout.common);
        let stamp = is_covered.then(|| Arc::new(stamp));
        Ok(Self {
            checkout: Arc::new(checkout),
            stamp,
            settings: Arc::default(),
            is_for_pull_requests: false,
        })
    }

    /// Returns whether the clone's place and config are known to be as they were at [`Self::open`].
    pub fn is_unchanged(&self) -> bool {
        self.stamp.as_ref().is_some_and(|stamp| stamp.is_current())
    }

    /// Returns the top of the work tree, with symbolic links resolved.
    pub fn root(&self) -> &Path {
        &self.checkout.root
    }

    /// Checks that the clone has its whole history.
    ///
    /// # Errors
    /// If it is shallow or partial.
    pub fn check_complete(&self) -> Result<(), GitError> {
        if self.git().text(&["rev-parse", "--is-shallow-repository"])? == "true" {
            return Err(self.refused("it is a shallow clone: run `git fetch --unshallow`"));
        }
        let config = &self.checkout.config;
        if config.get("extensions.partialclone").is_some()
            || config.each("remote", "promisor").any(|(_, value)| value == "true")
        {
            return Err(self.refused("it is a partial clone: clone it again without --filter"));
        }
        Ok(())
    }

    /// Returns origin's default branch, or else one with a usual name, or else the current one.
    ///
    /// # Errors
    /// If there is no such branch.
    pub fn default_branch(&self) -> Result<String, GitError> {
        let of_origin = self.symbolic_branch("refs/remotes/origin/HEAD", "refs/remotes/origin/")?;
        let current = self.current_branch()?;
        let usual_current = current.as_deref().filter(|name| MAIN_BRANCHES.contains(name));
        let preferred = of_origin.as_deref().into_iter().chain(usual_current);
        for branch in preferred.chain(MAIN_BRANCHES).chain(current.as_deref()) {
            if self.tip(branch)?.is_some() {
                return Ok(branch.to_owned());
            }
        }
        Err(self.refused("it has no default branch: make a commit, or name a branch with --branch"))
    }

    /// Returns the branch that is checked out, if any.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn current_branch(&self) -> Result<Option<String>, GitError> {
        self.symbolic_branch("HEAD", "refs/heads/")
    }

    fn symbolic_branch(&self, name: &str, prefix: &str) -> Result<Option<String>, GitError> {
        let target = self.git().line(&["symbolic-ref", "--quiet", name])?.unwrap_or_default();
        Ok(target.strip_prefix(prefix).map(str::to_owned))
    }

    /// Returns the commit of a local branch, or else of origin's branch as it was last fetched.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn tip(&self, branch: &str) -> Result<Option<CommitId>, GitError> {
        match self.reference(&format!("refs/heads/{branch}"))? {
            None => self.reference(&format!("refs/remotes/origin/{branch}")),
            local => Ok(local),
        }
    }

    /// Returns the id of the repository: the root commit on the first-parent line of a revision.
    ///
    /// # Errors
    /// If the revision is not a commit.
    pub fn repo_id(&self, revision: &str) -> Result<RepoId, GitError> {
        let Some(commit) = self.resolve(revision)? else {
            let why = format!("{revision:?} is not a commit: make one, or name another branch");
            return Err(self.refused(&why));
        };
        self.git()
            .text(&["rev-list", "--first-parent", "--max-parents=0", &commit, "--"])
            .map(RepoId)
    }

    /// Returns whether the clone has a commit.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn has_commit(&self, commit: &CommitId) -> Result<bool, GitError> {
        Ok(self.resolve(commit)?.is_some())
    }

    /// Adds or updates the remote `nexus`.
    ///
    /// # Errors
    /// If the user has another remote with that name, or the config cannot be written.
    pub fn set_remote(
        &self,
        url: &str,
        upload_pack: &str,
        receive_pack: &str,
    ) -> Result<(), GitError> {
        if self.remote_setting(REMOTE, "url")?.is_some_and(|found| found != url)
            && !self.has_own_remote()?
        {
            return Err(self.refused(
                "it already has a remote named nexus: rename that with `git remote rename`",
            ));
        }
        let fetch = format!("+refs/heads/*:refs/remotes/{REMOTE}/*");
        let settings = [
            ("receivepack", receive_pack),
            ("uploadpack", upload_pack),
            ("url", url),
            ("fetch", fetch.as_str()),
        ];
        for (key, value) in settings {
            let name = format!("remote.{REMOTE}.{key}");
            self.git().run(&["config", "--local", "--replace-all", &name, value])?;
        }
        Ok(())
    }

    /// Removes the remote and the references that nexus added, if they exist.
    ///
    /// # Errors
    /// If the config cannot be written.
    pub fn remove_remote(&self) -> Result<(), GitError> {
        let git = self.git();
        if self.has_own_remote()? {
            git.run(&["remote", "remove", REMOTE])?;
        }
        let deletions =
            git.run(&["for-each-ref", "--format=delete %(refname)", origin::FETCHED])?;
        git.run_with_input(&["update-ref", "--stdin"], &deletions).map(drop)
    }

    /// Returns the existing files and folders from which nexus takes settings and hooks.
    pub(crate) fn trusted_paths(&self) -> Result<BTreeSet<PathBuf>, GitError> {
        let mut paths = self.settings()?.files();
        paths.extend([self.root().join(".git"), self.git_folder().to_owned(), self.hooks()?]);
        Ok(paths.iter().filter_map(|path| path.canonicalize().ok()).collect())
    }

    /// Returns the owner's checkout of a submodule.
    pub(super) fn submodule(&self, path: &Path) -> Result<Self, GitError> {
        let folder = self.root().join(path);
        let found = if folder.is_dir() { Checkout::find(&folder)? } else { None };
        let Some(checkout) = found.filter(|checkout| checkout.root == folder) else {
            return Err(self.refused(
                "the submodule is missing there: run `git submodule update --init --recursive`",
            ));
        };
        // A restricted run could have written a config anywhere else.
        if !checkout.common.starts_with(self.git_folder()) {
            return Err(self.refused(
                "the submodule's git directory is outside .git: run `git submodule absorbgitdirs`",
            ));
        }
        Ok(Self {
            checkout: Arc::new(checkout),
            stamp: None,
            settings: Arc::default(),
            is_for_pull_requests: false,
        })
    }

    pub(super) fn checkout(&self) -> &Checkout {
        &self.checkout
    }

    /// Returns the filters other than Git LFS and git-crypt that the clone's files use. They would
    /// run on the host.
    ///
    /// # Errors
    /// If git fails.
    pub fn used_custom_filters(&self) -> Result<Vec<String>, GitError> {
        let mut used = Vec::new();
        for name in self.checkout.config.custom_filters() {
            let files = self.git().run(&["ls-files", "-z"])?;
            let found =
                self.git().run_with_input(&["check-attr", "-z", "--stdin", "filter"], &files)?;
            let mut values = found.split(|byte| *byte == 0).skip(2).step_by(3);
            used.extend(values.any(|value| value == name.as_bytes()).then_some(name));
        }
        Ok(used)
    }

    /// Returns the git directory that has the objects and the config.
    pub(super) fn git_folder(&self) -> &Path {
        &self.checkout.common
    }

    /// Returns the folder of Git LFS.
    pub(super) fn lfs_folder(&self) -> PathBuf {
        self.git_folder().join(self.checkout.config.get("lfs.storage").unwrap_or("lfs"))
    }

    /// Returns the folder of hooks, which is relative if `core.hooksPath` is.
    pub(super) fn hooks_setting(&self) -> Result<PathBuf, GitError> {
        let git = self.git().inherit(&["core.hooksPath"]);
        let configured = git.line(&["config", "--type=path", "--get", "core.hooksPath"])?;
        Ok(configured.map_or_else(|| self.git_folder().join("hooks"), PathBuf::from))
    }

    /// Reads the current settings.
    pub(super) fn settings(&self) -> Result<Arc<Settings>, GitError> {
        if let Some(known) = self.settings.get()
            && self.is_unchanged()
        {
            return Ok(Arc::clone(known));
        }
        let settings = Arc::new(Settings::read(&self.git(), self.root())?);
        if self.is_unchanged() {
            self.settings.get_or_init(|| Arc::clone(&settings));
        }
        Ok(settings)
    }

    fn hooks(&self) -> Result<PathBuf, GitError> {
        Ok(self.root().join(self.hooks_setting()?))
    }

    /// Returns whether nexus made the remote `nexus`.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn has_own_remote(&self) -> Result<bool, GitError> {
        let url = self.remote_setting(REMOTE, "url")?;
        Ok(url.is_some_and(|url| url.starts_with("file://"))
            && self.remote_setting(REMOTE, "receivepack")?.is_some())
    }

    pub(super) fn remote_setting(
        &self,
        remote: &str,
        key: &str,
    ) -> Result<Option<String>, GitError> {
        self.setting(&format!("remote.{remote}.{key}"))
    }

    fn setting(&self, name: &str) -> Result<Option<String>, GitError> {
        if self.is_unchanged() {
            return Ok(self.checkout.config.get(name).map(str::to_owned));
        }
        self.git().line(&["config", "--get", name])
    }

    fn reference(&self, name: &str) -> Result<Option<CommitId>, GitError> {
        Ok(self.git().line(&["show-ref", "--verify", "--hash", name])?.map(CommitId))
    }

    fn resolve(&self, revision: &str) -> Result<Option<CommitId>, GitError> {
        let commit = format!("{revision}^{{commit}}");
        Ok(self
            .git()
            .line(&["rev-parse", "--verify", "--quiet", "--end-of-options", &commit])?
            .map(CommitId))
    }

    pub(super) fn git(&self) -> Git {
        Git::unconfined(self.root())
    }

    fn refused(&self, why: &str) -> GitError {
        GitError::Refused { folder: self.root().to_owned(), why: why.to_owned() }
    }
}
