//! The entries of older versions, applied under today's rules.

use alloc::format;
use alloc::vec::Vec;

use minicbor::decode::Decoder;
use minicbor::{Decode, decode};

use super::completion::attempt;
use super::retired::{Board, Cluster, Consent, Observation, Retired, System};
use super::{
    FIRST_VERSION, PENDING, Pending, causes, owners, refusals, require_pending, second_names,
};
use crate::apply::apply_as;
use crate::cluster;
use crate::conversation::meetings;
use crate::kernel::store::{Fault, Read, Store};
use crate::kernel::{clock, codec, requests};
use crate::protocol::STATE_VERSION;
use crate::protocol::command::landing::{PullRequestNews, Verdict};
use crate::protocol::command::repos::Report;
use crate::protocol::command::{
    BoardCommand, ChatCommand, ClusterCommand, Command, MeetingCommand, RepoCommand, Room,
};
use crate::protocol::entry::{Actor, Answered, Entry, Proposal, RequestId, Stamp};
use crate::protocol::problem::Problem;

/// The last version in which an entry could be ahead of its cluster's version.
const LAST_GATED_VERSION: u32 = 28;

/// The first version in which a removal needed the trust of the machine.
const FIRST_VERSION_WITH_OWNERS: u32 = 20;

/// The last version in which any machine could act as any person.
const LAST_VERSION_WITH_SHARED_NAMES: u32 = 28;

/// The position of the command in a proposal.
const COMMAND_FIELD: u8 = 5;

/// The refusals of commands that have no equivalent.
const NO_OFFERS: &str = "`task offer` no longer exists: use `nexus repo add --land branch`";
const NO_OPEN_TRIPS: &str = "a trip needs a duration: run `nexus machine away` again";

/// A proposal whose command today's version lacks.
#[derive(Decode)]
struct RetiredProposal {
    #[n(0)]
    version: u32,
    #[n(1)]
    request: RequestId,
    #[n(2)]
    actor: Actor,
    #[n(3)]
    answered: Answered,
    #[n(4)]
    not_after: u64,
    #[n(5)]
    command: Retired,
}

/// Returns the state version that an encoded entry of any release states; `None` if it is damaged.
#[must_use]
pub fn entry_version(bytes: &[u8]) -> Option<u32> {
    let (_, mut proposal) = split(bytes).ok()?;
    proposal.array().ok()?;
    proposal.u32().ok()
}

/// Returns an entry's stamp, and a decoder at its proposal.
fn split(bytes: &[u8]) -> Result<(Stamp, Decoder<'_>), decode::Error> {
    let (_format, rest) = bytes.split_first().ok_or_else(decode::Error::end_of_input)?;
    let mut decoder = Decoder::new(rest);
    Ok((decoder.decode()?, decoder))
}

/// Applies the next entry of the tail. If today's rules refuse a person's or an agent's entry, it
/// is added to [`crate::saved_entries`].
///
/// # Errors
/// A fault if the state cannot be read or written, or if the entry is damaged.
pub fn apply_old(store: &mut dyn Store, index: u64, bytes: &[u8]) -> Result<(), Fault> {
    if PENDING.has(store, ())? {
        return apply_to_pending(store, index, bytes);
    }

    // A conversion is repeated if its result is lost. The entries that were acknowledged on that
    // result are then part of the tail, although they come after `finish`.
    PENDING.put(store, (), &Pending::new(STATE_VERSION))?;
    apply_to_pending(store, index, bytes)?;
    PENDING.delete(store, ())
}

fn apply_to_pending(store: &mut dyn Store, index: u64, bytes: &[u8]) -> Result<(), Fault> {
    let mut pending = require_pending(store)?;
    let damaged = |why: &dyn core::fmt::Display| Fault {
        what: format!("an entry of an older version cannot be read: {why}"),
        key: format!("log index {index}"),
    };
    let (stamp, mut decoder) = split(bytes).map_err(|error| damaged(&error))?;
    clock::advance(store, &stamp)?;

    let Ok(old) = decoder.decode::<RetiredProposal>() else {
        let mut entry = codec::decode_entry(index, bytes).map_err(|error| damaged(&error))?;
        add_cause(store, &mut entry.proposal.command)?;
        keep_removal(&pending, &mut entry.proposal.command);
        keep_room(store, &pending, &mut entry.proposal.command)?;
        return run(store, &mut pending, &entry, bytes).map(drop);
    };

    let RetiredProposal { version, request, actor, answered, not_after, command } = old;
    let save = |store: &mut dyn Store, kind, refusal| {
        refusals::save_retired(store, (index, stamp.node, &actor), kind, bytes, refusal)
    };
    let translated = |command| {
        let actor = actor.clone();
        let proposal = Proposal { version, request, actor, answered, not_after, command };
        Entry { index, stamp, proposal }
    };
    match command {
        Retired::System(System::Upgrade { to }) => {
            if pending.reached.checked_add(1) == Some(to) {
                pending.reached = to;
                PENDING.put(store, (), &pending)?;
            }
        }
        Retired::Cluster(Cluster::SetAway { is_away: true }) => {
            save(store, "set_away", NO_OPEN_TRIPS)?;
        }
        Retired::Cluster(Cluster::SetAway { is_away: false }) => {
            let entry = translated(Command::Cluster(ClusterCommand::EndTrip));
            run(store, &mut pending, &entry, bytes)?;
        }
        Retired::Cluster(Cluster::MergePerson { person }) => {
            attempt(store, stamp.node, index, |context| second_names::merge(context, &person))?;
        }
        Retired::Board(Board::Offer(offer)) if offer.max_agents == 0 => {
            let entry = translated(Command::Board(BoardCommand::Withdraw(offer.project)));
            run(store, &mut pending, &entry, bytes)?;
        }
        Retired::Board(Board::Offer(_)) => save(store, "board_offer", NO_OFFERS)?,
        Retired::Board(Board::Observe { what: Observation::Ended {} }) => {
            save(store, "board_saw", NO_OFFERS)?;
        }
        Retired::Board(Board::Observe { what: Observation::Prepared {} })
        | Retired::Consent(Consent::SetConfined {})
        | Retired::System(System::Fire { .. }) => {}
        Retired::Repo(report) => {
            if let Some(command) = report.translate(store)?
                && run(store, &mut pending, &translated(command), bytes)?
            {
                report.complete(store, stamp.node, index)?;
            }
        }
    }
    Ok(())
}

