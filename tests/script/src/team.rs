//! The language of the scripts: rooms, the board, decisions, reminders and principles.
//!
//! Lists are written as `"one|two"`, moments as `after=` (from now) or `at=`, in milliseconds.

use goldenscript::ArgumentConsumer;
use nexus_domain::command::board::{
    Comment, Edit, Evidence, Move, Observation, Placement, Plan, Subtask, TimeSpec,
};
use nexus_domain::command::decisions::Motion;
use nexus_domain::command::meetings::Mode;
use nexus_domain::command::schedules::{Repeat, ScheduleAction};
use nexus_domain::command::workers::{Hardware, Power};
use nexus_domain::command::{
    BoardCommand, Command, DecisionCommand, PrincipleCommand, ReminderCommand, RoomCommand,
};
use nexus_domain::{Epoch, MemoryStore, TaskId, conversations};

use super::{Result, Runner, key, meetings, position, text};

impl Runner {
    /// Creates the team with which its scripts begin.
    pub(super) fn team(&mut self) -> Result<String> {
        for (program, name) in
            [("person", "pia"), ("claude", "ada"), ("claude", "bob"), ("claude", "cy")]
        {
            let client = if program == "person" { "other" } else { program };
            self.line(&format!("register {client} cwd='/shop' as='{program}:{name}'"))?;
            self.line(&format!("profile name={name} as='{program}:{name}'"))?;
        }
        self.is_team = true;
        self.shows_hints = false;
        Ok(String::new())
    }

    /// Lets each caller in turn read the room dev and post a new message, `rounds=` times; shows
    /// what passed (`+`), and the gates that held the rest.
    pub(super) fn talk(&mut self, args: &mut ArgumentConsumer<'_>) -> Result<String> {
        let rounds = key(args, "rounds")?.unwrap_or(1);
        let speakers: Vec<_> = std::iter::from_fn(|| args.next_pos()).collect();
        let mut shown = Vec::new();
        for name in speakers.repeat(rounds) {
            self.line(&format!("take in=dev limit=500 as='{name}'"))?;
            let answer = self.line(&format!("send word{} in=dev as='{name}'", self.index))?;
            let held = answer.strip_prefix("Held { gate: ").and_then(|rest| rest.split(',').next());
            let word = if answer.starts_with("Posted") { "+" } else { held.unwrap_or(&answer) };
            shown.push(word.to_string());
        }
        Ok(shown.join(" ") + "\n")
    }

    /// Lets ada do a ready task, and pia accept it.
    pub(super) fn finish(&mut self, task: TaskId) -> Result<String> {
        self.line(&format!("claim {task} as=ada"))?;
        self.line(&format!("hand-in {task} files=a.rs as=ada"))?;
        self.line(&format!("accept {task} as=pia"))
    }
}

/// Returns the id of the caller with this name, or else the word itself.
pub(super) fn id_of(state: &MemoryStore, word: &str) -> Result<String> {
    Ok(conversations::by_name(state, word)?.map_or_else(|| word.into(), |row| row.id))
}

