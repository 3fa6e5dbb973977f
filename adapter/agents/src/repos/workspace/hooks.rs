//! Runs the owner's commit hooks in a sandbox or a container.
//!
//! There, git commits the node's index in a temporary git directory. The node takes only the tree
//! and the message of that commit, and makes the real one on the host, where the signing key is.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nexus_git::{GitError, at, capture, files};
use nexus_ids::CommitId;
use serde::Deserialize;

use super::Workspace;
use super::agent_git::AgentGit;
use super::private_git::{PrivateGit, Record};
use crate::containers::Mount;
use crate::executor::{Executor, Started};

/// The hooks that `git commit` runs.
const HOOKS: [&str; 4] = ["pre-commit", "prepare-commit-msg", "commit-msg", "post-commit"];
/// The timeout of all hooks together, as on the host.
pub(super) const TIMEOUT: Duration = Duration::from_secs(600);
/// The temporary git directory inside the container.
const GIT_DIRECTORY: &str = "/nexus/git";
/// The exit code of [`SCRIPT`] in an image without git.
const NO_GIT: i32 = 3;
/// The exit codes of git and of a shell for a program that cannot be started.
const NOT_RUN: [i32; 3] = [-1, 126, 127];
/// The size limit of its output, which is one commit id.
const OUTPUT_BYTES_MAX: u64 = 1_024;
/// The size limit of git's trace, which also has the git commands that hooks run.
const TRACE_BYTES_MAX: u64 = 16 << 20;

/// Commits standard input as the message, in the git directory `$1` and with the hooks in `$2`.
const SCRIPT: &str = r#"
command -v git >/dev/null || exit 3
export GIT_DIR="$1" GIT_WORK_TREE="$PWD"
# A hook may name an interpreter in the owner's clone, which is hidden, and then tries the PATH.
PATH="$PATH:$PWD/.venv/bin"
if ! git var GIT_COMMITTER_IDENT >/dev/null 2>&1; then
    git config user.name nexus && git config user.email nexus@localhost
fi
export GIT_TRACE2_EVENT="$1/trace"
git -c core.hooksPath="$2" commit --quiet --allow-empty --cleanup=whitespace --file=- >&2 &&
    git rev-parse HEAD
"#;

/// The outcome of the hooks.
#[derive(Debug)]
pub(super) enum Hooked {
    /// The node's index has the files to commit, with this message.
    Passed(String),
    /// The agent has to fix this first.
    Refused(HookFailure),
}

/// The reason why the hooks have let no commit through.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookFailure {
    /// The description, with the hook's output.
    pub text: String,
    /// False if the hook could not judge the commit, because it hangs or lacks a program.
    pub is_verdict: bool,
}

impl Hooked {
    fn invalid(text: String) -> Self {
        Self::Refused(HookFailure { text, is_verdict: true })
    }
}

impl Workspace {
    /// Runs the hooks, if there are any, for a commit of the node's index on top of `parent`.
    pub(super) fn run_hooks(
        &self,
        parent: &CommitId,
        message: String,
        timeout: Duration,
    ) -> Result<Hooked, GitError> {
        let configured = self.owner.hooks_setting()?;
        let owners = Some(self.owner.root().join(&configured)).filter(|hooks| hooks.is_dir());
        let hooks = owners.clone().unwrap_or_else(|| self.folder().join(&configured));
        if !HOOKS.iter().any(|name| files::exists(&hooks.join(name))) {
            return Ok(Hooked::Passed(message));
        }
        let directory = &self.private.directory;
        let scratch = tempfile::tempdir_in(directory).map_err(at(directory))?;
        let mut executor = self.add_mounts(self.executor.clone())?;
        let hooks = match owners {
            Some(owners) => self.mount_hooks(&owners, &mut executor)?,
            None => configured,
        };
        let instance = self.prepare_hooks(executor, scratch.path(), parent)?;
        let committed = self.commit_in(instance, scratch.path(), &hooks, &message, timeout);
        self.remove_hook_mount_point(&hooks);
        match committed? {
            Ok(commit) => self.adopt(scratch.path(), &commit, parent),
            Err(why) => Ok(Hooked::Refused(why)),
        }
    }

