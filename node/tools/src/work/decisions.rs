//! The `decide` tool: opening, voting on and listing decisions.

use nexus_contract::ApiError;
use nexus_contract::chat::GLOBAL;
use nexus_contract::decisions::{Action, DecideInput, DecideOutput, Decision, State, Vote};
use nexus_domain::command::decisions::Motion;
use nexus_domain::command::{DecisionCommand, Room};
use nexus_domain::decisions::{self, Phase};
use nexus_domain::people::name_of;
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, Read, Reply, rooms};
use nexus_node_core::caller::participant;
use nexus_node_core::names::composed;
use nexus_node_core::read_revisions::Subject;
use nexus_node_core::{Call, Context, ToolResult, errors};
use nexus_node_format::{time, to_u64};

use crate::deadlines::parse_duration;
use crate::messaging::chat::room_of;

/// The maximum number of closed decisions to list after the open ones.
const DECIDED_MAX: usize = 20;

/// `decide`.
pub(crate) async fn decide(context: &Context, call: &Call<'_>, input: DecideInput) -> ToolResult {
    let given = input.id;
    let before = input.before;
    let room = input.room.as_deref().map(room_of);
    let read = given.and_then(|id| context.revisions.get(call, Subject::Vote(id)));
    let round = input.round.or(read.and_then(|round| u32::try_from(round).ok()));
    let command = command(call, DecideInput { round, ..input })?.map(Command::Decision);
    context
        .write_and_read(call, command, |view, reply| {
            let Some(id) = (if let Reply::Numbered { id } = reply { Some(*id) } else { given })
            else {
                return Ok(Ok(list(&call.visible(view), room.as_ref(), before)?));
            };
            let Some(found) = decisions::decision(view, id)? else {
                return Ok(Err(errors::missing(EntityKind::Decision, id)));
            };
            let shown = to_decision(view, &found)?;
            context.revisions.note(call, Subject::Vote(id), shown.round.into());
            Ok(Ok(DecideOutput { message: describe(&shown), decisions: vec![shown], more: false }))
        })
        .await
}

/// Returns the decisions that wait for a person, as this node knows them.
pub(crate) fn decisions_for(context: &Context, person: &str) -> Vec<Decision> {
    let open = context
        .cluster
        .read_local(|view| decisions::open(view).map(|found| to_decision(view, &found?)).collect());
    let mut open: Vec<Decision> = open.unwrap_or_default();
    open.retain(|it| it.state == State::Escalated || it.missing.iter().any(|who| who.id == person));
    open
}

fn command(call: &Call<'_>, input: DecideInput) -> Result<Option<DecisionCommand>, ApiError> {
    let decision = input.id.unwrap_or_default();
    let text = input.text.unwrap_or_default();
    let option = composed(&input.option.unwrap_or_default());
    Ok(Some(match input.action {
        Action::List => return Ok(None),
        Action::Open => DecisionCommand::Open(Motion {
            room: room_of(input.room.as_deref().unwrap_or(GLOBAL)),
            question: input.question.unwrap_or_default(),
            options: input.options.iter().map(|option| composed(option)).collect(),
            default: composed(&input.default.unwrap_or_default()),
            ticks: parse_duration(call, "within", input.within.as_deref().unwrap_or("5m"))?,
            percent: input.percent.unwrap_or(51),
            criterion: text,
        }),
        Action::Vote => {
            DecisionCommand::Vote { decision, round: input.round.unwrap_or(1), option, why: text }
        }
        Action::Settle => DecisionCommand::Settle { decision, option, round: input.round },
        Action::Reopen => DecisionCommand::Reopen { decision, evidence: text },
    }))
}

