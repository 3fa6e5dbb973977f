//! The option `--queue`, and the list of the changes that are queued on this machine.

use nexus_contract::outbox::{ActionList, PATH_OUTBOX, QueuedAction};
use nexus_node_format::outbox::{kind_text, summary};
use nexus_node_format::time::local_text;
use serde_json::{Map, Value};

use crate::out::Out;
use crate::{LocalArgs, prompt};

/// The option of the commands whose change can wait in the outbox.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct QueueArgs {
    /// Without a majority of the machines, queue the change instead of failing [default in a
    /// terminal]
    #[arg(long)]
    queue: bool,
}

impl QueueArgs {
    /// Returns whether the change may be queued. A script has to ask for that.
    pub(crate) fn is_on(self, out: &Out) -> bool {
        self.queue || prompt::is_interactive(out)
    }
}

/// Prints the result of a call whose change went to the outbox.
pub(crate) fn show_queued(result: &Map<String, Value>, out: &mut Out) {
    match result.get("message").and_then(Value::as_str) {
        Some(message) if !out.is_json() => out.line(message),
        Some(_) | None => out.value(result),
    }
}

/// Prints the actions that wait, if there are any.
pub(crate) async fn show_waiting(local: &LocalArgs, out: &mut Out) {
    let Ok(node) = local.node() else { return };
    // An agent token cannot use the route.
    let mut waiting = node.get::<ActionList>(PATH_OUTBOX).await.unwrap_or_default().actions;
    waiting.retain(|action| action.refusal.is_none());
    if waiting.is_empty() || out.is_json() {
        return;
    }
    out.line("Queued on this machine until it is in sync with a majority:");
    waiting.iter().for_each(|action| out.line(&format!("  {}. {}", action.id, summary(action))));
    out.hint("`nexus inbox --discard NUMBER` withdraws one");
}

/// Prints an action that was not applied, with all of its text.
pub(crate) fn describe_refused(action: &QueuedAction, out: &mut Out) {
    let what = kind_text(&action.kind);
    let at = local_text(&action.queued_at);
    out.line(&format!("A queued change was not applied: {what} ({at})"));
    action.refusal.iter().for_each(|why| out.line(&format!("  Reason: {why}")));
    action.text.lines().for_each(|line| out.line(&format!("  > {line}")));
}

/// Prints such an action, and the command that discards it.
pub(crate) fn show_refused(action: &QueuedAction, out: &mut Out) {
    describe_refused(action, out);
    out.hint(&format!("repeat it if it still applies, then nexus inbox --discard {}", action.id));
}
