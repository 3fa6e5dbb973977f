//! Decisions: a question with options, which is settled by votes, by a person, or in the end by its
//! default. Without a default, it then ends undecided.
//!
//! Those who may vote are fixed when a round begins. When its time is up, people are asked and get
//! the same time again; votes still count meanwhile. A decision does not affect the drafts of its
//! meeting.

mod rounds;
pub(crate) mod tables;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::conversation::decisions::tables::{DECISIONS, OPEN_DECISIONS, ROOM_DECISIONS};
use crate::conversation::wording::Refusal;
use crate::conversation::{conversations, people, rooms};
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::{self, Due};
use crate::kernel::store::{Direction, Fault, KeyRange, Read};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::decisions::Motion;
use crate::protocol::command::{DecisionCommand, DueKind, Room};
use crate::protocol::event::Event;
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::texts;

pub(crate) use crate::conversation::decisions::rounds::expire;

/// The decider of a decision that its voters made.
pub(crate) const BY_VOTERS: &str = "quorum";
/// The decider of a decision that ended with its default.
pub(crate) const BY_DEFAULT: &str = "default";
/// The decider of a decision that ended without a result. Its option is empty.
pub const BY_NOBODY: &str = "nobody";

/// A decision.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Decision {
    /// Its number.
    #[n(0)]
    pub id: u64,
    /// The question and its voting rules.
    #[n(1)]
    pub motion: Motion,
    /// The caller that began the latest round.
    #[n(2)]
    pub by: String,
    /// The number of the latest round, from 1.
    #[n(3)]
    pub round: u32,
    /// The voters: those present when the round began.
    #[n(4)]
    pub voters: Vec<String>,
    /// The votes cast.
    #[n(5)]
    pub votes: Vec<Vote>,
    /// The current phase.
    #[n(6)]
    pub phase: Phase,
    /// The end of the phase; once the decision is made, the tick at which that happened.
    #[n(7)]
    pub until_tick: u64,
    /// The start of the phase, in milliseconds since 1970.
    #[n(8)]
    pub at: u64,
    /// The reasons for the additional rounds.
    #[n(9)]
    pub reopenings: Vec<Reopening>,
    /// The people who may vote, but for whom nobody waits. Each counts once they have voted.
    #[cbor(n(10), with = "crate::protocol::omitted", has_nil)]
    pub optional_voters: Vec<String>,
}

/// The phase of a decision.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Phase {
    /// The members vote.
    #[n(0)]
    Voting,
    /// Their time is up, and people are asked.
    #[n(1)]
    Escalated,
    /// The decision is made, or has ended without a result.
    #[n(2)]
    Decided {
        /// The chosen option.
        #[n(0)]
        option: String,
        /// `quorum`, `default`, `nobody`, or the id of a person.
        #[n(1)]
        by: String,
    },
}

/// A vote.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Vote {
    /// The voter.
    #[n(0)]
    pub by: String,
    /// The option voted for.
    #[n(1)]
    pub option: String,
    /// The reason; may be empty.
    #[n(2)]
    pub why: String,
}

/// A reopening of a decision.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reopening {
    /// The caller that reopened it.
    #[n(0)]
    pub by: String,
    /// The new information.
    #[n(1)]
    pub evidence: String,
    /// The previous result.
    #[n(2)]
    pub was: String,
    /// The votes of the previous round.
    #[cbor(n(3), with = "crate::protocol::omitted", has_nil)]
    pub votes: Vec<Vote>,
}

impl Decision {
    /// Returns the number of votes that an option needs to win.
    #[must_use]
    pub fn needed(&self) -> usize {
        let percent = usize::try_from(self.motion.percent).unwrap_or(100);
        self.voters.len().saturating_mul(percent).div_ceil(100).max(1)
    }

    /// Returns how many have voted for an option.
    #[must_use]
    pub fn votes_for(&self, option: &str) -> usize {
        self.votes.iter().filter(|vote| vote.option == option).count()
    }

    /// Returns the timer that ends the phase, unless the decision is made.
    pub(crate) fn timer(&self) -> Option<Due> {
        if matches!(self.phase, Phase::Decided { .. }) {
            return None;
        }
        let id = self.id.to_string();
        Some(Due { due: self.until_tick, kind: DueKind::Decision, id, generation: 1 })
    }

    /// Returns its key in the index of rooms.
    pub(crate) fn room_key(&self) -> (&str, u64) {
        (rooms::id_of(&self.motion.room), self.id)
    }
}

