//! Saves a workspace as a commit while its agent works.
//!
//! The commit's tree has the files, and its parents are the agent's `HEAD` and the commits of a
//! merge or rebase in progress, and then its stashes and branches. Its message names their roles,
//! and the base of the files.

use nexus_git::{GitError, index, listed};
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;
use super::other_work::LOST_LINE;
use super::private_git::Record;
use super::staging::Staged;

/// The message of a snapshot, up to the roles of its parents.
const MESSAGE: &str = "Save work in progress\n\nNexus-Parents:";

/// The state of a workspace at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The commit, which is in the replica.
    pub commit: CommitId,
    /// The files that the task has changed, without those that came from the target branch.
    pub changed: Vec<String>,
}

impl Workspace {
    /// Saves the files and the agent's commits in the replica. Equal states give equal commits.
    ///
    /// It runs no hook, and neither takes nor waits for a lock of the agent's git.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn snapshot(&self, logged: &CommitId) -> Result<Snapshot, GitError> {
        let _lock = self.open()?;
        let (history, own) = self.history_and_base(logged)?;
        let target = if history.tips() == [&own] { None } else { self.replica.target()? };
        let base = match target {
            Some((_, tip)) => self.merged_base(&history, &own, &tip)?,
            None => own.clone(),
        };
        let (tree, withheld) = self.without_secrets(&base, self.stage(&base)?)?;
        let History { head, merge, rebased, .. } = self.import_history(&history, &base)?;
        let mut parents = Vec::new();
        let mut message = MESSAGE.to_owned();
        for (role, commit) in
            [("head", Some(&head)), ("merge", merge.as_ref()), ("rebase", rebased.as_ref())]
        {
            if let Some(commit) = commit {
                parents.push(commit);
                message = format!("{message} {role}");
            }
        }
        let (refs, lines) = self.save_other_work(&history, &base)?;
        for commit in refs.iter().map(|found| &found.commit) {
            parents.extend((!parents.contains(&commit)).then_some(commit));
        }
        // The base has to reach other machines even if the agent has checked out an older commit.
        if !parents.contains(&&own) && !self.replica.is_ancestor(&own, &head)? {
            parents.push(&own);
        }
        message += &lines;
        message.extend(withheld.map(|it| format!("\n{LOST_LINE}changes with a secret in {it}")));
        message += &self.save_draft(&own)?;
        let commit = self.commit_tree(&tree, &parents, &message)?;
        self.private.write(Record::Saved, commit.as_bytes())?;
        let changes = index::changes(&self.private.git(), &base, &tree)?;
        let changed = changes.iter().map(|it| it.path.to_string_lossy().into_owned()).collect();
        Ok(Snapshot { commit, changed })
    }

    /// Returns a tree without the changes that contain a secret, and the names of their files. The
    /// workspace keeps those files, and its removal sets them aside.
    fn without_secrets(
        &self,
        base: &CommitId,
        Staged { tree, withheld }: Staged,
    ) -> Result<(String, Option<String>), GitError> {
        // The index may have a file from before its secret was stored.
        let names = self.private.git().files_with_secrets(base, &tree)?;
        if names.is_empty() {
            return Ok((tree, listed(&withheld)));
        }
        let (git, _) = self.private.git().with_index(Some(&self.private.index()))?;
        let old = git.tree(base)?;
        index::set_entries(&git, names.iter().map(|name| (name, old.get(name))), base)?;
        Ok((git.text(&["write-tree"])?, listed(names.union(&withheld))))
    }

    /// Returns the history that a snapshot has saved. Any other commit is its own head.
    pub(super) fn history_of_snapshot(&self, commit: &CommitId) -> Result<History, GitError> {
        let text = self.replica.git().text(&["cat-file", "commit", commit])?;
        let (header, message) = text.split_once("\n\n").unwrap_or_default();
        let fields = message.strip_prefix(MESSAGE).unwrap_or_default();
        let (roles, other_work) = fields.split_once('\n').unwrap_or((fields, ""));
        let parents = header.lines().filter_map(|line| line.strip_prefix("parent "));
        let mut history = History { other_work: other_work.to_owned(), ..History::at(commit) };
        for (role, parent) in roles.split_whitespace().zip(parents.map(str::to_owned)) {
            match role {
                "head" => history.head = CommitId(parent),
                "merge" => history.merge = Some(CommitId(parent)),
                "rebase" => history.rebased = Some(CommitId(parent)),
                _ => {}
            }
        }
        Ok(history)
    }

    /// Makes a commit that depends only on the arguments.
    pub(super) fn commit_tree(
        &self,
        tree: &str,
        parents: &[&CommitId],
        message: &str,
    ) -> Result<CommitId, GitError> {
        // With a date older than its parents, git would walk the whole history to transfer it.
        let git = self.private.git();
        let parents: Vec<_> = parents.iter().map(|it| it.as_str()).collect();
        let dated =
            git.text(&[&["rev-list", "--no-walk", "--timestamp"], &parents[..], &["--"]].concat())?;
        let date = format!("@{} +0000", dated.split(' ').next().unwrap_or_default());
        let mut arguments = vec!["commit-tree", tree];
        arguments.extend(parents.iter().flat_map(|parent| ["-p", *parent]));
        let git = git.env("GIT_AUTHOR_DATE", &date).env("GIT_COMMITTER_DATE", date);
        let id = git.run_with_input(&arguments, format!("{message}\n").as_bytes())?;
        Ok(String::from_utf8_lossy(&id).trim().into())
    }
}
