//! Reports to the log which messages were read from this machine's outbox.
//!
//! The outbox is compared with the state, so a report that a restart interrupted is made later.

use std::collections::BTreeSet;
use std::time::Duration;

use nexus_domain::command::mail::MailCommand;
use nexus_domain::{Actor, Command, Rejection, mail};
use nexus_raft::{ProposeError, Request};
use nexus_rt::Backoff;

use crate::context::Context;
use crate::outbox::{End, QueuedMessage};

/// The first delay after a failed report.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The longest delay, during an outage.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);

/// Reports each read, and later its confirmation.
pub(super) async fn report_all(context: &Context) {
    let mut changes = context.outbox.changes();
    let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
    let mut reported = BTreeSet::<(u64, bool)>::new();
    'rounds: loop {
        changes.mark_unchanged();
        let reads: BTreeSet<(u64, bool)> = context.outbox.sent_and_read().into_iter().collect();
        reported.retain(|read| reads.contains(read));
        for (number, is_confirmed) in &reads - &reported {
            if let Some(message) = context.outbox.get(number)
                && !Box::pin(report(context, &message, is_confirmed)).await
            {
                let _changed = tokio::time::timeout(backoff.next(), changes.changed()).await;
                continue 'rounds;
            }
            reported.insert((number, is_confirmed));
        }
        backoff.reset();
        if changes.changed().await.is_err() {
            return;
        }
    }
}

/// Reports one read, unless the log has it. Returns `false` if that has to be retried.
async fn report(context: &Context, queued: &QueuedMessage, is_confirmed: bool) -> bool {
    let (Some(End::Sent { message }), Some(local)) = (queued.end.clone(), &queued.local) else {
        return true;
    };

    let found = context.read(|view| mail::envelope(view, message)).await;
    let Some(fresh) = found.ok().filter(|fresh| fresh.stale.is_none()) else { return false };
    // A recovered cluster can give the id to another message.
    let is_due = fresh.value.is_some_and(|(reader, copy)| {
        reader == local.reader
            && copy.from == queued.from.id
            && copy.node == context.cluster.node()
            && usize::try_from(copy.bytes) == Ok(local.bytes)
            && copy.local_read < Some(is_confirmed)
    });
    if !is_due {
        return true;
    }

    let command = Command::Mail(MailCommand::MarkRead { message, is_confirmed });
    match context.cluster.propose(Request { actor: Actor::Node, id: None, command }).await {
        Ok(_) | Err(ProposeError::Rejected(Rejection::Forbidden { .. })) => true,
        Err(_) => false,
    }
}
