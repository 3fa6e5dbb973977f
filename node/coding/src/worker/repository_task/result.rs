//! Turns the end of a turn into a checked result, an answer, a question, or a reason for giving up.

use futures::{FutureExt as _, TryFutureExt as _};
use nexus_agents::repos::{Committed, Isolation, Message, Pulled, Workspace};
use nexus_agents::runs::Fence;
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::{Check, Report, Submission};
use nexus_domain::limits::team;
use nexus_domain::tasks::{Outcome, Remarks};
use nexus_domain::{CommitId, RepoId};
use nexus_node_repos::{blocking, refused_hosts_note, without_references};

use super::{Commit, RepositoryTasks, warnings};
use crate::worker::assignments::has_outcomes;
use crate::worker::attempt::{Attempt, TaskError, evidence};
use crate::worker::prompt;

/// The end of a turn, as it is submitted.
struct Ending<'a> {
    outcome: Outcome,
    answer: &'a str,
    commit: Commit,
    check: Option<Check>,
}

impl RepositoryTasks {
    /// Submits the workspace with the agent's answer. Only a result is committed and checked.
    pub(super) async fn finish(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        answer: &str,
    ) -> Result<(), TaskError> {
        let steps = &self.steps;
        let mut stated = prompt::stated_outcome(answer).filter(|(outcome, _)| {
            *outcome != Outcome::Result && has_outcomes(&self.context.cluster)
        });
        if let Some(message) = prompt::commit_message(answer) {
            steps.run(attempt, || self.choose_message(attempt, repo, message)).await?;
        }
        match steps.run(attempt, || self.save(attempt, repo)).await {
            // Other machines reject some files, such as an invalid `.gitmodules`. The commit
            // returns those to the agent, and any other cause fails the next checkpoint too.
            Err(TaskError::Permanent(why)) => {
                tracing::warn!(
                    task = attempt.assignment.task.id.0,
                    "cannot checkpoint a turn: {why}"
                );
                stated = None;
            }
            saved => saved?,
        }
        if let Some((outcome, answer)) = &stated {
            let pause = || self.repos.checks.pause_if_setup_is_broken(repo).err_into().boxed();
            steps.run(attempt, pause).await?;
            // The unfinished work stays in the checkpoint.
            return Box::pin(self.submit_words(attempt, repo, *outcome, answer)).await;
        }
        Box::pin(self.submit_files(attempt, repo, answer)).await
    }

    /// Submits an answer without any files.
    pub(super) async fn submit_words(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        outcome: Outcome,
        answer: &str,
    ) -> Result<(), TaskError> {
        let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let commit = Commit { id: base.clone(), base, notes: Vec::new() };
        let ending = Ending { outcome, answer, commit, check: None };
        self.steps.run(attempt, || self.submit(attempt, repo, &ending)).await
    }

    /// Commits the workspace, checks the commit, and submits it.
    pub(super) async fn submit_files(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        answer: &str,
    ) -> Result<(), TaskError> {
        let steps = &self.steps;
        let committed = steps.run(attempt, || self.commit(attempt, repo)).await?;
        let is_by_hook = matches!(committed, Committed::RefusedByHook(_));
        let commit = match committed {
            Committed::Done { base, commit, notes } => Commit { base, id: commit, notes },
            Committed::Refused(why) | Committed::RefusedByHook(why) => {
                let why = prompt::refusal_with_answer(&nexus_rt::secrets::redact(&why), answer);
                let task = attempt.assignment.task.id;
                let why = if is_by_hook {
                    nexus_node_repos::hook_refusal(task, &why)
                } else {
                    why.into()
                };
                let (tokens, report) =
                    (self.tokens_used(attempt).await, Report::NotCommitted { why });
                return steps.run(attempt, || self.report(attempt, tokens, report.clone())).await;
            }
        };
        steps.run(attempt, || self.save(attempt, repo)).await?;
        steps.run(attempt, || self.require_whole_result(attempt, repo, &commit)).await?;
        let (outcome, check) = if commit.id != commit.base {
            let commits = [&commit.base, &commit.id];
            (Outcome::Result, steps.run(attempt, || self.check(attempt, repo, commits)).await?)
        } else if answer.trim_end().ends_with(['?', '？']) {
            (Outcome::Question, None)
        } else {
            (Outcome::Answer, None)
        };
        let ending = Ending { outcome, answer, commit, check };
        steps.run(attempt, || self.submit(attempt, repo, &ending)).await
    }

