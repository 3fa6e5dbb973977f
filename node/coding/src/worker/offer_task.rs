//! The policy of `nexus task offer`: a worktree and a branch in the owner's clone.
//!
//! Results travel as commits, through the same replicas as those of added repositories. Two parts
//! cannot be shared with those:
//!
//! - The worktree. An offer promises a branch in the owner's clone, and works without a replica.
//! - Diffs. A result has no commit in a shallow or partial clone, or if an open agent submits
//!   it. A diff is also used if a commit's machines are offline.
//!
//! A dependency that does not reach the worktree is named in the prompt and in the submission.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_agents::GitError;
use nexus_agents::repos::{OwnerClone, Visits};
use nexus_agents::worktrees::{DependencyResult, WorktreeChanges};
use nexus_contract::agents::Run;
use nexus_domain::command::board::Observation;
use nexus_domain::command::repos::{Report, Stored, Submission};
use nexus_domain::limits::team;
use nexus_domain::tasks::{Outcome, Remarks};
use nexus_domain::{CommitId, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking};
use tokio::time::sleep;

use super::agent_runs::AgentRuns;
use super::assignments::{Assignments, RETRY_DELAY};
use super::attempt::{Attempt, TaskError, evidence};
use super::dependencies::{self, Dependency};
use super::ending::{Ending, unfinished_sentence};
use super::flow::{Policy, Turn};
use super::folders::{Folders, offer_branch};
use super::follow_ups::FollowUps;
use super::offers::{attach, export};
use super::steps::Steps;
use super::{attachments, prompt};
use crate::components::Components;
use crate::peers::Peers;
use crate::sessions::owners::SessionOwners;

/// Runs the tasks of offers.
#[derive(Debug)]
pub(crate) struct OfferTasks {
    context: Context,
    repos: Arc<Repos>,
    peers: Arc<Peers>,
    owners: Arc<SessionOwners>,
    assignments: Arc<Assignments>,
    folders: Arc<Folders>,
    follow_ups: Arc<FollowUps>,
    agents: Arc<AgentRuns>,
    steps: Steps,
}

/// A folder in which the task's agent can work.
#[derive(Default)]
pub(super) struct Prepared {
    /// The task's worktree, or the folder that arrived with its agent.
    folder: PathBuf,
    /// The repository in which the result is published.
    repo: Option<RepoId>,
    /// The reason why the result cannot be published, in a cluster that would allow it.
    unpublished: Option<String>,
    /// Sentences on the dependencies that the folder lacks.
    notes: Vec<String>,
}

impl Policy for OfferTasks {
    type Prepared = Prepared;

    async fn submit_follow_up(&self, attempt: &Attempt) -> Result<bool, TaskError> {
        let assignment = &attempt.assignment;
        let folder = &attempt.folder;
        let work = &assignment.workflow;
        let visits = Visits::of(folder);
        let has_prompt = visits.prompt().is_some();
        let is_follow_up = work.code.as_ref().is_some_and(|it| it.is_follow_up == Some(true));
        if !is_follow_up || !(has_prompt || visits.had_shell()) {
            return Ok(false);
        }
        if !has_prompt && visits.has_shell() {
            self.follow_ups.wait_for_shells(&self.steps, attempt).await?;
        }
        let ending = self.steps.run(attempt, || self.follow_up(attempt, folder)).await?;
        let ending = ending.unwrap_or_else(|| self.agents.ending_by_hand(folder));
        let prepared = self.prepare(attempt).await?;
        let owner = work.owner.as_deref().unwrap_or_default();
        let tokens = self.assignments.tokens_used(assignment, owner).await;
        Box::pin(self.finish(attempt, prepared, &ending, tokens)).await.map(|()| true)
    }

    async fn prepare(&self, attempt: &Attempt) -> Result<Prepared, TaskError> {
        self.steps.run(attempt, || self.prepare_worktree(attempt)).await
    }

    fn finished_run(&self, attempt: &Attempt, prepared: &Prepared) -> Option<Run> {
        self.agents.finished(attempt, &prepared.folder, 0)
    }

