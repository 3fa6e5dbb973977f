//! Team commands in a generated log: mostly steps that advance a task or decision, and occasionally
//! an arbitrary command by an arbitrary caller.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use nexus_ids::{Epoch, NodeId, TaskId};

use super::Sequence;
use crate::cluster::tables::MEMBERS;
use crate::conversation::{conversations, decisions};
use crate::kernel::tally::TALLY;
use crate::protocol::command::board::{
    Comment, Edit, Evidence, Move, Observation, Plan, Priority, TimeSpec,
};
use crate::protocol::command::bus::{BusAction, ReadPositions};
use crate::protocol::command::decisions::Motion;
use crate::protocol::command::meetings::Mode;
use crate::protocol::command::{
    BoardCommand, BusCommand, Category, ChatCommand, Client, Command, DecisionCommand,
    PrincipleCommand, ReminderCommand, Room, RoomCommand,
};
use crate::protocol::entry::{Actor, Proposal};
use crate::work::tasks::tables::TASK_TOTALS;
use crate::work::tasks::{self, Stage, Workflow};

const PERSON: &str = "person:0";

impl Sequence {
    /// Makes about every third proposal.
    pub(super) fn team_proposal(&mut self) -> Option<(NodeId, Proposal)> {
        if !self.random.chance(32) {
            return None;
        }
        let mut by = self.teammate();
        if self.random.chance(10) {
            let command = self.backlog_command()?;
            return self.as_teammate(by, Command::Board(command));
        }
        let command = match self.random.below(26) {
            0..=2 => self.room_command(),
            3..=5 => Command::Decision(self.decision_command(&mut by)),
            6 => Command::Reminder(self.reminder_command()),
            7 => Command::Board(self.worker_command()),
            8..=9 => Command::Board(self.plan()),
            10..=12 => {
                by = format!("person:{}", self.random.below(3));
                Command::Agents(self.decision())
            }
            13..=15 => {
                by = format!("bus:{}", self.random.below(2));
                Command::Bus(self.bus_command())
            }
            _ => {
                let newest = tasks::list(&self.state, None, None, 12).ok()?.tasks.into_iter();
                let cards: Vec<_> =
                    newest.filter_map(|task| Some((task.id, task.workflow?))).collect();
                match self.random.one(&cards) {
                    None => Command::Board(self.plan()),
                    Some((
                        task,
                        work @ Workflow { started: Some(started), stage: Stage::InProgress, .. },
                    )) => {
                        let observe = Command::Board(self.observation(*task, work.epoch));
                        return Some(self.wrap(
                            self.position_of(started.node)?,
                            Actor::Node,
                            observe,
                        ));
                    }
                    Some((task, work)) => self.task_command(*task, work, &mut by),
                }
            }
        };
        if matches!(command, Command::Board(BoardCommand::SetOverBudget(_))) {
            let position = self.some_member();
            return Some(self.wrap(position, Actor::Node, command));
        }
        self.as_teammate(by, command)
    }

    /// Wraps a caller's command, or registers the caller if its home is no member.
    pub(super) fn as_teammate(
        &mut self,
        by: String,
        command: Command,
    ) -> Option<(NodeId, Proposal)> {
        let home =
            conversations::caller_row(&self.state, &by).ok()?.map_or(NodeId(0), |row| row.home);
        if !MEMBERS.has(&self.state, home).ok()? {
            let register = self.register(if by.starts_with("claude:") {
                Client::Claude
            } else {
                Client::Other
            });
            let position = self.some_member();
            return Some(self.wrap(position, Actor::Caller(by), register));
        }
        Some(self.as_caller(by, command))
    }

    fn teammate(&mut self) -> String {
        if self.random.chance(40) {
            PERSON.into()
        } else {
            format!("claude:{}", self.random.below(3))
        }
    }

    fn maybe_teammate(&mut self) -> Option<String> {
        self.random.chance(30).then(|| self.teammate())
    }

    /// Returns one of the last numbers that a counter has given.
    fn recent_id(&mut self, counter: &str) -> u64 {
        let last = TALLY.get(&self.state, counter).ok().flatten().unwrap_or_default();
        last.saturating_sub(self.random.below(2))
    }

    fn team_room(&mut self) -> Room {
        if self.random.chance(40) { Room::Global } else { Room::Meeting("dev".into()) }
    }

    fn soon(&mut self) -> TimeSpec {
        TimeSpec { millis: self.random.below(9_000_000), is_from_now: self.random.chance(90) }
    }

