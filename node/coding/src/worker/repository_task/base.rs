//! Chooses the commit on which a task builds: the head of its target branch with the changes of its
//! unlanded dependencies, or the branch of its open pull request merged with that head.

use nexus_agents::repos::Merged;
use nexus_domain::tasks::{
    self, CodeChange, Commits, PullRequest, PullRequestState, Stage, Task, Workflow,
};
use nexus_domain::{CommitId, Fault, Read, RepoId};
use nexus_node_repos::{RepoError, blocking, repository, target_of};

use super::RepositoryTasks;
use crate::worker::attempt::{Attempt, TaskError};
use crate::worker::{dependencies, prompt};

impl RepositoryTasks {
    /// Returns the base, which is in the replica. Adds a note for each thing that it lacks.
    pub(super) async fn choose_base(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        notes: &mut Vec<String>,
    ) -> Result<CommitId, TaskError> {
        let cluster = &self.context.cluster;
        let work =
            self.assignments.reload(&attempt.assignment).ok_or(TaskError::Abandoned)?.workflow;
        notes.extend(Box::pin(self.follow_origin(attempt, repo)).await?);
        if let Some(pull) = Box::pin(self.continued_pull_request(attempt, repo)).await? {
            let fetched = self.repos.origins.fetch_pull_branch(repo, &pull.branch).await;
            if let Some(tip) = fetched.map_err(|error| TaskError::Transient(error.to_string()))? {
                return Box::pin(self.with_target_branch(attempt, repo, tip)).await;
            }
            self.repos.replicas.fetch_stored(repo, &pull.tip).await?;
            return Ok(pull.tip.commit);
        }
        // Read before the head, which then contains every dependency that has landed.
        let found = repository(cluster, repo)?;
        let own_branch = found.target.as_ref().map_or("", |target| target.branch.as_str());
        let (below, gaps) =
            cluster.read_local(|view| tasks_below(view, &work, repo, &found.name, own_branch))?;
        notes.extend(gaps);
        let head = self.head(attempt, repo).await?;
        notes.extend(Box::pin(self.reverted_dependencies(repo, &work, &head)).await?);
        let mut base = head.clone();
        for (at, task) in below.iter().enumerate() {
            let changes = Box::pin(self.unlanded_changes(repo, &head, task)).await;
            let context = format!("cannot get the result of {}", name(task));
            for commits in changes.map_err(|error| error.context(&context))? {
                base = match self.repos.checks.stack(repo, &base, &commits).await? {
                    Merged::Commit(commit) => commit,
                    // The task only follows that one in the merge queue, and can do without it.
                    Merged::Conflict(_) if !self.depends_on(&work, task)? => base,
                    Merged::Conflict(files) => {
                        notes.push(self.accept_conflict(task, below.split_at(at).0, &files)?);
                        commits.result
                    }
                };
            }
        }
        Ok(base)
    }

