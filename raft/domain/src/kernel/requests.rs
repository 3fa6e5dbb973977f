//! Request ids: one effect and one answer for each, in tables that stay small (decision 107).
//!
//! Records of a node's own ids are deleted when the node says that they were answered. Below this
//! watermark, a request either has a record or is refused; it never runs. A client's ids are kept
//! for 24 hours of ticks, and if an actor has too many, new ones are refused. Nothing is evicted
//! early.
//!
//! # In detail
//!
//! A request that a client, a node or a person sends twice takes effect once. These are the rules,
//! with their locations and tests:
//!
//! - **An id is scoped to its actor:** the same id from two actors is two ids.
//!   `raft/domain/src/kernel/requests.rs`; `requests/scope_is_the_actor`
//! - **The same id with the same call gets the first answer,** even if that was a refusal; with
//!   another call it is a `conflict`. `requests.rs` `look_up`, by a hash of the command;
//!   `requests/repeat_is_one_effect`, `order/reused_before_everything_behind`
//! - **`busy` is not kept:** if a command was refused only because a resource was in use, its id
//!   stays free. `raft/domain/src/apply.rs`; `requests/busy_leaves_the_id_free`
//! - **A client's id is kept for 24 hours of ticks.** An actor has 100,000 of them;
//!   then its next *new* write is refused, and none is forgotten early.
//!   `requests.rs`; `client_ids_are_limited_and_never_dropped`,
//!   `requests/client_ids_last_a_day`
//! - **A node's own id is its number, start and counter.** It ends when the node says that it has
//!   the answer; after that it is refused, never run again. `requests.rs`;
//!   `requests/node_ids_end_when_answered`, `requests/new_boot_forgets_older`,
//!   `requests/too_many_open`
//! - **No retry makes a new id:** after a broken link, a new leader or a restart of the node, the
//!   call is sent again under the same id. `raft/src/calls/propose.rs`, `adapter/src/client.rs`;
//!   `write_with_unknown_outcome_is_retried_by_request_id`,
//!   `write_lost_by_a_relay_is_retried_with_the_same_id`
//! - **An unknown outcome names the id to ask with.** `node/core/src/errors.rs`;
//!   `call_to_a_hung_node_is_retried_with_the_reported_id`
//! - **A call's id is the client's:** `requestId` in HTTP; in `_meta`, `idempotencyKey`, Claude
//!   Code's use of a tool or Codex's call. Otherwise `nexus mcp` makes one before the first
//!   attempt. `adapter/src/caller.rs`; `claim_reads_the_meta_keys_of_each_client`,
//!   `request_ids_are_unique`
//! - **At `/mcp`, a call without an id has no such promise, with one exception:** if its answer
//!   could not be written, the next identical call to that node within 60 seconds takes over its
//!   id, once. `adapter/src/lost_responses.rs`, `node/http/src/socket.rs`;
//!   `identical_retry_after_a_lost_response_has_one_effect`,
//!   `a_lost_response_is_taken_over_once_within_a_minute`
//! - **A long text or file that is sent in parts is written once, too.**
//!   `node/tools/src/content/uploads/ids.rs`;
//!   `long_document_retried_on_any_node_is_written_once`,
//!   `upload_with_one_request_id_is_stored_once`
//!
//! # Rationale (decision 107)
//!
//! An unanswered call is resent under the same id, so its answer is recorded, in at most 256 bytes.
//! An id is never derived from the content, because a second "ok" may be intended. Evicting an id
//! could run a call twice, so a write beyond the limit is refused instead.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use crate::kernel::clock::Clock;
use crate::kernel::codec;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, KeyRange, Read, Store};
use crate::kernel::tables::{Table, TableId};
use crate::protocol::command::{Command, DueKind};
use crate::protocol::entry::{Actor, Answered, Entry, RequestId};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// Records of node ids: node, boot, counter.
pub(crate) const NODE_RECORDS: Table<(NodeId, u64, u64), Record> = Table::new(TableId::NodeRecords);
/// The low watermark of each node's answered requests.
pub(crate) const WATERMARKS: Table<NodeId, Watermark> = Table::new(TableId::Watermarks);
/// Records of client ids: actor, id.
pub(crate) const CLIENT_RECORDS: Table<(String, String), Record> =
    Table::new(TableId::ClientRecords);
