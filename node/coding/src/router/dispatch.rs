//! Checks permissions for requests to this machine's agents, and passes them to their handlers.

use std::sync::Arc;

use futures::future::BoxFuture;
use nexus_contract::ApiError;
use nexus_contract::audit::AuditEntry;
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::Access;
use serde_json::Value;

use crate::access::audit::{self, AuditLog};
use crate::access::control::AccessControl;
use crate::access::remote_approval::RemoteApproval;
use crate::approvals::pending::Approvals;
use crate::approvals::pending::Reply;
use crate::archives::SessionArchives;
use crate::components::Components;
use crate::copies::sender::CopySender;
use crate::copies::store::CopyStore;
use crate::overview::Overview;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, Requester, TransferStep, encode};
use crate::queries::SessionQueries;
use crate::runs::control::RunControl;
use crate::runs::interrupts::Interrupts;
use crate::runs::shared_home::Claims;
use crate::transfer::source::MoveSource;
use crate::transfer::target::MoveTarget;
use crate::usage::Usage;

/// The requests that are written to the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audited {
    /// Commands, but no reads: for callers on this machine.
    Commands,
    All,
}

/// The handlers of all requests that this machine answers.
#[derive(Debug)]
pub(crate) struct Dispatcher {
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    audit: Arc<AuditLog>,
    remote_approval: Arc<RemoteApproval>,
    approvals: Arc<Approvals>,
    usage: Arc<Usage>,
    run_control: Arc<RunControl>,
    claims: Arc<Claims>,
    archives: Arc<SessionArchives>,
    copies: Arc<CopyStore>,
    copy_sender: Arc<CopySender>,
    overview: Overview,
    queries: SessionQueries,
    source: MoveSource,
    target: MoveTarget,
    interrupts: Arc<Interrupts>,
}

impl Dispatcher {
    pub(crate) fn new(
        components: &Components,
        run_control: &Arc<RunControl>,
        claims: &Arc<Claims>,
        archives: &Arc<SessionArchives>,
        copies: &Arc<CopyStore>,
        copy_sender: &Arc<CopySender>,
    ) -> Self {
        let interrupts = Interrupts::new(components);
        Self {
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            audit: Arc::clone(&components.audit),
            remote_approval: Arc::clone(&components.remote_approval),
            approvals: Arc::clone(&components.approvals),
            usage: Arc::clone(&components.usage),
            run_control: Arc::clone(run_control),
            claims: Arc::clone(claims),
            archives: Arc::clone(archives),
            copies: Arc::clone(copies),
            copy_sender: Arc::clone(copy_sender),
            overview: Overview::new(components),
            queries: SessionQueries::new(components),
            source: MoveSource::new(components, run_control, &interrupts, archives),
            target: MoveTarget::new(components, archives, copies),
            interrupts,
        }
    }

    /// Answers a request, and audits it under the requester's name.
    pub(super) async fn answer(
        &self,
        requester: Requester<'_>,
        request: AgentRequest,
        audited: Audited,
    ) -> Result<Value, ApiError> {
        let entry = audit::request_entry(&request);
        let entry = entry.filter(|entry| audited == Audited::All || audit::is_command(entry));
        let answer = Box::pin(self.dispatch(requester, request)).await;
        if let Some(entry) = entry {
            let by = requester.by.to_owned();
            let from = self.peers.name_of(requester.node);
            let on = self.peers.own_name();
            let entry = AuditEntry { by, from, on, ..audit::with_outcome(entry, &answer) };
            self.audit.record_as(requester.author, entry);
        }
        answer
    }