    /// Creates the temporary git directory in `scratch`, and a place that has it.
    fn prepare_hooks(
        &self,
        mut executor: Executor,
        scratch: &Path,
        parent: &CommitId,
    ) -> Result<Started, GitError> {
        let twin = PrivateGit { folder: scratch.to_owned(), ..self.private.clone() };
        let git = AgentGit(&twin);
        git.init(&self.owner, parent)?;
        git.copy_index(&self.private.index())?;
        git.set_head(Some(&self.private.required(Record::Branch)?), parent)?;
        let source = git.directory();
        let target = GIT_DIRECTORY.into();
        executor.add_mount(Mount { source, target, is_writable: true });
        executor.start().map_err(GitError::Run)
    }

    /// Returns the commit that the container has made, or the reason why it has made none.
    fn commit_in(
        &self,
        instance: Started,
        scratch: &Path,
        hooks: &Path,
        message: &str,
        timeout: Duration,
    ) -> Result<Result<CommitId, HookFailure>, GitError> {
        let folder = self.folder().canonicalize().map_err(at(self.folder()))?;
        let mut command = instance.command("hooks", &folder, "/bin/sh".as_ref());
        command.args(["-c", SCRIPT, "sh", GIT_DIRECTORY]).arg(hooks).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = command.spawn().map_err(GitError::Run)?;
        let result = capture(child, message.as_bytes(), OUTPUT_BYTES_MAX, timeout);
        let ended = result.as_ref().ok().and_then(Option::as_ref);
        let failure = ended.and_then(|ended| instance.failure(ended.code, &ended.errors));
        drop(instance);
        drop(self.exclude_commands()?);
        let Some(result) = result.map_err(GitError::Run)? else {
            let seconds = timeout.as_secs();
            let text = format!("`git commit` timed out after {seconds} s: a hook may hang");
            return Ok(Err(HookFailure { text, is_verdict: false }));
        };
        if let Some(error) = failure {
            return Err(GitError::Run(io::Error::other(error)));
        }
        match result.code {
            Some(0) => Ok(Ok(String::from_utf8_lossy(&result.output).trim().into())),
            Some(NO_GIT) => Err(self.refused("commit hooks need git: add it to the image")),
            _ => Ok(Err(refusal(&scratch.join(".git/trace"), &result.errors))),
        }
    }

    /// Puts the tree of the container's commit into the node's index.
    fn adopt(
        &self,
        scratch: &Path,
        commit: &CommitId,
        parent: &CommitId,
    ) -> Result<Hooked, GitError> {
        match self.replica.import_own(scratch, commit) {
            Err(error) if !error.is_transient() => {
                return Ok(Hooked::invalid(format!("the commit is invalid: {error}")));
            }
            imported => imported?,
        }
        if !self.replica.is_ancestor(parent, commit)? {
            return Ok(Hooked::invalid("a commit hook has moved HEAD elsewhere".to_owned()));
        }
        self.private.git().run(&["read-tree", "--reset", commit])?;
        let text = self.replica.git().text(&["cat-file", "commit", commit])?;
        Ok(Hooked::Passed(text.split_once("\n\n").unwrap_or_default().1.to_owned()))
    }
}

/// Describes a refused commit. git names the hook and its exit code only in its trace, the file
/// of `GIT_TRACE2_EVENT`.
pub(super) fn refusal(trace: &Path, output: &str) -> HookFailure {
    let failed = files::read(trace, TRACE_BYTES_MAX).and_then(|trace| failed_hook(&trace));
    let start = match failed {
        Some((name, code)) => format!("the {name} hook refused the commit with exit code {code}"),
        None => "a commit hook refused the commit".to_owned(),
    };
    let text = if output.is_empty() {
        format!("{start}, and printed nothing")
    } else {
        format!("{start}:\n{output}")
    };
    HookFailure { text, is_verdict: failed.is_none_or(|(_, code)| !NOT_RUN.contains(&code)) }
}

/// Returns the name and the exit code of the first hook that failed in a trace.
fn failed_hook(trace: &[u8]) -> Option<(&'static str, i32)> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Line {
        event: String,
        /// The git process that wrote the line.
        sid: String,
        hook_name: String,
        code: i32,
    }
    let lines = trace.split(|byte| *byte == b'\n');
    let mut lines = lines.filter_map(|line| serde_json::from_slice::<Line>(line).ok());
    let commit = lines.next()?.sid;
    let mut running = None;
    for line in lines.filter(|line| line.sid == commit) {
        match (line.event.as_str(), running) {
            ("child_start", _) => running = HOOKS.into_iter().find(|name| *name == line.hook_name),
            ("child_exit", Some(name)) if line.code != 0 => return Some((name, line.code)),
            _ => {}
        }
    }
    None
}