/// The number of client ids of each actor.
pub(crate) const CLIENT_COUNTS: Table<String, u32> = Table::new(TableId::ClientCounts);
/// Client ids by the hour in which they arrived: hour, actor, id.
pub(crate) const CLIENT_HOURS: Table<(u64, String, String), ()> = Table::new(TableId::ClientHours);

/// If more counters than this have to be swept, they are scanned rather than looked up one by one.
const POINT_SWEEP_MAX: u64 = 512;
/// The pause between two steps that delete an hour's client ids. One caller's ids can take 1,250
/// steps, which must not delay other timers or writes.
const EXPIRY_PAUSE_TICKS: u64 = 100;

/// The record of an answered request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Record {
    /// The hash of the call.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub(crate) hash: [u8; 16],
    /// Its answer.
    #[n(1)]
    pub(crate) outcome: Outcome,
}

/// A recorded answer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Outcome {
    /// The command was applied.
    #[n(0)]
    Done(#[n(0)] Reply),
    /// The command was refused.
    #[n(1)]
    Refused(#[n(0)] Rejection),
}

/// Returns the part of a refusal's request record that the digests cover: all but the text. `None`
/// for any other row.
pub(crate) fn refused_code(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let is_record = NODE_RECORDS.has_key(key) || CLIENT_RECORDS.has_key(key);
    let record = is_record.then(|| codec::decode_value::<Record>(key, value).ok()).flatten()?;
    let Outcome::Refused(rejection) = record.outcome else { return None };
    Some([record.hash.as_slice(), rejection.code().as_bytes()].concat())
}

/// The low watermark of a node's answered requests. Each member has one, and a removed member keeps
/// it until its records are deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Watermark {
    /// The node's current boot.
    #[n(0)]
    pub(crate) boot: u64,
    /// The counter below which all requests of that boot are answered.
    #[n(1)]
    pub(crate) below: u64,
    /// The boot and counter up to which the records are deleted, so that nothing is swept twice.
    #[n(2)]
    pub(crate) swept_boot: u64,
    /// See `swept_boot`.
    #[n(3)]
    pub(crate) swept_counter: u64,
    /// The number of the node's records.
    #[n(4)]
    pub(crate) kept: u32,
    /// True if the node was removed.
    #[n(5)]
    pub(crate) retired: bool,
}

/// The result of looking up a request id.
#[derive(Debug)]
pub(crate) enum Lookup {
    /// The request has never run.
    New,
    /// The request has run, with this answer.
    Answered(Result<Reply, Rejection>),
    /// The request must not run.
    Refused(Rejection),
}

/// Returns the key for an actor's client ids.
///
/// Ids of conversations contain no `/`, so the two kinds never collide.
fn actor_key(actor: &Actor, node: NodeId) -> String {
    match actor {
        Actor::Node => format!("node/{node}"),
        Actor::Caller(id) => id.clone(),
    }
}

/// Returns a node's watermark; `None` if it is not a member and has no records.
pub(crate) fn watermark(state: &dyn Read, node: NodeId) -> Result<Option<Watermark>, Fault> {
    WATERMARKS.get(state, node)
}

/// Returns whether the answer to an actor's request is recorded; `node` is the node through which
/// it calls.
///
/// A read that changes nothing is not written to the log, unless it repeats a request that was
/// answered: then only the log knows the first answer.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn is_answered(
    state: &dyn Read,
    actor: &Actor,
    node: NodeId,
    request: &RequestId,
) -> Result<bool, Fault> {
    Ok(record(state, actor, node, request)?.is_some())
}

/// Returns the first of these commands that an answered request made, if any did. A node that
/// derives a command from the state needs this, because a later retry would derive a different
/// command.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn answered_command(
    state: &dyn Read,
    actor: &Actor,
    node: NodeId,
    request: &RequestId,
    mut commands: impl Iterator<Item = Command>,
) -> Result<Option<Command>, Fault> {
    let Some(record) = record(state, actor, node, request)? else { return Ok(None) };
    Ok(commands.find(|command| codec::call_hash(actor, command) == record.hash))
}

