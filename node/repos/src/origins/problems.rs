//! Records why a target cannot follow origin, and clears that problem.
//!
//! A problem reaches the Inbox, so machines that see different things must not take turns in
//! recording and clearing it.

use std::time::Duration;

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::limits::team::NOTE_CHARS_MAX;
use nexus_domain::repos::{Target, origin_followers};
use nexus_domain::{Cause, Problem, RepoId};
use nexus_rt::lock;
use nexus_text::shorten;
use tokio::time::Instant;

use super::advance::Followed;
use super::{Origins, is_push_due, origin_decides};
use crate::error::RepoError;
use crate::log::{on_this_machine, propose, target};
use crate::text::login_problem;

/// The time for which attempts have to fail before people are told.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

impl Origins {
    /// Updates a target's problem after origin was read.
    pub(super) async fn record_outcome(
        &self,
        repo: &RepoId,
        name: &str,
        followed: &Followed,
    ) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let now = self.target(repo, name)?;
        let cause = now.problem.as_ref().and_then(Problem::cause);
        let is_own = *lock(&self.branch(repo, name).recorded) == now.problem
            || cluster.read_local(|view| origin_followers(view, repo))? == [cluster.node()];
        let is_about_merger =
            matches!(cause, Some(Cause::Queue { .. })) || (is_failure(&now) && !is_own);
        let is_over = match followed {
            // A release branch may be deleted once no task waits for it.
            Followed::NoBranch(_)
                if now.queue.is_empty() && target(cluster, repo)?.branch != name =>
            {
                true
            }
            Followed::NoBranch(problem) | Followed::Stuck(problem) => {
                return self.record(repo, &now, Some(problem.as_str().into())).await;
            }
            Followed::Done | Followed::NoOrigin if is_about_merger => now.queue.is_empty(),
            Followed::Done => true,
            // Another machine's clone may still have an origin.
            Followed::NoOrigin => is_own,
        };
        if is_over { self.record(repo, &now, None).await } else { Ok(()) }
    }

    /// Records a lasting failure that holds up work, unless a problem is known already.
    pub(super) async fn record_failure(
        &self,
        repo: &RepoId,
        name: &str,
        began: Instant,
        error: &RepoError,
    ) -> Result<(), RepoError> {
        let now = self.target(repo, name)?;
        if !origin_decides(now.settings.land) {
            // After a change of the mode, origin is no longer needed.
            return if is_failure(&now) { self.record(repo, &now, None).await } else { Ok(()) };
        }
        if matches!(error, RepoError::Conflict(_) | RepoError::NeedsConsent { .. })
            || (now.queue.is_empty() && !is_push_due(&now))
        {
            return Ok(());
        }
        let since = *lock(&self.branch(repo, name).failing_since).get_or_insert(began);
        if now.problem.is_some() || since.elapsed() < GRACE_PERIOD {
            return Ok(());
        }
        let cluster = &self.context.cluster;
        let error = error.to_string();
        let login = login_problem(&error);
        let text = match &login {
            Some(why) => {
                format!("cannot synchronize with origin/{name}: {}", on_this_machine(cluster, why))
            }
            None => format!(
                "cannot synchronize with origin/{name} ({}): make sure that `git fetch origin` and \
                 `git push origin` work in that machine's clone, and nexus resumes",
                on_this_machine(cluster, &error)
            ),
        };
        let cause = Cause::Origin { is_login: login.is_some() };
        self.record(repo, &now, Some(Problem::new(cause, text))).await
    }

    /// Writes a problem to the log, unless the log already has it.
    async fn record(
        &self,
        repo: &RepoId,
        now: &Target,
        mut problem: Option<Problem>,
    ) -> Result<(), RepoError> {
        if let Some(problem) = &mut problem {
            problem.text = shorten(problem, NOTE_CHARS_MAX, "");
        }
        if now.problem == problem {
            return Ok(());
        }
        lock(&self.branch(repo, &now.branch).recorded).clone_from(&problem);
        let cluster = &self.context.cluster;
        let repo = repo.clone();
        let command = RepoCommand::SetStuck { repo, branch: Some(now.branch.clone()), problem };
        propose(cluster, command).await
    }
}

/// Returns whether a target's problem is a failure to reach origin, which may be one machine's.
fn is_failure(target: &Target) -> bool {
    matches!(target.problem.as_ref().and_then(Problem::cause), Some(Cause::Origin { .. }))
}
