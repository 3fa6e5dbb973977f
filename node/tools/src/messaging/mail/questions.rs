//! The open questions around a `send` or `reply`: what the log must know before, and what the
//! sender is told afterwards.

use nexus_domain::limits::questions::{ASKERS_MAX, OPEN_MAX};
use nexus_domain::{Fault, Read, mail, questions};
use nexus_node_core::Context;

use super::message_id;

/// Lets the log learn which questions a sender was shown, because that decides whether its plain
/// message is an answer. Hooks report this only once a second. Returns whether it was asked.
pub(super) async fn report_shown(context: &Context, sender: &str) -> bool {
    let open = context.cluster.read_local(|view| questions::asked_of(view, sender));
    // Other readers of the state report an error.
    let open = open.unwrap_or_default();
    if !open.is_empty() {
        context.presence.flush_announced(sender).await;
    }
    if open.iter().any(|question| question.room.is_some()) {
        context.presence.flush_meeting_marks().await;
    }
    !open.is_empty()
}

/// Returns a reminder for the sender of a plain message that has not answered the questions which
/// it has from the recipient.
pub(super) fn reminder(
    state: &dyn Read,
    sender: &str,
    recipient: &str,
) -> Result<Option<String>, Fault> {
    let mut ids = Vec::new();
    for question in questions::between(state, recipient, sender)? {
        if question.room.is_none() && mail::has_reached(state, question.message, 0)? {
            ids.push(message_id(question.message));
        }
    }
    Ok((!ids.is_empty()).then(|| {
        format!(
            "This message does not count as an answer, so its recipient still waits for one to {}. \
             Call reply with the messageId of each question.",
            ids.join(", ")
        )
    }))
}

/// Returns a warning if a limit has kept a question from being tracked.
pub(super) fn limit_warning(
    state: &dyn Read,
    asker: &str,
    recipient: &str,
    message: u64,
) -> Result<Option<String>, Fault> {
    let open = questions::between(state, asker, recipient)?;
    let is_tracked = open.iter().any(|it| it.room.is_none() && it.message == message);
    let is_over_limit = !is_tracked && questions::is_at_limit(state, asker, recipient)?;
    Ok(is_over_limit.then(|| {
        format!(
            "A reply will reach you, but nexus will not tell you if none comes: it tracks \
             {OPEN_MAX} open questions of one asker, and {ASKERS_MAX} askers of one recipient."
        )
    }))
}
