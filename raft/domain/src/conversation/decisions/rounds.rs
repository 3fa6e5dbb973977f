//! A round of a decision: its voters, their votes, and its end.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{BY_DEFAULT, BY_NOBODY, BY_VOTERS, Decision, Phase, Vote, existing, save};
use crate::conversation::chat::{self, Post};
use crate::conversation::conversations::tables::CALLERS;
use crate::conversation::conversations::{self, node_state};
use crate::conversation::decisions::tables::OPEN_DECISIONS;
use crate::conversation::mail::{self, Subject};
use crate::conversation::meetings::tables::MEETINGS;
use crate::conversation::rooms::{self, gates};
use crate::conversation::wording::{Refusal, VoteText};
use crate::conversation::{meetings, people};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tally;
use crate::kernel::wording::Text as _;
use crate::protocol::command::presence::NodeState;
use crate::protocol::command::{Category, Room, Status};
use crate::protocol::limits::team;
use crate::protocol::rejection::Rejection;
use crate::protocol::reply::Reply;

/// The number of a room's latest messages whose authors may vote without being members.
const POSTS_MAX: usize = 200;

/// Begins a round, and asks the members that are present.
pub(super) fn begin(
    context: &mut Context<'_>,
    decision: &mut Decision,
) -> Result<(), CommandError> {
    check_capacity(context.state, &decision.by)?;
    let room = &decision.motion.room;
    let mut people = people_of(context.state, room)?;
    decision.voters =
        present_members(context.state, context.now.tick, room, &people, &decision.by)?;
    people.retain(|id| *id != decision.by && !decision.voters.contains(id));
    let opener = people::is_person(&decision.by).then(|| decision.by.clone());
    let places = team::VOTERS_MAX.saturating_sub(decision.voters.len());
    decision.optional_voters = opener.into_iter().chain(people).take(places).collect();
    if !people::is_person(&decision.by) {
        gates::check_motion(context, &decision.motion.room)?;
    }
    decision.round = decision.round.saturating_add(1);
    set_phase(context, decision, Phase::Voting);
    let Decision { id, round, .. } = &*decision;
    let text = VoteText::Opened { vote: decision, is_for_agent: false }.render();
    announce(context, decision, &text, Category::Update)?;
    let how = VoteText::Opened { vote: decision, is_for_agent: true }.render();
    for voter in decision.voters.iter().filter(|voter| **voter != decision.by) {
        let text = if people::is_person(voter) { &text } else { &how };
        mail::notify(context, voter, &Subject::Vote(*id, *round), text, true)?;
    }
    Ok(())
}

fn check_capacity(state: &dyn Read, by: &str) -> Result<(), CommandError> {
    let rows = OPEN_DECISIONS.rows(state, OPEN_DECISIONS.all(), Direction::Forward);
    let open: Vec<_> = rows.collect::<Result<_, _>>()?;
    let own = open.iter().filter(|(_, opener)| opener == by && !people::is_person(by)).count();
    if open.len() >= team::OPEN_DECISIONS_MAX || own >= team::OWN_DECISIONS_MAX {
        let what = "decisions: at most 3 votes can be open per agent, and 100 in total; wait until \
            one ends";
        return Err(Rejection::full(what).into());
    }
    Ok(())
}

/// Returns the people who are members of a room, or have posted in it lately.
fn people_of(state: &dyn Read, room: &Room) -> Result<BTreeSet<String>, Fault> {
    let posts = chat::latest(state, room, POSTS_MAX)?;
    let mut ids: BTreeSet<_> = posts.into_iter().map(|post| post.from).collect();
    if let Room::Meeting(id) = room {
        ids.extend(rooms::members(state, id)?);
    }
    ids.retain(|id| people::is_person(id));
    Ok(ids)
}

/// Returns those who are asked to vote: the room's conversations on live machines, and its people
/// if they have the web UI open or were active recently. A person who asks is excluded, and so is
/// an agent started for a task, which does not wait for mail.
fn present_members(
    state: &dyn Read,
    tick: u64,
    room: &Room,
    its_people: &BTreeSet<String>,
    asker: &str,
) -> Result<Vec<String>, CommandError> {
    let mut members = Vec::new();
    if let Room::Meeting(id) = room {
        meetings::active_with_capacity(state, id)?;
        let mut ids = its_people.clone();
        ids.extend(rooms::members(state, id)?);
        for member in ids {
            members.extend(conversations::caller_row(state, &member)?);
        }
    } else {
        members = conversations::peers(state, None, usize::MAX)?;
    }
    let mut voters = Vec::new();
    for row in members {
        let is_there = if people::is_person(&row.id) {
            let was_here = *room != Room::Global
                && tick.saturating_sub(row.last_active_tick) < team::PRESENT_TICKS;
            row.id != asker && (was_here || row.status == Status::Listening)
        } else {
            row.status != Status::Offline
                && !row.name.is_empty()
                && !conversations::is_in_project(&row.cwd, conversations::WORKTREES)
        };
        if is_there && node_state(state, row.home)? == NodeState::Up {
            voters.push(row.id);
        }
    }
    if voters.len() > team::VOTERS_MAX {
        return Err(Rejection::invalid(
            "room",
            "has more than 64 members present; open the vote in a smaller room",
        )
        .into());
    }
    voters.sort();
    Ok(voters)
}

