//! Makes a task's result: one commit of the workspace's files, as the owner would have made it.

use std::fs;

use nexus_git::snapshot::Differences;
use nexus_git::{Git, GitError, at, index, listed, scratch_folder};
use nexus_ids::CommitId;

use super::Workspace;
use super::hooks::{self, Hooked, refusal};
use super::message::Message;
use super::private_git::Record;
use super::staging::Staged;
use crate::executor::Executor;

/// The fixed variables that would make hooks behave differently than in the owner's shell.
const HOOK_ENVIRONMENT: [&str; 5] =
    ["GIT_ALLOW_PROTOCOL", "GIT_LFS_SKIP_SMUDGE", "LANGUAGE", "LC_ALL", "PYTHONSAFEPATH"];
/// The note for an owner without `user.name` or `user.email`.
const NO_IDENTITY: &str = "The commit is by nexus <nexus@localhost>, because git has no user.name \
                           or user.email in the owner's clone.";
/// The note for an agent whose commits cannot be imported.
const NO_MESSAGES: &str = "The messages of the agent's commits are left out, because those commits \
                           are invalid, or contain a secret or a file of .worktreeinclude.";

/// The result of [`Workspace::commit`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Committed {
    /// The files are committed.
    Done {
        /// The commit's parent: the task's base, or a newer head that was merged.
        base: CommitId,
        /// The commit, which is in the replica. It equals `base` if nothing changed.
        commit: CommitId,
        /// Sentences on content that the commit lacks.
        notes: Vec<String>,
    },
    /// The agent has to fix this first.
    Refused(String),
    /// A commit hook has rejected the files, or changed them in a way that is not allowed.
    RefusedByHook(String),
}

