//! Records a repository's origin, and waits for the push of its head there.

use std::time::Duration;

use nexus_contract::ApiError;
use nexus_contract::repos::{AddRequest, OriginChoice};
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{Event, RepoId};
use nexus_rt::boxed;

use super::Registry;
use crate::error::RepoError;
use crate::log::{target, wait_for_event};
use crate::origins::is_push_due;

/// The longest wait of one request. A problem counts only after it, because the push that is under
/// way may end an earlier problem.
const PUSH_TIMEOUT: Duration = Duration::from_secs(5);

impl Registry {
    /// Reports the origin of a clone that has just been added, and applies `--origin`.
    #[boxed]
    pub(super) async fn record_origin(
        &self,
        request: &AddRequest,
        id: &RepoId,
    ) -> Result<(), ApiError> {
        // A failed report is repeated before the origin is used.
        self.origins.compare_address(id).await.ok();
        let Some(choice) = request.origin else { return Ok(()) };
        let address = self.origins.address(id).await?;
        if address.is_empty() {
            let why =
                "--origin needs a remote named origin: add one with `git remote add origin URL`";
            return Err(RepoError::Invalid(why.to_owned()).into());
        }
        let is_alias = choice == OriginChoice::Alias;
        let pushed = if is_alias { self.origins.push_addresses(id).await? } else { Vec::new() };
        for address in std::iter::once(address).chain(pushed) {
            let choose = RepoCommand::ChooseOrigin { repo: id.clone(), address, is_alias };
            self.propose_as(&request.by, choose).await?;
        }
        Ok(())
    }

    /// Waits a few seconds for origin to get the current head. Returns false if the push is still
    /// due, and true at once if the repository is not pushed to origin.
    ///
    /// # Errors
    /// If a problem of the repository prevents the push, or no quorum answers.
    #[boxed]
    pub async fn wait_for_push(&self, name: &str) -> Result<bool, ApiError> {
        let entry = self.current_entry(name).await?;
        let cluster = &self.context.cluster;
        let head = &entry.target.head.commit;
        let mut hints = cluster.background_hints();
        let deadline = tokio::time::Instant::now() + PUSH_TIMEOUT;
        loop {
            let now = target(cluster, &entry.id)?;
            if !is_push_due(&now) || now.origin_tip.as_ref() == Some(head) {
                return Ok(true);
            }
            let changed = wait_for_event(&mut hints, |event| matches!(event, Event::Repo { .. }));
            if tokio::time::timeout_at(deadline, changed).await.is_err() {
                let Some(problem) = now.problem else { return Ok(false) };
                let text = format!("{} has not reached origin: {problem}", now.branch);
                return Err(RepoError::Conflict(text).into());
            }
        }
    }
}