    /// Checks the requester's permissions, and executes a request. Handlers check their scope.
    async fn dispatch(
        &self,
        requester: Requester<'_>,
        request: AgentRequest,
    ) -> Result<Value, ApiError> {
        if let Some(stopped) = self.interrupts.stop_for_author(requester, &request) {
            return encode(&stopped);
        }
        let folder = if let AgentRequest::Send { prompt, .. } | AgentRequest::Fork { prompt, .. } =
            &request
        {
            prompt.workspace.as_deref()
        } else {
            None
        };
        let permissions =
            self.control.check_for_folder(requester, request.required_access(), folder)?;
        match request {
            AgentRequest::Overview { fresh } => {
                encode(&self.overview.view(requester, permissions, fresh).await)
            }
            AgentRequest::Sessions(filter) => {
                encode(&self.queries.list(permissions, filter).await?)
            }
            AgentRequest::Session { agent, id, before, limit, since } => {
                encode(&self.queries.read(requester, (agent, id), (before, limit), since).await?)
            }
            AgentRequest::Timeline { agent, id, anchor } => {
                encode(&self.queries.timeline(requester, agent, id, anchor).await?)
            }
            AgentRequest::Search { words, agent, limit, skip } => {
                encode(&self.queries.search(permissions, words, agent, (skip, limit)).await?)
            }
            AgentRequest::RankedSearch { words, limit, is_quick } => {
                encode(&self.queries.search_index(requester, &words, limit, is_quick).await?)
            }
            AgentRequest::Changes { agent, id } => {
                encode(&self.queries.changes(requester, agent, &id).await?)
            }
            AgentRequest::Send { id, prompt } => {
                encode(&self.run_control.start(requester, id, prompt).await?)
            }
            AgentRequest::Fork { id, prompt } => {
                let prompt = SendRequest { is_fork: true, now: false, ..prompt };
                encode(&self.run_control.start(requester, id, prompt).await?)
            }
            AgentRequest::Run { id, after } => {
                encode(&self.run_control.follow(requester, &id, after).await?)
            }
            AgentRequest::Stop { run } => encode(&self.run_control.stop(requester, &run)?),
            AgentRequest::Interrupt { agent, id, close } => {
                encode(&self.interrupts.stop_turn(requester, agent, id, close).await?)
            }
            AgentRequest::HasActiveRun { agent, id } => {
                encode(&self.claims.has_active_run(agent, &id))
            }
            AgentRequest::Approval { id } => {
                encode(&self.approvals.dialogs.details(&id).unwrap_or_default())
            }
            AgentRequest::StoreAnswers { id, answers, for_session, reason } => {
                let reply = Reply { node: requester.node, answers, for_session, reason };
                self.approvals.dialogs.store_reply(&id, requester.by, reply)?;
                encode(&true)
            }
            AgentRequest::Usage { .. } if !permissions.has_unscoped(Access::Read) => {
                Err(self.control.denied_error(requester, &permissions, Access::Read))
            }
            AgentRequest::Usage { per, days } => encode(&self.usage.local_rows(per, days).await?),
            AgentRequest::Transfer(step) => self.dispatch_step(requester, step).await,
            AgentRequest::DecideAccess(request) => {
                encode(&self.remote_approval.decide(requester, request).await?)
            }
        }
    }

    /// Executes one transfer step. The future is boxed because `Resume` answers a request itself.
    fn dispatch_step<'a>(
        &'a self,
        requester: Requester<'a>,
        step: TransferStep,
    ) -> BoxFuture<'a, Result<Value, ApiError>> {
        Box::pin(async move {
            match step {
                TransferStep::Suspend { agent, id } => {
                    encode(&self.source.suspend(requester, agent, &id).await?)
                }
                TransferStep::Reopen { agent, id } => {
                    encode(&self.source.reopen(agent, &id).await?)
                }
                // The prompt is checked and audited as a request of its original sender.
                TransferStep::Resume { sender, prompt } => {
                    let request = AgentRequest::send(None, prompt);
                    self.answer(sender.requester(), request, Audited::All).await
                }
                TransferStep::Expect { agent, id, from } => {
                    encode(&self.target.expect_session(agent, &id, from).await?)
                }
                TransferStep::ExpectedFrom { agent, id } => {
                    encode(&self.target.expected_from(agent, &id))
                }
                TransferStep::Install { from, archive, folder } => {
                    encode(&self.target.install(&from, &archive, folder).await?)
                }
                TransferStep::InstallCopy { agent, id, folder } => {
                    encode(&self.target.install_copy((agent, &id), folder).await?)
                }
                TransferStep::KnownCommits(offer) => {
                    encode(&self.archives.known_commits(offer).await?)
                }
                TransferStep::Pack { agent, id, known_commits } => {
                    encode(&self.archives.pack(requester, agent, id, known_commits).await?)
                }
                TransferStep::SetCopy { agent, id, keeper } => {
                    encode(&self.copy_sender.set_keeper(requester, (agent, &id), keeper).await?)
                }
                TransferStep::ListCopies => encode(&self.copies.list()),
                TransferStep::StoreCopy { from, archive, session } => {
                    encode(&self.copies.receive(&from, &archive, *session).await?)
                }
                TransferStep::DeleteCopy { agent, id } => {
                    self.copies.delete(agent, &id);
                    Ok(Value::Null)
                }
            }
        })
    }
}
