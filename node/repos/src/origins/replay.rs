//! Applies a head's own changes to origin's tip, without merge commits, and checks the result.

use nexus_agents::repos::Merged;
use nexus_contract::repos::UnapprovedCommit;
use nexus_domain::repos::Target;
use nexus_domain::tasks::Commits;
use nexus_domain::{CommitId, RepoId};

use super::relation::{Plan, Relation};
use super::{Origins, moved};
use crate::checks::{Commands, Slot};
use crate::error::{RepoError, blocking};

/// The maximum number of conflicting files that a problem names.
const FILES_SHOWN_MAX: usize = 5;

/// The new commit, or the reason why there is none.
type Replayed = Result<CommitId, String>;

/// A replay that is not repeated until one of its inputs changes.
#[derive(Debug)]
pub(super) struct FailedReplay {
    /// The head, origin's tip and the commands.
    inputs: (CommitId, CommitId, Commands),
    cause: String,
}

/// The inputs of a replay.
pub(super) struct Replay<'a> {
    pub(super) origins: &'a Origins,
    pub(super) repo: &'a RepoId,
    pub(super) target: &'a Target,
    pub(super) tip: &'a CommitId,
    pub(super) relation: &'a Relation,
    /// True if the result goes to origin.
    pub(super) is_pushed: bool,
    /// The own commits that are left out.
    pub(super) withheld: Vec<UnapprovedCommit>,
}

impl Replay<'_> {
    /// Returns origin's tip plus the own changes that it lacks. Moves no ref.
    pub(super) async fn run(
        &self,
        failed: &mut Option<FailedReplay>,
    ) -> Result<Replayed, RepoError> {
        let Self { origins, repo, target, tip, relation, .. } = *self;
        let head = &target.head.commit;
        if relation.own.len() == self.withheld.len() {
            return Ok(Ok(tip.clone()));
        }
        let is_linear = relation.contains_tip && !relation.has_dropped && !relation.has_merges();
        if is_linear && !self.is_pushed {
            return Ok(Ok(head.clone()));
        }
        let commands = Box::pin(origins.checks.commands_at(repo, target)).await?;
        let inputs = (head.clone(), tip.clone(), commands);
        if let Some(failed) =
            failed.as_ref().filter(|failed| failed.inputs == inputs && !self.is_pushed)
        {
            return Ok(Err(failed.cause.clone()));
        }
        let slot = origins.checks.queue_slot(repo).await;
        if origins.target(repo, &target.branch)?.head.commit != *head {
            return Err(moved(&target.branch));
        }
        let applied = if is_linear && self.withheld.is_empty() {
            Ok(head.clone())
        } else {
            Box::pin(self.apply(&slot)).await?
        };
        let replayed = match applied {
            Ok(commit) if commit != *tip => Box::pin(self.check(&slot, commit)).await?,
            other => other,
        };
        *failed = replayed.clone().err().map(|cause| FailedReplay { inputs, cause });
        Ok(replayed)
    }

    /// Returns the own commits that are not withheld.
    pub(super) fn published(&self) -> Vec<CommitId> {
        let own = self.relation.own.iter().map(|(commit, _)| commit);
        own.filter(|commit| self.withheld.iter().all(|it| it.commit != commit.0)).cloned().collect()
    }

    /// Applies the commits one by one. If that conflicts, or loses the resolution of a merge, their
    /// sum becomes a single commit.
    async fn apply(&self, slot: &Slot) -> Result<Replayed, RepoError> {
        let Self { origins, repo, target, tip, relation, .. } = *self;
        let jobs = &origins.context.jobs;
        let replica = origins.replicas.open(repo).await?;
        let plan = {
            let relation = relation.clone();
            let replica = replica.clone();
            let head = target.head.commit.clone();
            let tip = tip.clone();
            move || relation.plan(&replica, [&head, &tip])
        };
        let Some(Plan { mut steps, sum, message }) = blocking(jobs, plan).await? else {
            return Ok(Err("their history has no single base on origin".to_owned()));
        };
        if !self.withheld.is_empty() {
            let published = self.published();
            steps.retain(|step| published.contains(&step.result));
            return self.apply_all(slot, &steps, None).await;
        }
        let stepwise = self.apply_all(slot, &steps, None).await?;
        if !relation.has_merges() && (stepwise.is_ok() || relation.own.len() == 1) {
            return Ok(stepwise);
        }
        let at_once = self.apply_all(slot, std::slice::from_ref(&sum), Some(&message)).await?;
        let (Ok(stepwise), Ok(single)) = (stepwise, at_once.clone()) else { return Ok(at_once) };
        let choose = move || {
            let is_same = replica.tree_at(&stepwise, "")? == replica.tree_at(&single, "")?;
            Ok(if is_same { stepwise } else { single })
        };
        blocking(jobs, choose).await.map(Ok)
    }

    async fn apply_all(
        &self,
        slot: &Slot,
        changes: &[Commits],
        message: Option<&str>,
    ) -> Result<Replayed, RepoError> {
        let checks = &self.origins.checks;
        let mut onto = self.tip.clone();
        for change in changes {
            let merged =
                Box::pin(checks.apply(self.repo, Some(slot), &onto, change, message)).await?;
            match merged {
                Merged::Commit(commit) => onto = commit,
                Merged::Conflict(files) => {
                    let shown = files.get(..FILES_SHOWN_MAX).unwrap_or(&files).join(", ");
                    let more = if files.len() > FILES_SHOWN_MAX { " and more" } else { "" };
                    return Ok(Err(format!("they conflict with origin in {shown}{more}")));
                }
            }
        }
        Ok(Ok(onto))
    }

    /// Checks the result. A head that stays in the cluster may be as red as origin itself.
    async fn check(&self, slot: &Slot, commit: CommitId) -> Result<Replayed, RepoError> {
        let Self { origins, repo, target, tip, .. } = *self;
        let first = Box::pin(origins.checks.once(repo, target, slot, &commit, None)).await?;
        let Some(failed) = first.filter(|check| !check.passed()) else { return Ok(Ok(commit)) };
        let check = Box::pin(origins.checks.confirm(repo, target, slot, tip, failed, None)).await?;
        if check.passed() || (check.red_base.is_some() && !self.is_pushed) {
            return Ok(Ok(commit));
        }
        Ok(Err(format!("`{}` fails with them on origin's tip", check.command)))
    }
}