/// Returns the encoded command of an entry.
pub(super) fn command_bytes(bytes: &[u8]) -> Result<&[u8], decode::Error> {
    let (_, mut proposal) = split(bytes)?;
    proposal.array()?;
    (0..COMMAND_FIELD).try_for_each(|_| proposal.skip())?;
    proposal.input().get(proposal.position()..).ok_or_else(decode::Error::end_of_input)
}

/// Applies an entry or saves it. Returns whether it has taken effect now.
fn run(
    store: &mut dyn Store,
    pending: &mut Pending,
    entry: &Entry,
    bytes: &[u8],
) -> Result<bool, Fault> {
    let Proposal { version, request, actor, .. } = &entry.proposal;
    if *version > pending.reached && *version <= LAST_GATED_VERSION {
        // The cluster had refused it as too new, and its sender was told so.
        return Ok(false);
    }

    let is_repeated = requests::is_answered(store, actor, entry.stamp.node, request)?;
    let shares_names = *version <= LAST_VERSION_WITH_SHARED_NAMES;
    if shares_names
        && !is_repeated
        && let Command::Cluster(command) = &entry.proposal.command
    {
        attempt(store, entry.stamp.node, entry.index, |context| owners::replay(context, command))?;
    }
    let outcome = apply_as(store, entry, shares_names, &mut Vec::new())?;
    if is_repeated {
        return Ok(false);
    }
    refusals::note(store, pending, entry, bytes, &outcome)?;
    Ok(outcome.is_ok())
}

/// Lets a removal succeed that needed no trust at its time. The machine may already have lost its
/// place in Raft's membership, and must not regain its access.
fn keep_removal(pending: &Pending, command: &mut Command) {
    if pending.reached < FIRST_VERSION_WITH_OWNERS
        && let Command::Cluster(ClusterCommand::Remove { node }) = *command
    {
        *command = Command::Cluster(ClusterCommand::RemoveLost { node });
    }
}

/// Sends a post of the first version to the newest meeting, even if its sender has not joined that.
fn keep_room(state: &dyn Read, pending: &Pending, command: &mut Command) -> Result<(), Fault> {
    if pending.reached == FIRST_VERSION
        && let Command::Meeting(MeetingCommand::Post { text, category }) = command
    {
        let room = meetings::default_meeting(state)?.map_or(Room::Global, Room::Meeting);
        let send = ChatCommand::Send { room, text: text.clone(), category: *category };
        *command = Command::Chat(send);
    }
    Ok(())
}

/// Gives the problem in a command the cause that commands have had since version 18.
fn add_cause(state: &dyn Read, command: &mut Command) -> Result<(), Fault> {
    if let Command::Repo(command) = command
        && let Some(problem) = problem_in(command)
    {
        causes::add(problem, &cluster::members(state)?);
    }
    Ok(())
}

#[expect(clippy::wildcard_enum_match_arm, reason = "later commands have always had causes")]
fn problem_in(command: &mut RepoCommand) -> Option<&mut Problem> {
    match command {
        RepoCommand::Follow(follow) => follow.rescue.as_mut(),
        RepoCommand::SetOrigin { problem, .. }
        | RepoCommand::SetStuck { problem, .. }
        | RepoCommand::PullRequest { news: PullRequestNews::Open(problem), .. } => problem.as_mut(),
        RepoCommand::Report { report: Report::NotCommitted { why }, .. } => Some(why),
        RepoCommand::Report { report: Report::Decided { verdict, .. }, .. } => match &mut **verdict
        {
            Verdict::Refused(why) => Some(why),
            _ => None,
        },
        _ => None,
    }
}
