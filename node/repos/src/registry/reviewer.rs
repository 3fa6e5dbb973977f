//! The first reviewer of a repository, as a setting of `nexus repo add`.

use nexus_contract::ApiError;
use nexus_contract::repos::AddRequest;
use nexus_domain::command::ProfileCommand;
use nexus_domain::{Command, RepoId, profiles};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, errors};
use nexus_raft::ProposeError;

use super::{COMMAND, Registry};
use crate::log::target;

impl Registry {
    /// Refuses a profile that cannot be a first reviewer, before anything is changed.
    pub(super) async fn check_reviewer(&self, request: &AddRequest) -> Result<(), ApiError> {
        let Some(name) = chosen(request) else { return Ok(()) };
        let found = self.context.read(|view| profiles::reviewer(view, name)).await?.value;
        found.map(drop).map_err(|why| errors::write_failed(COMMAND, ProposeError::Rejected(why)))
    }

    /// Sets or clears the first reviewer, if the request changes it or agrees to it.
    pub(super) async fn set_reviewer(
        &self,
        request: &AddRequest,
        repo: &RepoId,
    ) -> Result<(), ApiError> {
        let cluster = &self.context.cluster;
        let current = target(cluster, repo).unwrap_or_default();
        let choosers = &current.reviewer_chosen_on;
        let has_agreed = choosers.is_empty() || choosers.contains(&cluster.node());
        let is_same = current.reviewer.as_deref() == chosen(request);
        if request.reviewer.is_none() || (is_same && has_agreed) {
            return Ok(());
        }
        let repo = repo.to_owned();
        let profile = chosen(request).map(str::to_owned);
        let command = Command::Profile(ProfileCommand::SetReviewer { repo, profile });
        let call = Call::new(COMMAND, CallerState::Known(person_caller(&request.by)));
        self.context.propose(&call, command).await?;
        Ok(())
    }
}

/// Returns the profile that a request names, unless it keeps or clears the reviewer.
fn chosen(request: &AddRequest) -> Option<&str> {
    request.reviewer.as_deref().map(str::trim).filter(|name| !name.is_empty())
}
