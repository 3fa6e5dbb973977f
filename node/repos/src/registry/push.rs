//! Moves a branch that git has pushed: replicates its commit, and then updates the log.
//!
//! The log decides, not the replica's refs, which may lag. Only fast-forwards are accepted.

use nexus_contract::ApiError;
use nexus_contract::repos::PushRequest;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{CommitId, RepoId, TaskId, tasks};
use nexus_node_format::tasks::short_commit;
use nexus_rt::boxed;

use super::{Entry, Registry};
use crate::error::{RepoError, blocking};
use crate::log::propose;
use crate::text::git_command;

/// A branch that can be pushed.
#[derive(Debug, PartialEq, Eq)]
enum Destination {
    Head,
    Task(TaskId),
}

impl Registry {
    /// Moves a branch to a commit that git has stored in this machine's replica.
    ///
    /// # Errors
    /// If the push is refused, with the reason, or no quorum answers.
    #[boxed]
    pub async fn push(&self, name: &str, request: PushRequest) -> Result<(), ApiError> {
        let entry = self.current_entry(name).await?;
        let (destination, to) =
            destination(&request, &entry.target.branch).map_err(ApiError::invalid)?;
        if entry.holder_on(self.context.cluster.node()).is_none() {
            let text = format!("this machine does not have {}: run `nexus repo add`", entry.name);
            return Err(RepoError::Conflict(text).into());
        }
        let to = &CommitId::from(to);
        self.check_pushed(&entry.id, to).await?;
        self.replicas.fetch_stored(&entry.id, &entry.target.head).await?;
        let command = match destination {
            Destination::Head => self.head_command(&entry, request.from.as_deref(), to).await?,
            Destination::Task(task) => self.result_command(&entry, task, to).await?,
        };
        match propose(&self.context.cluster, command).await {
            Err(RepoError::Conflict(text)) => {
                let why = reworded(&text, &destination, &entry.target.branch);
                return Err(RepoError::Conflict(why).into());
            }
            result => result?,
        }
        if let Err(error) = self.replicas.sync(&entry.id).await {
            tracing::warn!(%error, "a push was accepted, but the replica does not show it yet");
        }
        Ok(())
    }

    /// Checks that an id names a commit with its whole history.
    async fn check_pushed(&self, repo: &RepoId, to: &CommitId) -> Result<(), RepoError> {
        let (replica, commit) = (self.replicas.open(repo).await?, to.to_owned());
        if blocking(&self.context.jobs, move || replica.has(&commit)).await? {
            return Ok(());
        }
        Err(RepoError::Invalid(format!(
            "{} is not a commit with its whole history: push a branch from a complete clone",
            short_commit(to)
        )))
    }

    /// Returns the command that moves the head. `seen` is the head that the pusher saw.
    async fn head_command(
        &self,
        entry: &Entry,
        seen: Option<&str>,
        to: &CommitId,
    ) -> Result<RepoCommand, RepoError> {
        let (branch, head) = (&entry.target.branch, &entry.target.head.commit);
        if !self.checks.is_ancestor(&entry.id, head, to).await? {
            let why = if seen == Some(head) {
                format!("nexus refuses force pushes, and this one would drop commits of {branch}")
            } else {
                format!("{branch} has moved to {} in the meantime", short_commit(head))
            };
            let pull = git_command("pull", branch);
            return Err(RepoError::Conflict(format!("{why}: run {pull}, and push again")));
        }
        let to = self.replicas.publish(&entry.id, to, None).await?;
        Ok(RepoCommand::MoveHead { repo: entry.id.clone(), from: head.to_owned(), to })
    }