/// Returns the reply to a request that has succeeded.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn reply(
    state: &dyn Read,
    actor: &Actor,
    node: NodeId,
    request: &RequestId,
) -> Result<Option<Reply>, Fault> {
    Ok(record(state, actor, node, request)?.and_then(|record| match record.outcome {
        Outcome::Done(reply) => Some(reply),
        Outcome::Refused(_) => None,
    }))
}

/// Returns the record of a request.
fn record(
    state: &dyn Read,
    actor: &Actor,
    node: NodeId,
    request: &RequestId,
) -> Result<Option<Record>, Fault> {
    match request {
        RequestId::Node { node, boot, counter } => {
            NODE_RECORDS.get(state, (*node, *boot, *counter))
        }
        RequestId::Client(id) => {
            let actor = actor_key(actor, node);
            CLIENT_RECORDS.get(state, (&actor, id))
        }
    }
}

/// Looks up a request: first its record, then the watermark.
pub(crate) fn look_up(
    state: &dyn Read,
    entry: &Entry,
    hash: [u8; 16],
    watermark: Option<&Watermark>,
) -> Result<Lookup, Fault> {
    let proposal = &entry.proposal;
    Ok(match record(state, &proposal.actor, entry.stamp.node, &proposal.request)? {
        Some(record) if record.hash != hash => Lookup::Refused(Rejection::RequestReused),
        Some(Record { outcome: Outcome::Done(reply), .. }) => Lookup::Answered(Ok(reply)),
        Some(Record { outcome: Outcome::Refused(rejection), .. }) => {
            Lookup::Answered(Err(rejection))
        }
        None if is_forgotten(&proposal.request, watermark) => {
            Lookup::Refused(Rejection::RequestExpired)
        }
        None => Lookup::New,
    })
}

/// Returns whether an id without a record is below its node's watermark. The node has reported such
/// an id as answered, so its record was deleted.
fn is_forgotten(request: &RequestId, watermark: Option<&Watermark>) -> bool {
    match (request, watermark) {
        (RequestId::Node { boot, counter, .. }, Some(watermark)) => {
            (*boot, *counter) < (watermark.boot, watermark.below)
        }
        (RequestId::Node { .. }, None) | (RequestId::Client(_), _) => false,
    }
}

/// Returns the refusal of a request whose answer could not be recorded.
pub(crate) fn check_capacity(
    state: &dyn Read,
    entry: &Entry,
    watermark: Option<&Watermark>,
) -> Result<Option<Rejection>, Fault> {
    match &entry.proposal.request {
        RequestId::Node { .. } => {
            let limit = limits::NODE_IDS_MAX;
            let is_full = watermark.is_some_and(|watermark| watermark.kept >= limit);
            Ok(is_full.then_some(Rejection::TooManyRequests { limit }))
        }
        RequestId::Client(_) => {
            let actor = actor_key(&entry.proposal.actor, entry.stamp.node);
            let kept = CLIENT_COUNTS.get(state, &actor)?.unwrap_or_default();
            // After `TooManyRequests`, nodes and clients would repeat the call without its id.
            let what = "requestId: this caller has reached its limit of 100,000 writes in 24 \
                        hours; wait until older request ids expire";
            Ok((kept >= limits::CLIENT_IDS_MAX).then(|| Rejection::full(what)))
        }
    }
}

