//! Turns the end of a turn into a checked result, an answer, a question, or a reason for giving up.

use futures::{FutureExt as _, TryFutureExt as _};
use nexus_agents::repos::{Committed, Isolation, Message, Pulled, Workspace, state_folder};
use nexus_agents::runs::Fence;
use nexus_agents::sandbox::Additions;
use nexus_domain::command::board::Evidence;
use nexus_domain::command::landing::Change;
use nexus_domain::command::repos::{Check, Report, Submission};
use nexus_domain::limits::team;
use nexus_domain::tasks::{Outcome, Remarks, Shortfall, Used};
use nexus_domain::{CommitId, RepoId};
use nexus_node_repos::{Answer, blocking, is_configuring, refused_hosts_note, without_references};

use super::{Commit, RepositoryTasks, warnings};
use crate::worker::attempt::{Attempt, TaskError};
use crate::worker::ending::{Claim, Ending, unfinished_sentence};
use crate::worker::prompt;

/// The file which shows that an agent was told of its work outside the commit.
const TOLD_FILE: &str = "told-of-other-work";

/// The end of a turn, as it is submitted.
struct Judged<'a> {
    outcome: Outcome,
    shortfall: Option<Shortfall>,
    ending: &'a Ending,
    commit: Commit,
    check: Option<Check>,
}

impl RepositoryTasks {
    /// Submits the workspace with the agent's answer. The files of an agent that asks, waits or
    /// gives up stay in the checkpoint.
    pub(super) async fn finish(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        ending: &Ending,
    ) -> Result<(), TaskError> {
        let steps = &self.steps;
        let mut stated = Some(ending.judge(true).0).filter(|outcome| *outcome != Outcome::Result);
        if let Some(message) = &ending.commit_message {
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
        if is_configuring(&attempt.assignment.task)
            && stated != Some(Outcome::GaveUp)
            && Box::pin(self.ask_for_access(attempt, repo, ending)).await?
        {
            return Ok(());
        }
        if stated.is_some() && self.agents.may_wait(attempt, ending)? {
            let report = Report::AwaitsAnswer { text: ending.words.clone() };
            let used = self.used(attempt).await;
            return steps.run(attempt, || self.report(attempt, used, report.clone())).await;
        }
        if let Some(outcome) = stated {
            let pause = || self.repos.checks.pause_if_setup_is_broken(repo).err_into().boxed();
            steps.run(attempt, pause).await?;
            return Box::pin(self.submit_words(attempt, repo, outcome, ending)).await;
        }
        Box::pin(self.submit_files(attempt, repo, ending)).await
    }

    /// Submits an answer without any files.
    pub(super) async fn submit_words(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        outcome: Outcome,
        ending: &Ending,
    ) -> Result<(), TaskError> {
        let base = self.code(attempt)?.base.ok_or(TaskError::Abandoned)?.commit;
        let commit = Commit { id: base.clone(), base, notes: Vec::new() };
        let judged = Judged { outcome, shortfall: None, ending, commit, check: None };
        self.steps.run(attempt, || self.submit(attempt, repo, &judged)).await
    }

    /// Commits the workspace, checks the commit, and submits it.
    pub(super) async fn submit_files(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        ending: &Ending,
    ) -> Result<(), TaskError> {
        let steps = &self.steps;
        let committed = steps.run(attempt, || self.commit(attempt, repo)).await?;
        let is_by_hook = matches!(committed, Committed::RefusedByHook(_));
        let commit = match committed {
            Committed::Done { base, commit, notes } => Commit { base, id: commit, notes },
            Committed::Refused(why) | Committed::RefusedByHook(why) => {
                let why =
                    prompt::refusal_with_answer(&nexus_rt::secrets::redact(&why), &ending.words);
                let task = attempt.assignment.task.id;
                let why = if is_by_hook {
                    nexus_node_repos::hook_refusal(task, &why)
                } else {
                    why.into()
                };
                let used = self.used(attempt).await;
                let report = Report::NotCommitted { why };
                return steps.run(attempt, || self.report(attempt, used, report.clone())).await;
            }
        };
        steps.run(attempt, || self.save(attempt, repo)).await?;
        steps.run(attempt, || self.require_whole_result(attempt, repo, &commit)).await?;
        let commit = match steps
            .run(attempt, || self.check_resolution(attempt, repo, &commit).boxed())
            .await?
        {
            Ok(commit) => commit,
            Err(why) => return self.refuse(attempt, &why, ending).await,
        };
        let has_changes = commit.id != commit.base;
        let (outcome, shortfall) = match ending.judge(has_changes) {
            // The cluster is too old for a question, or its checkpoint has failed.
            (Outcome::Question | Outcome::GaveUp, _) if has_changes => {
                (Outcome::Result, Some(Shortfall::Partial))
            }
            judged => judged,
        };
        if outcome == Outcome::Answer
            && let Some(why) = steps.run(attempt, || self.misplaced_work(attempt, repo)).await?
        {
            return self.refuse(attempt, &why, ending).await;
        }
        // A passed check would make partial work look finished. The merge queue checks it.
        let is_partial = ending.claim == Some(Claim::Partial);
        let check = if has_changes && (!is_partial || is_configuring(&attempt.assignment.task)) {
            steps.run(attempt, || self.check(attempt, repo, [&commit.base, &commit.id])).await?
        } else {
            None
        };
        let judged = Judged { outcome, shortfall, ending, commit, check };
        steps.run(attempt, || self.submit(attempt, repo, &judged)).await
    }

    /// Gives the task back to its agent.
    pub(super) async fn refuse(
        &self,
        attempt: &Attempt,
        why: &str,
        ending: &Ending,
    ) -> Result<(), TaskError> {
        let report =
            Report::NotCommitted { why: prompt::refusal_with_answer(why, &ending.words).into() };
        let used = self.used(attempt).await;
        self.steps.run(attempt, || self.report(attempt, used, report.clone())).await
    }

    /// Returns the reason to give a task back, once, if all its work is outside the commit.
    async fn misplaced_work(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
    ) -> Result<Option<String>, TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let outside = blocking(&self.context.jobs, move || workspace.work_outside()).await?;
        let marker = state_folder(&attempt.folder).join(TOLD_FILE);
        let is_new = !outside.is_empty() && std::fs::File::create_new(marker).is_ok();
        Ok(is_new.then(|| {
            format!(
                "the task's folder has no changes, but there is work in {}: bring it into the \
                 folder if it belongs to the task",
                outside.join(", ")
            )
        }))
    }

