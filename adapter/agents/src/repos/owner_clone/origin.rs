//! Fetches from and pushes to origin, in the owner's clone and with the owner's credentials.

use std::path::Path;
use std::time::Duration;

use nexus_git::{Git, GitError, quoted};
use nexus_ids::CommitId;

use super::OwnerClone;
use crate::repos::{Replica, lfs_objects};

/// The references that record origin's branches. A fetch leaves the user's remote-tracking branches
/// alone, because `git push --force-with-lease` relies on them.
pub(super) const FETCHED: &str = "refs/nexus/origin";
/// The references that record origin's tags. The user's own tags stay as they are.
pub(crate) const FETCHED_TAGS: &str = "refs/nexus/origin-tags";
/// Timeout for a fetch.
const FETCH_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout for downloading Git LFS objects or the commit of a submodule.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// A fetch that changes only the references that it names.
const FETCH: [&str; 7] = [
    "fetch",
    "--quiet",
    "--no-tags",
    "--no-prune",
    "--no-write-fetch-head",
    "--no-recurse-submodules",
    "--refmap=",
];

/// Origin's answer to a push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PushOutcome {
    /// The branch is at the commit.
    Pushed,
    /// The branch is not at the expected commit.
    Moved,
    /// Origin refused, for this reason.
    Rejected(String),
}

