//! Handing out: a ready task goes to the best conversation that fits and waits for messages, else
//! to a machine that starts an agent for it.
//!
//! Whatever may let a task find somebody sets one timer, and only while a task is ready. So a board
//! on which nothing changes costs no entry.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::card::Card;
use super::rows::machine;
use super::{Did, History, Stage, Started, Workshop, load, workshops};
use crate::command::presence::NodeState;
use crate::command::{DueKind, Status};
use crate::context::{Context, Stop};
use crate::conversations::{self, CallerRow, node_state};
use crate::due::Due;
use crate::entry::NodeId;
use crate::limits::team;
use crate::reply::Reply;
use crate::store::{Direction, Fault, KeyRange, Read, Store};
use crate::{FIFTH_VERSION, cluster, people, tables, tally};

/// The folder in which machines keep the worktrees of tasks. Whoever works there was started for
/// one task, and gets no other.
pub const WORKTREES: &str = "task-worktrees";

/// Returns whether a path leads through a folder with the name of a project; any does if that is
/// empty.
#[must_use]
pub fn is_in_project(path: &str, project: &str) -> bool {
    project.is_empty() || path.split(['/', '\\']).any(|part| part.eq_ignore_ascii_case(project))
}

/// Has the ready tasks handed out, if there are any.
pub(crate) fn look_again(context: &mut Context<'_, impl Store>) -> Result<(), Fault> {
    if context.version < FIFTH_VERSION || tables::STAGES.count(context.state, ready(0), 1)? == 0 {
        return Ok(());
    }
    context.arm(&timer(0))
}

/// Looks again if a conversation has begun to wait for messages.
pub(crate) fn note_status(
    context: &mut Context<'_, impl Store>,
    before: &CallerRow,
    after: &CallerRow,
) -> Result<(), Fault> {
    if is_idle(after) && !is_idle(before) { look_again(context) } else { Ok(()) }
}

/// Returns the timer that hands out tasks from this one on. It is due at once, and setting it twice
/// sets one.
fn timer(first: u64) -> Due {
    Due { due: 0, kind: DueKind::HandOut, id: "board".into(), generation: first }
}

fn ready(first: u64) -> KeyRange {
    let stage = Stage::Ready.number();
    KeyRange { start: tables::STAGES.key((stage, first)), ..tables::STAGES.beginning::<u8>(stage) }
}

fn is_idle(row: &CallerRow) -> bool {
    row.status == Status::Listening
        && !people::is_person(&row.id)
        && !is_in_project(&row.cwd, WORKTREES)
}

/// Hands out some tasks, oldest first, and sets the timer again if more are ready.
pub(crate) fn hand_out(context: &mut Context<'_, impl Store>, due: &Due) -> Result<Reply, Stop> {
    let keys = tables::STAGES.keys(context.state, ready(due.generation), Direction::Forward);
    let keys: Vec<_> = keys.take(team::WALK_MAX.saturating_add(1)).collect::<Result<_, _>>()?;
    let mut hands = Hands::load(context.state)?;
    let mut handed: usize = 0;
    for (looked, (_, id)) in keys.into_iter().enumerate() {
        if looked >= team::WALK_MAX || handed >= team::HANDED_MAX {
            context.arm(&timer(id))?;
            break;
        }
        let mut card = Card::load(context, id)?;
        if let Some(owner) = hands.conversation_for(context.state, &card)? {
            card.give(context, &owner)?;
        } else if let Some(started) = hands.machine_for(&card) {
            let place = cluster::display_name(context.state, started.node)?;
            (card.work.started, card.work.refusals) = (Some(started), 0);
            card.note(context, Did::Assigned, &format!("to a new agent on {place}"), None)?;
            card.begin(context)?;
        } else {
            continue;
        }
        tally::count(context.state, "tasks_handed_out")?;
        card.save(context)?;
        handed = handed.saturating_add(1);
        hands = Hands::load(context.state)?;
    }
    Ok(Reply::fired(handed))
}

/// Who could take a task, each with the number of those that it works on.
struct Hands {
    /// The best first.
    conversations: Vec<(CallerRow, usize)>,
    machines: Vec<(NodeId, Workshop, usize)>,
}

impl Hands {
    fn load(state: &impl Read) -> Result<Self, Fault> {
        let workshops = workshops(state)?;
        let is_open = |node| {
            let rests = workshops.get(&node).is_some_and(|workshop| workshop.rests);
            Ok::<_, Fault>(!rests && node_state(state, node)? == NodeState::Up)
        };
        let (mut scored, mut machines) = (Vec::new(), Vec::new());
        for row in conversations::peers(state, None, usize::MAX)? {
            if is_idle(&row) && is_open(row.home)? {
                let history = tables::HISTORIES.get(state, &row.id)?.unwrap_or_default();
                let load = load(state, &row.id)?;
                scored.push((Reverse(score(load, &history)), row, load));
            }
        }
        scored.sort_by(|one, other| (one.0, &one.1.id).cmp(&(other.0, &other.1.id)));
        for (node, workshop) in &workshops {
            if is_open(*node)? {
                machines.push((*node, workshop.clone(), load(state, &machine(*node))?));
            }
        }
        let conversations = scored.into_iter().map(|(_, row, load)| (row, load)).collect();
        Ok(Self { conversations, machines })
    }

    /// Returns who gets a task. One that somebody has let go does not wait for a free hand.
    fn conversation_for(&self, state: &impl Read, card: &Card) -> Result<Option<String>, Fault> {
        let Card { task, work, .. } = card;
        if work.owner.is_some() {
            return Ok(work.owner.clone());
        }
        for (row, load) in &self.conversations {
            let judges = work.approver.as_ref().unwrap_or(&task.created_by) == &row.id;
            let is_free =
                if work.former.is_empty() { *load == 0 } else { *load < team::AT_WORK_MAX };
            if judges
                || !is_free
                || work.former.contains(&row.id)
                || !is_in_project(&row.cwd, &work.project)
            {
                continue;
            }
            let joined = |room: &String| tables::MEETING_MEMBERS.has(state, (room, &row.id));
            if task.source_meeting.as_ref().map_or(Ok(true), joined)? {
                return Ok(Some(row.id.clone()));
            }
        }
        Ok(None)
    }

    /// Returns where an agent is started for a task: where none has failed at it, and fewest work.
    fn machine_for(&self, card: &Card) -> Option<Started> {
        let work = &card.work;
        let fitting = self.machines.iter().filter(|_| work.is_vouched).filter_map(
            |(node, workshop, load)| {
                let offer = workshop.offer_for(&work.project)?;
                let has_room = u32::try_from(*load).is_ok_and(|load| load < offer.most);
                has_room
                    .then(|| (work.former.contains(&machine(*node)), *load, *node, &offer.project))
            },
        );
        fitting.min().map(|(_, _, node, project)| Started { node, project: project.clone() })
    }
}

/// Returns 100 − 10 · load + 10 · success, in hundredths. Without a history, success is a half.
fn score(load: usize, history: &History) -> u64 {
    let (done, failed) = (u64::from(history.done), u64::from(history.failed));
    let success =
        done.saturating_mul(1_000).checked_div(done.saturating_add(failed)).unwrap_or(500);
    let burden = u64::try_from(load).unwrap_or(u64::MAX).saturating_mul(1_000);
    success.saturating_add(10_000).saturating_sub(burden)
}
