//! Fetches from and pushes to origin, in the owner's clone and with the owner's credentials.

use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use nexus_git::{Git, GitError, capture, quoted};
use nexus_ids::CommitId;

use super::{OwnerClone, REMOTE};
use crate::repos::{Replica, lfs_objects};

/// The references that record origin's branches. A fetch leaves the user's remote-tracking branches
/// alone, because `git push --force-with-lease` relies on them.
pub(super) const FETCHED: &str = "refs/nexus/origin";
/// Timeout for a fetch. Tasks wait for it before they start.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for downloading Git LFS objects or the commit of a submodule.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);
/// Timeout for one call of `gh`.
const GH_TIMEOUT: Duration = Duration::from_secs(60);
/// The limit for the output of `gh`.
const GH_OUTPUT_BYTES_MAX: u64 = 64 * 1024;

/// A fetch that changes only the references that it names.
const FETCH: [&str; 8] = [
    "fetch",
    "--quiet",
    "--no-tags",
    "--no-prune",
    "--no-write-fetch-head",
    "--no-recurse-submodules",
    "--refmap=",
    "origin",
];

/// Origin's answer to a push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PushOutcome {
    /// The branch is at the commit.
    Pushed,
    /// Origin refused, for this reason.
    Rejected(String),
}

impl OwnerClone {
    /// Returns whether the clone has a remote named origin.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn has_origin(&self) -> Result<bool, GitError> {
        Ok(self.remote_setting("origin", "url")?.is_some())
    }

    /// Returns whether `gh`, which opens pull requests, is in this process's `PATH`.
    pub fn has_gh() -> bool {
        let path = std::env::var_os("PATH").unwrap_or_default();
        std::env::split_paths(&path).any(|folder| folder.join("gh").is_file())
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
        if !self.has_origin()? {
            return Ok(None);
        }
        let (source, fetched) = (self.branch_reference(branch)?, format!("{FETCHED}/{branch}"));
        match self.fetch(&format!("+{source}:{fetched}"), FETCH_TIMEOUT) {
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

    /// Pushes a commit of the replica to a branch of origin, never with force.
    ///
    /// The `pre-push` hook does not run, because it would check the owner's files and not the
    /// commit. Git LFS objects are uploaded without it.
    ///
    /// # Errors
    /// If there is no origin, or it cannot be reached or asks for a password.
    pub fn push_origin(
        &self,
        replica: &Replica,
        commit: &CommitId,
        branch: &str,
    ) -> Result<PushOutcome, GitError> {
        self.origin_url()?;
        let target = self.branch_reference(branch)?;
        replica.export(self.root(), commit)?;
        let Some(commit) = self.resolve(commit)? else {
            return Err(self.refused(&format!("it lacks the commit {commit:?}")));
        };
        self.push_lfs(replica, &commit)?;
        let refspec = format!("{commit}:{target}");
        let push = [
            "push",
            "--porcelain",
            "--no-follow-tags",
            "--recurse-submodules=no",
            "origin",
            &refspec,
        ];
        let git = self.connecting().set("remote.origin.mirror", "false");
        let result = git.try_run(&push, &[], u64::MAX)?;
        if result.code == Some(0) {
            return Ok(PushOutcome::Pushed);
        }
        let output = String::from_utf8_lossy(&result.output);
        let refusal = output.lines().find_map(|line| line.strip_prefix("!\t")?.split_once('\t'));
        let Some((_, summary)) = refusal else {
            return Err(GitError::Failed { command: "push".to_owned(), stderr: result.errors });
        };
        let remarks = result.errors.lines().filter(|line| line.starts_with("remote:"));
        let lines: Vec<_> = std::iter::once(summary).chain(remarks.map(str::trim_end)).collect();
        Ok(PushOutcome::Rejected(lines.join("\n")))
    }

    /// Opens a pull request on origin with `gh`, unless one is open already. Returns its URL.
    ///
    /// # Errors
    /// If `gh` is missing, is not logged in, or fails.
    pub fn open_pull_request(
        &self,
        head: &str,
        base: &str,
        title: &str,
        body: &str,
    ) -> Result<String, GitError> {
        let branches = ["--head", head, "--base", base];
        let list = ["--state", "open", "--json", "url", "--jq", ".[].url"];
        if let Some(url) = self.pull_requests("list", &[&branches[..], &list].concat(), "")? {
            return Ok(url);
        }
        let create = ["--title", title, "--body-file", "-"];
        self.pull_requests("create", &[&branches[..], &create].concat(), body)?.ok_or_else(|| {
            GitError::Rejected(format!("`gh pr create` printed no URL for the branch {head}"))
        })
    }

    /// Fetches a commit of a submodule from its origin, without changing any reference.
    pub(crate) fn fetch_commit(&self, commit: &CommitId) -> Result<(), GitError> {
        self.fetch(commit, DOWNLOAD_TIMEOUT)
    }

    /// Downloads into the clone the Git LFS objects of a commit that is in the folder `objects`.
    pub(crate) fn fetch_lfs(&self, objects: &Path, commit: &CommitId) -> Result<(), GitError> {
        self.origin_url()?;
        let git = self.connecting().env("GIT_ALTERNATE_OBJECT_DIRECTORIES", quoted(objects));
        git.timeout(DOWNLOAD_TIMEOUT).run(&["lfs", "fetch", "origin", commit]).map(drop)
    }

    /// Uploads the Git LFS objects that origin needs for a commit, if it uses Git LFS.
    fn push_lfs(&self, replica: &Replica, commit: &CommitId) -> Result<(), GitError> {
        let search = ["grep", "--quiet", "filter=lfs", commit, "--", ":(glob)**/.gitattributes"];
        if self.git().line(&search)?.is_none() {
            return Ok(());
        }
        // A clone that has only fetched a commit from nexus lacks its objects.
        let (git, stored) = (self.connecting(), replica.shared_folder().join("lfs"));
        let needed = git.text(&["lfs", "push", "--dry-run", "origin", commit])?;
        for object in needed.lines().filter_map(|line| lfs_objects::path(line.split(' ').nth(1)?)) {
            lfs_objects::share(&object, &stored, &self.lfs_folder())?;
        }
        git.run(&["lfs", "push", "origin", commit]).map(drop)
    }

    fn fetch(&self, refspec: &str, timeout: Duration) -> Result<(), GitError> {
        self.connecting().timeout(timeout).run(&[&FETCH[..], &[refspec]].concat()).map(drop)
    }

    /// Runs a subcommand of `gh pr`, and returns the last URL that it prints.
    fn pull_requests(
        &self,
        action: &str,
        arguments: &[&str],
        input: &str,
    ) -> Result<Option<String>, GitError> {
        let (origin, remotes) = (self.origin_url()?, self.git().text(&["remote"])?);
        let mut gh = Command::new("gh");
        gh.args(["pr", action]).args(arguments).current_dir(self.root()).process_group(0);
        gh.env("GH_PROMPT_DISABLED", "1").env("GH_NO_UPDATE_NOTIFIER", "1").env("NO_COLOR", "1");
        // gh prefers a remote named upstream. It resolves ssh host aliases only in remotes.
        if remotes.lines().any(|remote| !["origin", REMOTE].contains(&remote)) {
            gh.env("GH_REPO", origin);
        }
        gh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let failed = |why: &str| GitError::Rejected(format!("`gh pr {action}` failed: {why}"));
        let child = gh.spawn().map_err(|error| {
            if error.kind() == ErrorKind::NotFound {
                return failed("install the GitHub CLI, and run `gh auth login`");
            }
            failed(&error.to_string())
        })?;
        let result = capture(child, input.as_bytes(), GH_OUTPUT_BYTES_MAX, GH_TIMEOUT)
            .map_err(|error| failed(&error.to_string()))?
            .ok_or_else(|| failed("it timed out"))?;
        if result.code != Some(0) {
            return Err(failed(&result.errors));
        }
        let output = String::from_utf8_lossy(&result.output);
        Ok(output.lines().map(str::trim).rfind(|line| line.starts_with("http")).map(str::to_owned))
    }

    fn origin_url(&self) -> Result<String, GitError> {
        self.remote_setting("origin", "url")?.ok_or_else(|| {
            self.refused("it has no remote named origin: add one with `git remote add origin URL`")
        })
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
