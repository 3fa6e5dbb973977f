//! The `principles` tool, for lessons and principles learned from tasks.

use nexus_contract::principles::{Action, Lesson, PrinciplesInput, PrinciplesOutput, Rank};
use nexus_domain::command::PrincipleCommand;
use nexus_domain::rejection::EntityKind;
use nexus_domain::{Command, Fault, Read, Reply, TaskId, principles};
use nexus_node_core::{Call, Context, ToolResult, errors, names};

use super::tasks::parse_task_id;

/// `principles`.
pub(crate) async fn principles(
    context: &Context,
    call: &Call<'_>,
    input: PrinciplesInput,
) -> ToolResult {
    let id = input.id.unwrap_or_default();
    let command = match input.action {
        Action::List => None,
        Action::Pin => Some(PrincipleCommand::Pin(id)),
        Action::Retire => Some(PrincipleCommand::Retire(id)),
        Action::Learn => {
            let task = parse_task_id("taskId", &input.task_id.unwrap_or_default())?;
            let text = if let Some(text) = input.text {
                names::composed(&text)
            } else {
                let all = context.read(|view| list(view)).await?.value;
                let known = all.into_iter().find(|lesson| lesson.id == id);
                known.ok_or_else(|| errors::missing(EntityKind::Lesson, id))?.text
            };
            Some(PrincipleCommand::Learn { task, text })
        }
    };
    context
        .write_and_read(call, command.map(Command::Principle), |view, reply| {
            let mut lessons = list(view)?;
            let mut message = "A lesson becomes a principle once two approved tasks have recorded \
                               it. New agents are shown the principles."
                .to_owned();
            if let Reply::Numbered { id } = reply {
                lessons.retain(|lesson| lesson.id == *id);
                message = lessons.iter().map(describe).collect();
            }
            Ok(Ok(PrinciplesOutput { message, lessons }))
        })
        .await
}

fn describe(lesson: &Lesson) -> String {
    let standing = match lesson.rank {
        Rank::Principle => "is a principle: new agents are shown it",
        Rank::Retired => "is retired, until a person pins it",
        Rank::Lesson if lesson.tasks.len() > 1 => {
            "stays a lesson, because its project already has \
             20 principles"
        }
        Rank::Lesson => "is recorded. It becomes a principle when a second task records it",
    };
    format!("Lesson {} {standing}.", lesson.id)
}

/// Returns all lessons, newest first.
///
/// # Errors
/// If the local state cannot be read.
pub fn list(state: &dyn Read) -> Result<Vec<Lesson>, Fault> {
    let shown = |row: principles::Lesson| Lesson {
        id: row.id,
        text: row.text,
        project: Some(row.project).filter(|project| !project.is_empty()),
        tasks: row.tasks.iter().map(TaskId::to_string).collect(),
        rank: match row.rank {
            principles::Rank::Lesson => Rank::Lesson,
            principles::Rank::Principle => Rank::Principle,
            principles::Rank::Retired => Rank::Retired,
        },
    };
    Ok(principles::list(state)?.into_iter().map(shown).collect())
}
