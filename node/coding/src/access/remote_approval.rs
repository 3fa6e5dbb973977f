//! Remote approval of access requests, for unattended machines.
//!
//! A person with the `approve` permission may grant at most the requested access, and never to
//! themselves. This machine checks both rules, and writes the grant to the log itself.

use std::sync::{Arc, Mutex};

use nexus_contract::rights::{Access, AccessRequestView, GrantList, RightsRequest};
use nexus_contract::{ApiError, ErrorCode, Reason};
use tokio::sync::{mpsc, oneshot};

use super::control::AccessControl;
use crate::peers::Peers;
use crate::protocol::Requester;

/// The capacity of the queue of decisions. Further senders wait.
const QUEUED_MAX: usize = 8;

/// A decision that `GrantEnforcer` writes to the log on behalf of the approver.
#[derive(Debug)]
pub(crate) struct AccessDecision {
    pub(crate) by: String,
    /// The permissions to grant; `None` for a denial.
    pub(crate) request: Option<RightsRequest>,
    pub(crate) done: oneshot::Sender<Result<GrantList, ApiError>>,
}

/// Checks the decisions of approvers on other machines, and queues them for the log.
#[derive(Debug)]
pub(crate) struct RemoteApproval {
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    sender: mpsc::Sender<AccessDecision>,
    receiver: Mutex<Option<mpsc::Receiver<AccessDecision>>>,
}

impl RemoteApproval {
    pub(crate) fn new(peers: &Arc<Peers>, control: &Arc<AccessControl>) -> Arc<Self> {
        let (sender, receiver) = mpsc::channel(QUEUED_MAX);
        Arc::new(Self {
            peers: Arc::clone(peers),
            control: Arc::clone(control),
            sender,
            receiver: Mutex::new(Some(receiver)),
        })
    }

    /// Returns the queue of checked decisions to the first caller, and `None` afterwards.
    pub(crate) fn take_decisions(&self) -> Option<mpsc::Receiver<AccessDecision>> {
        nexus_rt::lock(&self.receiver).take()
    }

    /// Returns the access requests that a remote requester may decide.
    pub(crate) fn decidable_requests(&self, requester: Requester<'_>) -> Vec<AccessRequestView> {
        let approves = |by| {
            self.control
                .permissions(Requester { by, ..requester })
                .is_ok_and(|permissions| permissions.has(Access::Approve))
        };
        if !requester.is_person() || !approves(requester.by) {
            return Vec::new();
        }
        // One owner may use the same name everywhere; then the approver's machine must be trusted.
        let own = self.peers.name_of(requester.node);
        let is_trusted = approves("");
        let mut pending = self.control.pending_requests();
        pending.retain(|candidate| {
            candidate.machine != own && (is_trusted || candidate.by != requester.by)
        });
        pending
    }

    /// Approves or denies another machine's access request.
    pub(crate) async fn decide(
        &self,
        requester: Requester<'_>,
        request: RightsRequest,
    ) -> Result<GrantList, ApiError> {
        let mut pending = self.decidable_requests(requester);
        pending.retain(|candidate| candidate.machine.eq_ignore_ascii_case(request.who.trim()));
        let here = self.peers.own_name();
        let who = &request.who;
        let Some(requested) = pending.iter().map(|candidate| candidate.access).max() else {
            let text = format!(
                "{here} has no pending access request from {who} that you may answer, and only \
                 those can be granted remotely: run `nexus agents` to list them"
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        };
        if !request.rights.iter().all(|right| requested.includes(*right)) {
            let text = format!(
                "{who} requested `{}` access to {here}: you cannot grant more than that remotely",
                requested.as_str()
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let is_requested = |candidate: &AccessRequestView| {
            let folder = candidate.folder.as_slice();
            request.rights.iter().all(|right| candidate.access.includes(*right))
                && (folder.is_empty() || folder == request.folders.as_slice())
        };
        if !request.rights.is_empty() && !pending.iter().any(is_requested) {
            let text = format!(
                "{who} requested access to one folder of {here}: grant only that folder, with the \
                 command that `nexus agents` shows"
            );
            return Err(ApiError::because(Reason::NotAllowed, text));
        }
        let request = Some(request).filter(|request| !request.rights.is_empty());
        if request.is_none() {
            pending.iter().for_each(|candidate| self.control.deny_request(candidate));
        }
        let stopping_error =
            || ApiError::busy(format!("the node on {here} is stopping: try again"));
        let (done, is_done) = oneshot::channel();
        let decision = AccessDecision { by: requester.by.to_owned(), request, done };
        self.sender.send(decision).await.map_err(|_closed| stopping_error())?;
        is_done.await.map_err(|_closed| stopping_error())?.map_err(|error| {
            let is_final = matches!(error.code, ErrorCode::InvalidArguments | ErrorCode::Conflict);
            if is_final { error } else { error.with_code(ErrorCode::Busy) }
        })
    }
}
