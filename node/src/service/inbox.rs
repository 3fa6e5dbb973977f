//! The items that wait for a person, apart from direct messages. The web UI and `nexus inbox` both
//! show this list.

use nexus_contract::ApiError;
use nexus_contract::approvals::ApprovalView;
use nexus_contract::decisions::Decision;
use nexus_contract::meetings::Meeting;
use nexus_contract::rights::GrantQuestion;
use nexus_contract::tasks::Task;
use serde::{Deserialize, Serialize};

use super::Service;

/// `GET` with `by=person:NAME` returns the [`Pending`] items of that person.
pub(crate) const PATH_INBOX: &str = "/api/inbox";

/// The items that a person has to settle.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Pending {
    /// Permission requests and questions of coding agents.
    pub(crate) approvals: Vec<ApprovalView>,
    /// Requests for access to the coding agents of this machine.
    pub(crate) access_requests: Vec<GrantQuestion>,
    /// Meetings whose draft needs the person's stance.
    pub(crate) drafts: Vec<Meeting>,
    /// Tasks to review, confirm, reassign or do.
    pub(crate) tasks: Vec<Task>,
    /// Decisions to vote on or settle.
    pub(crate) decisions: Vec<Decision>,
}

impl Pending {
    /// Returns the number of items.
    pub(crate) fn count(&self) -> usize {
        let Self { approvals, access_requests, drafts, tasks, decisions } = self;
        approvals.len() + access_requests.len() + drafts.len() + tasks.len() + decisions.len()
    }
}

impl Service {
    /// Returns the items that wait for a person. Approvals come without their contents, which
    /// [`Self::with_contents`] fetches from their machines.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub(crate) async fn pending(&self, person: &str) -> Result<Pending, ApiError> {
        let (drafts, tasks) = self.waits_for(person).await?;
        Ok(Pending {
            approvals: self.approvals(person)?,
            access_requests: self.agents().door.questions(),
            drafts,
            tasks,
            decisions: self.decisions_for(person),
        })
    }
}
