//! Generators of commands about rooms, the board, decisions, reminders and principles. They
//! include those about repositories, which act on the same tasks.

use nexus_domain::command::board::{
    Comment, Edit, Evidence, Move, Observation, Placement, Plan, TimeSpec,
};
use nexus_domain::command::decisions::Motion;
use nexus_domain::command::meetings::Mode;
use nexus_domain::command::{
    BoardCommand, Command, DecisionCommand, PrincipleCommand, ReminderCommand, Room, RoomCommand,
};
use nexus_domain::{Epoch, TaskId};
use proptest::collection::vec;
use proptest::prelude::*;

/// Generates any team command.
pub(crate) fn command() -> BoxedStrategy<Command> {
    let rooms = prop_oneof![
        (text(), text()).prop_map(|(name, topic)| RoomCommand::Enter {
            name,
            topic,
            mode: Mode::Async
        }),
        (room(), any::<bool>()).prop_map(|(room, on)| RoomCommand::Gates { room, on }),
    ];
    let reminders = prop_oneof![
        (maybe(text()), text(), when()).prop_map(|(to, text, at)| ReminderCommand::Set {
            to,
            text,
            at
        }),
        number().prop_map(ReminderCommand::Cancel),
    ];
    let principles = prop_oneof![
        (number(), text())
            .prop_map(|(task, text)| PrincipleCommand::Learn { task: TaskId(task), text }),
        number().prop_map(PrincipleCommand::Pin),
        number().prop_map(PrincipleCommand::Retire),
    ];
    prop_oneof![
        1 => rooms.prop_map(Command::Room),
        5 => board().prop_map(Command::Board),
        2 => decision().prop_map(Command::Decision),
        1 => reminders.prop_map(Command::Reminder),
        1 => principles.prop_map(Command::Principle),
        2 => super::repos::command().prop_map(Command::Repo),
        1 => super::notifications::command().prop_map(Command::Notification),
        1 => super::profiles::command().prop_map(Command::Profile),
        1 => super::tokens::command().prop_map(Command::Token),
        1 => super::consent::command().prop_map(Command::Consent),
    ]
    .boxed()
}

/// Generates a text, mostly a valid one. With so many fields, the first check would otherwise
/// refuse nearly every command.
fn text() -> BoxedStrategy<String> {
    prop_oneof![2 => "dev|this|that|claude:[0-2]|for good reasons", 1 => super::text()].boxed()
}

fn number() -> BoxedStrategy<u64> {
    prop_oneof![3 => 1..8u64, 1 => Just(60_000), 2 => super::number()].boxed()
}

fn maybe<T: std::fmt::Debug + 'static>(some: BoxedStrategy<T>) -> BoxedStrategy<Option<T>> {
    proptest::option::weighted(0.2, some).boxed()
}

fn small() -> BoxedStrategy<u32> {
    prop_oneof![3 => 0..3u32, 1 => any::<u32>()].boxed()
}

fn room() -> BoxedStrategy<Room> {
    prop_oneof![Just(Room::Global), text().prop_map(Room::Meeting)].boxed()
}

fn when() -> BoxedStrategy<TimeSpec> {
    (number(), any::<bool>())
        .prop_map(|(millis, is_from_now)| TimeSpec { millis, is_from_now })
        .boxed()
}

fn evidence() -> BoxedStrategy<Evidence> {
    (vec(text(), 0..3), text(), text())
        .prop_map(|(files, diff, output)| Evidence { files, diff, output })
        .boxed()
}

fn plan() -> BoxedStrategy<Plan> {
    let words = (text(), maybe(text()), vec(text(), 0..4), text());
    let names = (maybe(text()), maybe(text()), maybe(text()));
    let numbers = (vec(number(), 0..2), any::<bool>(), maybe(number()), maybe(number()));
    let placement = (maybe(text()), maybe(text()), maybe(text()), maybe(text())).prop_map(
        |(agent, model, machine, profile)| Placement {
            agent,
            model,
            machine,
            profile,
            needs: None,
        },
    );
    (words, names, numbers, maybe(placement.boxed()))
        .prop_map(|(words, (owner, approver, room), numbers, placement)| {
            let (title, text, criteria, project) = words;
            let (needs, is_risky, lease_ticks, tokens_max) = numbers;
            Plan {
                title,
                text,
                criteria,
                owner,
                approver,
                needs: needs.into_iter().map(TaskId).collect(),
                is_risky,
                project,
                room,
                lease_ticks,
                tokens_max,
                metadata: None,
                placement,
                ..Plan::default()
            }
        })
        .boxed()
}

