//! Schedules in a generated log.

use alloc::boxed::Box;

use nexus_ids::NodeId;

use super::Sequence;
use crate::cluster;
use crate::protocol::command::board::Plan;
use crate::protocol::command::schedules::{Repeat, ScheduleAction};
use crate::protocol::command::{BoardCommand, Command};
use crate::protocol::entry::Proposal;
use crate::work::tasks;

impl Sequence {
    /// Makes up to one proposal in a hundred.
    pub(super) fn schedule_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(1) {
            return None;
        }
        let next = self.at.saturating_add(60_000);
        let first = tasks::schedules(&self.state).next().transpose().ok()?;
        let Some(first) = first else {
            let repeat = Some(Repeat { every: "1m".into(), time_zone: "UTC".into(), next });
            let plan =
                Plan { title: "Tidy".into(), is_to_do: Some(true), repeat, ..Plan::default() };
            return self.as_person(Command::Board(BoardCommand::Create(Box::new(plan))));
        };
        let task = first.id;
        let schedule = first.schedule?;
        let command = |what| Command::Board(BoardCommand::Schedule { task, what });
        if schedule.pause.is_some() {
            return self.as_person(command(ScheduleAction::Resume { next }));
        }
        let due = schedule.repeat.next;
        let what = match self.random.below(8) {
            0 => return self.as_person(command(ScheduleAction::Pause)),
            1 => ScheduleAction::Fail { due, why: "unknown time zone".into() },
            2 => ScheduleAction::Fire { due, next, latest_clock: Some(next.saturating_add(1)) },
            _ => ScheduleAction::Fire { due, next, latest_clock: None },
        };
        let node = cluster::members(&self.state).ok()?.first()?.id;
        self.as_node(node, command(what))
    }
}
