//! The items that wait for a person, apart from direct messages.

use serde::{Deserialize, Serialize};

use crate::approvals::ApprovalView;
use crate::decisions::Decision;
use crate::meetings::Meeting;
use crate::rights::AccessRequestView;
use crate::tasks::Task;

/// `GET` with `by=person:NAME` returns the [`Pending`] items of that person.
pub const PATH_INBOX: &str = "/api/inbox";

/// The items that a person has to settle.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pending {
    /// Permission requests and questions of coding agents.
    pub approvals: Vec<ApprovalView>,
    /// Requests for access to the coding agents of this machine.
    pub access_requests: Vec<AccessRequestView>,
    /// Meetings whose draft needs the person's stance.
    pub drafts: Vec<Meeting>,
    /// Tasks to review, confirm, reassign or do.
    pub tasks: Vec<Task>,
    /// Decisions to vote on or settle.
    pub decisions: Vec<Decision>,
}

impl Pending {
    /// Returns the number of items.
    #[must_use]
    pub fn count(&self) -> usize {
        let Self { approvals, access_requests, drafts, tasks, decisions } = self;
        approvals.len() + access_requests.len() + drafts.len() + tasks.len() + decisions.len()
    }
}