    async fn plan_turn<'a>(
        &self,
        attempt: &'a Attempt,
        prepared: &mut Prepared,
    ) -> Result<Turn<'a>, TaskError> {
        let tree = self.folders.worktree(&attempt.assignment.task, &prepared.folder);
        let gaps = blocking(&self.context.jobs, move || tree.missing_content()).await?;
        // A moved session continues with its own agent, whichever this machine offers.
        let session = if attempt.placement().is_some_and(|placement| placement.agent.is_some()) {
            self.agents.matching_session(attempt)
        } else {
            attempt.session()
        };
        let mut paragraphs = vec![format!(
            "This folder is a git worktree for this task only. {}",
            prompt::INSTRUCTIONS
        )];
        paragraphs.push(prompt::OUTCOMES.to_owned());
        paragraphs.extend(prepared.notes.iter().cloned());
        paragraphs.extend(session.map(|_| prompt::RESUME.to_owned()));
        paragraphs.extend(gaps);
        let files = attachments::of(&self.context.cluster, attempt.assignment.task.id)?;
        let path = prepared.folder.clone();
        let write = move || {
            let written = (!files.is_empty()).then(|| attachments::write_ignored(&files, &path));
            written.transpose().map_err(|source| GitError::File { path, source })
        };
        paragraphs.extend(blocking(&self.context.jobs, write).await?);
        Ok(Turn { folder: prepared.folder.clone(), session, paragraphs })
    }

    async fn follow(&self, attempt: &Attempt, _: &Prepared, run: &Run) -> Result<Run, TaskError> {
        self.agents.follow(attempt, &run.id).await
    }

    async fn submit_run(
        &self,
        attempt: &Attempt,
        prepared: Prepared,
        run: Run,
        ending: Ending,
    ) -> Result<(), TaskError> {
        let later = self.steps.run(attempt, || self.follow_up(attempt, &prepared.folder)).await?;
        let tokens = self.agents.tokens_used(attempt, &run).await;
        Box::pin(self.finish(attempt, prepared, &later.unwrap_or(ending), tokens)).await
    }
}

