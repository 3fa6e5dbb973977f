//! The job that seals messages again for the present owners of their sides. It serves the migration
//! of plain messages too. `raft/domain/src/conversation/mail/resealing.rs` has the rule.

use std::time::Duration;

use nexus_contract::ApiError;
use nexus_domain::cluster::{self, keys};
use nexus_domain::command::MailCommand;
use nexus_domain::mail::resealing::{self, Conditions, REMINDER_IDS};
use nexus_domain::sealed::PublicKey;
use nexus_domain::{Actor, Command};
use nexus_raft::{Hint, Request, View};
use nexus_rt::{CancellationToken, boxed};

use crate::{Context, errors};

/// The delay after a failure, and between checks for a key that has not arrived yet.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The timeout for bringing the local state up to date.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of the index in which this node has nothing more to do.
#[derive(Default)]
struct Examined {
    conditions: Option<Conditions>,
    /// The ids of the last message and the last reminder of that part.
    upto: [u64; 2],
}

/// The outcome of one step.
enum Step {
    /// There may be more to do.
    Continue,
    /// Only a change of the state brings more work.
    Idle,
    /// A key or a quorum is missing.
    Retry,
}

/// Seals this node's share of the index, whenever that changes.
#[boxed]
pub async fn run(context: Context, token: CancellationToken) {
    let work = async {
        let mut examined = Examined::default();
        loop {
            let mut hints = context.cluster.background_hints();
            match step(&context, &mut examined).await {
                Ok(Step::Continue) => tokio::task::yield_now().await,
                Ok(Step::Idle) => {
                    let _any_change: Result<Hint, _> = hints.recv().await;
                }
                Ok(Step::Retry) => tokio::time::sleep(RETRY_DELAY).await,
                Err(error) => {
                    tracing::debug!(%error, "direct messages were not sealed");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    };
    token.run_until_cancelled(work).await;
}

/// Examines the next messages of the index, and proposes their new boxes.
#[boxed]
async fn step(context: &Context, examined: &mut Examined) -> Result<Step, ApiError> {
    let cluster = &context.cluster;
    let own = |view: &View<'_>| {
        let Some(conditions) = resealing::conditions(view)? else { return Ok(None) };
        let Some(owner) = cluster::owner_of(view, cluster.node())? else { return Ok(None) };
        Ok(keys::current_key(view, &owner)?.map(|key| (conditions, owner, key)))
    };
    let Some((conditions, owner, key)) = cluster.read_local(own).map_err(errors::read_failed)?
    else {
        return Ok(Step::Idle);
    };
    if !context.keyring().has(&key) {
        return Ok(Step::Retry);
    }
    if examined.conditions.as_ref() != Some(&conditions) {
        *examined = Examined { conditions: Some(conditions), upto: [0, REMINDER_IDS] };
    }

    let [message, reminder] = &mut examined.upto;
    match seal_next(context, &owner, &key, message).await? {
        Step::Idle => seal_next(context, &owner, &key, reminder).await,
        step @ (Step::Continue | Step::Retry) => Ok(step),
    }
}

/// Seals the next batch after the id `upto`, and advances that id.
async fn seal_next(
    context: &Context,
    owner: &str,
    key: &PublicKey,
    upto: &mut u64,
) -> Result<Step, ApiError> {
    let cluster = &context.cluster;
    let after = *upto;
    let next = || {
        let batch = cluster.read_local(|view| resealing::next_batch(view, owner, after));
        batch.map_err(errors::read_failed)
    };
    let mut batch = next()?;
    // An outdated state could name the wrong reader, who could then open the box in the log.
    if !batch.messages.is_empty() {
        if !cluster.ready(CATCH_UP_TIMEOUT).await {
            return Ok(Step::Retry);
        }
        batch = next()?;
    }
    let Some(last) = batch.last else { return Ok(Step::Idle) };

    let sealed = batch.messages.iter().filter_map(|(id, text, to)| {
        context.keyring().seal(key, to, text).map(|sealed| (*id, sealed))
    });
    let messages: Vec<_> = sealed.collect();
    if !messages.is_empty() {
        let command = Command::Mail(MailCommand::Reseal { messages });
        let written = cluster.propose(Request { actor: Actor::Node, id: None, command }).await;
        written.map_err(|error| errors::write_failed("send", error))?;
    }
    *upto = last;
    Ok(Step::Continue)
}
