//! Remote approval of access requests, for unattended machines.
//!
//! A person with the `approve` permission may grant at most the requested access, and never to
//! themselves. This machine checks both rules, and writes the grant to the log itself.

use std::sync::Mutex;

use nexus_contract::rights::{Access, GrantList, GrantQuestion, RightsRequest};
use nexus_contract::{ApiError, ErrorCode, Reason};
use tokio::sync::{mpsc, oneshot};

use super::Agents;
use crate::protocol::Requester;

/// The capacity of the queue of decisions. Further senders wait.
const WAITING_MAX: usize = 8;

/// The queue of decisions that `Grants` writes to the log on behalf of the approver.
#[derive(Debug)]
pub(crate) struct Admissions {
    pub(crate) sender: mpsc::Sender<Admission>,
    pub(crate) receiver: Mutex<Option<mpsc::Receiver<Admission>>>,
}

#[derive(Debug)]
pub(crate) struct Admission {
    pub(crate) by: String,
    /// The permissions to grant; `None` for a denial.
    pub(crate) request: Option<RightsRequest>,
    pub(crate) done: oneshot::Sender<Result<GrantList, ApiError>>,
}

impl Default for Admissions {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_MAX);
        Self { sender, receiver: Mutex::new(Some(receiver)) }
    }
}

impl Agents {
    /// Returns the access requests that a remote requester may decide.
    pub(crate) fn guests_for(&self, requester: Requester<'_>) -> Vec<GrantQuestion> {
        let approves = |by| {
            self.control
                .rights(Requester { by, ..requester })
                .is_ok_and(|rights| rights.has(Access::Approve))
        };
        if !requester.is_person() || !approves(requester.by) {
            return Vec::new();
        }
        // One owner may use the same name everywhere; then the approver's machine must be trusted.
        let (own, is_trusted) = (self.control.name(requester.node), approves(""));
        let mut guests = self.control.questions();
        guests.retain(|guest| guest.machine != own && (is_trusted || guest.by != requester.by));
        guests
    }

    /// Approves or denies another machine's access request.
    pub(crate) async fn admit(
        &self,
        requester: Requester<'_>,
        request: RightsRequest,
    ) -> Result<GrantList, ApiError> {
        let mut guests = self.guests_for(requester);
        guests.retain(|guest| guest.machine.eq_ignore_ascii_case(request.who.trim()));
        let (here, who) = (self.peers.name(), &request.who);
        let Some(asked) = guests.iter().map(|guest| guest.access).max() else {
            let text = format!(
                "from elsewhere, {here} lets in only other machines that have just asked there, \
                 and {who} is none: `nexus agents` lists them"
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        };
        if !request.rights.iter().all(|right| asked.includes(*right)) {
            let text = format!("{who} has asked {here} for {}: give no more", asked.word());
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let request = Some(request).filter(|request| !request.rights.is_empty());
        if request.is_none() {
            guests.iter().for_each(|guest| self.control.refuse(guest));
        }
        let stops = || ApiError::busy(format!("{here} stops: try again"));
        let (done, is_done) = oneshot::channel();
        let admission = Admission { by: requester.by.to_owned(), request, done };
        self.admissions.sender.send(admission).await.map_err(|_closed| stops())?;
        is_done.await.map_err(|_closed| stops())?.map_err(|error| {
            let is_wrong = error.code == ErrorCode::InvalidArguments;
            if is_wrong { error } else { error.with_code(ErrorCode::Busy) }
        })
    }
}
