//! Applies a log entry to the state. Every node computes the same answer.
//!
//! The checks run in a fixed order, which is part of the contract (`tests/scripts/order/`):
//!
//! 1. the clock moves forward, or stays;
//! 2. the request id is well formed and belongs to the node; a repeated one gets its first answer
//!    again;
//! 3. a node's request id that was answered and forgotten is refused;
//! 4. the entry is not too late;
//! 5. the actor may propose this command through this node;
//! 6. there is room to record the answer;
//! 7. if the actor belongs to an agent token, that token is valid and within its limits; and the
//!    sender may act as the actor and has the permission ([`senders`]), or else the audit log
//!    records the refusal;
//! 8. the command runs on an overlay of its own; if it is refused, its writes and events are
//!    discarded. Otherwise the moderated meetings that it changed take their next step.
//!
//! Then the answer is recorded, if the command ran or came too late. Any other refusal leaves the
//! request id free, so that the same call can be made again once the reason is gone. So does
//! "busy", which means that the same call will work a little later.

pub mod membership;
pub mod system;
mod timers;

use alloc::format;
use alloc::vec::Vec;

use nexus_ids::NodeId;

use crate::content::{documents, projects, revisions};
use crate::conversation::conversations::{self, CallerRow};
use crate::conversation::{chat, decisions, mail, meetings, people, reminders, rooms, tokens};
use crate::kernel::clock::{self, Clock};
use crate::kernel::codec;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::requests::{self, Lookup, Outcome, Record, Watermark};
use crate::kernel::store::{Fault, Overlay, Store};
use crate::protocol::command::{ClusterCommand, Command, ConversationCommand, Origin};
use crate::protocol::entry::{Actor, Entry, RequestId};
use crate::protocol::event::Event;
use crate::protocol::limits;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;
use crate::storage::retention;
use crate::work::{
    agents, audit, bus_commands, consent, notifications, pauses, principles, profile_commands,
    reactions, repos, senders, tasks, token_access,
};

/// Applies one entry to the state.
///
/// The inner result is the answer, which is replicated and recorded. The outer one is a storage
/// fault: the caller drops the batch and stops the node. Events are appended only if the command
/// was done.
///
/// # Errors
/// A fault if the state cannot be read or written.
pub fn apply(
    store: &mut dyn Store,
    entry: &Entry,
    events: &mut Vec<Event>,
) -> Result<Result<Reply, Rejection>, Fault> {
    apply_as(store, entry, false, events)
}

/// Like [`apply`], with a value for [`Context::shares_names`].
pub(crate) fn apply_as(
    store: &mut dyn Store,
    entry: &Entry,
    shares_names: bool,
    events: &mut Vec<Event>,
) -> Result<Result<Reply, Rejection>, Fault> {
    // The clock also moves for an entry that is refused.
    let now = clock::advance(store, &entry.stamp)?;

    if let Err(refusal) = check_ids(entry) {
        return Ok(Err(refusal.truncated()));
    }
    if let Some(refusal) = system::refuse_stale_start(store, entry)? {
        return Ok(Err(refusal));
    }

    // A request that was answered before gets that answer again, and does not run.
    let hash = codec::call_hash(&entry.proposal.actor, &entry.proposal.command);
    let mut watermark = requests::watermark(store, entry.stamp.node)?;
    let before = watermark.clone();
    let outcome = match requests::look_up(store, entry, hash, watermark.as_ref())? {
        Lookup::Answered(outcome) => outcome,
        Lookup::Refused(refusal) => Err(refusal),
        Lookup::New => run_new(store, entry, shares_names, now, hash, &mut watermark, events)?,
    };

    // Every proposal says which of its node's requests were answered, so that their records can be
    // deleted. This comes last, because the command may have changed the watermark.
    if let Some(watermark) = &mut watermark {
        requests::advance_watermark(store, entry.stamp.node, entry.proposal.answered, watermark)?;
        if before.as_ref() != Some(&*watermark) {
            requests::WATERMARKS.put(store, entry.stamp.node, watermark)?;
        }
    }
    Ok(outcome)
}