    fn room_command(&mut self) -> Command {
        let room = self.team_room();
        match self.random.below(8) {
            0..=1 => Command::Room(RoomCommand::Enter {
                name: "dev".into(),
                topic: String::new(),
                mode: Mode::Async,
            }),
            2 => Command::Room(RoomCommand::Gates { room, on: self.random.chance(50) }),
            _ => {
                let text = format!("@0 and @name{}", self.random.below(5));
                Command::Chat(ChatCommand::Send { room, text, category: Category::None })
            }
        }
    }

    fn decision_command(&mut self, by: &mut String) -> DecisionCommand {
        let decision = self.recent_id("decisions_opened");
        let option = format!("{}", self.random.below(3));
        let known = decisions::decision(&self.state, decision).ok().flatten();
        match (self.random.below(8), known) {
            (0, _) | (_, None) => DecisionCommand::Open(Motion {
                room: self.team_room(),
                question: "Which?".into(),
                options: vec!["this".into(), "that".into()],
                default: String::new(),
                ticks: self.random.below(9_000_000),
                percent: if self.random.chance(50) { 10 } else { 51 },
                criterion: String::new(),
            }),
            (1, _) => DecisionCommand::Settle { decision, option, round: None },
            (2, _) => DecisionCommand::Reopen { decision, evidence: option },
            (_, Some(known)) => {
                *by = self.random.one(&known.voters).unwrap_or(by).clone();
                let round = known.round.saturating_sub(self.random.chance(10).into());
                DecisionCommand::Vote { decision, round, option, why: String::new() }
            }
        }
    }

    fn bus_command(&mut self) -> BusCommand {
        let number = self.random.below(9);
        match self.random.below(12) {
            0..=2 => BusCommand::Register { name: "guest".into(), url: String::new(), card: None },
            3 => BusCommand::Unregister { is_evicted: self.random.chance(50) },
            4..=5 => BusCommand::Open { room: "dev".into(), channel: "Dev".into() },
            6 => BusCommand::Close("dev".into()),
            7..=8 => BusCommand::Acknowledge(ReadPositions {
                mail: number,
                rooms: vec![("dev".into(), number)],
            }),
            _ => {
                let room = self.team_room();
                let text = format!("@guest word {number}");
                let action = BusAction::Say { room, text, envelope: Some("{}".into()) };
                BusCommand::Send { id: format!("m{number}"), hash: self.random.below(2), action }
            }
        }
    }

    fn reminder_command(&mut self) -> ReminderCommand {
        if self.random.chance(40) {
            return ReminderCommand::Cancel(self.recent_id("reminders_set"));
        }
        ReminderCommand::Set { to: self.maybe_teammate(), text: "tea".into(), at: self.soon() }
    }

    pub(super) fn labels(&mut self) -> Vec<String> {
        Vec::from_iter(self.random.chance(70).then(|| "gpu".into()))
    }

    fn worker_command(&mut self) -> BoardCommand {
        if self.random.chance(40) {
            return BoardCommand::SetLabels(self.labels());
        }
        match self.random.below(3) {
            0 => BoardCommand::SetTokenLimit(self.random.chance(30).then_some(1_000)),
            1 => BoardCommand::SetOverBudget(self.random.chance(30)),
            _ => BoardCommand::Withdraw(super::repos::NAME.into()),
        }
    }

    fn needs(&mut self) -> Vec<TaskId> {
        let last = TASK_TOTALS.get(&self.state, ()).ok().flatten().unwrap_or_default().last;
        (0..self.random.below(2))
            .map(|_| last.saturating_sub(self.random.below(4)))
            .map(TaskId)
            .collect()
    }

    fn plan(&mut self) -> BoardCommand {
        BoardCommand::Create(Box::new(Plan {
            title: "Build it".into(),
            criteria: vec!["it works".into()],
            owner: self.maybe_teammate(),
            approver: self.maybe_teammate(),
            needs: self.needs(),
            is_risky: self.random.chance(15),
            lease_ticks: self.random.chance(30).then_some(60_000),
            tokens_max: self.random.chance(20).then_some(100),
            ..Plan::default()
        }))
    }

