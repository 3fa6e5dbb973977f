//! The read-only turns of a parent task: proposing a plan, and combining the subtasks' answers.
//!
//! They have a workspace and checkpoints like any turn, but no setup, commit or check.

use nexus_agents::repos::{Visits, Workspace};
use nexus_contract::agents::Run;
use nexus_domain::RepoId;
use nexus_domain::command::board::Observation;
use nexus_domain::repos::{self, Repository};
use nexus_domain::tasks::{self, Outcome, Phase};
use nexus_node_format::plans::proposal::{self, Proposal};
use nexus_node_repos::{RepoError, blocking, target_of};
use nexus_rt::boxed;

use super::{Prepared, RepositoryTasks};
use crate::worker::attempt::{Attempt, TaskError};
use crate::worker::ending::{Claim, Ending};
use crate::worker::plan_prompts;

/// The number of times that an invalid plan goes back to its agent in one attempt.
const CORRECTIONS_MAX: usize = 2;
/// Maximum size of each part of another repository's overview.
const README_BYTES_MAX: u64 = 64 * 1024;
const FILE_LIST_CHARS_MAX: usize = 1_000_000;

/// The end of a planning turn.
enum PlanEnding {
    Plan(Proposal),
    /// A question, a reason for giving up, or the answer that a scheduled run needs no work.
    Words(Outcome),
    /// An answer without a valid plan, with the cause.
    Invalid(String),
}

impl RepositoryTasks {
    /// Sets a parent's workspace up for a turn, and returns the turn's instructions.
    #[boxed]
    pub(super) async fn prepare_parent(
        &self,
        attempt: &Attempt,
        prepared: &Prepared,
    ) -> Result<Vec<String>, TaskError> {
        let repo = attempt.repo()?;
        Visits::of(&attempt.folder).make_read_only().map_err(|error| {
            TaskError::Transient(format!("cannot make the workspace read-only: {error}"))
        })?;
        let mut paragraphs = if attempt.assignment.workflow.phase() == Some(Phase::Combining) {
            vec![plan_prompts::COMBINING.to_owned()]
        } else {
            let others = self.describe_other_repositories(repo, &prepared.workspace).await?;
            planning_paragraphs(attempt).into_iter().chain(others).collect()
        };
        if prepared.is_resumed {
            paragraphs.extend(Box::pin(self.update_base(attempt, repo)).await?.paragraphs);
        }
        paragraphs.extend(self.write_attachments(attempt, repo).await?);
        paragraphs.extend(prepared.summary.clone());
        paragraphs.extend(prepared.notes.iter().cloned());
        let pointer = self.attach_long_paragraphs(attempt, repo, &paragraphs).await?;
        paragraphs.extend(pointer);
        Ok(paragraphs)
    }

    /// Returns the paragraph that names the other repositories, if there are any.
    async fn describe_other_repositories(
        &self,
        own: &RepoId,
        workspace: &Workspace,
    ) -> Result<Option<String>, TaskError> {
        let mut others = self.context.cluster.read_local(|view| repos::all(view))?;
        others.retain(|other| other.id != *own && other.target.is_some());
        let mut lines = String::new();
        for other in &others {
            lines += &format!("\n- {}", other.name);
            if other.holder(self.context.cluster.node()).is_some() {
                match Box::pin(self.write_overview(other, workspace.clone())).await {
                    Ok(path) => lines += &format!(": its README and file names are in {path}"),
                    Err(error) => tracing::debug!(%error, "cannot describe {}", other.name),
                }
            }
        }
        Ok((!others.is_empty()).then(|| {
            format!(
                "A subtask works in this repository, unless you add \"repository\": \"NAME\" with \
                 one of these:{lines}"
            )
        }))
    }

    /// Attaches an overview of another repository to a workspace, and returns its path.
    async fn write_overview(
        &self,
        other: &Repository,
        workspace: Workspace,
    ) -> Result<String, RepoError> {
        let head = target_of(&self.context.cluster, &other.id, None)?.head.commit;
        let replica = self.repos.replicas.open(&other.id).await?;
        let name = format!("repository-{head:.7}.txt");
        let write = move || {
            // The file names are useful even if the README is too large.
            let readme = replica.read_file(&head, "README.md", README_BYTES_MAX).ok().flatten();
            let files = replica.files_in(&head, &[])?.join("\n");
            let files = nexus_text::shorten(&files, FILE_LIST_CHARS_MAX, "");
            let files = format!("\n\nFiles:\n{files}\n");
            workspace.attach(&name, &[readme.unwrap_or_default(), files.into_bytes()].concat())
        };
        Ok(blocking(&self.context.jobs, write).await?.display().to_string())
    }

    /// Reports the end of a planning turn. An invalid plan first goes back to the agent.
    #[boxed]
    pub(super) async fn submit_plan(
        &self,
        attempt: &Attempt,
        workspace: &Workspace,
        mut run: Run,
    ) -> Result<(), TaskError> {
        let repo = attempt.repo()?;
        let mut corrections = 0;
        loop {
            // The next turn may resume the session on another machine.
            self.steps.run(attempt, || self.save(attempt, repo)).await?;
            match self.read_ending(attempt, &run)? {
                PlanEnding::Plan(Proposal { comment: text, subtasks }) => {
                    let used = self.used(attempt).await;
                    let proposed = Observation::Proposed { text, subtasks };
                    Box::pin(self.assignments.finish(&attempt.assignment, used, proposed)).await;
                    return Ok(());
                }
                PlanEnding::Words(outcome) => {
                    let ending = Ending::of(&run);
                    return Box::pin(self.submit_words(attempt, repo, outcome, &ending)).await;
                }
                PlanEnding::Invalid(why) => {
                    // This ends the assignment at its budget. The next report repeats a lost one.
                    let used = self.used(attempt).await;
                    let what = Observation::Progress;
                    self.assignments.report(&attempt.assignment, used, what).await.ok();
                    if corrections == CORRECTIONS_MAX {
                        let why = format!("the agent proposed no valid plan: {why}");
                        return Err(TaskError::Permanent(why));
                    }
                    corrections += 1;
                    run = Box::pin(self.correct(attempt, workspace, &why)).await?;
                }
            }
        }
    }