/// Checks that the caller means the current round.
pub(super) fn check_round(decision: &Decision, round: u32) -> Result<(), Rejection> {
    let now = decision.round;
    if round == now {
        return Ok(());
    }
    let why =
        format!("is in round {now}, not {round}; read the new evidence, then vote in that round");
    Err(Rejection::conflict(Refusal::Vote { id: decision.id, why: &why }.render()))
}

pub(super) fn vote(
    context: &mut Context<'_>,
    decision: &mut Decision,
    round: u32,
    vote: Vote,
) -> Result<(), CommandError> {
    let id = decision.id;
    let refuse = |why: &str| Err(Rejection::conflict(Refusal::Vote { id, why }.render()).into());
    check_round(decision, round)?;
    if decision.optional_voters.contains(&vote.by) {
        decision.optional_voters.retain(|voter| *voter != vote.by);
        decision.voters.push(vote.by.clone());
        decision.voters.sort();
    }
    if !decision.voters.contains(&vote.by) {
        return refuse(if people::is_person(&vote.by) {
            "you cannot vote, because you had not joined its room or posted there; you can settle \
             it instead"
        } else {
            "only members who were present when it was opened can vote"
        });
    }
    if decision.votes.iter().any(|other| other.by == vote.by) {
        return refuse("you have already voted in this round, and cannot change your vote");
    }
    let option = vote.option.clone();
    decision.votes.push(vote);
    if decision.votes_for(&option) >= decision.needed() {
        decide(context, decision, option, BY_VOTERS)?;
    }
    Ok(())
}

/// Ends a round, and notifies the room and the caller that asked.
pub(super) fn decide(
    context: &mut Context<'_>,
    decision: &mut Decision,
    option: String,
    by: &str,
) -> Result<(), CommandError> {
    let name = if people::is_person(by) { people::name_of(context.state, by)? } else { by.into() };
    let text = VoteText::Decided { vote: decision, option: &option, by, name: &name }.render();
    set_phase(context, decision, Phase::Decided { option, by: by.into() });
    if by == BY_NOBODY {
        announce(context, decision, &text, Category::Update)?;
    } else {
        tally::count(context.state, "decisions_made")?;
        announce(context, decision, &text, Category::Decision)?;
    }
    if context.caller.is_none_or(|caller| caller.id != decision.by) {
        mail::notify(context, &decision.by, &Subject::Decided(decision.id), &text, true)?;
    }
    Ok(())
}

/// Handles the timer of a decision.
pub(crate) fn expire(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let id = due.id.parse().map_err(|_words| due.misnamed("a decision"))?;
    let mut decision = existing(context.state, id)?;
    match decision.phase {
        Phase::Voting => escalate(context, &mut decision)?,
        Phase::Escalated if decision.motion.default.is_empty() => {
            decide(context, &mut decision, String::new(), BY_NOBODY)?;
        }
        Phase::Escalated => {
            tally::count(context.state, "decisions_defaulted")?;
            let default = decision.motion.default.clone();
            decide(context, &mut decision, default, BY_DEFAULT)?;
        }
        Phase::Decided { .. } => return Ok(Reply::fired(0)),
    }
    save(context, &decision)?;
    Ok(Reply::fired(1))
}

/// Sends people a summary, and gives them as much time as the members had. If there are
/// many people, it goes to the asker and the most recently active ones.
fn escalate(context: &mut Context<'_>, decision: &mut Decision) -> Result<(), CommandError> {
    set_phase(context, decision, Phase::Escalated);
    tally::count(context.state, "decisions_escalated")?;
    let Decision { id, round, .. } = &*decision;
    let text = VoteText::Escalated { vote: decision }.render();
    let range = CALLERS.text_prefix_range(people::PERSON);
    let all = CALLERS.rows(context.state, range, Direction::Forward).take(team::SCAN_MAX);
    let mut all: Vec<_> = all.collect::<Result<_, _>>()?;
    all.sort_by_key(|(id, row)| (*id != decision.by, Reverse(row.last_active_tick)));
    for (person, _) in all.into_iter().take(team::ALERTED_MAX) {
        mail::notify(context, &person, &Subject::Vote(*id, *round), &text, true)?;
    }
    Ok(())
}

fn set_phase(context: &Context<'_>, decision: &mut Decision, phase: Phase) {
    let is_made = matches!(phase, Phase::Decided { .. });
    let ticks = if is_made { 0 } else { decision.motion.ticks };
    decision.phase = phase;
    decision.at = context.now.at;
    decision.until_tick = context.now.tick.saturating_add(ticks);
}

/// Posts to a decision's room, unless the room has ended or is full.
fn announce(
    context: &mut Context<'_>,
    decision: &Decision,
    text: &str,
    category: Category,
) -> Result<(), CommandError> {
    let room = &decision.motion.room;
    if let Room::Meeting(id) = room {
        match meetings::active_with_capacity(context.state, id) {
            Ok(meeting) if category == Category::Decision => {
                let decisions = meeting.decisions.saturating_add(1);
                MEETINGS.put(context.state, id, &meetings::Meeting { decisions, ..meeting })?;
            }
            Ok(_) => {}
            Err(CommandError::Refused(_)) => return Ok(()),
            Err(fault @ CommandError::Fault(_)) => return Err(fault),
        }
    }
    chat::append(context, room, Post::by_cluster(text, category, &decision.by)).map(drop)
}