/// Lists the open decisions and the newest closed ones, or with `before` older closed ones.
fn list(state: &dyn Read, room: Option<&Room>, before: Option<u64>) -> Result<DecideOutput, Fault> {
    let mut rows = Vec::new();
    if before.is_none() {
        rows = decisions::open(state).collect::<Result<Vec<_>, _>>()?;
        rows.retain(|it| room.is_none_or(|room| *room == it.motion.room));
    }
    let mut closed = decisions::older(state, room, before.unwrap_or(u64::MAX)).filter(|it| {
        !it.as_ref().is_ok_and(|it| matches!(it.phase, Phase::Voting | Phase::Escalated))
    });
    for row in closed.by_ref().take(DECIDED_MAX) {
        rows.push(row?);
    }

    let more = closed.next().is_some();
    let message = match rows.last() {
        Some(last) if more => {
            format!("Open votes, then closed ones. Older ones: before={}.", last.id)
        }
        Some(_) | None => "Open votes, then recently closed ones.".to_owned(),
    };
    let decisions = rows.iter().map(|it| to_decision(state, it)).collect::<Result<_, _>>()?;
    Ok(DecideOutput { message, decisions, more })
}

fn describe(decision: &Decision) -> String {
    let Decision { id, needed, default, .. } = decision;
    if let Some(option) = &decision.decided {
        return format!("Vote {id} is decided: {option}.");
    }
    if decision.state == State::Undecided {
        return format!("Vote {id} has ended undecided.");
    }
    let voted = decision.votes.len();
    let until = decision.until.as_deref().unwrap_or_default();
    let asked = voted.saturating_add(decision.missing.len());
    let then = if decision.state == State::Voting {
        "a person is asked to decide".to_owned()
    } else if let Some(default) = default {
        format!("the default applies: {default}")
    } else {
        "it ends undecided".to_owned()
    };
    let room = decision.room.as_str();
    let votes = if asked > 0 {
        format!(": {voted} of {asked} have voted, {needed} must agree")
    } else if room == GLOBAL {
        ", but nobody else was online to vote".to_owned()
    } else {
        let kind = if rooms::is_named(room) { "room" } else { "meeting" };
        format!(", but no other member of {kind} {room} was online to vote")
    };
    format!("Vote {id} is open{votes}. At {until}, {then}.")
}

/// Converts a decision to the contract's type.
///
/// # Errors
/// If the local state cannot be read.
pub fn to_decision(state: &dyn Read, row: &decisions::Decision) -> Result<Decision, Fault> {
    let Motion { room, question, options, default, ticks, criterion, .. } = row.motion.clone();
    let (standing, decided, decided_by) = match &row.phase {
        Phase::Voting => (State::Voting, None, None),
        Phase::Escalated => (State::Escalated, None, None),
        Phase::Decided { by, .. } if by == decisions::BY_NOBODY => (State::Undecided, None, None),
        Phase::Decided { option, by } => {
            (State::Decided, Some(option.clone()), Some(name_of(state, by)?))
        }
    };
    let vote = |it: &decisions::Vote| {
        Ok(Vote { by: participant(state, &it.by)?, option: it.option.clone(), why: it.why.clone() })
    };
    let reopening = |it: &decisions::Reopening| {
        Ok(format!("{}, against {}: {}", name_of(state, &it.by)?, it.was, it.evidence))
    };
    let missing = row.voters.iter().filter(|voter| row.votes.iter().all(|vote| vote.by != **voter));
    let optional = row.optional_voters.iter().map(|id| participant(state, id));
    Ok(Decision {
        id: row.id,
        room: rooms::id_of(&room).to_owned(),
        question,
        criterion: Some(criterion).filter(|text| !text.is_empty()),
        options,
        default: Some(default).filter(|option| !option.is_empty()),
        state: standing,
        round: row.round,
        needed: to_u64(row.needed()),
        votes: row.votes.iter().map(vote).collect::<Result<_, Fault>>()?,
        missing: missing.map(|id| participant(state, id)).collect::<Result<_, _>>()?,
        may_vote: optional.collect::<Result<_, _>>()?,
        until: (!standing.is_closed()).then(|| time::text(row.at.saturating_add(ticks))),
        decided,
        decided_by,
        reopened: row.reopenings.iter().map(reopening).collect::<Result<_, Fault>>()?,
    })
}
