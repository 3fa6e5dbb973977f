//! A machine at which nobody sits has its guests let in from another one.
//!
//! Who has the right `approve` answers what somebody has asked here, with no more than was asked,
//! and never for themselves. This machine checks that, and writes it to the log in its own name.

use std::sync::Mutex;

use nexus_contract::rights::{Access, GrantList, GrantQuestion, RightsRequest};
use nexus_contract::{ApiError, ErrorCode, Reason};
use tokio::sync::{mpsc, oneshot};

use super::Agents;
use crate::protocol::Requester;

/// How many answers wait to be written; further ones wait for room.
const WAITING_MAX: usize = 8;

/// Answers on their way to the log: only the service can write there for a person.
#[derive(Debug)]
pub(crate) struct Admissions {
    pub(crate) sender: mpsc::Sender<Admission>,
    pub(crate) receiver: Mutex<Option<mpsc::Receiver<Admission>>>,
}

#[derive(Debug)]
pub(crate) struct Admission {
    pub(crate) by: String,
    /// What is allowed; nothing for a no.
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
    /// Returns the questions here that somebody elsewhere may answer.
    pub(crate) fn guests_for(&self, requester: Requester<'_>) -> Vec<GrantQuestion> {
        let approves = |by| {
            self.control
                .rights(Requester { by, ..requester })
                .is_ok_and(|rights| rights.has(Access::Approve))
        };
        if !requester.is_person() || !approves(requester.by) {
            return Vec::new();
        }
        // One owner may have the same name everywhere: then it is the machine that is trusted.
        let (own, is_trusted) = (self.control.name(requester.node), approves(""));
        let mut guests = self.control.questions();
        guests.retain(|guest| guest.machine != own && (is_trusted || guest.by != requester.by));
        guests
    }

    /// Answers what a machine has asked here.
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