fn step() -> BoxedStrategy<Move> {
    prop_oneof![
        Just(Move::Confirm),
        Just(Move::Claim),
        Just(Move::Renew),
        Just(Move::Release),
        evidence().prop_map(Move::Submit),
        Just(Move::Accept),
        Just(Move::Return),
        (maybe(text()), maybe(number()))
            .prop_map(|(owner, tokens_max)| Move::Assign { owner, tokens_max }),
        vec(number().prop_map(TaskId), 0..3).prop_map(Move::Depend),
        Just(Move::Cancel),
        Just(Move::Reopen),
        (maybe(text()), proptest::option::of(when())).prop_map(|(by, at)| Move::Promise { by, at }),
        Just(Move::Decline),
    ]
    .boxed()
}

fn edit() -> BoxedStrategy<BoardCommand> {
    let words = (maybe(text()), maybe(text()), maybe(vec(text(), 0..3).boxed()), text());
    let routing = (maybe(text()), maybe(text()));
    (number(), words, maybe(number()), maybe(number()), routing)
        .prop_map(|(task, words, lease_ticks, tokens_max, (project, machine))| {
            let (title, details, criteria, reason) = words;
            let placement =
                machine.map(|it| Placement { machine: Some(it), ..Placement::default() });
            let edit = Edit {
                title,
                details,
                criteria,
                lease_ticks,
                tokens_max,
                reason,
                project,
                placement,
                ..Edit::default()
            };
            BoardCommand::Edit {
                task: TaskId(task),
                epoch: None,
                edit: Box::new(edit),
                revision: None,
            }
        })
        .boxed()
}

fn comment() -> BoxedStrategy<BoardCommand> {
    (number(), maybe(number()), text(), maybe(text()), maybe(number()))
        .prop_map(|(task, epoch, text, file, line)| BoardCommand::Comment {
            task: TaskId(task),
            epoch: epoch.map(Epoch),
            comment: Comment { text, file, line },
            revision: None,
        })
        .boxed()
}

fn board() -> BoxedStrategy<BoardCommand> {
    let observation = prop_oneof![
        Just(Observation::Progress),
        Just(Observation::Cost),
        text().prop_map(Observation::Began),
        (text(), any::<bool>())
            .prop_map(|(why, was_stopped)| Observation::Failed { why, was_stopped }),
    ];
    let moves =
        (number(), maybe(number()), text(), step()).prop_map(|(task, epoch, text, what)| {
            BoardCommand::Move {
                task: TaskId(task),
                epoch: epoch.map(Epoch),
                text,
                what,
                revision: None,
            }
        });
    let observe = (number(), 0..3u64, maybe(number()), observation).prop_map(
        |(task, epoch, tokens, what)| BoardCommand::Observe {
            task: TaskId(task),
            epoch: Epoch(epoch),
            tokens,
            millis: None,
            what,
        },
    );
    prop_oneof![
        3 => plan().prop_map(|plan| BoardCommand::Create(Box::new(plan))),
        8 => moves,
        1 => edit(),
        1 => comment(),
        2 => observe,
        1 => text().prop_map(BoardCommand::Withdraw),
        1 => maybe(number()).prop_map(BoardCommand::SetTokenLimit),
        1 => any::<bool>().prop_map(BoardCommand::SetOverBudget),
        1 => vec(text(), 0..20).prop_map(BoardCommand::SetLabels),
    ]
    .boxed()
}

fn decision() -> BoxedStrategy<DecisionCommand> {
    let motion =
        (room(), text(), vec(text(), 1..4), maybe(text()), maybe(number()), small(), text());
    let motion =
        motion.prop_map(|(room, question, options, default, ticks, percent, criterion)| {
            let default = default.unwrap_or_default();
            let ticks = ticks.unwrap_or(1_000);
            Motion { room, question, options, default, ticks, percent, criterion }
        });
    prop_oneof![
        motion.prop_map(DecisionCommand::Open),
        (number(), small(), text(), text()).prop_map(|(decision, round, option, why)| {
            DecisionCommand::Vote { decision, round, option, why }
        }),
        (number(), text()).prop_map(|(decision, option)| DecisionCommand::Settle {
            decision,
            option,
            round: None
        }),
        (number(), text())
            .prop_map(|(decision, evidence)| DecisionCommand::Reopen { decision, evidence }),
    ]
    .boxed()
}
