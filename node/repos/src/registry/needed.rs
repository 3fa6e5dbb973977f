//! The commits that a repository's branches and tasks need.

use std::collections::{BTreeMap, BTreeSet};

use nexus_agents::repos::{OwnerClone, Replica};
use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::Task;
use nexus_domain::{CommitId, repos};
use nexus_node_format::tasks::short_commit;
use nexus_rt::{boxed, error_chain};

use super::{Entry, Registry};
use crate::error::{RepoError, blocking};

/// A commit that the log names.
pub(super) struct Needed<'a> {
    /// Its description in an error.
    pub(super) what: String,
    pub(super) stored: &'a Stored,
    pub(super) session: Option<&'a CommitId>,
}

impl Registry {
    /// Imports the needed commits that the replica lacks from a clone, which may have their last
    /// copy after a restore. Returns a warning for each branch or unfinished task that still lacks
    /// one, with the cause.
    #[boxed]
    pub(super) async fn import_needed(
        &self,
        entry: &Entry,
        clone: &OwnerClone,
        replica: &Replica,
    ) -> Result<Vec<String>, RepoError> {
        let cluster = &self.context.cluster;
        let mut tasks: Vec<Task> =
            cluster.read_local(|view| repos::tasks_of(view, &entry.id).collect())?;
        tasks.retain(|task| !is_purged(task));
        let needed: BTreeSet<_> =
            needed_commits(entry, &tasks).iter().map(|it| it.stored.commit.clone()).collect();
        let clone = clone.clone();
        let replica = replica.clone();
        let own = replica.clone();
        let import = move || {
            let missing = own.missing(&Vec::from_iter(needed))?;
            let mut failures = BTreeMap::new();
            for commit in &missing {
                if clone.has_commit(commit)?
                    && let Err(error) = own.import(clone.root(), commit)
                {
                    let why = error_chain(&error);
                    tracing::warn!(%commit, "cannot import: {why}");
                    failures.insert(commit.clone(), why);
                }
            }
            let lost = own.missing(&missing)?;
            Ok((lost.len() < missing.len(), lost, failures))
        };
        let (has_imported, mut lost, failures) = blocking(&self.context.jobs, import).await?;
        if has_imported {
            self.replicas.sync(&entry.id).await?;
        }
        tasks.retain(|task| !task.status.is_finished());
        let needed = needed_commits(entry, &tasks);
        lost.retain(|commit| needed.iter().any(|it| it.stored.commit == *commit));
        let has_others = entry.holders.len() > 1;
        if has_others && !lost.is_empty() {
            // A running task may have saved a commit since the replica was brought up to date.
            self.replicas.fetch(&entry.id, &lost, &[]).await.ok();
            lost = blocking(&self.context.jobs, move || replica.missing(&lost)).await?;
        }
        let lost = needed.into_iter().filter(|it| lost.contains(&it.stored.commit));
        let lost: BTreeMap<_, _> = lost.map(|it| (it.what, &it.stored.commit)).collect();
        let warnings = lost.into_iter().map(|(what, commit)| {
            let fix = match failures.get(commit) {
                Some(why) => format!("it cannot be imported from this clone: {why}"),
                None if has_others => "no other machine has sent it; bring all machines with this \
                                       repository online, or run `nexus repo add` in a clone that \
                                       has it"
                    .to_owned(),
                None => "run `nexus repo add` in a clone that has it".to_owned(),
            };
            format!("{what} needs the missing commit {}: {fix}", short_commit(commit))
        });
        Ok(warnings.collect())
    }
}

fn is_purged(task: &Task) -> bool {
    task.workflow.as_ref().and_then(|work| work.code.as_ref()?.purged_at).is_some()
}

/// Returns the head, every branch, and what unfinished tasks need to continue.
pub(super) fn needed_commits<'a>(entry: &'a Entry, tasks: &'a [Task]) -> Vec<Needed<'a>> {
    let mut all = Vec::new();
    for target in &entry.targets {
        let rescued = target.rescued.iter().map(|it| (&it.branch, &it.head));
        for (branch, stored) in std::iter::once((&target.branch, &target.head)).chain(rescued) {
            all.push(Needed { what: format!("branch {branch}"), stored, session: None });
        }
    }
    for task in tasks {
        let Some(work) = &task.workflow else { continue };
        let Some(code) = &work.code else { continue };
        let mut add = |stored: &'a Stored, session: Option<&'a CommitId>| {
            all.push(Needed { what: format!("the work of task {}", task.id), stored, session });
        };
        if !task.status.is_finished() {
            if let Some(checkpoint) = &code.checkpoint {
                add(&checkpoint.files, checkpoint.session.as_ref());
            }
            if let Some(base) = &code.base {
                add(base, None);
            }
        }
        let tip = work.branch_tip().filter(|tip| Some(*tip) != code.result.as_ref());
        for stored in code.result.iter().chain(tip).chain(code.rescued.iter().map(|(_, it)| it)) {
            add(stored, None);
        }
    }
    all
}
