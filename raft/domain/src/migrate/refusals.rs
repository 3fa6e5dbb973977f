//! Saves the old entries that today's rules refuse, since the old rules may have accepted them.

use alloc::string::ToString;
use alloc::vec::Vec;

use minicbor::data::Type;
use minicbor::decode::{self, Decoder};
use minicbor::{Decode, Encode};
use nexus_ids::NodeId;

use super::{PENDING, Pending, entries};
use crate::kernel::store::{Fault, Read, Store};
use crate::kernel::{clock, codec};
use crate::protocol::command::board::Observation;
use crate::protocol::command::repos::Report;
use crate::protocol::command::{BoardCommand, Command, NotificationCommand, RepoCommand};
use crate::protocol::entry::{Actor, Entry, Proposal, RequestId};
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::work::saved_entries::{SAVED_ENTRIES, SavedEntry};

/// The saved entries that a retry can supersede. A retry follows its first attempt closely.
const RETRIABLE_MAX: usize = 256;

/// The kinds of commands that carry no content and no decision: reads, and the state that nodes
/// report and would report again.
const HOUSEKEEPING: &str = "started clock_step fire describe burn voters appoint hold_key \
    expire_member claim_owner register transition report listen nodes appear set_turn_limit \
    chat_take mail_take mail_mark_read mail_unanswered mail_mark_shown mail_prompted meeting_told \
    bus_arrive bus_depart bus_acknowledge notification_seen notification_claim \
    notification_record notification_visit board_describe_worker mention_admit \
    mention_claim mention_await_permission consent_ask_head token_listen \
    update_keys notification_seal \
    token_bind_process approval_close run_began run_ended upload_abandon \
    repo_set_agents repo_set_origin repo_pause repo_unpause repo_set_problem repo_set_stuck \
    repo_keep_copy repo_report_origin repo_report_project";

/// The log index, the machine and the actor of an entry.
type Sender<'a> = (u64, NodeId, &'a Actor);

/// A saved entry's request.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct Attempt {
    #[n(0)]
    index: u64,
    #[n(1)]
    request: RequestId,
    /// The hash of the call, which includes its actor.
    #[cbor(n(2), with = "minicbor::bytes")]
    hash: [u8; 16],
}

/// Saves an entry if its outcome has lost something, in place of an earlier attempt of its request.
pub(super) fn note(
    store: &mut dyn Store,
    pending: &mut Pending,
    entry: &Entry,
    bytes: &[u8],
    outcome: &Result<Reply, Rejection>,
) -> Result<(), Fault> {
    let proposal = &entry.proposal;
    let refusal = match outcome {
        // These depend only on times and request ids, which all versions treat alike.
        Err(Rejection::TooLate | Rejection::RequestExpired | Rejection::RequestReused) => {
            return Ok(());
        }
        _ if is_housekeeping(&proposal.command) => return Ok(()),
        Err(refusal) => Some(refusal.to_string()),
        Ok(Reply::Held { .. }) => {
            Some("message: was held back by the rate limit of its room".into())
        }
        Ok(_) if pending.retriable.is_empty() => return Ok(()),
        Ok(_) => None,
    };

    // A caller that is not registered yet is refused once, and then sends the same request again.
    let hash = codec::call_hash(&proposal.actor, &proposal.command);
    let is_same = |it: &Attempt| it.hash == hash && it.request == proposal.request;
    if let Some(position) = pending.retriable.iter().position(is_same) {
        SAVED_ENTRIES.delete(store, pending.retriable.remove(position).index)?;
    } else if refusal.is_none() {
        return Ok(());
    }

    if let Some(refusal) = refusal {
        save(store, entry, bytes, &refusal)?;
        if pending.retriable.len() >= RETRIABLE_MAX {
            pending.retriable.remove(0);
        }
        let request = proposal.request.clone();
        pending.retriable.push(Attempt { index: entry.index, request, hash });
    }
    PENDING.put(store, (), pending)
}

fn is_housekeeping(command: &Command) -> bool {
    if let Command::Repo(RepoCommand::Report { report, .. }) = command {
        use Report::{Blocked, Interrupted, Prepared, Publishing};
        return matches!(
            report,
            Prepared { .. } | Blocked { .. } | Interrupted { .. } | Publishing { .. }
        );
    }
    if let Command::Board(BoardCommand::Observe { what, .. }) = command {
        return matches!(what, Observation::Began(_) | Observation::Progress | Observation::Cost);
    }
    let kind = command.kind();
    HOUSEKEEPING.split_ascii_whitespace().any(|listed| listed == kind)
}

fn save(store: &mut dyn Store, entry: &Entry, bytes: &[u8], refusal: &str) -> Result<(), Fault> {
    let Proposal { actor, command, .. } = &entry.proposal;
    let sender = (entry.index, entry.stamp.node, actor);
    let mut saved = saved_entry(store, sender, command.kind(), bytes, refusal)?;
    if matches!(command, Command::Notification(NotificationCommand::Add(_))) {
        // A webhook's URL is a secret.
        saved.text.clear();
    }
    SAVED_ENTRIES.put(store, saved.index, &saved)
}

/// Saves an entry whose command has no equivalent today.
pub(super) fn save_retired(
    store: &mut dyn Store,
    sender: Sender<'_>,
    kind: &str,
    bytes: &[u8],
    refusal: &str,
) -> Result<(), Fault> {
    let saved = saved_entry(store, sender, kind, bytes, refusal)?;
    SAVED_ENTRIES.put(store, saved.index, &saved)
}

/// Describes an entry by all texts in its command, each on a line of its own.
fn saved_entry(
    state: &dyn Read,
    (index, node, actor): Sender<'_>,
    kind: &str,
    bytes: &[u8],
    refusal: &str,
) -> Result<SavedEntry, Fault> {
    let caller = match actor {
        Actor::Caller(id) => Some(id.clone()),
        Actor::Node => None,
    };
    let texts = entries::command_bytes(bytes).and_then(texts_in).unwrap_or_default();
    Ok(SavedEntry {
        index,
        at: clock::clock(state)?.at,
        node,
        caller,
        kind: kind.into(),
        text: texts.join("\n"),
        refusal: refusal.into(),
        bytes: bytes.into(),
    })
}

fn texts_in(bytes: &[u8]) -> Result<Vec<&str>, decode::Error> {
    let mut decoder = Decoder::new(bytes);
    let mut texts = Vec::new();
    while decoder.position() < bytes.len() {
        let kind = decoder.datatype()?;
        if kind == Type::String {
            texts.push(decoder.str()?);
        } else if kind == Type::Array {
            decoder.array()?;
        } else if kind == Type::Map {
            decoder.map()?;
        } else {
            decoder.skip()?;
        }
    }
    texts.retain(|text| !text.is_empty());
    Ok(texts)
}