    /// Returns the command that sets a task's result. The log checks the task's stage and owner.
    async fn result_command(
        &self,
        entry: &Entry,
        task: TaskId,
        to: &CommitId,
    ) -> Result<RepoCommand, RepoError> {
        let found = self.context.cluster.read_local(|view| tasks::task(view, task))?;
        let is_here = |work: &tasks::Work| {
            work.repo().map_or_else(|| entry.is_named(&work.project), |repo| *repo == entry.id)
        };
        let Some(work) = found.and_then(|task| task.work).filter(is_here) else {
            return Err(RepoError::Invalid(format!(
                "{} has no task {task}: push the branch of a task that you have claimed",
                entry.name
            )));
        };
        let previous = work.code.filter(|code| !code.is_offered).and_then(|code| code.result);
        if let Some(previous) = &previous {
            self.replicas.fetch_stored(&entry.id, previous).await?;
            if !self.checks.is_ancestor(&entry.id, &previous.commit, to).await? {
                return Err(RepoError::Conflict(format!(
                    "nexus refuses force pushes, and this one would drop commits of task/{task}: \
                     run `git pull --no-rebase nexus task/{task}`, and push again"
                )));
            }
        }
        let replica = self.replicas.open(&entry.id).await?;
        let (head, commit) = (entry.target.head.commit.clone(), to.to_owned());
        let base = blocking(&self.context.jobs, move || replica.merge_base(&head, &commit)).await?;
        let base = base.ok_or_else(|| {
            let branch = &entry.target.branch;
            RepoError::Invalid(format!(
                "{} shares no history with {branch}: start from it",
                short_commit(to)
            ))
        })?;
        let result = self.replicas.publish(&entry.id, to, None).await?;
        Ok(RepoCommand::PushResult { task, from: previous.map(|it| it.commit), base, result })
    }
}

/// Turns the log's refusal of a push, which starts with a field or a task, into a sentence.
fn reworded(refusal: &str, destination: &Destination, branch: &str) -> String {
    match destination {
        Destination::Head if refusal.starts_with("head: has moved") => {
            let pull = git_command("pull", branch);
            format!("{branch} has moved in the meantime: run {pull}, and push again")
        }
        Destination::Head => refusal.to_owned(),
        Destination::Task(task) => refusal
            .strip_prefix(&format!("task {task}: "))
            .map_or_else(|| refusal.to_owned(), |rest| format!("task {task} {rest}")),
    }
}

/// Returns the branch and the commit of a push, or the reason why no such push is accepted.
fn destination<'a>(
    request: &'a PushRequest,
    target: &str,
) -> Result<(Destination, &'a str), String> {
    let Some(to) = request.to.as_deref() else {
        return Err("branches cannot be deleted: nexus removes those of merged tasks".to_owned());
    };
    if request.name.starts_with("refs/tags/") {
        return Err("nexus keeps no tags: push them to origin".to_owned());
    }
    let branch = request.name.strip_prefix("refs/heads/");
    if branch == Some(target) {
        return Ok((Destination::Head, to));
    }
    let digits = branch.and_then(|branch| branch.strip_prefix("task/"));
    let task = digits.and_then(|digits| digits.parse::<TaskId>().ok());
    match task.filter(|task| digits == Some(task.to_string().as_str())) {
        Some(task) => Ok((Destination::Task(task), to)),
        None => Err(format!(
            "nexus keeps no other branches: push {target}, or task/N of a task that you have \
             claimed"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(name: &str, to: Option<&str>) -> Result<Destination, String> {
        let request = PushRequest { name: name.into(), from: None, to: to.map(str::to_owned) };
        destination(&request, "release/1").map(|(destination, _)| destination)
    }

    #[test]
    fn refusals_of_the_log_become_sentences() {
        let moved = "head: has moved to 2222222; fetch main and try again";
        let expected = "main has moved in the meantime: run `git pull nexus main`, and push again";
        assert_eq!(reworded(moved, &Destination::Head, "main"), expected);
        assert_eq!(
            reworded("task 4: is done", &Destination::Task(TaskId(4)), "main"),
            "task 4 is done"
        );
    }

    #[test]
    fn only_the_target_and_task_branches_can_be_pushed() {
        let commit = "a".repeat(40);
        let commit = Some(commit.as_str());
        assert_eq!(parse("refs/heads/release/1", commit), Ok(Destination::Head));
        assert_eq!(parse("refs/heads/task/12", commit), Ok(Destination::Task(TaskId(12))));
        for branch in ["main", "task/012", "task/+12", "task/12/x", "task/", "rescued/12-a-b"] {
            let error = parse(&format!("refs/heads/{branch}"), commit).unwrap_err();
            assert!(error.contains("no other branches"), "{branch}: {error}");
        }
        assert!(parse("refs/notes/release/1", commit).unwrap_err().contains("no other branches"));
        assert!(parse("refs/tags/release/1", commit).unwrap_err().contains("no tags"));
        assert!(parse("refs/heads/release/1", None).unwrap_err().contains("deleted"));
    }
}