impl OfferTasks {
    pub(crate) fn new(
        components: &Components,
        assignments: &Arc<Assignments>,
        folders: &Arc<Folders>,
        follow_ups: &Arc<FollowUps>,
        agents: &Arc<AgentRuns>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            repos: Arc::clone(&components.repos),
            peers: Arc::clone(&components.peers),
            owners: Arc::clone(&components.owners),
            assignments: Arc::clone(assignments),
            folders: Arc::clone(folders),
            follow_ups: Arc::clone(follow_ups),
            agents: Arc::clone(agents),
            steps: Steps::new(&components.context.cluster, assignments),
        }
    }

    /// Waits for the turns that people have started in a worktree, and returns the last ending.
    async fn follow_up(
        &self,
        attempt: &Attempt,
        folder: &Path,
    ) -> Result<Option<Ending>, TaskError> {
        let visits = Visits::of(folder);
        if !visits.forget_prompt() {
            return Ok(None);
        }
        // If a restart cuts the turn off, the agent must resume it.
        visits.forget_shell();
        if let Some(run) = self.agents.latest_in(folder).filter(|run| run.ended_at.is_none()) {
            self.agents.follow(attempt, &run.id).await?;
        }
        self.steps.while_assigned(attempt, self.follow_ups.wait_until_idle(folder)).await?;
        Ok(self.agents.latest_in(folder).map(|run| Ending::of(&run).directed()))
    }

    /// Commits the work, and submits it as a commit, or else as a diff.
    async fn finish(
        &self,
        attempt: &Attempt,
        mut prepared: Prepared,
        ending: &Ending,
        tokens: Option<u64>,
    ) -> Result<(), TaskError> {
        let steps = &self.steps;
        let answer = ending.words.as_str();
        if self.agents.may_wait(attempt, ending)? {
            let wait = || async {
                let report = Report::AwaitsAnswer { text: answer.to_owned() };
                Ok(self.assignments.report_code(&attempt.assignment, tokens, report).await?)
            };
            return steps.run(attempt, wait).await;
        }
        let changes =
            steps.run(attempt, || self.commit(attempt, &prepared, ending, tokens)).await?;
        if let Some(repo) = &prepared.repo {
            let submit = || self.submit(attempt, repo, &prepared, ending, tokens, &changes);
            let result = steps.run(attempt, submit).await;
            let Err(TaskError::Permanent(why)) = result else { return result };
            prepared.repo = None;
            prepared.unpublished = Some(why);
        }
        // Without a commit, the submission has no remarks.
        let (outcome, shortfall) = ending.judge(true);
        let mut sentences = Vec::from_iter(unfinished_sentence(outcome).map(str::to_owned));
        sentences.extend(ending.history_note(None));
        sentences.extend(ending.all_warnings(shortfall));
        sentences.push(self.describe(attempt, &prepared, &changes));
        let text = sentences.join(" ");
        let evidence = evidence(answer, &changes.files, changes.diff);
        let ended = Observation::Ended { text, evidence };
        Box::pin(self.assignments.finish(&attempt.assignment, tokens, ended)).await;
        Ok(())
    }

    /// Creates the task's worktree if it is missing, or adopts the folder of a moved agent.
    async fn prepare_worktree(&self, attempt: &Attempt) -> Result<Prepared, TaskError> {
        let mut prepared = Prepared { folder: attempt.folder.clone(), ..Prepared::default() };
        match attach(&self.context, &attempt.offer).await {
            Ok(repo) => prepared.repo = Some(repo),
            Err(error) if error.is_transient() => return Err(error.into()),
            Err(error) => prepared.unpublished = Some(error.to_string()),
        }
        if self.assignments.has_moved(&attempt.assignment) {
            return self.adopt(attempt, prepared).await;
        }
        let clone = PathBuf::from(&attempt.offer.folder);
        if !clone.is_dir() {
            return Err(TaskError::NotStarted(format!(
                "{} is missing on {}: restore that folder, or withdraw its offer",
                clone.display(),
                self.peers.own_name(),
            )));
        }
        let earlier = Box::pin(self.dependency_results(attempt, &mut prepared)).await?;
        let tree = self.folders.worktree(&attempt.assignment.task, &prepared.folder);
        let create = move || Ok((tree.prepare(&clone, &earlier)?, tree.base_commit()?));
        let (missing, base) = blocking(&self.context.jobs, create).await?;
        if !missing.is_empty() {
            let note = format!(
                "This task builds on {:.500}, whose changes could not be applied. `nexus task \
                 show` says where they are.",
                missing.join(", ")
            );
            // The log cuts a long text at its end.
            prepared.notes.insert(0, note);
        }
        if let Some(base) = base {
            Box::pin(self.report_base(attempt, &mut prepared, base)).await?;
        }
        Ok(prepared)
    }

    /// Adopts the folder that arrived with a moved agent.
    async fn adopt(
        &self,
        attempt: &Attempt,
        mut prepared: Prepared,
    ) -> Result<Prepared, TaskError> {
        let work = &attempt.assignment.workflow;
        let unknown = || "the commit at which the agent started is unknown".to_owned();
        let known = work.owner.as_ref().zip(work.base.clone());
        let (owner, base) = known.ok_or_else(unknown).map_err(TaskError::NotStarted)?;
        let folder = self.owners.arrival_folder(owner).await;
        let folder = folder.map_err(|error| TaskError::NotStarted(error.to_string()))?;
        // The folder is still in transit.
        prepared.folder = folder.ok_or(TaskError::Abandoned)?;
        let tree = self.folders.worktree(&attempt.assignment.task, &prepared.folder);
        blocking(&self.context.jobs, move || tree.adopt(&base)).await?;
        let own = work.code.as_ref().map(|code| &code.repo);
        if prepared.repo.take_if(|offered| Some(&*offered) != own).is_some() {
            prepared.unpublished = Some("this machine offers another history".to_owned());
        }
        Ok(prepared)
    }

    /// Returns the results to apply, and brings their commits into the owner's clone.
    async fn dependency_results(
        &self,
        attempt: &Attempt,
        prepared: &mut Prepared,
    ) -> Result<Vec<DependencyResult>, TaskError> {
        let cluster = &self.context.cluster;
        let work = &attempt.assignment.workflow;
        let repo = prepared.repo.as_ref();
        let mut results = Vec::new();
        let (earlier, gaps) =
            cluster.read_local(|view| dependencies::with_gaps(view, work, repo))?;
        if !gaps.is_empty() {
            let ids: Vec<_> = gaps.iter().map(TaskId::to_string).collect();
            prepared.notes.push(format!(
                "The changes of these earlier tasks may be missing, because they have expired or \
                 are too far back: {:.200}.",
                ids.join(", ")
            ));
        }
        for dependency in earlier {
            if let Some(note) = dependency.exclusion(repo, &attempt.offer.project) {
                prepared.notes.push(note);
                continue;
            }
            let is_here = dependency.machine == Some(cluster.node());
            let branch = is_here.then(|| offer_branch(&dependency.task));
            let commit = match repo {
                Some(repo) => Box::pin(self.fetch_result(attempt, repo, &dependency)).await?,
                None => None,
            };
            let name = dependency.name();
            results.push(DependencyResult {
                name,
                revision: commit.map(String::from).or(branch),
                diff: dependency.diff,
            });
        }
        Ok(results)
    }

    /// Brings a dependency's commit into the owner's clone; `None` if there is none to be had.
    async fn fetch_result(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        dependency: &Dependency,
    ) -> Result<Option<CommitId>, TaskError> {
        let Some(result) = dependency.result_in(repo) else { return Ok(None) };
        // An earlier try has fetched it, before it created the worktree.
        if attempt.folder.exists() {
            return Ok(Some(result.commit.clone()));
        }
        match export(&self.context, &self.repos, repo, result, &attempt.offer).await {
            Ok(()) => Ok(Some(result.commit.clone())),
            // The diff has the same changes, so only a task without one waits for a machine.
            Err(error) if error.is_transient() && dependency.diff.is_empty() => {
                let what = format!("cannot fetch the result of {}", dependency.name());
                Err(TaskError::from(error).context(&what))
            }
            Err(error) => {
                tracing::warn!(%error, task = dependency.task.id.0, "cannot fetch a dependency");
                Ok(None)
            }
        }
    }

    /// Records the commit from which the agent starts, unless the log has it.
    async fn report_base(
        &self,
        attempt: &Attempt,
        prepared: &mut Prepared,
        base: CommitId,
    ) -> Result<(), TaskError> {
        let assignment = &attempt.assignment;
        let is_known = assignment.workflow.base.as_ref() == Some(&base);
        if let Some(repo) = prepared.repo.clone() {
            if is_known && assignment.workflow.code.as_ref().is_some_and(|code| code.repo == repo) {
                return Ok(());
            }
            match self.publish(attempt, &repo, prepared, &base).await {
                Ok(base) => {
                    let report = Report::Prepared { repo, base, notes: prepared.notes.clone() };
                    return Ok(self.assignments.report_code(assignment, None, report).await?);
                }
                Err(error) if error.is_transient() => return Err(error.into()),
                Err(error) => {
                    prepared.repo = None;
                    prepared.unpublished = Some(error.to_string());
                }
            }
        }
        let report =
            || self.assignments.report(assignment, None, Observation::Prepared(base.clone()));
        while !is_known && report().await.is_err() && self.assignments.is_current(assignment) {
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    /// Commits the agent's work. An unfinished merge or a secret returns the task to the agent.
    async fn commit(
        &self,
        attempt: &Attempt,
        prepared: &Prepared,
        ending: &Ending,
        tokens: Option<u64>,
    ) -> Result<WorktreeChanges, TaskError> {
        let jobs = &self.context.jobs;
        let assignment = &attempt.assignment;
        let tree = self.folders.worktree(&assignment.task, &prepared.folder);
        let own = tree.clone();
        let message = ending.commit_message.clone().unwrap_or_else(|| attempt.title().to_owned());
        let unfinished = blocking(jobs, move || own.unfinished_operation()).await?;
        let why = if let Some(operation) = unfinished {
            format!(
                "cannot commit during the unfinished {operation} in {}: finish or abort it",
                prepared.folder.display()
            )
        } else {
            let collect = move || {
                let changes = tree.collect(&message, team::DIFF_BYTES_MAX)?;
                tree.has_secret(&changes.base, &changes.commit).map(|has| (changes, has))
            };
            let (changes, has_secret) = blocking(jobs, collect).await?;
            if !has_secret {
                return Ok(changes);
            }
            format!(
                "the commits in {} contain the value of a secret: run `git reset {}`, and remove \
                 the value from the files",
                prepared.folder.display(),
                changes.base
            )
        };
        let why = prompt::refusal_with_answer(&why, &ending.words);
        if prepared.repo.is_none() {
            // Without a repository, the log cannot count the tries.
            return Err(TaskError::Permanent(why));
        }
        let report = Report::NotCommitted { why: why.into() };
        self.assignments.report_code(assignment, tokens, report).await?;
        Err(TaskError::Abandoned)
    }

    /// Publishes the result as a commit, and reports it.
    async fn submit(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        prepared: &Prepared,
        ending: &Ending,
        tokens: Option<u64>,
        changes: &WorktreeChanges,
    ) -> Result<(), TaskError> {
        // An offer's answer has always been submitted as a result.
        let (outcome, shortfall) = ending.judge(true);
        let warnings = ending.all_warnings(shortfall);
        let is_plain = outcome == Outcome::Result && warnings.is_empty();
        let remarks = (!is_plain).then(|| Remarks {
            has_replies: None,
            outcome,
            warnings,
            shortfall,
            ..Remarks::default()
        });
        let mut sentences = Vec::from_iter(ending.history_note(shortfall));
        sentences.push(self.describe(attempt, prepared, changes));
        let submission = Submission {
            base: changes.base.clone(),
            result: self.publish(attempt, repo, prepared, &changes.commit).await?,
            check: None,
            remarks,
            change: None,
            text: sentences.join(" "),
            evidence: evidence(&ending.words, &changes.files, changes.diff.clone()),
        };
        let report = Report::Submitted(Box::new(submission));
        Ok(self.assignments.report_code(&attempt.assignment, tokens, report).await?)
    }

    async fn publish(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        prepared: &Prepared,
        commit: &CommitId,
    ) -> Result<Stored, RepoError> {
        let replica = self.repos.replicas.open(repo).await?;
        let clone = PathBuf::from(&attempt.offer.folder);
        let folder = prepared.folder.clone();
        let id = commit.to_owned();
        // The agent can redirect its worktree's `.git`, so the commit comes from the clone itself.
        // Only the folder of a moved agent has objects of its own.
        let import = move || {
            let clone = OwnerClone::open(&clone)?;
            if clone.has_commit(&id)? {
                replica.import(clone.root(), &id)
            } else {
                replica.import_own(&folder, &id)
            }
        };
        blocking(&self.context.jobs, import).await?;
        self.repos.replicas.publish_for(Some(attempt.assignment.task.id), repo, commit, None).await
    }

    /// Returns the text of a submission: where the changes are, and what they lack.
    fn describe(
        &self,
        attempt: &Attempt,
        prepared: &Prepared,
        changes: &WorktreeChanges,
    ) -> String {
        let folder = prepared.folder.display();
        let mut place = offer_branch(&attempt.assignment.task);
        if self.assignments.has_moved(&attempt.assignment) {
            place.push_str(&format!(" in {folder}"));
        }
        let machine = self.peers.own_name();
        let commit = &changes.commit;
        let base = &changes.base;
        place.push_str(&format!(" on {machine}: commit {commit:.12}, based on {base:.12}"));
        let mut sentences = vec![if changes.files.is_empty() {
            "No files were changed.".to_owned()
        } else if changes.diff.is_some() || prepared.repo.is_some() {
            format!("The changes are on the branch {place}.")
        } else {
            format!("The diff is too large to include. The changes are on the branch {place}.")
        }];
        sentences.extend(prepared.notes.iter().cloned());
        let unpublished =
            if changes.files.is_empty() { None } else { prepared.unpublished.as_ref() };
        let shared = if changes.diff.is_some() {
            "only the diff, and not the commit"
        } else {
            "neither the diff nor the commit"
        };
        sentences
            .extend(unpublished.map(|why| format!("Other machines get {shared} ({why:.300}).")));
        if !changes.nested.is_empty() {
            sentences.push(format!(
                "Nested repositories ({:.200}) are not included, and stay in {folder}.",
                changes.nested.join(", ")
            ));
        }
        sentences.extend(changes.notes.iter().cloned());
        sentences.join(" ")
    }
}
