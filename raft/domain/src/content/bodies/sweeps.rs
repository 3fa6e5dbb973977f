//! Deletes unreferenced data in bounded steps.
//!
//! A step deletes chunks by their position, without reading them. But the state's digest reads and
//! hashes what is deleted, so a step is limited to 2 MiB.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Body;
use crate::content::bodies::tables;
use crate::content::documents::history;
use crate::content::documents::tables::REVISIONS;
use crate::content::projects::tables::ASSETS;
use crate::kernel::context::{CommandError, Context};
use crate::kernel::due::Due;
use crate::kernel::store::{Direction, Fault, Store};
use crate::protocol::command::DueKind;
use crate::protocol::limits;
use crate::protocol::reply::Reply;

/// The data that a timer is to delete. The timer's name also records its progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sweep {
    /// The first `left` chunks of a body; the ones after them are gone.
    Body {
        /// Its number.
        number: u64,
        /// The number of remaining chunks.
        left: u64,
    },
    /// The assets of a deleted project, by its number.
    Project(u64),
    /// The revisions of a deleted document, by the number of its history.
    History(u64),
}

impl Sweep {
    /// Parses a timer's name.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        match name.split_once('/')? {
            ("body", rest) => {
                let (number, left) = rest.split_once('/')?;
                Some(Self::Body { number: number.parse().ok()?, left: left.parse().ok()? })
            }
            ("project", number) => Some(Self::Project(number.parse().ok()?)),
            ("history", number) => Some(Self::History(number.parse().ok()?)),
            _ => None,
        }
    }

    fn name(self) -> String {
        match self {
            Self::Body { number, left } => format!("body/{number}/{left}"),
            Self::Project(number) => format!("project/{number}"),
            Self::History(number) => format!("history/{number}"),
        }
    }

    fn timer(self, due: u64, generation: u64) -> Due {
        Due { due, kind: DueKind::Sweep, id: self.name(), generation }
    }
}

/// Deletes the chunks of a body that nothing refers to any more: a few at once, many by timers.
pub(crate) fn discard(context: &mut Context<'_>, body: Body) -> Result<(), Fault> {
    let chunks = body.chunks();
    if chunks > limits::DISCARD_CHUNKS_MAX {
        let sweep = Sweep::Body { number: body.number, left: chunks };
        return context.arm(&sweep.timer(context.now.tick, 1));
    }
    remove(context.state, body.number, 0, chunks)
}

/// Starts deleting the assets of a deleted project.
pub(crate) fn sweep_project(context: &mut Context<'_>, number: u64) -> Result<(), Fault> {
    context.arm(&Sweep::Project(number).timer(context.now.tick, 1))
}

/// Starts deleting the revisions of a deleted document.
pub(crate) fn sweep_history(context: &mut Context<'_>, number: u64) -> Result<(), Fault> {
    context.arm(&Sweep::History(number).timer(context.now.tick, 1))
}

fn remove(state: &mut dyn Store, number: u64, from: u64, to: u64) -> Result<(), Fault> {
    for index in from..to {
        tables::CHUNKS.delete(state, (number, index))?;
    }
    Ok(())
}

/// Takes the next step of a sweep, and schedules another one until everything is gone.
///
/// The next step comes after everything that is due now, so a long sweep does not delay anything
/// else.
pub(crate) fn sweep(context: &mut Context<'_>, due: &Due) -> Result<Reply, CommandError> {
    let (changed, next) = match Sweep::parse(&due.id) {
        Some(Sweep::Body { number, left }) => {
            let from = left.saturating_sub(limits::SWEEP_CHUNKS_MAX);
            remove(context.state, number, from, left)?;
            let next = (from > 0).then_some(Sweep::Body { number, left: from });
            (left.saturating_sub(from), next)
        }
        Some(Sweep::Project(number)) => {
            let (changed, more) = sweep_assets(context, number)?;
            (changed, more.then_some(Sweep::Project(number)))
        }
        Some(Sweep::History(number)) => {
            let range = REVISIONS.prefix_range::<u64>(number);
            let (removed, next) = history::remove_some(context, range, u64::MAX)?;
            (u64::try_from(removed).unwrap_or(u64::MAX), next.map(|_| Sweep::History(number)))
        }
        None => {
            return Err(due.misnamed("a sweep").into());
        }
    };
    if let Some(next) = next {
        context.arm(&next.timer(context.now.tick, due.generation.saturating_add(1)))?;
    }
    Ok(Reply::fired(usize::try_from(changed).unwrap_or(usize::MAX)))
}

/// Deletes some assets of a deleted project, together with their chunks or with timers for those.
/// Returns how many rows it changed, and whether there are more assets.
fn sweep_assets(context: &mut Context<'_>, project: u64) -> Result<(u64, bool), Fault> {
    let few = usize::try_from(limits::SWEEP_CHUNKS_MAX).unwrap_or(usize::MAX);
    let range = ASSETS.prefix_range::<u64>(project);
    let mut assets: Vec<_> = ASSETS
        .rows(context.state, range, Direction::Forward)
        .take(few.saturating_add(1))
        .collect::<Result<_, _>>()?;
    let mut more = assets.len() > few;
    assets.truncate(few);
    let mut changed: u64 = 0;
    let mut room = limits::SWEEP_CHUNKS_MAX;
    for ((_, name), asset) in &assets {
        let chunks = asset.body.chunks();
        if chunks > limits::DISCARD_CHUNKS_MAX {
            let sweep = Sweep::Body { number: asset.body.number, left: chunks };
            context.arm(&sweep.timer(context.now.tick, 1))?;
            changed = changed.saturating_add(1);
        } else if chunks <= room {
            remove(context.state, asset.body.number, 0, chunks)?;
            room = room.saturating_sub(chunks);
            changed = changed.saturating_add(chunks);
        } else {
            more = true;
            break;
        }
        ASSETS.delete(context.state, (project, name))?;
        changed = changed.saturating_add(1);
    }
    Ok((changed, more))
}
