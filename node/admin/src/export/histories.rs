//! The parts of an export that commands show only in their latest form: the submissions of tasks,
//! the rounds of votes, and the revisions of documents.

use nexus_contract::board::StepKind;
use nexus_domain::documents::{self, history};
use nexus_domain::{Fault, Read, decisions, tasks};
use nexus_node_format::time;
use nexus_node_tools::work::decisions::to_decision;
use nexus_node_tools::work::tasks::history::full_history;
use serde_json::{Value, json};

use super::{ExportError, Folder};

/// Returns a task's history with all submissions and checks, oldest first; `None` for a to-do that
/// has neither a history nor criteria.
pub(super) fn of_task(state: &dyn Read, task: &tasks::Task) -> Result<Option<Value>, Fault> {
    let steps = full_history(state, task.id)?;
    if steps.is_empty() && task.settings().is_none_or(|work| work.criteria.is_empty()) {
        return Ok(None);
    }

    let submissions = steps.iter().filter(|step| step.did == StepKind::Submitted);
    let evidence = submissions.rev().find_map(|step| step.evidence.as_ref());
    let mut proposed = Vec::new();
    for it in tasks::proposal(state, task.id)? {
        proposed.push(json!({
            "title": it.title, "text": it.text, "criteria": it.criteria, "project": it.project,
            "after": it.after,
        }));
    }
    Ok(Some(json!({
        "task": task.id.to_string(), "steps": steps, "evidence": evidence,
        "proposedSubtasks": proposed,
    })))
}

/// Returns all votes, newest first. A reopened one also has the votes of its `earlierRounds`.
pub(super) fn votes(state: &dyn Read) -> Result<Vec<Value>, Fault> {
    let vote = |it: &decisions::Vote| json!({"by": it.by, "option": it.option, "why": it.why});
    let mut all = Vec::new();
    for row in decisions::newest(state) {
        let row = row?;
        let mut decision = json!(to_decision(state, &row)?);
        let rounds: Vec<Value> =
            row.reopenings.iter().map(|it| it.votes.iter().map(vote).collect()).collect();
        if let Some(fields) = decision.as_object_mut()
            && !rounds.is_empty()
        {
            fields.insert("earlierRounds".to_owned(), rounds.into());
        }
        all.push(decision);
    }
    Ok(all)
}

/// Writes the earlier texts of a document, or with `None` of the strategy, and lists them.
pub(super) fn write_revisions(
    state: &dyn Read,
    folder: &mut Folder,
    document: Option<&str>,
) -> Result<Vec<Value>, ExportError> {
    let mut list = Vec::new();
    for revision in history::before(state, document, u64::MAX)? {
        let history::Revision { at, by, title, body, .. } = revision?;
        let mut file = None;
        if let Some(body) = body {
            let stem = format!("{}-{}", document.unwrap_or("strategy"), time::file_timestamp(at));
            let name = folder.unique_file_name(&stem, ".md");
            folder.text(&name, &documents::content(state, body)?)?;
            file = Some(name);
        }
        list.push(json!({
            "docId": document, "at": time::text(at), "by": by, "title": title, "file": file,
        }));
    }
    Ok(list)
}