    async fn choose_message(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        message: &str,
    ) -> Result<(), TaskError> {
        let (workspace, message) = (self.workspace(attempt, repo).await?, message.to_owned());
        Ok(blocking(&self.context.jobs, move || workspace.choose_message(&message)).await?)
    }

    /// Returns the message of the task's last result, or else its title.
    pub(super) fn stored_message(&self, attempt: &Attempt) -> Result<String, TaskError> {
        Ok(self.code(attempt)?.change.map_or_else(|| attempt.title().to_owned(), |it| it.message))
    }

    async fn commit(&self, attempt: &Attempt, repo: &RepoId) -> Result<Committed, TaskError> {
        let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let workspace = self.workspace(attempt, repo).await?;
        let has_fetched = workspace.has_fetched();
        if has_fetched {
            // If this fails, the head lacks the pulled commits, and the result leaves them out.
            self.repos.origins.follow(repo, attempt.branch()).await;
            self.repos.gate.require_target(repo, attempt.branch())?;
        }
        let head = self.head(attempt, repo).await?;
        let executor = self.repos.environments.executor(repo, attempt.image()).await?;
        let message = self.stored_message(attempt)?;
        attempt.require_consent(&self.repos.gate)?;
        let own = workspace.clone().with_executor(executor).with_target(attempt.branch());
        // The agent may quote an untrusted issue.
        let has_issue =
            attempt.assignment.work.change.as_ref().is_some_and(|it| it.issue.is_some());
        if has_fetched {
            Box::pin(self.leave_out_pulled_commits(attempt, repo, &own, &head)).await?;
        }
        let commit = move || {
            let message = if has_issue {
                Message::Filtered(&message, without_references)
            } else {
                Message::Fallback(&message)
            };
            own.commit(&base, &head, message)
        };
        let committed = blocking(&self.context.jobs, commit).await?;
        // Hooks such as pre-commit download their tools, with which the agent cannot help.
        if let Committed::RefusedByHook(why) = &committed {
            let (mut log, environments) = (workspace.network_log(), &self.repos.environments);
            environments.check_network(repo, &log, why)?;
            let allowed = environments.rules(repo).unwrap_or_default().hosts;
            log.refused.retain(|host| why.contains(host) && !allowed.contains(host));
            if let Some(note) = refused_hosts_note(&log) {
                let text = format!("a commit hook needs the network. {note}{why}");
                return Err(TaskError::Permanent(text));
            }
        }
        Ok(committed)
    }

    /// Moves the agent's own change to the newest base, if it has pulled other commits.
    async fn leave_out_pulled_commits(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        workspace: &Workspace,
        head: &CommitId,
    ) -> Result<(), TaskError> {
        let logged = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let (own, base, tip) = (workspace.clone(), logged.clone(), head.clone());
        let new =
            match blocking(&self.context.jobs, move || own.pulled_commits(&base, &tip)).await? {
                None => return Ok(()),
                Some(Pulled::AfterBase(_)) => head.clone(),
                Some(Pulled::BesideBase(_)) => {
                    match Box::pin(self.choose_base(attempt, repo, &mut Vec::new())).await {
                        // As before a turn, the task can stay on its old base.
                        Err(TaskError::Permanent(_)) => logged.clone(),
                        newest => newest?,
                    }
                }
            };
        let (own, message) = (workspace.clone(), self.stored_message(attempt)?);
        blocking(&self.context.jobs, move || own.move_to_base(&logged, &new, &message)).await?;
        Ok(())
    }

    pub(super) async fn check(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        base_and_commit: [&CommitId; 2],
    ) -> Result<Option<Check>, TaskError> {
        let (fence, branch) = (Fence::new(&self.context.clock), attempt.branch());
        let task = attempt.assignment.task.id;
        let check = Box::pin(self.repos.checks.run(repo, branch, task, base_and_commit, &fence));
        Ok(self.fenced(attempt, &fence, check).await??)
    }