/// Checks ids before they become parts of keys.
fn check_ids(entry: &Entry) -> Result<(), Rejection> {
    if let Actor::Caller(id) = &entry.proposal.actor {
        conversations::check_id(id)?;
    }
    match &entry.proposal.request {
        RequestId::Node { node, .. } if *node != entry.stamp.node => Err(Rejection::forbidden(
            format!("requestId: belongs to node {node}, only that node may use it"),
        )),
        RequestId::Client(id) if id.is_empty() || id.len() > limits::CLIENT_ID_BYTES_MAX => {
            Err(Rejection::invalid("requestId", "must have 1 to 200 bytes"))
        }
        RequestId::Node { .. } | RequestId::Client(_) => Ok(()),
    }
}

/// Runs a request for the first time, and records its answer if it has to be kept.
fn run_new(
    store: &mut dyn Store,
    entry: &Entry,
    shares_names: bool,
    now: Clock,
    hash: [u8; 16],
    watermark: &mut Option<Watermark>,
    events: &mut Vec<Event>,
) -> Result<Result<Reply, Rejection>, Fault> {
    let late = entry.proposal.not_after < now.tick;
    let caller = match authorize(store, entry, watermark.as_ref())? {
        Ok(caller) => caller,
        // A retry of a late entry is late too, so it gets the same answer without a record.
        Err(_) if late => return Ok(Err(Rejection::TooLate)),
        Err(refusal) => return Ok(Err(refusal.truncated())),
    };
    if let Some(refusal) = requests::check_capacity(store, entry, watermark.as_ref())? {
        return Ok(Err(if late { Rejection::TooLate } else { refusal }));
    }

    let outcome = if late {
        Err(Rejection::TooLate)
    } else {
        let outcome = run_command(store, entry, shares_names, now, caller.as_ref(), events)?;
        if matches!(entry.proposal.command, Command::System(_) | Command::Cluster(_)) {
            // These may have changed the watermark: by a boot, a removal, or the founding of the
            // cluster.
            *watermark = requests::watermark(store, entry.stamp.node)?;
        }
        outcome.map_err(Rejection::truncated)
    };

    // A retry must get the same answer, even a refusal. "Busy" is the exception: it asks for a
    // retry.
    if watermark.is_some() && !matches!(outcome, Err(Rejection::Busy { .. })) {
        let kept = match &outcome {
            Ok(reply) => Outcome::Done(reply.clone()),
            Err(refusal) => Outcome::Refused(refusal.clone()),
        };
        let record = Record { hash, outcome: kept };
        requests::remember(store, entry, now, &record, watermark, events)?;
    }
    Ok(outcome)
}

/// Checks that the actor may propose this command through this node. Returns the caller's row, if
/// the caller is registered.
fn authorize(
    store: &dyn Store,
    entry: &Entry,
    watermark: Option<&Watermark>,
) -> Result<Result<Option<CallerRow>, Rejection>, Fault> {
    let node = entry.stamp.node;
    let command = &entry.proposal.command;
    let founds = matches!(command, Command::Cluster(ClusterCommand::Found { .. }));
    if !founds && watermark.is_none_or(|watermark| watermark.retired) {
        let what = format!("node {node}: is not a member of this cluster; join it first");
        return Ok(Err(Rejection::forbidden(what)));
    }

    match (command.origin(), &entry.proposal.actor) {
        (Origin::Leader | Origin::Member, Actor::Node) => Ok(Ok(None)),
        (Origin::Leader | Origin::Member, Actor::Caller(_)) => {
            Ok(Err(Rejection::forbidden("caller: only a node may do this, not an agent or person")))
        }
        (Origin::Caller, Actor::Node) => {
            Ok(Err(Rejection::forbidden("caller: only an agent or person may do this, not a node")))
        }
        (Origin::Caller, Actor::Caller(id)) => {
            let caller = conversations::caller_row(store, id)?;
            let registers =
                matches!(command, Command::Conversation(ConversationCommand::Register { .. }));
            let home = caller.as_ref().map_or(NodeId(0), |caller| caller.home);

            // When a machine joins, all of a person's machines write grants at once. If each had to
            // become the person's home first, they would keep moving the home away from each other.
            let is_own_grant = command.is_grant() && caller.is_some() && people::is_person(id);

            let here = registers || home == node || is_own_grant;
            Ok(if here { Ok(caller) } else { Err(Rejection::NotHere { home }) })
        }
    }
}

