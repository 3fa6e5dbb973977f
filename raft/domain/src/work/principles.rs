//! Lessons and principles. A lesson from two finished tasks of a project becomes a principle, which
//! is shown to the project's new conversations until a person withdraws it.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::TaskId;

use crate::cluster::events;
use crate::conversation::{conversations, people};
use crate::kernel::capacity::{self, StoreKind};
use crate::kernel::context::{CommandError, Context};
use crate::kernel::store::{Direction, Fault, Read};
use crate::kernel::tables::{Table, TableId};
use crate::kernel::tally;
use crate::protocol::command::PrincipleCommand;
use crate::protocol::command::tasks::TaskStatus;
use crate::protocol::event::Event;
use crate::protocol::limits::team;
use crate::protocol::rejection::{EntityKind, Rejection};
use crate::protocol::reply::Reply;
use crate::protocol::texts;
use crate::work::tasks::{self, Task};

/// Lessons and principles by number.
pub(crate) const LESSONS: Table<u64, Lesson> = Table::new(TableId::Lessons);

/// A lesson learned from tasks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Lesson {
    /// Its number.
    #[n(0)]
    pub id: u64,
    /// The project of those tasks; empty for all.
    #[n(1)]
    pub project: String,
    /// The lesson's text.
    #[n(2)]
    pub text: String,
    /// The first tasks from which the lesson was learned.
    #[n(3)]
    pub tasks: Vec<TaskId>,
    /// The lesson's rank.
    #[n(4)]
    pub rank: Rank,
}

/// The rank of a lesson.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Rank {
    /// The lesson was seen once, or the project has no room for another principle.
    #[n(0)]
    Lesson,
    /// The lesson is shown to new conversations.
    #[n(1)]
    Principle,
    /// A person retired the lesson.
    #[n(2)]
    Retired,
}

/// Returns all lessons, newest first.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn list(state: &dyn Read) -> Result<Vec<Lesson>, Fault> {
    LESSONS.rows(state, LESSONS.all(), Direction::Reverse).map(|row| Ok(row?.1)).collect()
}

/// Returns the newest 20 principles that apply to work in a folder.
///
/// # Errors
/// A fault if the state cannot be read.
pub fn of_folder(state: &dyn Read, path: &str) -> Result<Vec<String>, Fault> {
    let holds = |it: &Lesson| it.rank == Rank::Principle && tasks::is_in_project(path, &it.project);
    Ok(list(state)?
        .into_iter()
        .filter(holds)
        .take(team::PRINCIPLES_MAX)
        .map(|it| it.text)
        .collect())
}

pub(crate) fn run(
    context: &mut Context<'_>,
    command: &PrincipleCommand,
) -> Result<Reply, CommandError> {
    let all = list(context.state)?;
    let lesson = match command {
        PrincipleCommand::Learn { task, text } => learn(context, &all, *task, text)?,
        PrincipleCommand::Pin(id) => ranked(context, &all, *id, Rank::Principle)?,
        PrincipleCommand::Retire(id) => ranked(context, &all, *id, Rank::Retired)?,
    };
    conversations::mark_active(context)?;
    if all.iter().any(|before| before.id == lesson.id && before.rank != lesson.rank) {
        let action =
            if lesson.rank == Rank::Retired { "principle.retire" } else { "principle.adopt" };
        let project = Some(lesson.project.clone()).filter(|project| !project.is_empty());
        events::record(context, action, project, Some(lesson.text.clone()))?;
    }
    let was_counted = all.iter().any(|it| it.id == lesson.id && it.rank != Rank::Retired);
    match (was_counted, lesson.rank != Rank::Retired) {
        (false, true) => capacity::add(context.state, StoreKind::Lessons)?,
        (true, false) => capacity::subtract(context.state, StoreKind::Lessons)?,
        (false, false) | (true, true) => {}
    }
    LESSONS.put(context.state, lesson.id, &lesson)?;
    context.events.push(Event::Team);
    Ok(Reply::Numbered { id: lesson.id })
}

fn learn(
    context: &mut Context<'_>,
    all: &[Lesson],
    task: TaskId,
    text: &str,
) -> Result<Lesson, CommandError> {
    let text = texts::trimmed_line("text", text, team::LESSON_CHARS_MAX)?;
    let found = tasks::task(context.state, task)?;
    let found = found.ok_or_else(|| Rejection::not_found(EntityKind::Task, task))?;
    // Any caller can complete a task without criteria, and could thereby write to all later
    // conversations.
    let Task { status: TaskStatus::Completed, workflow: Some(work), .. } = &found else {
        let what = format!(
            "task {task}: is not an approved task with acceptance criteria; choose one that is"
        );
        return Err(Rejection::conflict(what).into());
    };
    let by = &context.caller()?.id;
    let took_part = [work.owner.as_ref(), work.approver.as_ref(), Some(&found.created_by)];
    if !people::is_person(by) && !took_part.contains(&Some(by)) {
        let what = "caller: was not involved in this task; choose one that you created, worked on \
            or approved";
        return Err(Rejection::forbidden(what).into());
    }
    let known =
        all.iter().find(|it| it.project == work.project.clone() && words(&it.text).eq(words(text)));
    let Some(mut lesson) = known.cloned() else {
        if u64::try_from(all.len()).unwrap_or(u64::MAX) >= team::LESSONS_MAX {
            // A retired lesson stays as long as possible, since it could then be learned again.
            let oldest = all.iter().rfind(|lesson| lesson.rank == Rank::Retired);
            let full = || {
                Rejection::full(
                    "principles: there are 1,000, which is the limit; ask a person to retire some",
                )
            };
            LESSONS.delete(context.state, oldest.ok_or_else(full)?.id)?;
        }
        let id = tally::count(context.state, "lessons_learnt")?;
        let tasks = Vec::from([task]);
        return Ok(Lesson {
            id,
            project: work.project.clone(),
            text: text.into(),
            tasks,
            rank: Rank::Lesson,
        });
    };
    if !lesson.tasks.contains(&task) && lesson.tasks.len() < team::SOURCES_MAX {
        lesson.tasks.push(task);
    }
    if lesson.rank == Rank::Lesson && lesson.tasks.len() > 1 && has_room(all, &lesson) {
        lesson.rank = Rank::Principle;
    }
    Ok(lesson)
}

fn ranked(
    context: &Context<'_>,
    all: &[Lesson],
    id: u64,
    rank: Rank,
) -> Result<Lesson, CommandError> {
    people::check_person(context)?;
    let found = all.iter().find(|lesson| lesson.id == id);
    let lesson = found.ok_or_else(|| Rejection::not_found(EntityKind::Lesson, id))?;
    if rank == Rank::Principle && !has_room(all, lesson) {
        return Err(Rejection::full(
            "principles: this project has 20, which is the limit; retire one first",
        )
        .into());
    }
    Ok(Lesson { rank, ..lesson.clone() })
}

fn has_room(all: &[Lesson], new: &Lesson) -> bool {
    let is_other =
        |it: &&Lesson| it.rank == Rank::Principle && it.project == new.project && it.id != new.id;
    all.iter().filter(is_other).count() < team::PRINCIPLES_MAX
}

/// Returns the words by which two lessons are compared. Only ASCII is lowercased, because case
/// mapping differs between versions of Unicode.
fn words(text: &str) -> impl Iterator<Item = String> {
    text.trim_end_matches(['.', '!']).split_whitespace().map(str::to_ascii_lowercase)
}