impl OwnerClone {
    /// Returns whether the clone has a remote named origin.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn has_origin(&self) -> Result<bool, GitError> {
        Ok(self.remote_setting(&self.origin_name()?, "url")?.is_some())
    }

    /// Fetches a branch of origin into the replica, and returns its commit; `None` if there is no
    /// origin or no such branch.
    ///
    /// # Errors
    /// If origin cannot be reached in time or asks for a password, or the objects are invalid.
    pub fn fetch_origin(
        &self,
        replica: &Replica,
        branch: &str,
    ) -> Result<Option<CommitId>, GitError> {
        self.fetch_branch(replica, branch, |refspec| self.fetch(&[refspec], FETCH_TIMEOUT))
    }

    /// Like [`Self::fetch_origin`], and records origin's tags for workspaces, unless the clone's
    /// settings say to fetch none.
    ///
    /// # Errors
    /// As [`Self::fetch_origin`].
    pub fn fetch_origin_with_tags(
        &self,
        replica: &Replica,
        branch: &str,
    ) -> Result<Option<CommitId>, GitError> {
        if self.remote_setting(&self.origin_name()?, "tagopt")?.as_deref() == Some("--no-tags") {
            return self.fetch_origin(replica, branch);
        }
        let tags = format!("+refs/tags/*:{FETCHED_TAGS}/*");
        self.fetch_branch(replica, branch, |refspec| {
            // Without the second option, `fetch.pruneTags` would delete the user's own tags.
            let with_tags = ["--prune", "--no-prune-tags", refspec, &tags];
            match self.fetch(&with_tags, FETCH_TIMEOUT) {
                // Tags must not keep nexus from following the branch.
                Err(GitError::Failed { stderr, .. }) if stderr.contains(FETCHED_TAGS) => {}
                Err(GitError::TimedOut { .. }) => {}
                result => return result,
            }
            self.fetch(&[refspec], FETCH_TIMEOUT)
        })
    }

    /// Passes a branch's refspec to `fetch`, and imports the tip.
    fn fetch_branch(
        &self,
        replica: &Replica,
        branch: &str,
        fetch: impl FnOnce(&str) -> Result<(), GitError>,
    ) -> Result<Option<CommitId>, GitError> {
        if !self.has_origin()? {
            return Ok(None);
        }
        let source = self.branch_reference(branch)?;
        let fetched = format!("{FETCHED}/{branch}");
        match fetch(&format!("+{source}:{fetched}")) {
            Err(GitError::Failed { stderr, .. }) if stderr.contains("couldn't find remote ref") => {
                return Ok(None);
            }
            result => result?,
        }
        let tip = CommitId(self.git().text(&["show-ref", "--verify", "--hash", &fetched])?);
        if !replica.has(&tip)? {
            replica.import(self.root(), &tip)?;
        }
        Ok(Some(tip))
    }

    /// Pushes a commit of the replica to a branch of origin, if that branch is at `expected`,
    /// or for `None`, does not exist. So a push can neither drop commits nor undo a rewind.
    ///
    /// The `pre-push` hook does not run here, because it would check the owner's files and not the
    /// commit. Git LFS objects are uploaded without it. After that, `time_left` gives the timeout.
    ///
    /// # Errors
    /// If the commit does not descend from `expected`, or origin is missing, cannot be reached or
    /// asks for a password. After a broken connection, origin may have accepted the push.
    pub fn push_origin(
        &self,
        replica: &Replica,
        commit: &CommitId,
        branch: &str,
        expected: Option<&CommitId>,
        time_left: &dyn Fn() -> Duration,
    ) -> Result<PushOutcome, GitError> {
        if let Some(expected) = expected
            && !replica.is_ancestor(expected, commit)?
        {
            let why = format!("pushing {commit} would drop commits of origin/{branch}");
            return Err(GitError::Rejected(why));
        }
        self.replace_on_origin(replica, commit, branch, expected, time_left)
    }

    /// Like [`Self::push_origin`], for a commit that need not descend from `expected`. The caller
    /// has to know that it has all the work of that commit.
    ///
    /// # Errors
    /// If origin is missing, cannot be reached or asks for a password.
    pub fn replace_on_origin(
        &self,
        replica: &Replica,
        commit: &CommitId,
        branch: &str,
        expected: Option<&CommitId>,
        time_left: &dyn Fn() -> Duration,
    ) -> Result<PushOutcome, GitError> {
        self.origin_url()?;
        let target = self.branch_reference(branch)?;
        replica.export(self.root(), commit)?;
        let Some(commit) = self.resolve(commit)? else {
            return Err(self.refused(&format!("it lacks the commit {commit:?}")));
        };
        self.push_lfs(replica, &commit)?;
        let refspec = format!("{commit}:{target}");
        let expected = expected.map_or("", |expected| expected.as_str());
        let lease = format!("--force-with-lease={target}:{expected}");
        let origin = self.origin_name()?;
        let push = [
            "push",
            &lease,
            "--porcelain",
            "--no-follow-tags",
            "--recurse-submodules=no",
            &origin,
            &refspec,
        ];
        let timeout = time_left();
        if timeout.is_zero() {
            return Err(GitError::Rejected("the push timed out before it began".to_owned()));
        }
        let git =
            self.connecting().set(format!("remote.{origin}.mirror"), "false").timeout(timeout);
        let result = git.try_run(&push, &[], u64::MAX)?;
        let git = git.timeout(FETCH_TIMEOUT);
        if result.code == Some(0) {
            // A push URL may lead to another repository than the one that is fetched.
            let has_push_url = self.remote_setting(&origin, "pushurl")?.is_some();
            if has_push_url
                && tip_on_origin(&git, &origin, &target)? == expected
                && commit.as_str() != expected
            {
                let why = "git pushed to remote.origin.pushurl, but the branch at \
                           remote.origin.url has not changed: let both lead to the same repository";
                return Ok(PushOutcome::Rejected(why.to_owned()));
            }
            return Ok(PushOutcome::Pushed);
        }
        let output = String::from_utf8_lossy(&result.output);
        let refusal = output.lines().find_map(|line| line.strip_prefix("!\t")?.split_once('\t'));
        let failed = GitError::Failed { command: "push".to_owned(), stderr: result.errors.clone() };
        let Some((_, summary)) = refusal.filter(|(_, summary)| summary.contains("rejected]"))
        else {
            return Err(failed);
        };
        if summary == "[rejected] (stale info)" {
            return Ok(PushOutcome::Moved);
        }
        // Origin reports a race that was lost during the push like any other refusal.
        match tip_on_origin(&git, &origin, &target)?.as_str() {
            tip if tip == commit.as_str() => return Ok(PushOutcome::Pushed),
            tip if tip != expected => return Ok(PushOutcome::Moved),
            _ if failed.is_transient() && !failed.is_disk_full() => return Err(failed),
            _ => {}
        }
        let remarks = result.errors.lines().filter(|line| line.starts_with("remote:"));
        let lines: Vec<_> = std::iter::once(summary).chain(remarks.map(str::trim_end)).collect();
        Ok(PushOutcome::Rejected(lines.join("\n")))
    }

    /// Fetches a commit of a submodule from its origin, without changing any reference.
    pub(crate) fn fetch_commit(&self, commit: &CommitId) -> Result<(), GitError> {
        self.fetch(&[commit], DOWNLOAD_TIMEOUT)
    }

    /// Downloads into the clone the Git LFS objects of a commit that is in the folder `objects`.
    pub(crate) fn fetch_lfs(&self, objects: &Path, commit: &CommitId) -> Result<(), GitError> {
        self.origin_url()?;
        let git = self.connecting().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(objects));
        git.timeout(DOWNLOAD_TIMEOUT).run(&["lfs", "fetch", &self.origin_name()?, commit]).map(drop)
    }

    /// Uploads the Git LFS objects that origin needs for a commit, if it uses Git LFS.
    fn push_lfs(&self, replica: &Replica, commit: &CommitId) -> Result<(), GitError> {
        let search = ["grep", "--quiet", "filter=lfs", commit, "--", ":(glob)**/.gitattributes"];
        if self.git().line(&search)?.is_none() {
            return Ok(());
        }
        // A clone that has only fetched a commit from nexus lacks its objects.
        let git = self.connecting();
        let stored = replica.shared_folder().join("lfs");
        let origin = self.origin_name()?;
        let needed = git.text(&["lfs", "push", "--dry-run", &origin, commit])?;
        for object in needed.lines().filter_map(|line| lfs_objects::path(line.split(' ').nth(1)?)) {
            lfs_objects::share(&object, &stored, &self.lfs_folder())?;
        }
        git.run(&["lfs", "push", &origin, commit]).map(drop)
    }

    fn fetch(&self, wanted: &[&str], timeout: Duration) -> Result<(), GitError> {
        // The reflog remembers commits that origin drops later.
        let git = self.connecting().set("core.logAllRefUpdates", "always");
        git.timeout(timeout).run(&[&FETCH[..], &[&self.origin_name()?], wanted].concat()).map(drop)
    }

    /// Returns the URL of origin, as it is configured.
    ///
    /// # Errors
    /// If there is no origin.
    pub fn origin_url(&self) -> Result<String, GitError> {
        self.remote_setting(&self.origin_name()?, "url")?.ok_or_else(|| {
            self.refused("it has no remote named origin: add one with `git remote add origin URL`")
        })
    }

    /// Returns the URL from which git fetches origin, followed by its push URLs. Empty without
    /// `remote.origin.pushurl`.
    ///
    /// # Errors
    /// If the config cannot be read.
    pub fn fetch_and_push_urls(&self) -> Result<Vec<String>, GitError> {
        if self.remote_setting(&self.origin_name()?, "pushurl")?.is_none() {
            return Ok(Vec::new());
        }
        let origin = self.origin_name()?;
        let fetched = self.git().text(&["remote", "get-url", &origin])?;
        let pushed = self.git().text(&["remote", "get-url", "--push", "--all", &origin])?;
        Ok(fetched.lines().chain(pushed.lines()).map(str::to_owned).collect())
    }

    /// Returns the full name of a branch. An invalid name could change the meaning of a refspec.
    fn branch_reference(&self, branch: &str) -> Result<String, GitError> {
        let name = format!("refs/heads/{branch}");
        match self.git().line(&["check-ref-format", &name])? {
            Some(_) => Ok(name),
            None => Err(self.refused(&format!("{branch:?} is not a valid branch name"))),
        }
    }

    /// Returns a git that may connect to remotes.
    fn connecting(&self) -> Git {
        self.git().inherit(&["credential.helper", "GIT_ALLOW_PROTOCOL"]).without_prompts()
    }
}

/// Returns the commit of a reference on origin; empty if it does not exist.
fn tip_on_origin(git: &Git, origin: &str, reference: &str) -> Result<String, GitError> {
    let listed = git.text(&["ls-remote", origin, reference])?;
    let suffix = format!("\t{reference}");
    Ok(listed.lines().find_map(|line| line.strip_suffix(&suffix)).unwrap_or_default().to_owned())
}