/// Runs the command on an overlay of its own, which is discarded if the command is refused.
fn run_command(
    store: &mut dyn Store,
    entry: &Entry,
    shares_names: bool,
    now: Clock,
    caller: Option<&CallerRow>,
    events: &mut Vec<Event>,
) -> Result<Result<Reply, Rejection>, Fault> {
    let mut state = Overlay::new(&*store);
    let mut caused = Vec::new();
    let context = &mut Context {
        state: &mut state,
        events: &mut caused,
        index: entry.index,
        now,
        node: entry.stamp.node,
        actor: &entry.proposal.actor,
        caller,
        shares_names,
        react: reactions::react,
    };

    if let Some(refusal) = tokens::refuse_actor(context)? {
        return Ok(Err(refusal));
    }
    let command = &entry.proposal.command;

    let refusal = match senders::refusal(context, command)? {
        None if !shares_names => senders::identity_refusal(context, command)?,
        refusal => refusal,
    };
    // The record of a refusal goes directly to the store, because the overlay is discarded.
    if let Some(refusal) = refusal {
        let record = audit::refusal_of(context, command)?;
        audit::keep_refusal(store, &record)?;
        return Ok(Err(refusal));
    }
    // Many commands change a meeting, so the moderator runs once after each command. Its writes
    // are on the same overlay: they are kept or discarded with those of the command.
    let done = dispatch(context, command)
        .and_then(|reply| meetings::moderate_changed(context).map(|()| reply));

    match done {
        Ok(reply) => {
            audit::record_command(context, command)?;
            let changes = state.into_changes();
            store.write_changes(changes)?;
            events.append(&mut caused);
            Ok(Ok(reply))
        }
        Err(CommandError::Refused(refusal)) => {
            if audit::is_audited_refusal(context, command, &refusal)? {
                let record = audit::refusal_of(context, command)?;
                audit::keep_refusal(store, &record)?;
            }
            Ok(Err(refusal))
        }
        Err(CommandError::Fault(fault)) => Err(fault),
    }
}

/// Calls the family of a command.
fn dispatch(context: &mut Context<'_>, command: &Command) -> Result<Reply, CommandError> {
    match command {
        Command::System(command) => system::run(context, command),
        Command::Cluster(command) => membership::run(context, command),
        Command::Conversation(command) => conversations::run(context, command),
        Command::Chat(command) => chat::run(context, command),
        Command::Project(command) => projects::run_unconditional(context, command),
        Command::Document(command) => documents::run(context, command),
        Command::Meeting(command) => meetings::run(context, command),
        Command::Task(command) => tasks::run(context, command),
        Command::Mail(command) => mail::run(context, command),
        Command::Revise(command) => revisions::run(context, command),
        Command::Agents(command) => agents::run(context, command),
        Command::Room(command) => rooms::run(context, command),
        Command::Board(command) => tasks::run_board(context, command),
        Command::Decision(command) => decisions::run(context, command),
        Command::Reminder(command) => reminders::run(context, command),
        Command::Principle(command) => principles::run(context, command),
        Command::Retention(command) => retention::run(context, command),
        Command::Bus(command) => bus_commands::run(context, command),
        Command::Repo(command) => repos::run(context, command),
        Command::Notification(command) => notifications::run(context, command),
        Command::Consent(command) => consent::run(context, command),
        Command::Token(command) => token_access::run(context, command),
        Command::Profile(command) => profile_commands::run(context, command),
        Command::Pause(command) => pauses::run(context, *command),
    }
}