    /// Creates a task with a priority, or changes or starts a recent one.
    fn backlog_command(&mut self) -> Option<BoardCommand> {
        let priorities = [Priority::Urgent, Priority::High, Priority::Normal, Priority::Low];
        let priority = self.random.one(&priorities).copied();
        let edit = Box::new(Edit { priority, ..Edit::default() });
        let newest = tasks::list(&self.state, None, None, 4).ok()?.tasks;
        let task = self.random.one(&newest).map_or(TaskId(1), |task| task.id);
        Some(match self.random.below(9) {
            0..=2 => {
                BoardCommand::Start { task, owner: self.maybe_teammate(), edit, revision: None }
            }
            3 => BoardCommand::Edit { task, epoch: None, edit, revision: None },
            4 => self.edit_or_comment(task),
            5 => {
                let what = Move::Depend(self.needs());
                BoardCommand::Move { task, epoch: None, text: String::new(), what, revision: None }
            }
            _ => BoardCommand::Create(Box::new(Plan {
                title: "Buy it".into(),
                needs: self.needs(),
                priority,
                key: self.random.chance(40).then(|| format!("key {}", self.random.below(9))),
                is_to_do: Some(self.random.chance(70)),
                ..Plan::default()
            })),
        })
    }

    fn evidence(&mut self) -> Evidence {
        let output = if self.random.chance(70) { "3 passed" } else { "will do" };
        Evidence { output: output.into(), ..Evidence::default() }
    }

    fn observation(&mut self, task: TaskId, epoch: Epoch) -> BoardCommand {
        let what = match self.random.below(4) {
            0 => Observation::Progress,
            1 => Observation::Cost,
            2 => Observation::Began(format!("claude:{}", self.random.below(6))),
            _ => {
                Observation::Failed { why: "it broke".into(), was_stopped: self.random.chance(30) }
            }
        };
        BoardCommand::Observe {
            task,
            epoch,
            tokens: Some(self.random.below(150)),
            millis: Some(5),
            what,
        }
    }

    fn edit_or_comment(&mut self, task: TaskId) -> BoardCommand {
        let number = self.random.below(4);
        if self.random.chance(50) {
            let text = "look here".into();
            let file = Some("cart.rs".into());
            let comment = Comment { text, file, line: Some(number) };
            return BoardCommand::Comment { task, epoch: None, comment, revision: None };
        }
        let edit = Edit {
            title: Some(format!("Build part {number}")),
            details: self.random.chance(30).then(|| "Use cents.".into()),
            criteria: self.random.chance(30).then(|| vec!["it is fast".into()]),
            lease_ticks: self.random.chance(20).then_some(120_000),
            tokens_max: self.random.chance(10).then_some(200),
            ..Edit::default()
        };
        BoardCommand::Edit { task, epoch: None, edit: Box::new(edit), revision: None }
    }

    fn task_command(&mut self, task: TaskId, work: &Workflow, by: &mut String) -> Command {
        let asked = if work.stage == Stage::InProgress { &work.owner } else { &work.reviewer };
        if let Some(asked) = asked
            && self.random.chance(80)
        {
            by.clone_from(asked);
        }
        if self.random.chance(10) {
            return Command::Board(self.edit_or_comment(task));
        }
        let what = match (self.random.below(24), work.stage) {
            (0, _) => Move::Renew,
            (1, _) => Move::Release,
            (2, _) => Move::Cancel,
            (3, _) => Move::Decline,
            (4..=5, _) => Move::Promise { by: self.maybe_teammate(), at: Some(self.soon()) },
            (6, _) | (_, Stage::Waiting) => Move::Depend(self.needs()),
            (7, _) | (_, Stage::Escalated) => {
                Move::Assign { owner: self.maybe_teammate(), tokens_max: None }
            }
            (8, _) | (_, Stage::Unconfirmed) => Move::Confirm,
            (_, Stage::Ready) => Move::Claim,
            (_, Stage::InProgress) => Move::Submit(self.evidence()),
            (9..=13, Stage::Review) => Move::Return,
            (_, Stage::Review) => Move::Accept,
            (_, Stage::Merging) => Move::Cancel,
            (9..=11, _) => Move::Reopen,
            (number, Stage::Done | Stage::Cancelled | Stage::Failed) => {
                return Command::Principle(match number {
                    12..=14 => PrincipleCommand::Pin(self.recent_id("lessons_learnt")),
                    15..=17 => PrincipleCommand::Retire(self.recent_id("lessons_learnt")),
                    _ => PrincipleCommand::Learn { task, text: format!("rule {number}") },
                });
            }
        };
        let epoch = Some(Epoch(work.epoch.0.saturating_sub(self.random.chance(5).into())));
        Command::Board(BoardCommand::Move {
            task,
            epoch,
            text: "for good reasons".into(),
            what,
            revision: None,
        })
    }
}