/// Parses a command; `None` if the word is not one of these.
pub(super) fn command(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<Command>> {
    Ok(Some(match name {
        "enter" => Command::Room(RoomCommand::Enter {
            name: words(args),
            topic: given(args, "topic", ""),
            mode: if args.take_key("mode") == Some("active") { Mode::Active } else { Mode::Async },
        }),
        "gates" => Command::Room(RoomCommand::Gates {
            room: meetings::room(state, args)?,
            on: words(args) == "on",
        }),
        "decide" => Command::Decision(DecisionCommand::Open(Motion {
            room: meetings::room(state, args)?,
            question: words(args),
            options: list(args, "options", "red|blue"),
            default: given(args, "default", ""),
            ticks: key(args, "within")?.unwrap_or(60_000),
            percent: key(args, "percent")?.unwrap_or(51),
            criterion: given(args, "criterion", ""),
        })),
        "vote" => Command::Decision(DecisionCommand::Vote {
            decision: position(args, "decision")?,
            round: key(args, "round")?.unwrap_or(1),
            option: words(args),
            why: words(args),
        }),
        "settle" => Command::Decision(DecisionCommand::Settle {
            decision: position(args, "decision")?,
            round: key(args, "round")?,
            option: words(args),
        }),
        "reconsider" => Command::Decision(DecisionCommand::Reopen {
            decision: position(args, "decision")?,
            evidence: words(args),
        }),
        "remind" => Command::Reminder(ReminderCommand::Set {
            to: args.take_key("to").map(text),
            text: words(args),
            at: when(args)?.ok_or("a moment must be given")?,
        }),
        "unremind" => Command::Reminder(ReminderCommand::Cancel(position(args, "reminder")?)),
        "learn" => Command::Principle(PrincipleCommand::Learn {
            task: position(args, "task")?,
            text: words(args),
        }),
        "pin" => Command::Principle(PrincipleCommand::Pin(position(args, "lesson")?)),
        "retire" => Command::Principle(PrincipleCommand::Retire(position(args, "lesson")?)),
        _ => return Ok(board(name, args)?.map(Command::Board)),
    }))
}

fn board(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<BoardCommand>> {
    Ok(Some(match name {
        "plan" => BoardCommand::Create(Box::new(Plan {
            title: words(args),
            text: args.take_key("text").map(text),
            criteria: list(args, "criteria", "it works"),
            owner: args.take_key("owner").map(text),
            approver: args.take_key("approver").map(text),
            needs: needs(args)?,
            is_risky: key(args, "risky")?.unwrap_or(false),
            project: given(args, "project", ""),
            room: args.take_key("in").map(text),
            lease_ticks: key(args, "lease")?,
            tokens_max: key(args, "tokens")?,
            change: super::changes::plan(args),
            placement: placement(args),
            is_planned: key(args, "planned")?,
            is_to_do: key(args, "todo")?,
            repeat: key(args, "next")?.map(|next| Repeat {
                every: "1h".into(),
                time_zone: "UTC".into(),
                next,
            }),
            ..Plan::default()
        })),
        "schedule" => {
            BoardCommand::Schedule { task: position(args, "task")?, what: schedule_action(args)? }
        }
        "saw" => BoardCommand::Observe {
            task: position(args, "task")?,
            epoch: key(args, "epoch")?.unwrap_or(Epoch(1)),
            tokens: key(args, "tokens")?,
            millis: key(args, "millis")?,
            what: match words(args).as_str() {
                "progress" => Observation::Progress,
                "cost" => Observation::Cost,
                "began" => Observation::Began(words(args)),
                "proposed" => {
                    let subtask = |title| Subtask { title, ..Subtask::default() };
                    let subtasks = list(args, "subtasks", "").into_iter().map(subtask).collect();
                    Observation::Proposed { text: words(args), subtasks }
                }
                word => Observation::Failed { why: words(args), was_stopped: word == "stopped" },
            },
        },
        "stop-worker" => BoardCommand::Withdraw(words(args)),
        "edit" | "comment" => edit_or_comment(name, args)?,
        "day-limit" => BoardCommand::SetTokenLimit(key(args, "tokens")?),
        "labels" => BoardCommand::SetLabels(list(args, "labels", "")),
        "hardware" => BoardCommand::DescribeWorker(Hardware {
            labels: list(args, "labels", ""),
            power: match words(args).as_str() {
                "battery" => Power::Battery,
                "mains" => Power::Mains,
                _ => Power::Stationary,
            },
        }),
        "rest" => BoardCommand::SetOverBudget(words(args) == "on"),
        _ => {
            let Some(what) = step(name, args)? else { return Ok(None) };
            let task = position(args, "task")?;
            let epoch = key(args, "epoch")?;
            let revision = key(args, "revision")?;
            BoardCommand::Move { task, epoch, text: words(args), what, revision }
        }
    }))
}

/// Parses `pause`, `resume NEXT`, `fire DUE NEXT` or `fail DUE WHY`.
fn schedule_action(args: &mut ArgumentConsumer<'_>) -> Result<ScheduleAction> {
    Ok(match words(args).as_str() {
        "pause" => ScheduleAction::Pause,
        "resume" => ScheduleAction::Resume { next: position(args, "next time")? },
        "fire" => ScheduleAction::Fire {
            due: position(args, "due time")?,
            next: position(args, "next time")?,
            latest_clock: None,
        },
        "fail" => ScheduleAction::Fail { due: position(args, "due time")?, why: words(args) },
        word => return Err(format!("{word} is no action of a schedule").into()),
    })
}

fn edit_or_comment(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<BoardCommand> {
    let task = position(args, "task")?;
    let epoch = key(args, "epoch")?;
    let revision = key(args, "revision")?;
    if name == "comment" {
        let file = args.take_key("file").map(text);
        let line = key(args, "line")?;
        let comment = Comment { text: words(args), file, line };
        return Ok(BoardCommand::Comment { task, epoch, comment, revision });
    }
    let split = |lines: &str| lines.split_terminator('|').map(String::from).collect::<Vec<_>>();
    let edit = Edit {
        title: args.take_key("title").map(text),
        details: args.take_key("details").map(text),
        criteria: args.take_key("criteria").map(split),
        lease_ticks: key(args, "lease")?,
        tokens_max: key(args, "tokens")?,
        project: args.take_key("project").map(text),
        placement: placement(args),
        reason: words(args),
        ..Edit::default()
    };
    Ok(BoardCommand::Edit { task, epoch, edit: Box::new(edit), revision })
}

fn step(name: &str, args: &mut ArgumentConsumer<'_>) -> Result<Option<Move>> {
    Ok(Some(match name {
        "confirm" => Move::Confirm,
        "claim" => Move::Claim,
        "renew" => Move::Renew,
        "release" => Move::Release,
        "hand-in" => Move::Submit(evidence(args)),
        "accept" => Move::Accept,
        "return" => Move::Return,
        "assign" => Move::Assign {
            owner: args.take_key("owner").map(text),
            tokens_max: key(args, "tokens")?,
        },
        "depend" => Move::Depend(needs(args)?),
        "call-off" => Move::Cancel,
        "redo" => Move::Reopen,
        "promise" => Move::Promise { by: args.take_key("by").map(text), at: when(args)? },
        "decline" => Move::Decline,
        _ => return Ok(None),
    }))
}

pub(super) fn words(args: &mut ArgumentConsumer<'_>) -> String {
    text(args.next_pos().unwrap_or_default())
}

pub(super) fn given(args: &mut ArgumentConsumer<'_>, name: &str, default: &str) -> String {
    text(args.take_key(name).unwrap_or(default))
}

pub(super) fn list(args: &mut ArgumentConsumer<'_>, name: &str, default: &str) -> Vec<String> {
    given(args, name, default).split_terminator('|').map(String::from).collect()
}

fn needs(args: &mut ArgumentConsumer<'_>) -> Result<Vec<TaskId>> {
    list(args, "needs", "").iter().map(|task| Ok(task.parse()?)).collect()
}

fn placement(args: &mut ArgumentConsumer<'_>) -> Option<Placement> {
    let [agent, model, machine, profile] =
        ["agent", "model", "on", "profile"].map(|name| args.take_key(name).map(text));
    let needs = args.take_key("labels").map(|all| all.split(',').map(text).collect());
    Some(Placement { agent, model, machine, profile, needs })
        .filter(|placement| !placement.is_empty())
}

pub(super) fn evidence(args: &mut ArgumentConsumer<'_>) -> Evidence {
    let diff = given(args, "diff", "");
    let output = given(args, "output", "");
    Evidence { files: list(args, "files", ""), diff, output }
}

fn when(args: &mut ArgumentConsumer<'_>) -> Result<Option<TimeSpec>> {
    let after = key(args, "after")?;
    Ok(after.or(key(args, "at")?).map(|millis| TimeSpec { millis, is_from_now: after.is_some() }))
}
