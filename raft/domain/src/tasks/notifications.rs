//! The board's notifications and their recipients. The first line wakes the reader, so it must
//! stand alone. The texts are part of the replicated state: changing them needs a new state
//! version.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::card::Card;
use super::{Stage, StepKind, Work, steps};
use crate::command::board::Evidence;
use crate::context::Context;
use crate::limits::team;
use crate::mail::{self, Subject};
use crate::store::{Fault, Read, Store};
use crate::tasks::{self, Task};
use crate::{people, texts};

/// Returns the brief for a task's owner: the last rejection reason, the text and the criteria.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn brief(state: &impl Read, task: &Task, work: &Work) -> Result<String, Fault> {
    let mut parts = Vec::new();
    for step in steps(state, task.id) {
        let step = step?;
        if matches!(step.kind, StepKind::Returned | StepKind::Reopened | StepKind::Refused) {
            parts.push(format!("It was not accepted: {}", step.text));
            break;
        }
    }
    let text = tasks::text(state, task.id)?;
    parts.extend(text.map(|text| texts::truncate(&text, team::OUTPUT_CHARS_MAX)));
    parts.push(criteria(work));
    Ok(parts.join("\n\n"))
}

fn criteria(work: &Work) -> String {
    format!("It is accepted when:\n- {}", work.criteria.join("\n- "))
}

/// Returns the opening of a notification about a task.
pub(super) fn heading(card: &Card) -> String {
    let title = card.task.title.as_deref().unwrap_or_default();
    format!("Task {} ({})", card.task.id, texts::truncate(title, 40))
}

/// Returns a last paragraph about tools, unless the reader is a person.
pub(super) fn tool_advice(to: &str, advice: &str) -> String {
    if people::is_person(to) { String::new() } else { format!("\n\nThe tool {advice}") }
}

/// Returns the owner to notify, unless it is the caller or is driven by its machine.
fn owner(card: &Card) -> Option<&str> {
    card.work.owner.as_deref().filter(|owner| *owner != card.by && card.work.started.is_none())
}

pub(super) fn assigned(context: &mut Context<'_, impl Store>, card: &Card) -> Result<(), Fault> {
    let Some(to) = owner(card) else { return Ok(()) };
    let (id, epoch) = (card.task.id, card.work.epoch);
    let advice = format!(
        "board takes it with action hand_in, taskId {id}, epoch {epoch}, and files, diff or \
         output; action release gives it back."
    );
    let text = format!(
        "Task {id} is yours: {}\nWritten by {}.\n\n{}{}",
        card.task.title.as_deref().unwrap_or_default(),
        people::name_of(context.state, &card.task.created_by)?,
        brief(context.state, &card.task, &card.work)?,
        tool_advice(to, &advice),
    );
    mail::notify(context, to, &Subject::Work(id, epoch), &text, true)
}

/// Tells a working owner to stop. An owner that has already stopped is not woken.
pub(super) fn notify_unassigned(
    context: &mut Context<'_, impl Store>,
    card: &Card,
    why: &str,
) -> Result<(), Fault> {
    let Some(to) = owner(card).filter(|_| card.work.stage == Stage::InProgress) else {
        return Ok(());
    };
    let text = format!("{} is yours no more: {why}", heading(card));
    mail::notify(context, to, &Subject::Task(card.task.id), &text, false)
}

pub(super) fn notify_submitted(
    context: &mut Context<'_, impl Store>,
    card: &Card,
    comment: &str,
    evidence: &Evidence,
) -> Result<(), Fault> {
    let Some(to) = &card.work.reviewer else { return Ok(()) };
    let (id, epoch) = (card.task.id, card.work.epoch);
    let mut text = format!("{} waits for your review.\n\n{}", heading(card), criteria(&card.work));
    let says = format!("{} says", people::name_of(context.state, &card.by)?);
    let files = texts::truncate(&evidence.files.join("\n"), team::NOTE_CHARS_MAX);
    let parts = [
        (&*says, comment),
        ("Files", &files),
        ("Output", &evidence.output),
        ("Diff", &evidence.diff),
    ];
    for (title, part) in parts.into_iter().filter(|(_, part)| !part.is_empty()) {
        text.push_str(&format!("\n\n{title}:\n{}", texts::truncate(part, team::OUTPUT_CHARS_MAX)));
    }
    let advice = format!(
        "board takes action accept or return, with taskId {id}, epoch {epoch}, and why as text."
    );
    text.push_str(&tool_advice(to, &advice));
    mail::notify(context, to, &Subject::Review(id), &text, true)
}

pub(super) fn accepted(context: &mut Context<'_, impl Store>, card: &Card) -> Result<(), Fault> {
    let Some(to) = owner(card) else { return Ok(()) };
    let advice = tool_advice(to, "principles keeps what it has taught, with action learn.");
    let text = format!("{} is accepted.{advice}", heading(card));
    mail::notify(context, to, &Subject::Task(card.task.id), &text, false)
}

/// Tells the task's author that it needs a person's attention. The web UI shows this to every
/// person.
pub(super) fn notify_escalated(
    context: &mut Context<'_, impl Store>,
    card: &Card,
    why: &str,
) -> Result<(), Fault> {
    let text = format!("{} needs a person: {why}", heading(card));
    mail::notify(context, &card.task.created_by, &Subject::Review(card.task.id), &text, false)
}
