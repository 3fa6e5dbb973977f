//! Asks this machine's people to let an agent answer a colleague who has no `send` permission.
//!
//! The request is an approval that names the action, and lasts as long as its cause. A yes grants
//! nothing: it only goes with the runs of that action.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::runs::{ApprovalHandler as _, ApprovalPrompt, Decision};
use nexus_contract::agents::AgentKind;
use nexus_contract::approvals::{ACTION_SESSION, ACTION_TOOL};
use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, Reason};
use nexus_domain::command::Room;
use nexus_domain::{Command, NodeId, people, profiles};
use nexus_node_core::Context;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use crate::access::control::AccessControl;
use crate::access::meeting_answers::Invited;
use crate::approvals::pending::Approvals;
use crate::approvals::prompts::PromptForwarder;
use crate::components::Components;
use crate::log_entries::propose_while;
use crate::peers::Peers;
use crate::protocol::Requester;

/// The interval for checking whether a request's cause has ended, or a grant covers it.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time after which a request is made again, because the log drops an approval after a day.
const RENEWAL_INTERVAL: Duration = Duration::from_hours(23);
/// Maximum number of open requests, so that they leave room for the approvals of agents.
const OPEN_MAX: usize = 16;

/// The reason why an agent is to answer.
pub(crate) enum Cause<'a> {
    /// An invitation, announced by this message.
    Invitation { meeting: &'a str, topic: &'a str, member: &'a str, message: u64 },
    /// One mention in this message, after which a profile may edit files.
    Mention { message: u64, may_edit: bool },
}

/// An answer that may need a person's permission.
pub(crate) struct Action<'a> {
    pub(crate) cause: Cause<'a>,
    /// The name of the agent or profile.
    pub(crate) name: &'a str,
    /// The colleague's question or message.
    pub(crate) message: &'a str,
    /// The id of the agent or person that has caused it.
    pub(crate) by: &'a str,
    /// The machines that need permission.
    pub(crate) machines: &'a [NodeId],
    /// The command that tells the room of the wait.
    pub(crate) notice: Command,
    /// Returns whether the answer is still needed.
    pub(crate) is_needed: &'a (dyn Fn() -> bool + Sync),
}

/// The agent that would run, and its folder unless it resumes a session.
pub(super) struct Place {
    pub(super) agent: AgentKind,
    pub(super) folder: Option<String>,
}

/// Makes the requests.
#[derive(Debug)]
pub(super) struct ActionRequests {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    approvals: Arc<Approvals>,
    open: Semaphore,
}

