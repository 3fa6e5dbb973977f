//! Decides whether nexus can wake a caller, and tells the caller how to wait.
//!
//! All advice about waiting comes from [`Wakeup::of`]. In doubt, it tells the caller to wait with
//! `read`, which works in every client: an agent that ends its turn and is not woken never gets its
//! answer.

use nexus_contract::CallerId as _;
use nexus_contract::limits::READ_WAIT_SECONDS_ADVISED;
use nexus_domain::conversations::{self, caller_row, workspace_task};
use nexus_domain::{Fault, Read, people, questions, tasks};
use nexus_node_core::{Call, Context, clients};

/// The way in which news reaches a caller that has nothing else to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wakeup {
    /// It is the agent of a task, and its worker resumes it.
    Resumed,
    /// A hook or a waiter starts its next turn.
    Woken,
    /// Nothing starts another turn, so it has to wait with `read`.
    WaitsInRead,
    /// It has no inbox, or is a person.
    Never,
}

impl Wakeup {
    /// Returns how news reaches a caller of this node.
    pub(crate) fn of(context: &Context, caller: &str) -> Self {
        let is_peer = context.cluster.read_local(|view| conversations::is_peer(view, caller));
        if !is_peer.unwrap_or(false) || people::is_person(caller) {
            return Self::Never;
        }
        // Other readers of the state report an error.
        if context.cluster.read_local(|view| has_task(view, caller)).unwrap_or(false) {
            return Self::Resumed;
        }
        let Some(hooks) = clients::hook_info(caller) else { return Self::WaitsInRead };

        let has_waiter = context.presence.has_waiter(caller);
        let is_woken = match context.presence.is_attended(caller) {
            // It exits at the end of its turn, as `claude -p` does.
            Some(false) => false,
            Some(true) => has_waiter || (hooks.can_be_woken && !hooks.needs_waiter),
            // Its hooks are not installed, or this node has restarted during the turn.
            None => has_waiter,
        };
        if is_woken { Self::Woken } else { Self::WaitsInRead }
    }

    /// Returns the advice for a caller that has asked a question.
    fn for_answer(self) -> Option<String> {
        match self {
            Self::Resumed => Some(
                "If you need the answer, end your turn with the outcome \"waiting\"; the reply \
                 resumes you."
                    .to_owned(),
            ),
            Self::Woken => Some("End your turn; the reply wakes you.".to_owned()),
            Self::WaitsInRead => Some(format!(
                "Nothing wakes you after this turn. To get the reply, {}.",
                call_read()
            )),
            Self::Never => None,
        }
    }

    /// Returns the advice for a member of a moderated meeting who has no turn now.
    pub(crate) fn for_turn(self) -> String {
        match self {
            Self::Resumed | Self::Woken => {
                "There is no need to poll: nexus says when it does.".to_owned()
            }
            Self::WaitsInRead => format!(
                "Nothing wakes you after this turn. To get your next turn or the outcome, {}.",
                call_read()
            ),
            Self::Never => "read_messages with this meetingId shows how it continues.".to_owned(),
        }
    }

    /// Returns the effect of a post for a member of a room, as the rest of a sentence.
    pub(crate) fn effect(self) -> Option<String> {
        match self {
            Self::Resumed | Self::Woken => Some("wakes you".to_owned()),
            Self::WaitsInRead => Some(format!("reaches you if you {}", call_read())),
            Self::Never => None,
        }
    }
}

/// Returns the call with which any agent can wait.
pub(super) fn call_read() -> String {
    call_read_for(READ_WAIT_SECONDS_ADVISED)
}

/// Like [`call_read`], with another time.
pub(super) fn call_read_for(seconds: u32) -> String {
    format!("call read with waitSeconds {seconds}")
}

/// Returns the advice for a caller, if its message with this id or number has opened a question.
pub(super) fn advice(context: &Context, call: &Call<'_>, message: u64) -> Option<String> {
    let asker = &call.known_caller()?.id;
    let open = context.cluster.read_local(|view| questions::asked_by(view, asker)).ok()?;
    let question = open.iter().find(|question| question.message == message)?;

    // Nothing wakes a subagent, and it can wait only for a direct message.
    match call.subagent {
        None => Wakeup::of(context, asker).for_answer(),
        Some(_) if question.room.is_none() => Wakeup::WaitsInRead.for_answer(),
        Some(_) => Some("The answer goes to the agent that has started you.".to_owned()),
    }
}

fn has_task(state: &dyn Read, caller: &str) -> Result<bool, Fault> {
    // An agent's first call can precede the worker's report of its session.
    let in_workspace = caller_row(state, caller)?.as_ref().and_then(workspace_task).is_some();
    let (agent, session) = caller.caller_kind().conversation().unwrap_or_default();
    Ok(in_workspace || tasks::started_for(state, agent, session)?.is_some())
}