/// Records the answer to a request.
pub(crate) fn remember(
    state: &mut dyn Store,
    entry: &Entry,
    now: Clock,
    record: &Record,
    watermark: &mut Option<Watermark>,
    events: &mut Vec<Event>,
) -> Result<(), Fault> {
    match &entry.proposal.request {
        RequestId::Node { node, boot, counter } => {
            let watermark = watermark.get_or_insert_default();
            watermark.kept = watermark.kept.saturating_add(1);
            NODE_RECORDS.put(state, (*node, *boot, *counter), record)
        }
        RequestId::Client(id) => {
            let actor = actor_key(&entry.proposal.actor, entry.stamp.node);
            let kept = CLIENT_COUNTS.get(state, &actor)?.unwrap_or_default();
            CLIENT_COUNTS.put(state, &actor, &kept.saturating_add(1))?;
            CLIENT_RECORDS.put(state, (&actor, id), record)?;

            // The ids of one hour expire together, so they share a timer.
            let hour = now.tick.checked_div(limits::CLIENT_BUCKET_TICKS).unwrap_or_default();
            CLIENT_HOURS.put(state, (hour, &actor, id), &())?;
            arm_hour_timer(state, hour, events)
        }
    }
}

/// Sets the timer for the client ids of an hour, unless it is already set.
fn arm_hour_timer(state: &mut dyn Store, hour: u64, events: &mut Vec<Event>) -> Result<(), Fault> {
    // Only generation 1 has to be checked: the timer gets a later one when it fires, and by then no
    // id arrives for this hour.
    let due = hour
        .saturating_add(1)
        .saturating_mul(limits::CLIENT_BUCKET_TICKS)
        .saturating_add(limits::CLIENT_ID_TICKS);
    let due = Due { due, kind: DueKind::Requests, id: hour.to_string(), generation: 1 };
    if due::is_armed(state, &due)? { Ok(()) } else { due::arm(state, &due, events) }
}

/// Advances a node's watermark over its answered requests, and deletes a bounded number of their
/// records.
pub(crate) fn advance_watermark(
    state: &mut dyn Store,
    node: NodeId,
    answered: Answered,
    watermark: &mut Watermark,
) -> Result<(), Fault> {
    if answered.boot == watermark.boot && answered.below > watermark.below {
        watermark.below = answered.below;
    }

    if (watermark.swept_boot, watermark.swept_counter) >= (watermark.boot, watermark.below) {
        return Ok(());
    }

    let gap = watermark.below.saturating_sub(watermark.swept_counter);
    if watermark.swept_boot == watermark.boot && gap <= POINT_SWEEP_MAX {
        sweep_points(state, node, watermark)
    } else {
        sweep_range(state, node, watermark)
    }
}

/// Deletes answered records by key. This is the usual case, in which an iterator would cost more.
fn sweep_points(
    state: &mut dyn Store,
    node: NodeId,
    watermark: &mut Watermark,
) -> Result<(), Fault> {
    for _ in 0..limits::SWEEP_ROWS_MAX {
        if watermark.swept_counter >= watermark.below {
            break;
        }
        let key = (node, watermark.boot, watermark.swept_counter);
        if NODE_RECORDS.has(state, key)? {
            NODE_RECORDS.delete(state, key)?;
            watermark.kept = watermark.kept.saturating_sub(1);
        }
        watermark.swept_counter = watermark.swept_counter.saturating_add(1);
    }
    Ok(())
}

/// Deletes answered records by a scan: after a new boot, or if there is a wide gap.
fn sweep_range(
    state: &mut dyn Store,
    node: NodeId,
    watermark: &mut Watermark,
) -> Result<(), Fault> {
    let table = &NODE_RECORDS;
    let range = KeyRange {
        start: table.key((node, watermark.swept_boot, watermark.swept_counter)),
        end: Some(table.key((node, watermark.boot, watermark.below))),
    };
    let keys: Vec<_> = table
        .keys(state, range, Direction::Forward)
        .take(limits::SWEEP_ROWS_MAX)
        .collect::<Result<_, _>>()?;

    for (_, boot, counter) in &keys {
        table.delete(state, (node, *boot, *counter))?;
        watermark.kept = watermark.kept.saturating_sub(1);
    }

    // After a full page, the next entry continues behind the last deleted record.
    (watermark.swept_boot, watermark.swept_counter) = match keys.last() {
        Some((_, boot, counter)) if keys.len() == limits::SWEEP_ROWS_MAX => {
            (*boot, counter.saturating_add(1))
        }
        _ => (watermark.boot, watermark.below),
    };
    Ok(())
}