    async fn choose_message(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        message: &str,
    ) -> Result<(), TaskError> {
        let workspace = self.workspace(attempt, repo).await?;
        let message = message.to_owned();
        Ok(blocking(&self.context.jobs, move || workspace.choose_message(&message)).await?)
    }

    /// Returns the message of the task's last result, or else one made from its title.
    pub(super) fn stored_message(&self, attempt: &Attempt) -> Result<String, TaskError> {
        let code = self.code(attempt)?;
        Ok(match (code.has_open_pull_request(), code.change) {
            (_, Some(change)) => change.message,
            (true, None) => format!("Revise \"{}\"", attempt.title()),
            (false, None) => attempt.title().to_owned(),
        })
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
        let executor = self.with_agents_downloads(attempt, executor);
        let message = self.stored_message(attempt)?;
        attempt.require_consent(&self.repos.gate)?;
        let own = workspace.clone().with_executor(executor).with_target(attempt.branch());
        // The agent may quote an untrusted issue.
        let has_issue =
            attempt.assignment.workflow.change.as_ref().is_some_and(|it| it.issue.is_some());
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
        if let Committed::RefusedByHook(why) = &committed
            && !is_configuring(&attempt.assignment.task)
        {
            let mut log = workspace.network_log();
            let environments = &self.repos.environments;
            environments.check_network(repo, &log, why)?;
            self.repos.checks.rule_out_broken_hook(repo, &workspace, why).await?;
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
        let own = workspace.clone();
        let base = logged.clone();
        let tip = head.clone();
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
        let own = workspace.clone();
        blocking(&self.context.jobs, move || own.move_to_base(&logged, &new)).await?;
        Ok(())
    }

    pub(super) async fn check(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        [base, commit]: [&CommitId; 2],
    ) -> Result<Option<Check>, TaskError> {
        // The markers of a test merge would make every failure that of a red base.
        let merge = self.conflict_in(attempt, repo, base).await?;
        let base_and_commit = [merge.as_ref().map_or(base, |merge| &merge.tip), commit];
        let fence = Fence::new(&self.context.clock);
        let branch = attempt.branch();
        let task = attempt.assignment.task.id;
        let check = Box::pin(self.repos.checks.run(repo, branch, task, base_and_commit, &fence));
        Ok(self.fenced(attempt, &fence, check).await??)
    }

    /// Copies the result to a second machine, and reports it.
    async fn submit(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        judged: &Judged<'_>,
    ) -> Result<(), TaskError> {
        let Judged { outcome, ending, commit, check, .. } = judged;
        let replica = self.repos.replicas.open(repo).await?;
        let base = commit.base.clone();
        let id = commit.id.clone();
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
            Outcome::Question | Outcome::GaveUp => {
                unfinished_sentence(*outcome).unwrap_or_default().to_owned()
            }
        }];
        sentences.extend(ending.history_note(judged.shortfall));
        sentences.extend(commit.notes.iter().cloned());
        let remarks = Box::pin(self.remarks(attempt, repo, judged, &changes.files)).await?;
        let task = Some(attempt.assignment.task.id);
        let submission = Submission {
            base: commit.base.clone(),
            result: self.repos.replicas.publish_for(task, repo, &commit.id, None).await?,
            check: check.clone(),
            text: sentences.join(" "),
            evidence: Evidence {
                files: changes.files,
                diff: changes.diff.unwrap_or_default(),
                output: ending.words.clone(),
            },
            remarks: Some(remarks),
            change,
        };
        let used = self.used(attempt).await;
        self.report(attempt, used, Report::Submitted(Box::new(submission))).await
    }

    async fn remarks(
        &self,
        attempt: &Attempt,
        repo: &RepoId,
        judged: &Judged<'_>,
        files: &[String],
    ) -> Result<Remarks, TaskError> {
        let checks = &self.repos.checks;
        let environments = &self.repos.environments;
        let workspace = self.workspace(attempt, repo).await?;
        let commands = checks.commands(repo, attempt.branch()).await?;
        let mut refused_hosts = workspace.network_log().refused;
        refused_hosts.extend(checks.refused_in_check(repo, &judged.commit.id));
        let mut refused_hosts = Vec::from_iter(refused_hosts);
        let has_additions = commands.additions != Additions::default();
        let allowed = environments.rules(repo).unwrap_or_default().hosts;
        refused_hosts.retain(|host| !allowed.contains(host));
        let replica = self.repos.replicas.open(repo).await?;
        let is_configuring = is_configuring(&attempt.assignment.task);
        // Changing the check is that task's purpose.
        let files = if is_configuring { Vec::new() } else { files.to_vec() };
        let base = judged.commit.base.clone();
        let id = judged.commit.id.clone();
        let inspect = move || {
            let outside = workspace.work_outside()?;
            let mut found = warnings::of_changes(&replica, [&base, &id], &files, &commands)?;
            found.extend(warnings::listing("Work that is not in the commit", &outside));
            found.extend(warnings::listing(warnings::ONE_SIDED, &workspace.one_sided_files()?));
            Ok(found)
        };
        let mut warnings = judged.ending.all_warnings(judged.shortfall);
        warnings.extend(blocking(&self.context.jobs, inspect).await?);
        if matches!(judged.outcome, Outcome::Question | Outcome::GaveUp) {
            let changed = self.code(attempt)?.checkpoint.map(|it| it.changed).unwrap_or_default();
            warnings.extend(warnings::listing("Unfinished changes", &changed));
        }
        if judged.check.as_ref().is_some_and(|check| check.flake.is_some()) {
            warnings.push(warnings::FLAKY_CHECK.to_owned());
        }
        if let Some(check) = &judged.check
            && is_configuring
        {
            warnings.extend(warnings::of_new_commands(check));
        } else if let Some(check) = &judged.check {
            let isolation = environments.isolation(repo, None)?;
            let has_sandbox = isolation == Isolation::Sandbox;
            let trial = match environments.has_trial(repo)? {
                true => Some(checks.baseline(repo, true).await?),
                false => checks.last_baseline(repo).await?,
            };
            let has_left = has_sandbox && trial.iter().any(|it| it.failed_in_sandbox.is_some());
            warnings.extend(has_left.then(|| warnings::UNCONFINED_CHECK.to_owned()));
            if has_additions && (has_left || isolation == Isolation::Host) {
                warnings.push(warnings::NO_SERVICES.to_owned());
            }
            warnings.extend(warnings::of_check(check, trial.as_ref()));
        }
        let shortfall = judged.shortfall;
        let replies = Answer::parse(&judged.ending.words).reply_count();
        let is_posted = self.code(attempt)?.has_open_pull_request();
        let has_replies = (is_posted && replies > 0).then_some(true);
        warnings.extend(has_replies.map(|_| warnings::POSTED_ANSWER.to_owned()));
        let is_idle = judged.ending.is_idle().then_some(true);
        let outcome = judged.outcome;
        Ok(Remarks { outcome, warnings, refused_hosts, shortfall, has_replies, is_idle })
    }

    pub(super) async fn used(&self, attempt: &Attempt) -> Option<Used> {
        let owner = self.assignments.reload(&attempt.assignment)?.workflow.owner?;
        Some(self.assignments.costs.so_far(&attempt.assignment, &owner).await)
    }
}
