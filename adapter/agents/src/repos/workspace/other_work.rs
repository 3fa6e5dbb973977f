//! The work in an agent's git besides its files: stashes, further branches, and a detached `HEAD`.
//!
//! A snapshot carries it to another machine, and a result names what it leaves out.

use nexus_git::{Git, GitError, files};
use nexus_ids::CommitId;

use super::Workspace;
use super::history::History;
use super::private_git::Record;

const STASH: &str = "refs/stash";
const BRANCHES: &str = "refs/heads/";
/// The start of the branches that keep commits which no other branch has.
const LEFT_BEHIND: &str = "refs/heads/left-behind-";
const WORKTREE_FILES: &str = "any uncommitted files of a git worktree";
/// The size limit of the reflog.
const LOG_BYTES_MAX: u64 = 4 << 20;
/// The starts of the lines in a snapshot's message.
const REF_LINE: &str = "Nexus-Ref: ";
const HEAD_LINE: &str = "Nexus-Head: ";
pub(super) const LOST_LINE: &str = "Nexus-Lost: ";
/// The number of refs that a snapshot carries. Further ones are named as lost.
const REFS_MAX: usize = 32;

/// A stash or a branch.
#[derive(Debug)]
pub(super) struct Ref {
    pub(super) commit: CommitId,
    name: String,
}

impl Workspace {
    /// Returns the agent's stashes, oldest first, and its branches. The target branch counts only
    /// if the agent has committed to it. A detached `HEAD` that it has left counts as a branch.
    fn agent_refs(&self, git: &Git) -> Result<Vec<Ref>, GitError> {
        let mut refs = Vec::new();
        if self.agent().has("logs/refs/stash") {
            let stashes =
                git.line(&["rev-list", "--walk-reflogs", STASH, "--"])?.unwrap_or_default();
            refs.extend(
                stashes.lines().rev().map(|id| Ref { commit: id.into(), name: STASH.into() }),
            );
        }
        let branches =
            git.line(&["for-each-ref", "--format=%(objectname) %(refname)", BRANCHES])?;
        let target = self.replica.target()?;
        for found in branches.unwrap_or_default().lines().filter_map(parse) {
            let is_target = target.as_ref().is_some_and(|(name, tip)| {
                // After a rewrite, the tip lacks the commit that the node gave to the agent.
                let given = || self.agent().id_in(&format!("refs/remotes/origin/{name}"));
                found.name.strip_prefix(BRANCHES) == Some(name)
                    && (found.commit == *tip
                        || given().as_ref() == Some(&found.commit)
                        || contains(git, tip, &found.commit))
            });
            refs.extend((!is_target).then_some(found));
        }
        let log = files::read(&self.agent().directory().join("logs/HEAD"), LOG_BYTES_MAX);
        for commit in abandoned_tips(&String::from_utf8_lossy(&log.unwrap_or_default())) {
            let name = format!("{LEFT_BEHIND}{commit:.7}");
            if refs.iter().all(|known| known.name != name && known.commit.as_str() != commit) {
                refs.push(Ref { commit: commit.into(), name });
            }
        }
        Ok(refs)
    }

    /// Copies the other work into the replica. Returns it, and the lines for a snapshot's message.
    pub(super) fn save_other_work(
        &self,
        history: &History,
        base: &CommitId,
    ) -> Result<(Vec<Ref>, String), GitError> {
        let mut saved = Vec::new();
        let mut lines = String::new();
        let Some(git) = &history.git else { return Ok((saved, lines)) };
        let own = format!("{BRANCHES}{}", self.private.required(Record::Branch)?);
        let current = match history.rebased {
            // An interrupted rebase is restored on the task's branch.
            Some(_) => own.clone(),
            None => git.line(&["symbolic-ref", "--quiet", "HEAD"])?.unwrap_or("HEAD".to_owned()),
        };
        if current != own {
            lines += &format!("\n{HEAD_LINE}{current}");
        }
        for found in self.agent_refs(git)?.into_iter().filter(|found| found.name != current) {
            if saved.len() < REFS_MAX && self.import(git, &found.commit, base)? {
                lines += &format!("\n{REF_LINE}{} {}", found.commit, found.name);
                saved.push(found);
            } else {
                lines += &format!("\n{LOST_LINE}{}", found.name);
            }
        }
        lines.extend(self.has_worktrees().then(|| format!("\n{LOST_LINE}{WORKTREE_FILES}")));
        Ok((saved, lines))
    }

    fn has_worktrees(&self) -> bool {
        files::has_entries(&self.folder().join(".git/worktrees"))
    }