    /// Returns the head of the task's target branch, once the replica has it.
    pub(super) async fn head(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<CommitId, RepoError> {
        let head = target_of(&self.context.cluster, repo, attempt.branch())?.head;
        self.repos.replicas.fetch_stored(repo, &head).await?;
        Ok(head.commit)
    }

    /// Returns the pull request on whose branch the work continues: an open one, or a closed one
    /// that has a part of the change. On the head, that part would be missing.
    async fn continued_pull_request(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<PullRequest>, TaskError> {
        let code = self.code(attempt)?;
        let has_changes = code.has_changes();
        let Some((pull, base)) = code.pull.zip(code.base) else { return Ok(None) };
        let is_continued = match pull.state {
            PullRequestState::Merged => false,
            PullRequestState::Closed if has_changes => {
                let replicas = &self.repos.replicas;
                replicas.fetch_stored(repo, &base).await?;
                replicas.fetch_stored(repo, &pull.tip).await?;
                let replica = replicas.open(repo).await?;
                let tip = pull.tip.commit.clone();
                let head = self.head(attempt, repo).await?;
                let builds_on_it = move || match replica.merge_base(&base.commit, &tip)? {
                    Some(shared) => Ok(!replica.is_ancestor(&shared, &head)?),
                    None => Ok(false),
                };
                blocking(&self.context.jobs, builds_on_it).await?
            }
            PullRequestState::Open | PullRequestState::Closed => true,
        };
        Ok(is_continued.then_some(pull))
    }

    /// Makes the head follow origin, and returns a note if it may lack commits.
    async fn follow_origin(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<String>, TaskError> {
        let cluster = &self.context.cluster;
        let origins = &self.repos.origins;
        let note = origins.follow(repo, attempt.branch()).await;
        let is_unknown = target_of(cluster, repo, attempt.branch()).is_err();
        if !is_unknown {
            return Ok(note);
        }
        let Some(branch) = attempt.branch() else { return Ok(note) };
        // An unreachable origin does not show that the branch is missing.
        if !matches!(origins.fetch_branch(repo, branch).await, Ok(None)) {
            let why = note.unwrap_or_default();
            return Err(TaskError::Transient(format!("cannot get the branch {branch}: {why}")));
        }
        Err(TaskError::Permanent(format!(
            "{} has no branch {branch}: push it to origin and run `nexus task reassign {}`, or \
             cancel the task and add it with another --branch",
            repository(cluster, repo)?.name,
            attempt.assignment.task.id,
        )))
    }

    /// Returns a note for each landed dependency whose files are again as they were before it.
    async fn reverted_dependencies(
        &self,
        repo: &RepoId,
        work: &Workflow,
        head: &CommitId,
    ) -> Result<Vec<String>, TaskError> {
        let all = self.context.cluster.read_local(|view| dependencies::of(view, work))?;
        let mut notes = Vec::new();
        for dependency in all {
            let code = dependency
                .workflow
                .code
                .as_ref()
                .filter(|code| code.repo == *repo && code.has_changes());
            let Some(landed) = code.and_then(|code| code.landed.clone()) else { continue };
            let replica = self.repos.replicas.open(repo).await?;
            let head = head.clone();
            let is_undone = move || {
                if !replica.has(&landed)? || !replica.is_ancestor(&landed, &head)? {
                    return Ok(false);
                }
                let Some(before) = replica.parents(&landed)?.into_iter().next() else {
                    return Ok(false);
                };
                let [own, kept] = [&landed, &head].map(|it| replica.changes(&before, it, 0));
                let own = own?.files;
                let kept = kept?.files;
                Ok((!own.is_empty() && own.iter().all(|file| !kept.contains(file)))
                    || replica.has_revert_of(&landed, &head)?)
            };
            if blocking(&self.context.jobs, is_undone).await? {
                notes.push(format!(
                    "The changes of {} may be missing: the target branch has reverted them.",
                    dependency.name()
                ));
            }
        }
        Ok(notes)
    }

    /// Returns the changes of a task that `head` lacks: its open pull request, then its result.
    async fn unlanded_changes(
        &self,
        repo: &RepoId,
        head: &CommitId,
        task: &Task,
    ) -> Result<Vec<Commits>, TaskError> {
        let Some(code) = task.workflow.as_ref().and_then(|work| work.code.as_ref()) else {
            return Ok(Vec::new());
        };
        let pull = open_pull_request(code).map(|pull| (None, &pull.tip));
        let is_in_pull = pull.is_some() && task.stage() == Stage::Done;
        let own = code.base.as_ref().zip(code.result.as_ref());
        let own = if code.has_changes() && !is_in_pull { own } else { None };
        let parts = [pull, own.map(|(base, result)| (Some(base.commit.clone()), result))];
        let mut changes = Vec::new();
        for part in parts {
            let Some((base, stored)) = part else { continue };
            self.repos.replicas.fetch_stored(repo, stored).await?;
            let replica = self.repos.replicas.open(repo).await?;
            let head = head.clone();
            let tip = stored.commit.clone();
            let fork =
                blocking(&self.context.jobs, move || replica.merge_base(&head, &tip)).await?;
            // A person may have merged the task's branch by hand.
            if fork.as_ref() != Some(&stored.commit) {
                let result = stored.commit.clone();
                changes.extend(base.or(fork).map(|base| Commits { base, result }));
            }
        }
        Ok(changes)
    }

    fn depends_on(&self, work: &Workflow, task: &Task) -> Result<bool, TaskError> {
        let all = self.context.cluster.read_local(|view| dependencies::of(view, work))?;
        Ok(all.iter().any(|dependency| dependency.task.id == task.id))
    }

    /// Returns the note for building on the result of a dependency that conflicts with the head.
    /// Fails if nobody is going to resolve that conflict, or the result lacks an `earlier` task.
    fn accept_conflict(
        &self,
        task: &Task,
        earlier: &[Task],
        files: &[String],
    ) -> Result<String, TaskError> {
        let work = task.workflow.as_ref().ok_or(TaskError::Abandoned)?;
        let contained =
            self.context.cluster.read_local(|view| tasks::unlanded_below(view, work))?;
        let is_on_its_way =
            work.stage != Stage::Done || work.code.as_ref().and_then(open_pull_request).is_some();
        let name = name(task);
        let files = files.join(", ");
        if is_on_its_way && earlier.iter().all(|it| contained.iter().any(|own| own.id == it.id)) {
            return Ok(format!(
                "The latest commits of the target branch are missing, because {name} conflicts \
                 with them in {files:.500}."
            ));
        }
        Err(TaskError::Permanent(format!(
            "{name} conflicts with the target branch or another dependency in {files:.500}. Reopen \
             that task to resolve the conflict or remove the dependency, then reassign this one"
        )))
    }
}

/// Returns a task's pull request while it is open.
pub(super) fn open_pull_request(code: &CodeChange) -> Option<&PullRequest> {
    code.pull.as_ref().filter(|pull| pull.state == PullRequestState::Open)
}

/// Returns the tasks whose changes go between the head and this task, oldest first, and a note for
/// each dependency that is left out.
fn tasks_below(
    state: &dyn Read,
    work: &Workflow,
    repo: &RepoId,
    project: &str,
    own_branch: &str,
) -> Result<(Vec<Task>, Vec<String>), Fault> {
    let unlanded = tasks::unlanded_below(state, work)?;
    let mut below = Vec::new();
    let mut notes = Vec::new();
    for dependency in dependencies::of(state, work)? {
        let id = dependency.task.id;
        let name = dependency.name();
        if unlanded.iter().any(|task| task.id == id) {
            continue;
        }
        let branch = dependency.workflow.branch().unwrap_or(own_branch);
        if let Some(note) = dependency.exclusion(repo, project) {
            notes.push(note);
        } else if branch != work.branch().unwrap_or(own_branch) {
            notes.push(format!("The changes of {name} were not applied: it is for {branch}."));
        } else if dependency.result_in(repo).is_none() {
            notes.push(format!(
                "The changes of {name} may be missing, because they were not submitted as a commit \
                 of this repository. `nexus task show {id} --diff` prints them."
            ));
        } else if dependency.workflow.code.as_ref().is_some_and(is_only_on_its_branch) {
            below.push(dependency.task);
        }
    }
    below.extend(unlanded);
    Ok((below, notes))
}

/// Returns whether an approved result was left for a person to merge, as with `--land branch`.
fn is_only_on_its_branch(code: &CodeChange) -> bool {
    code.landed.is_none() && code.pull.is_none()
}

fn name(task: &Task) -> String {
    format!("task {} ({})", task.id, prompt::title(task))
}
