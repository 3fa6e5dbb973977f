//! Finds the results of the earlier tasks that a task builds on.

use std::collections::{BTreeSet, VecDeque};

use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::{self, CodeChange, Stage, Task, Workflow};
use nexus_domain::{Fault, Read, RepoId};

use super::prompt;

/// Maximum characters of all answers in a prompt.
const ANSWERS_CHARS_MAX: usize = 24_000;
/// Maximum number of earlier tasks that are read, nearest first. The commits of the nearer ones
/// contain the rest, but their diffs do not.
const DEPENDENCIES_MAX: usize = 64;

/// An earlier task that has changed files.
pub(crate) struct Dependency {
    pub(crate) task: Task,
    pub(crate) workflow: Workflow,
}

impl Dependency {
    pub(crate) fn name(&self) -> String {
        format!("task {} ({})", self.task.id, prompt::title(&self.task))
    }

    /// Returns the result, if it is a commit of this repository.
    pub(crate) fn result_in(&self, repo: &RepoId) -> Option<&Stored> {
        self.workflow.code.as_ref().filter(|code| code.repo == *repo)?.result.as_ref()
    }

    /// Returns a note if the changes do not belong in a folder of this repository and project.
    pub(crate) fn exclusion(&self, repo: &RepoId, project: &str) -> Option<String> {
        // A task without a project has worked in that of its machine's offer.
        let own = self.workflow.started.as_ref().map_or(&self.workflow.project, |it| &it.project);
        let has_commit = self.result_in(repo).is_some();
        let reason = if self.workflow.stage != Stage::Done {
            "it is no longer approved".to_owned()
        } else if !has_commit && !own.is_empty() && own != project {
            format!("it belongs to the project {own}")
        } else {
            return None;
        };
        Some(format!("The changes of {} were not applied: {reason}.", self.name()))
    }
}

/// Returns the direct and indirect dependencies of a task, in the order of their approval.
pub(crate) fn of(state: &dyn Read, work: &Workflow) -> Result<Vec<Dependency>, Fault> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();
    let mut next = VecDeque::from(tasks::needs_with_subtasks(state, work)?);
    while let Some(id) = next.pop_front()
        && seen.len() < DEPENDENCIES_MAX
    {
        let Some(task) = tasks::task(state, id)? else { continue };
        if !seen.insert(id) {
            continue;
        }
        let Some(work) = task.workflow.clone() else { continue };
        next.extend(tasks::needs_with_subtasks(state, &work)?);

        let evidence =
            tasks::last_submission(state, id)?.and_then(|step| step.evidence).unwrap_or_default();
        let has_commit = work.code.as_ref().is_some_and(CodeChange::has_changes);
        if has_commit || !evidence.diff.is_empty() || !evidence.files.is_empty() {
            found.push(Dependency { task, workflow: work });
        }
    }
    found.sort_by_key(|dependency| dependency.task.finished_tick);
    Ok(found)
}

/// Returns a paragraph with the final answer of each direct dependency.
pub(crate) fn answers(state: &dyn Read, work: &Workflow) -> Result<String, Fault> {
    let mut text = String::new();
    for id in &work.needs {
        let title = tasks::task(state, *id)?.as_ref().map(prompt::title).unwrap_or_default();
        let evidence = tasks::last_submission(state, *id)?.and_then(|step| step.evidence);
        let Some(answer) = evidence.map(|it| it.output).filter(|it| !it.is_empty()) else {
            continue;
        };
        let answer = prompt::answer_of(state, *id, &answer, ANSWERS_CHARS_MAX / work.needs.len())?;
        text +=
            &format!("\n\nThis task depends on task {id} ({title}), whose answer was:\n{answer}");
    }
    Ok(text)
}
