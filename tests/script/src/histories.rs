//! Queries of what the state remembers: the audit log, earlier texts, finished work and so on.

use goldenscript::ArgumentConsumer;
use nexus_domain::documents::history;
use nexus_domain::{MemoryStore, NodeId, audit, clock, cluster, tasks, visits};

use super::team::{id_of, words};
use super::{Result, position};

/// Answers a query; `None` if the word is not one of these.
pub(super) fn query(
    state: &MemoryStore,
    name: &str,
    args: &mut ArgumentConsumer<'_>,
) -> Result<Option<String>> {
    let mut lines = Vec::new();
    match name {
        "audit" => {
            for record in audit::entries(state)? {
                let audit::AuditRecord { by, machine, action, subject, .. } = record;
                lines.push(format!("{by} on {machine}: {action} {subject}"));
            }
        }
        "revisions" => {
            for revision in history::list(state, &words(args))? {
                lines.push(format!("{:?} by {}", revision.text, revision.by));
            }
        }
        "work-done" => {
            let person = id_of(state, &words(args))?;
            let summary = visits::summary(state, &person, clock::clock(state)?.at)?;
            lines.push(format!("{:?}", summary.work));
            lines.extend(summary.is_cost_incomplete.then(|| "or more tokens".to_owned()));
        }
        "step-details" => {
            for step in tasks::steps(state, position(args, "task")?) {
                let step = step?;
                lines.extend(step.detail.map(|detail| format!("{:?} {detail:?}", step.kind)));
            }
        }
        "schedule-pauses" => {
            let task = tasks::task(state, position(args, "task")?)?;
            let schedule = task.and_then(|task| task.schedule).ok_or("the task is no schedule")?;
            for change in schedule.pause_changes {
                lines.push(format!("{:?} by {}", change.cause, change.by));
            }
        }
        "who-has-voted" => {
            let mut members = cluster::members(state)?;
            members.retain(|member| member.has_voted);
            lines.extend(members.into_iter().map(|member| member.name));
        }
        "may-have-left" => {
            let node: NodeId = position(args, "node")?;
            lines.push(format!("{node} {}", cluster::may_have_left(state, node)?));
        }
        _ => return Ok(None),
    }
    if lines.is_empty() {
        lines.push("none".into());
    }
    Ok(Some(lines.iter().map(|line| format!("{name}: {line}\n")).collect()))
}
