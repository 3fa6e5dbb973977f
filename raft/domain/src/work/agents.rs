//! The coding agents on the members' machines: permissions, pending approvals, runs, and the owners
//! of moved sessions.
//!
//! Agents and their transcripts stay on their machine. The log holds only what other members need
//! to know or agree on.

mod approvals;
mod permissions;
mod runs;
mod session_owners;
pub(crate) mod tables;
mod temporary;
mod terms;

use nexus_ids::NodeId;

use crate::conversation::people::{check_person, is_person};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::Fault;
use crate::protocol::command::AgentCommand;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::protocol::{limits, texts};
use crate::work::consent;

#[cfg(feature = "testing")]
pub(crate) use crate::work::agents::approvals::timer;
pub use crate::work::agents::approvals::{Answer, Approval, approval, approvals, waiting};
pub(crate) use crate::work::agents::approvals::{close_all, expire};
pub use crate::work::agents::permissions::{
    Grant, access_levels, grants, level, level_at, permanent_grants,
};
pub(crate) use crate::work::agents::permissions::{forget_person, steering_grantees};
pub(crate) use crate::work::agents::session_owners::follow_task;
pub use crate::work::agents::session_owners::{SessionOwner, session_owner};
pub(crate) use crate::work::agents::temporary::expire_grant;

#[cfg(feature = "testing")]
pub(crate) use crate::work::agents::temporary::first_expiry;
pub use crate::work::agents::temporary::{TemporaryGrant, temporary_grants};

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &AgentCommand,
) -> Result<Reply, CommandError> {
    let reply = match command {
        AgentCommand::Allow { who, level } => permissions::allow(context, who, *level),
        AgentCommand::Permit { who, terms } => permissions::permit(context, who, terms),
        AgentCommand::AllowFor { who, terms, millis, deadline, afterwards } => {
            temporary::grant(context, who, terms, (*millis, *deadline), afterwards.as_ref())
        }
        AgentCommand::Deny { who } => permissions::deny(context, who),
        AgentCommand::Ask { id, agent, session, tool } => {
            let wanted = approvals::NewApproval { id, agent, session, tool };
            approvals::ask(context, &wanted)
        }
        AgentCommand::Answer { node, id, verdict } => {
            approvals::answer(context, *node, id, *verdict)
        }
        AgentCommand::Close { id, end } => approvals::close(context, id, *end),
        AgentCommand::RunStarted { run, agent, session, by } => {
            runs::begin(context, run, agent, session, by)
        }
        AgentCommand::RunEnded { run, agent, outcome } => runs::end(context, run, agent, *outcome),
        AgentCommand::MoveSession { agent, session, from, to, is_undo } => {
            session_owners::move_session(
                context,
                (agent, session),
                *from,
                *to,
                *is_undo == Some(true),
            )
        }
    }?;
    consent::on_grant(context, command)?;
    Ok(reply)
}

/// Deletes a removed member's data: the grants that it gave and received, and its approvals.
pub(crate) fn forget_member(context: &mut Context<'_>, node: NodeId) -> Result<(), Fault> {
    permissions::forget(context, node)?;
    temporary::forget(context, node)?;
    close_all(context, node)
}

/// Validates the name of an agent, a session, a tool, a run or an approval.
fn check_name(field: &str, name: &str) -> Result<(), Rejection> {
    texts::check_line(field, name, limits::AGENT_NAME_CHARS_MAX)
}