    fn read_ending(&self, attempt: &Attempt, run: &Run) -> Result<PlanEnding, TaskError> {
        let ending = Ending::of(run);
        if let (outcome @ (Outcome::Question | Outcome::GaveUp), _) = ending.judge(true) {
            return Ok(PlanEnding::Words(outcome));
        }
        let typed = run.ending.as_ref().and_then(|typed| typed.get("subtasks"));
        let parsed = match typed.filter(|list| list.as_array().is_some_and(|it| !it.is_empty())) {
            Some(list) => proposal::parse(&serde_json::json!({"subtasks": list}).to_string())
                .map(|plan| plan.map(|plan| Proposal { comment: ending.words.clone(), ..plan })),
            None => proposal::parse(&ending.words),
        };
        let is_empty = |plan: &Option<Proposal>| plan.iter().all(|it| it.subtasks.is_empty());
        if parsed.as_ref().is_ok_and(is_empty) && is_idle(&ending) && may_be_idle(attempt) {
            return Ok(PlanEnding::Words(Outcome::Answer));
        }
        let plan = match parsed {
            Ok(Some(plan)) => plan,
            Ok(None) if ending.ends_with_question() => {
                return Ok(PlanEnding::Words(Outcome::Question));
            }
            Ok(None) => {
                return Ok(PlanEnding::Invalid("the final message has no plan in JSON".into()));
            }
            Err(why) => return Ok(PlanEnding::Invalid(why)),
        };
        let cluster = &self.context.cluster;
        let project = &attempt.assignment.workflow.project;
        Ok(match cluster.read_local(|view| tasks::check_plan(view, project, &plan.subtasks))? {
            Ok(_) => PlanEnding::Plan(plan),
            Err(rejection) => PlanEnding::Invalid(rejection.to_string()),
        })
    }

    /// Gives the agent another turn in its session, and returns its run.
    async fn correct(
        &self,
        attempt: &Attempt,
        workspace: &Workspace,
        why: &str,
    ) -> Result<Run, TaskError> {
        let attempt = &self.agents.reload(attempt)?;
        let request =
            format!("nexus rejected your plan: {why}\nFix that, and send all of it again.");
        let mut paragraphs = planning_paragraphs(attempt);
        paragraphs.push(request);
        let repo = attempt.repo()?;
        let attach = || Box::pin(self.attach_long_paragraphs(attempt, repo, &paragraphs));
        let pointer = self.steps.run(attempt, attach).await?;
        paragraphs.extend(pointer);

        let start = self.agents.start(attempt, &attempt.folder, attempt.session(), &paragraphs);
        let run = Box::pin(start).await?;
        Box::pin(self.follow_run(attempt, repo, workspace, &run)).await
    }

    /// Submits the combined answer. After an error, the log lists the subtasks' answers instead.
    #[boxed]
    pub(super) async fn submit_combined(
        &self,
        attempt: &Attempt,
        ending: &Ending,
    ) -> Result<(), TaskError> {
        if ending.words.is_empty() || ending.claim.is_some_and(|claim| claim != Claim::Done) {
            return Err(TaskError::Permanent("the agent gave no combined answer".to_owned()));
        }
        Box::pin(self.submit_words(attempt, attempt.repo()?, Outcome::Answer, ending)).await
    }
}

/// Returns whether a planner says that no work is needed. A missing plan alone does not say so: the
/// agent may have described one in prose.
fn is_idle(ending: &Ending) -> bool {
    let words = ending.words.trim_start_matches(|letter: char| !letter.is_alphanumeric());
    ending.claim == Some(Claim::Done)
        && words.to_lowercase().starts_with("nothing to do")
        && !ending.ends_with_question()
}

/// Returns whether an attempt may end without a plan, because a schedule has created its task.
fn may_be_idle(attempt: &Attempt) -> bool {
    attempt.assignment.task.scheduled_by.is_some()
}

fn planning_paragraphs(attempt: &Attempt) -> Vec<String> {
    let scheduled = may_be_idle(attempt).then(|| plan_prompts::SCHEDULED.to_owned());
    std::iter::once(plan_prompts::planning()).chain(scheduled).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planner_is_idle_only_if_it_says_so_and_is_done() {
        for (text, expected) in [
            ("**Nothing to do**: all 12 packages are current.\nOutcome: done", true),
            ("First update serde, and then tokio.\nOutcome: done", false),
            ("Nothing to do in the part that I read.\nOutcome: partial", false),
            ("Nothing to do, or should I check the tools too?\nOutcome: done", false),
            ("Nothing to do.", false),
        ] {
            assert_eq!(is_idle(&Ending::of_text(text)), expected, "{text}");
        }
    }
}