/// Returns a decision.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn decision(state: &dyn Read, id: u64) -> Result<Option<Decision>, Fault> {
    DECISIONS.get(state, id)
}

/// Returns all decisions, newest first.
pub fn newest(state: &dyn Read) -> impl Iterator<Item = Result<Decision, Fault>> {
    DECISIONS.rows(state, DECISIONS.all(), Direction::Reverse).map(|row| Ok(row?.1))
}

/// Returns the decisions whose numbers are below `before`, newest first: all, or those of one room.
pub fn older<'a>(
    state: &'a dyn Read,
    room: Option<&Room>,
    before: u64,
) -> Box<dyn Iterator<Item = Result<Decision, Fault>> + 'a> {
    let Some(room) = room.map(rooms::id_of) else {
        let range = KeyRange { end: Some(DECISIONS.key(before)), ..DECISIONS.all() };
        return Box::new(DECISIONS.rows(state, range, Direction::Reverse).map(|row| Ok(row?.1)));
    };
    let end = Some(ROOM_DECISIONS.key((room, before)));
    let range = KeyRange { end, ..ROOM_DECISIONS.prefix_range::<String>(room) };
    let keys = ROOM_DECISIONS.keys(state, range, Direction::Reverse);
    Box::new(keys.map(move |key| DECISIONS.require(state, key?.1)))
}

/// Returns the undecided decisions, newest first.
pub fn open(state: &dyn Read) -> impl Iterator<Item = Result<Decision, Fault>> {
    let ids = OPEN_DECISIONS.keys(state, OPEN_DECISIONS.all(), Direction::Reverse);
    ids.map(|id| DECISIONS.require(state, id?))
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &DecisionCommand,
) -> Result<Reply, CommandError> {
    let by = conversations::mark_active(context)?.id.clone();
    let decision = match command {
        DecisionCommand::Open(motion) => create(context, motion, by)?,
        DecisionCommand::Vote { decision, round, option, why } => {
            let mut decision = undecided(context, *decision)?;
            texts::check_length("text", why, team::LINE_CHARS_MAX)?;
            let option = resolve_option(&decision.motion.options, "option", option)?;
            rounds::vote(
                context,
                &mut decision,
                *round,
                Vote { by, option, why: why.trim().into() },
            )?;
            decision
        }
        DecisionCommand::Settle { decision, option, round } => {
            people::check_person(context)?;
            let mut decision = undecided(context, *decision)?;
            round.map_or(Ok(()), |round| rounds::check_round(&decision, round))?;
            let option = resolve_option(&decision.motion.options, "option", option)?;
            rounds::decide(context, &mut decision, option, &by)?;
            decision
        }
        DecisionCommand::Reopen { decision, evidence } => reopen(context, *decision, evidence, by)?,
    };
    save(context, &decision)?;
    Ok(Reply::Numbered { id: decision.id })
}

fn create(
    context: &mut Context<'_>,
    motion: &Motion,
    by: String,
) -> Result<Decision, CommandError> {
    let motion = validated(motion)?;
    if capacity::count(context.state, StoreKind::Votes)? >= team::DECISIONS_MAX {
        let what = "decisions: the cluster has 100,000 votes, which is the limit; a person can \
            delete finished ones with `nexus retention --vote-days DAYS`";
        return Err(Rejection::full(what).into());
    }
    let id = tally::count(context.state, "decisions_opened")?;
    let mut decision = Decision {
        id,
        motion,
        by,
        round: 0,
        voters: Vec::new(),
        votes: Vec::new(),
        phase: Phase::Voting,
        until_tick: 0,
        at: 0,
        reopenings: Vec::new(),
        optional_voters: Vec::new(),
    };
    rounds::begin(context, &mut decision)?;
    capacity::add(context.state, StoreKind::Votes)?;
    ROOM_DECISIONS.put(context.state, decision.room_key(), &())?;
    Ok(decision)
}

