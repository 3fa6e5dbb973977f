//! Queries of what the state remembers: the audit log, earlier texts, finished work and so on.

use goldenscript::ArgumentConsumer;
use nexus_domain::documents::{self, history};
use nexus_domain::{MemoryStore, NodeId, audit, clock, cluster, repos, tasks, visits};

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
            for revision in history::before(state, Some(&words(args)), u64::MAX)? {
                let revision = revision?;
                let text = revision.body.map(|body| documents::content(state, body)).transpose()?;
                lines.push(format!("{text:?} by {}", revision.by));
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
            for change in tasks::pause_changes(state, position(args, "task")?)? {
                lines.push(format!("{:?} by {}", change.cause, change.by));
            }
        }
        "followed" => {
            for repo in repos::all(state)? {
                let all = tasks::followed_pull_requests(state, &repo.id)?;
                lines.extend(all.iter().map(|task| task.id.to_string()));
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