/// Prepares the request records of a new member.
pub(crate) fn admit(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    WATERMARKS.put(state, node, &Watermark::default())
}

/// Records a node's new boot: requests of earlier boots without a record will never run.
pub(crate) fn start(state: &mut dyn Store, node: NodeId, boot: u64) -> Result<(), Fault> {
    let mut watermark = watermark(state, node)?.unwrap_or_default();
    if boot > watermark.boot {
        watermark.boot = boot;
        watermark.below = 0;
        WATERMARKS.put(state, node, &watermark)?;
    }
    Ok(())
}

/// Retires the request records of a removed member: no new ones are added, and the old ones are
/// deleted in bounded steps.
pub(crate) fn retire(state: &mut dyn Store, node: NodeId) -> Result<(), Fault> {
    let mut watermark = watermark(state, node)?.unwrap_or_default();
    watermark.retired = true;
    WATERMARKS.put(state, node, &watermark)
}

/// Deletes the client ids of an hour, and schedules another step if any are left.
pub(crate) fn fire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let Ok(hour) = due.id.parse() else {
        return Err(due.misnamed("requests").into());
    };
    let (changed, more) = forget_hour(context.state, hour)?;
    if more {
        let next = Due { due: context.now.tick.saturating_add(EXPIRY_PAUSE_TICKS), ..due.again() };
        due::arm(context.state, &next, context.events)?;
    }
    Ok(Reply::fired(changed))
}

fn forget_hour(state: &mut dyn Store, hour: u64) -> Result<(usize, bool), Fault> {
    let range = CLIENT_HOURS.prefix_range::<u64>(hour);
    let mut keys: Vec<_> = CLIENT_HOURS
        .keys(state, range, Direction::Forward)
        .take(limits::FIRE_IDS_MAX.saturating_add(1))
        .collect::<Result<_, _>>()?;
    let more = keys.len() > limits::FIRE_IDS_MAX;
    keys.truncate(limits::FIRE_IDS_MAX);

    for (hour, actor, id) in &keys {
        CLIENT_HOURS.delete(state, (*hour, actor, id))?;
        CLIENT_RECORDS.delete(state, (actor, id))?;
        let kept = CLIENT_COUNTS.get(state, actor)?.unwrap_or_default();
        match kept.saturating_sub(1) {
            0 => CLIENT_COUNTS.delete(state, actor)?,
            left => CLIENT_COUNTS.put(state, actor, &left)?,
        }
    }
    Ok((keys.len(), more))
}

/// Deletes records of a removed member; returns how many, or 0 once all are gone.
pub(crate) fn forget_node(state: &mut dyn Store, node: NodeId) -> Result<usize, Fault> {
    let range = NODE_RECORDS.prefix_range::<NodeId>(node);
    let keys: Vec<_> = NODE_RECORDS
        .keys(state, range, Direction::Forward)
        .take(limits::FIRE_ROWS_MAX.saturating_sub(8))
        .collect::<Result<_, _>>()?;
    for (node, boot, counter) in &keys {
        NODE_RECORDS.delete(state, (*node, *boot, *counter))?;
    }
    if keys.is_empty() {
        WATERMARKS.delete(state, node)?;
    }
    Ok(keys.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_text_is_excluded_from_digests() {
        let value = |call: u8, outcome| codec::encode_value(&Record { hash: [call; 16], outcome });
        let refused = |what: &str| Outcome::Refused(Rejection::conflict(what));
        let key = NODE_RECORDS.key((NodeId(1), 2, 3));
        let compared = refused_code(&key, &value(1, refused("is taken")));
        assert!(compared.is_some());
        assert_eq!(compared, refused_code(&key, &value(1, refused("is not free"))));
        assert_ne!(compared, refused_code(&key, &value(2, refused("is taken"))));
        let full = Outcome::Refused(Rejection::full("is taken"));
        assert_ne!(compared, refused_code(&key, &value(1, full)));
        assert_eq!(refused_code(&key, &value(1, Outcome::Done(Reply::Done))), None);
        assert_eq!(refused_code(&[0x20], &value(1, refused("x"))), None, "another table");
    }
}