fn reopen(
    context: &mut Context<'_>,
    id: u64,
    evidence: &str,
    by: String,
) -> Result<Decision, CommandError> {
    let mut decision = existing(context.state, id)?;
    let Phase::Decided { option, by: decider } = decision.phase.clone() else {
        let what = Refusal::Vote { id, why: "is still open; vote on it" }.render();
        return Err(Rejection::conflict(what).into());
    };
    if people::is_person(&decider) {
        people::check_person(context)?;
    }
    let evidence = evidence.trim_matches(texts::is_blank);
    texts::check_length("text", evidence, team::NOTE_CHARS_MAX)?;
    let is_known = decision.reopenings.iter().any(|it| it.evidence.eq_ignore_ascii_case(evidence));
    if evidence.is_empty() || is_known {
        return Err(Rejection::invalid("text", "must give new evidence").into());
    }
    if decision.reopenings.len() >= team::DECISION_ROUNDS_MAX {
        let why = "was reopened 10 times, which is the limit; the result is final";
        return Err(Rejection::full(Refusal::Vote { id, why }.render()).into());
    }
    let was = if option.is_empty() { "undecided".into() } else { option };
    let votes = core::mem::take(&mut decision.votes);
    decision.reopenings.push(Reopening { by: by.clone(), evidence: evidence.into(), was, votes });
    decision.by = by;
    rounds::begin(context, &mut decision)?;
    Ok(decision)
}

fn validated(given: &Motion) -> Result<Motion, Rejection> {
    let question = texts::trimmed_line("question", &given.question, team::LINE_CHARS_MAX)?.into();
    if !(2..=team::OPTIONS_MAX).contains(&given.options.len()) {
        return Err(Rejection::invalid("options", "must have 2 to 10 entries"));
    }
    let mut options: Vec<String> = Vec::new();
    for option in &given.options {
        let option = texts::trimmed_line("options", option, team::LINE_CHARS_MAX)?;
        if options.iter().any(|other| other.eq_ignore_ascii_case(option)) {
            return Err(Rejection::invalid("options", "must differ from each other"));
        }
        options.push(option.into());
    }
    let default = if given.default.is_empty() {
        String::new()
    } else {
        resolve_option(&options, "default", &given.default)?
    };
    if !(1_000..=team::TIME_BOX_TICKS_MAX).contains(&given.ticks) {
        return Err(Rejection::invalid("within", "must be between 1 second and 30 days"));
    }
    if !(1..=100).contains(&given.percent) {
        return Err(Rejection::invalid("percent", "must be 1 to 100"));
    }
    texts::check_length("text", &given.criterion, team::NOTE_CHARS_MAX)?;
    Ok(Motion { question, options, default, ..given.clone() })
}

/// Resolves an option by its text, or else by its number.
fn resolve_option(options: &[String], field: &str, given: &str) -> Result<String, Rejection> {
    let given = given.trim();
    // If an option is itself a number, a number that matches no option is a mistake.
    let has_number = options.iter().any(|option| option.parse::<usize>().is_ok());
    let numbered = || {
        if has_number {
            return None;
        }
        options.get(given.parse::<usize>().ok()?.checked_sub(1)?)
    };
    let found = options.iter().find(|option| option.eq_ignore_ascii_case(given)).or_else(numbered);
    let rule = || format!("must be one of: {}", options.join(" | "));
    found.cloned().ok_or_else(|| Rejection::invalid(field, rule()))
}

fn existing(state: &dyn Read, id: u64) -> Result<Decision, CommandError> {
    Ok(decision(state, id)?.ok_or_else(|| Rejection::not_found(EntityKind::Decision, id))?)
}

fn undecided(context: &Context<'_>, id: u64) -> Result<Decision, CommandError> {
    let decision = existing(context.state, id)?;
    if let Phase::Decided { option, .. } = &decision.phase {
        let why = if option.is_empty() {
            "has ended undecided; reopen it to vote again".into()
        } else {
            format!("is already decided ({option:.80}); reopen it if you have new evidence")
        };
        let what = Refusal::Vote { id, why: &why }.render();
        return Err(Rejection::conflict(what).into());
    }
    Ok(decision)
}

/// Writes a decision with its index row and its timer.
fn save(context: &mut Context<'_>, after: &Decision) -> Result<(), Fault> {
    if let Some(timer) = decision(context.state, after.id)?.and_then(|before| before.timer()) {
        due::disarm(context.state, &timer)?;
    }
    if let Some(timer) = after.timer() {
        context.arm(&timer)?;
    }
    if matches!(after.phase, Phase::Decided { .. }) {
        OPEN_DECISIONS.delete(context.state, after.id)?;
    } else {
        OPEN_DECISIONS.put(context.state, after.id, &after.by)?;
    }
    context.events.push(Event::Team);
    DECISIONS.put(context.state, after.id, after)
}

/// Deletes a decision that is made.
pub(crate) fn remove(context: &mut Context<'_>, decision: &Decision) -> Result<(), Fault> {
    context.events.push(Event::Team);
    capacity::subtract(context.state, StoreKind::Votes)?;
    ROOM_DECISIONS.delete(context.state, decision.room_key())?;
    DECISIONS.delete(context.state, decision.id)
}