    /// Copies the result to a second machine, and reports it.
    async fn submit(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        ending: &Ending<'_>,
    ) -> Result<(), TaskError> {
        let Ending { outcome, answer, commit, check } = ending;
        let replica = self.repos.replicas.open(repo).await?;
        let (base, id) = (commit.base.clone(), commit.id.clone());
        let compare = move || {
            let change = if base == id {
                None
            } else {
                Some(Change { id: replica.change_id(&base, &id)?, message: replica.message(&id)? })
            };
            Ok((replica.changes(&base, &id, team::DIFF_BYTES_MAX)?, change))
        };
        let (changes, change) = blocking(&self.context.jobs, compare).await?;
        let mut sentences = vec![match outcome {
            Outcome::Result => {
                format!("The changes are on the branch task/{}.", attempt.assignment.task.id)
            }
            Outcome::Answer => "No files were changed.".to_owned(),
            Outcome::Question => "The agent has a question.".to_owned(),
            Outcome::GaveUp => "The agent gave up.".to_owned(),
        }];
        sentences.extend(commit.notes.iter().cloned());
        let mut remarks =
            Some(Box::pin(self.remarks(attempt, repo, ending, &changes.files)).await?);
        if let Some(remarks) = remarks.take_if(|_| !has_outcomes(&self.context.cluster)) {
            sentences.extend(remarks.warnings);
        }
        let task = Some(attempt.assignment.task.id);
        let submission = Submission {
            base: commit.base.clone(),
            result: self.repos.replicas.publish_for(task, repo, &commit.id, None).await?,
            check: check.clone(),
            text: sentences.join(" "),
            evidence: evidence(answer, &changes.files, changes.diff),
            remarks,
            change,
        };
        let tokens = self.tokens_used(attempt).await;
        self.report(attempt, tokens, Report::Submitted(Box::new(submission))).await
    }

    async fn remarks(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        ending: &Ending<'_>,
        files: &[String],
    ) -> Result<Remarks, TaskError> {
        let (checks, environments) = (&self.repos.checks, &self.repos.environments);
        let (workspace, commands) =
            (self.workspace(attempt, repo).await?, checks.commands(repo, attempt.branch()).await?);
        let mut refused_hosts = Vec::from_iter(workspace.network_log().refused);
        let allowed = environments.rules(repo).unwrap_or_default().hosts;
        refused_hosts.retain(|host| !allowed.contains(host));
        let (replica, files) = (self.repos.replicas.open(repo).await?, files.to_vec());
        let (base, id) = (ending.commit.base.clone(), ending.commit.id.clone());
        let inspect = move || {
            let outside = workspace.work_outside()?;
            let mut found = warnings::of_changes(&replica, [&base, &id], &files, &commands)?;
            found.extend(warnings::listing("Work that is not in the commit", &outside));
            found.extend(warnings::listing(warnings::ONE_SIDED, &workspace.one_sided_files()?));
            Ok(found)
        };
        let mut warnings = blocking(&self.context.jobs, inspect).await?;
        if matches!(ending.outcome, Outcome::Question | Outcome::GaveUp) {
            let changed = self.code(attempt)?.checkpoint.map(|it| it.changed).unwrap_or_default();
            warnings.extend(warnings::listing("Unfinished changes", &changed));
        }
        if ending.check.as_ref().is_some_and(|check| check.flake.is_some()) {
            warnings.push(warnings::FLAKY_CHECK.to_owned());
        }
        if ending.check.is_some()
            && environments.isolation(repo, None)? == Isolation::Sandbox
            && checks.baseline(repo, true).await?.failed_in_sandbox.is_some()
        {
            warnings.push(warnings::UNCONFINED_CHECK.to_owned());
        }
        Ok(Remarks { outcome: ending.outcome, warnings, refused_hosts })
    }

    pub(super) async fn tokens_used(&self, attempt: &Attempt) -> Option<u64> {
        let owner = self.assignments.reload(&attempt.assignment)?.work.owner?;
        self.assignments.tokens_used(&attempt.assignment, &owner).await
    }
}
