//! Tells an agent that has asked a question how to wait for the answer.

use nexus_contract::CallerId as _;
use nexus_domain::conversations::{caller_row, workspace_task};
use nexus_domain::{people, questions, tasks};
use nexus_node_core::{Context, clients};

/// Returns the advice for an agent, if its message with this id or number has opened a question.
pub(super) fn advice(context: &Context, asker: &str, message: u64) -> Option<&'static str> {
    let (agent, session) =
        asker.caller_kind().conversation().filter(|_| !people::is_person(asker))?;
    let found = context.cluster.read_local(|view| {
        let is_open = questions::asked_by(view, asker)?.iter().any(|it| it.message == message);
        // An agent's first call can precede the worker's report of its session.
        let in_workspace = caller_row(view, asker)?.as_ref().and_then(workspace_task).is_some();
        Ok(is_open.then_some(in_workspace || tasks::started_for(view, agent, session)?.is_some()))
    });
    let is_task = found.ok()??;
    Some(if is_task {
        "If you need the answer, end your turn with the outcome \"waiting\"; the reply resumes you."
    } else if !clients::has_hooks(asker) {
        "A later result of nexus announces the reply, and read returns it."
    } else if clients::needs_waiter(asker) && !context.presence.has_waiter(asker) {
        "To wait, call listen and end your turn; the reply continues it."
    } else {
        "End your turn; the reply wakes you."
    })
}
