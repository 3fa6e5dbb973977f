//! Deals with the commits of no approved task before a repository switches to `--land push`.

use nexus_contract::repos::{self as contract, AddRequest, UnapprovedCommit};
use nexus_domain::command::repos::LandMode;
use nexus_domain::{CommitId, senders};
use nexus_node_format::tasks::short_commit;
use nexus_rt::boxed;
use nexus_rt::terminal::plain;

use super::add::check_queue_is_empty;
use super::{Entry, Registry};
use crate::error::RepoError;

/// The shortest commit id that a person may give.
const ID_CHARS_MIN: usize = 7;

impl Registry {
    /// Pushes the commits that a request confirms, unless others remain. Returns those others.
    #[boxed]
    pub(super) async fn publish_before_switch(
        &self,
        request: &AddRequest,
        entry: Option<&Entry>,
    ) -> Result<Vec<UnapprovedCommit>, RepoError> {
        let cluster = &self.context.cluster;
        let node = self.context.cluster.node();
        let confirmed = request.publish.iter().flatten().map(|it| commit_id(it));
        let confirmed = confirmed.collect::<Result<Vec<_>, _>>()?;
        let switches = |it: &&Entry| {
            request.land == Some(contract::LandMode::Push)
                && it.target.settings.land != LandMode::Push
                && it.holder_on(node).is_some()
                && cluster
                    .read_local(|view| senders::may_push(view, node, &it.id))
                    .is_ok_and(|may| may)
        };
        let Some(entry) = entry.filter(switches) else {
            let why = "--publish applies only when a repository that this machine may push \
                       switches to --land push: use `git push origin` instead";
            return if confirmed.is_empty() {
                Ok(Vec::new())
            } else {
                Err(RepoError::Invalid(why.into()))
            };
        };
        let mut others = Vec::new();
        for target in &entry.targets {
            match self.origins.list_unapproved(&entry.id, target, &confirmed).await {
                // The Inbox names the rescued branch once origin answers.
                Err(RepoError::Unavailable(_)) if confirmed.is_empty() => {}
                listed => others.extend(listed?),
            }
        }
        if others.is_empty() && !confirmed.is_empty() {
            entry.targets.iter().try_for_each(|target| check_queue_is_empty(Some(target)))?;
            for target in &entry.targets {
                self.origins.publish_confirmed(&entry.id, &target.branch, &confirmed).await?;
            }
        }
        Ok(others)
    }
}

/// Returns the note on a commit that a switch does not push.
pub(super) fn withheld_note(UnapprovedCommit { commit, subject }: &UnapprovedCommit) -> String {
    format!(
        "commit {} belongs to no approved task, so it moves to a branch below rescued/ instead of \
         being pushed: {}",
        short_commit(commit),
        plain(subject)
    )
}

fn commit_id(text: &str) -> Result<CommitId, RepoError> {
    if text.len() >= ID_CHARS_MIN && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(CommitId(text.to_ascii_lowercase()));
    }
    Err(RepoError::Invalid(format!("invalid --publish {text:?}: give the id of a commit")))
}