impl Workspace {
    /// Commits the files on top of their base, or of the part of `head` that was merged into them,
    /// with the owner's identity, signature and hooks. The agent's branch moves to the commit.
    /// `logged` is the task's base in the log. [`Self::choose_message`] overrides `message`.
    ///
    /// # Errors
    /// If the workspace does not exist, signing fails, or git fails for another reason.
    pub fn commit<'a>(
        &self,
        logged: &CommitId,
        head: &CommitId,
        message: impl Into<Message<'a>>,
    ) -> Result<Committed, GitError> {
        let _lock = self.open()?;
        let mut commands = self.exclude_commands()?;
        self.check_commit(head)?;
        if let Some(command) = self.unfinished_operation() {
            return Ok(Committed::Refused(format!(
                "`git {command}` is unfinished: run `git {command} --continue` or `git {command} \
                 --abort`"
            )));
        }
        self.configure(head)?;
        let (history, base) = self.history_and_base(logged)?;
        let parent = self.merged_base(&history, &base, head)?;
        let Staged { tree, withheld } = self.stage(&parent)?;
        if let Some(names) = listed(withheld) {
            return Ok(Committed::Refused(secret_refusal(&names)));
        }
        if let Some(names) = listed(self.unresolved(&history, &parent, &tree)?) {
            return Ok(Committed::Refused(format!(
                "conflict markers remain in {names}: resolve the conflicts. If the markers are \
                 intended, set conflict-marker-size for the file in .gitattributes"
            )));
        }
        if let Some(why) = self.refuse_pulled(&history, &parent)? {
            return Ok(Committed::Refused(why));
        }
        let mut notes = Vec::new();
        let git = self.private.git();
        let branch = self.private.required(Record::Branch)?;
        self.private.set_head(&branch, &parent)?;
        if !index::changes(&git, &parent, &tree)?.is_empty() {
            let chosen = self.chosen_message()?;
            let given: Message<'a> = message.into();
            let own = self.own_messages(&history, [&base, &parent])?;
            if own.is_none() || self.private.text(Record::LostMessages)?.is_some() {
                notes.push(NO_MESSAGES.to_owned());
            }
            let mut message = given.with(chosen.as_deref(), &own.unwrap_or_default());
            if self.private.is_isolated() {
                drop(commands);
                message = match self.run_hooks(&parent, message, hooks::TIMEOUT)? {
                    Hooked::Passed(message) => message,
                    Hooked::Refused(why) => return Ok(Committed::RefusedByHook(why.text)),
                };
                commands = self.exclude_commands()?;
            }
            if let Some(why) = self.run_commit(&message, &mut notes)? {
                return Ok(Committed::RefusedByHook(why));
            }
        }
        let commit = CommitId(git.text(&["rev-parse", "--verify", "HEAD"])?);
        if let Some(refusal) = self.find_fault(&parent, &commit)? {
            return Ok(refusal);
        }
        notes.extend(self.omissions()?);
        self.settle_branches(&history, &commit)?;
        self.move_head(&branch, &commit)?;
        self.private.write(Record::Base, parent.as_bytes())?;
        self.finish_draft(&tree, commit == parent)?;
        drop(commands);
        Ok(Committed::Done { base: parent, commit, notes })
    }

    /// Returns the names of the work without which a commit would misrepresent the task: changes
    /// inside submodules and, if the commit `is_empty`, nested repositories.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn uncommittable_work(&self, is_empty: bool) -> Result<Option<String>, GitError> {
        let _lock = self.open()?;
        let mut names = self.submodule_work()?;
        if is_empty {
            names.extend(self.left_out()?.nested);
        }
        Ok(listed(names))
    }

    /// Returns the files and nested repositories that staging has left out.
    fn left_out(&self) -> Result<Differences, GitError> {
        let git = self.private.git();
        git.line(&["update-index", "-q", "--ignore-submodules", "--refresh"])?;
        let base = self.private.commit(Record::Base)?;
        Ok(Differences::find(&git, &base)?.without(&self.included()?))
    }

    /// Runs `git commit`, and returns the reason if a hook refuses.
    fn run_commit(
        &self,
        message: &str,
        notes: &mut Vec<String>,
    ) -> Result<Option<String>, GitError> {
        let (git, has_identity) = self.private.git_as_owner(&self.owner)?;
        notes.extend((!has_identity).then(|| NO_IDENTITY.to_owned()));
        let git = if self.private.is_isolated() { git } else { self.with_hooks(git)? };
        let scratch = scratch_folder()?;
        let trace = scratch.path().join("trace");
        let git = git.env("GIT_TRACE2_EVENT", &trace);
        let commit = ["commit", "--quiet", "--allow-empty", "--cleanup=whitespace", "--file=-"];
        let result = match git.try_run(&commit, message.as_bytes(), u64::MAX) {
            Err(error @ GitError::TimedOut { .. }) => {
                return Ok(Some(format!("{error}: a commit hook may hang")));
            }
            result => result?,
        };
        match result.code {
            Some(0) => Ok(None),
            // git's own failures have the code 128.
            Some(1) => Ok(Some(refusal(&trace, &result.errors).text)),
            _ => Err(GitError::Failed { command: "commit".to_owned(), stderr: result.errors }),
        }
    }

    /// Returns a git that runs the owner's hooks on the host.
    fn with_hooks(&self, git: Git) -> Result<Git, GitError> {
        // The owner's copy of hooks in the work tree comes first: an agent cannot weaken it, and
        // it has generated files such as husky's.
        let configured = self.owner.hooks_setting()?;
        let hooks = Some(self.owner.root().join(&configured)).filter(|hooks| hooks.is_dir());
        let mut git = git.inherit(&["core.hooksPath"]).inherit(&HOOK_ENVIRONMENT);
        if let Executor::Host { path: Some(path), .. } = &self.executor {
            git = git.env("PATH", path);
        }
        Ok(git.set("core.hooksPath", hooks.unwrap_or(configured).to_string_lossy()))
    }

    /// Returns why a commit must not leave this machine, or why other machines would refuse it.
    fn find_fault(
        &self,
        parent: &CommitId,
        commit: &CommitId,
    ) -> Result<Option<Committed>, GitError> {
        let git = self.private.git();
        let included = self.included()?;
        let changes = index::changes(&git, parent, commit)?;
        let mut paths = changes.iter().map(|change| &change.path);
        if let Some(names) = listed(paths.clone().filter(|path| included.contains(*path))) {
            return Ok(Some(Committed::RefusedByHook(format!(
                "a commit hook added files of .worktreeinclude: ignore {names} in .gitignore"
            ))));
        }
        if let Some(names) = listed(git.files_with_secrets(parent, commit)?) {
            return Ok(Some(Committed::Refused(secret_refusal(&names))));
        }
        // These are the only files whose content `git fsck` checks.
        if !paths.any(|path| path.ends_with(".gitmodules") || path.ends_with(".gitattributes")) {
            return Ok(None);
        }
        let pack = ["pack-objects", "--quiet", "--revs", "--stdout", "--filter=blob:limit=16k"];
        let pack = git.run_with_input(&pack, format!("{commit}\n^{parent}\n").as_bytes())?;
        let scratch = scratch_folder()?;
        let file = scratch.path().join("result.pack");
        fs::write(&file, pack).map_err(at(&file))?;
        match git.run(&["index-pack", "--strict", &file.to_string_lossy()]) {
            Err(error) if !error.is_transient() => {
                let why = format!(".gitmodules or .gitattributes is invalid: {error}");
                Ok(Some(Committed::Refused(why)))
            }
            checked => checked.map(|_| None),
        }
    }

    /// Returns sentences on what the agent made that no commit has.
    fn omissions(&self) -> Result<Vec<String>, GitError> {
        let ignored = listed(self.ignored_work()?).map(|names| {
            format!(
                "Files that git ignores are not in the commit, and are set aside when the \
                 workspace is removed: {names}."
            )
        });
        let left_out = self.left_out()?;
        let nested = listed(left_out.nested.iter().chain(&self.submodule_work()?)).map(|names| {
            format!(
                "Changes inside submodules and nested repositories are not in the commit, and are \
                 set aside when the workspace is removed: {names}."
            )
        });
        Ok([ignored, nested].into_iter().flatten().chain(left_out.notes()).collect())
    }
}

fn secret_refusal(names: &str) -> String {
    format!(
        "the value of a secret is in {names}: remove the value and read it from the environment, \
         or ignore the file in .gitignore"
    )
}