    /// Gives the agent the other work of a snapshot. Returns a sentence for each part that it
    /// lacks.
    pub(super) fn restore_other_work(&self, history: &History) -> Result<Vec<String>, GitError> {
        let agent = self.agent();
        let git = self.replica.git();
        let lines = |start| history.other_work.lines().filter_map(move |it| it.strip_prefix(start));
        let is_valid = |name: &str| {
            name.starts_with("refs/")
                && matches!(git.line(&["check-ref-format", name]), Ok(Some(_)))
        };
        let mut previous = "0".repeat(history.head.len());
        let mut stashes = Vec::new();
        let mut lost: Vec<String> = lines(LOST_LINE).map(str::to_owned).collect();
        for Ref { commit, name } in lines(REF_LINE).filter_map(parse) {
            if self.check_commit(&commit).is_err()
                || !is_valid(&name)
                || agent.write(&name, &commit).is_err()
            {
                lost.push(name);
            } else if name == STASH {
                let entry =
                    git.text(&["log", "-1", "--format=%cn <%ce> %ct +0000%x09%s", &commit])?;
                stashes.push(format!("{previous} {commit} {entry}"));
                agent.write("logs/refs/stash", &stashes.join("\n"))?;
                previous = commit.0;
            }
        }
        if let Some(name) = lines(HEAD_LINE).next() {
            let branch = if is_valid(name) { name.strip_prefix(BRANCHES) } else { None };
            agent
                .set_head(branch, &history.head)
                .or_else(|_| agent.set_head(None, &history.head))?;
        }
        Ok(lost.iter().map(|name| format!("{name} stayed on the previous machine.")).collect())
    }

    /// Prepares the agent's branches for a result that replaces its `HEAD`. Those that the result
    /// contains move to it, and the commits of the others stay reachable.
    pub(super) fn settle_branches(
        &self,
        history: &History,
        result: &CommitId,
    ) -> Result<(), GitError> {
        let Some(git) = &history.git else { return Ok(()) };
        let own = self.private.required(Record::Branch)?;
        let target = self.replica.target()?.map(|(name, _)| name);
        for Ref { commit, name } in self.agent_refs(git)? {
            let Some(branch) = name.strip_prefix(BRANCHES) else { continue };
            if history.tips().iter().any(|tip| **tip == commit || contains(git, tip, &commit)) {
                self.agent().write(&name, result)?;
            } else if branch == own
                || Some(branch) == target.as_deref()
                || name.starts_with(LEFT_BEHIND)
            {
                self.agent().write(&format!("{LEFT_BEHIND}{commit:.7}"), &commit)?;
            }
        }
        Ok(())
    }

    /// Returns the names of the stashes, branches and work trees whose work `HEAD` lacks.
    ///
    /// # Errors
    /// If the workspace does not exist, or git fails.
    pub fn work_outside(&self) -> Result<Vec<String>, GitError> {
        let _lock = self.open()?;
        let Some(git) = self.agent().open()? else { return Ok(Vec::new()) };
        let (stashes, mut branches): (Vec<_>, Vec<_>) =
            self.agent_refs(&git)?.into_iter().partition(|found| found.name == STASH);
        branches.retain(|found| !contains(&git, &"HEAD".into(), &found.commit));
        let mut names: Vec<_> = (0..stashes.len()).map(|at| format!("stash@{{{at}}}")).collect();
        names.extend(branches.iter().map(|found| found.name.replacen(BRANCHES, "the branch ", 1)));
        names.extend(self.has_worktrees().then(|| WORKTREE_FILES.to_owned()));
        Ok(names)
    }
}

/// Returns the commits in a reflog that were made on a detached `HEAD`, which then moved away.
fn abandoned_tips(log: &str) -> impl Iterator<Item = &str> {
    log.lines().zip(log.lines().skip(1)).filter_map(|(before, line)| {
        let (old, rest) = line.split_once(' ')?;
        let is_left = before.contains("\tcommit")
            && rest.contains(&format!("\tcheckout: moving from {old} to "))
            && !rest.starts_with(old);
        (is_left && old.bytes().all(|byte| byte.is_ascii_hexdigit())).then_some(old)
    })
}

fn parse(line: &str) -> Option<Ref> {
    line.split_once(' ').map(|(commit, name)| Ref { commit: commit.into(), name: name.into() })
}

fn contains(git: &Git, tip: &CommitId, commit: &CommitId) -> bool {
    matches!(git.line(&["merge-base", "--is-ancestor", commit, tip]), Ok(Some(_)))
}