impl ActionRequests {
    pub(super) fn new(components: &Components) -> Self {
        Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            approvals: Arc::clone(&components.approvals),
            open: Semaphore::new(OPEN_MAX),
        }
    }

    /// Returns the permission that a person has given for an action; `None` if grants cover it.
    pub(super) async fn obtain(
        &self,
        room: &Room,
        action: &Action<'_>,
        place: &Place,
    ) -> Result<Option<Terms>, ApiError> {
        let Some(node) = self.lacking_machine(action, place) else { return Ok(None) };
        let here = self.peers.own_name();
        let there = self.peers.name_of(node);
        let refuse = |text: String| Err(ApiError::because(Reason::NotAllowed, text));
        if self.control.has_denied(node) {
            return refuse(format!("{here} has denied {there}"));
        }
        let invited = invitation(action, place, node);
        let known = invited.as_ref().and_then(|it| self.control.meeting_answers.get(it));
        let is_allowed = if let Some(is_allowed) = known {
            is_allowed
        } else {
            let Ok(_slot) = self.open.try_acquire() else {
                return refuse(format!("too many requests wait for a person on {here}"));
            };
            let is_over = || {
                !(action.is_needed)()
                    || self.control.has_denied(node)
                    || self.lacking_machine(action, place).is_none()
            };
            let Some(is_allowed) = self.ask(room, action, place, &there, is_over).await? else {
                // The start of the run checks the grants, and says what is missing.
                return Ok(None);
            };
            if let Some(invited) = invited {
                self.control.meeting_answers.record(invited, is_allowed);
            }
            is_allowed
        };
        if !is_allowed {
            return refuse(format!("a person on {here} declined the request"));
        }
        let real =
            |folder: &String| Path::new(folder).canonicalize().unwrap_or_else(|_| folder.into());
        let folders = place.folder.iter().map(|it| real(it).display().to_string()).collect();
        Ok(Some(Terms { folders, ..Access::Send.into() }))
    }

    /// Returns a machine whose grants do not cover an action.
    fn lacking_machine(&self, action: &Action<'_>, place: &Place) -> Option<NodeId> {
        action.machines.iter().copied().find(|node| {
            let granted = self.control.permissions(Requester::new(*node, action.by));
            !granted.is_ok_and(|granted| match &place.folder {
                Some(folder) => granted.covers(Access::Send, place.agent, folder),
                None => granted.has(Access::Send),
            })
        })
    }

    /// Returns whether the room knows of the wait. A node asks again after each restart.
    fn has_told(&self, room: &Room, action: &Action<'_>) -> bool {
        let (Cause::Invitation { message, .. } | Cause::Mention { message, .. }) = action.cause;
        let cluster = &self.context.cluster;
        let found = cluster.read_local(|view| {
            profiles::has_permission_notice(view, room, message, cluster.node(), action.name)
        });
        found.unwrap_or(false)
    }

    /// Returns a person's answer; `None` once the request is no longer needed.
    async fn ask(
        &self,
        room: &Room,
        action: &Action<'_>,
        place: &Place,
        machine: &str,
        is_over: impl Fn() -> bool,
    ) -> Result<Option<bool>, ApiError> {
        let cluster = &self.context.cluster;
        let by = cluster.read_local(|view| people::name_of(view, action.by));
        let prompt =
            prompt(action, place, &format!("{} on {machine}", by.map_err(ApiError::internal)?));
        if !self.has_told(room, action) {
            propose_while(cluster, action.notice.clone(), action.is_needed).await;
        }
        let forwarder = PromptForwarder(Arc::downgrade(&self.approvals));
        let answered = async {
            loop {
                if let Ok(answer) =
                    timeout(RENEWAL_INTERVAL, forwarder.answer(prompt.clone())).await
                {
                    return matches!(answer, Decision::Allow(_));
                }
            }
        };
        let ended = async {
            while !is_over() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            is_allowed = answered => Ok(Some(is_allowed)),
            () = ended => Ok(None),
        }
    }
}

fn invitation(action: &Action<'_>, place: &Place, node: NodeId) -> Option<Invited> {
    let Cause::Invitation { meeting, member, message, .. } = action.cause else { return None };
    let meeting = meeting.to_owned();
    let member = member.to_owned();
    let folder = place.folder.clone();
    Some(Invited { meeting, member, message, node, folder })
}

/// Words a request. `sender` is the colleague with their machine.
fn prompt(action: &Action<'_>, place: &Place, sender: &str) -> ApprovalPrompt {
    let name = action.name;
    let question = match action.cause {
        Cause::Invitation { topic, .. } => format!("Let {name} answer in the meeting {topic}?"),
        Cause::Mention { .. } => format!("Let {name} answer a message from {sender}?"),
    };
    let effect = match (&action.cause, &place.folder) {
        (Cause::Mention { may_edit: true, .. }, Some(folder)) => format!(
            "It runs once. It can read and edit the files in {folder}. Every machine can read its \
             answer. A yes grants nothing else."
        ),
        (Cause::Mention { .. }, Some(folder)) => format!(
            "It runs once. It can read the files in {folder}, but not change them. Every machine \
             can read its answer. A yes grants nothing else."
        ),
        (Cause::Mention { .. }, None) => "It runs once. It can read its session's folder, but not \
             change it. Every machine can read its answer. A yes grants nothing else."
            .to_owned(),
        (Cause::Invitation { .. }, Some(folder)) => format!(
            "It was invited by {sender}. Until the meeting ends, it can read the files in \
             {folder}, but not change them. Every machine can read its answers. A yes grants \
             nothing else."
        ),
        (Cause::Invitation { .. }, None) => format!(
            "It was invited by {sender}. Until the meeting ends, it can read its session's folder, \
             but not change it. Every machine can read its answers. A yes grants nothing else."
        ),
    };
    ApprovalPrompt {
        agent: place.agent,
        session_id: format!("{ACTION_SESSION}{name}"),
        folder: place.folder.as_ref().map(PathBuf::from).unwrap_or_default(),
        tool: ACTION_TOOL.to_owned(),
        input: json!({"question": question, "effect": effect, "message": action.message}),
    }
}
