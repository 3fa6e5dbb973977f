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
    /// The ids of unread notifications that ask for a review or a person's attention. Their task is
    /// in `tasks` for as long as it waits, so an inbox hides them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub review_notifications: Vec<String>,
}

impl Pending {
    /// Returns the number of items.
    #[must_use]
    pub fn count(&self) -> usize {
        let Self { approvals, access_requests, drafts, tasks, decisions, .. } = self;
        approvals.len() + access_requests.len() + drafts.len() + tasks.len() + decisions.len()
    }
}
