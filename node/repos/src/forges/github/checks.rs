//! Reads the latest result of each check of a commit on GitHub.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::GitHub;
use crate::forges::api::{encoded, id, number, text, texts};
use crate::forges::{CheckRun, CheckState, ForgeError, ForgeResult};

/// The number of failed checks whose annotations are read.
const ANNOTATED_MAX: usize = 10;
/// The words with which GitHub Actions reports a fault of a runner or of the account.
const RUNNER_FAULTS: [&str; 5] = [
    "runner has received a shutdown signal",
    "lost communication with the server",
    "job was not acquired by runner",
    "job was not started because",
    "github actions has encountered an internal error",
];

impl GitHub {
    /// Returns the checks of a commit.
    pub(super) fn read_checks(&self, of: &str) -> ForgeResult<Vec<CheckRun>> {
        let mut found = self.0.statuses(of, "/state")?;
        let runs = match self.0.list(&format!("commits/{}/check-runs", encoded(of)), "/check_runs")
        {
            // A fine-grained token cannot get the permission for checks, only that for Actions.
            Err(ForgeError::Refused { status: 403, .. }) => {
                found.extend(self.jobs(of)?.iter().map(convert));
                return Ok(found);
            }
            runs => self.latest(runs?)?,
        };
        let mut annotated = 0..ANNOTATED_MAX;
        for run in runs {
            let mut check = convert(&run);
            if check.state == CheckState::Failed
                && number(&run, "/output/annotations_count") > Some(0)
                && annotated.next().is_some()
            {
                annotate(
                    &mut check,
                    &self.0.list(&format!("check-runs/{}/annotations", id(&run)), "")?,
                );
            }
            found.push(check);
        }
        Ok(found)
    }

    /// Drops the runs that a later one has replaced. Two workflows may have jobs of the same name.
    fn latest(&self, mut runs: Vec<Value>) -> ForgeResult<Vec<Value>> {
        let names = BTreeSet::from_iter(runs.iter().map(|run| text(run, "/name")));
        let Some(first) = runs.first() else {
            return Ok(runs);
        };
        if names.len() >= runs.len() {
            return Ok(runs);
        }
        let query = format!("actions/runs?head_sha={}", encoded(text(first, "/head_sha")));
        let workflows = match self.0.list(&query, "/workflow_runs") {
            Err(ForgeError::Refused { status: 403 | 404, .. }) => Vec::new(),
            workflows => workflows?,
        };
        runs.sort_by_key(id);
        let keyed = runs.into_iter().map(|run| {
            let suite = number(&run, "/check_suite/id");
            let workflow = workflows.iter().find(|it| number(it, "/check_suite_id") == suite);
            let source = workflow.map_or_else(|| format!("{suite:?}"), workflow_key);
            ((source, text(&run, "/name").to_owned()), run)
        });
        Ok(BTreeMap::from_iter(keyed).into_values().collect())
    }

    /// Returns the jobs of the latest run of each workflow, because a required check has a job's
    /// name. A run is added if no job shows its state, as when it has failed to start.
    fn jobs(&self, commit: &str) -> ForgeResult<Vec<Value>> {
        let query = format!("actions/runs?head_sha={}", encoded(commit));
        let mut runs = self.0.list(&query, "/workflow_runs")?;
        runs.sort_by_key(id);
        let mut found = Vec::new();
        for run in
            BTreeMap::from_iter(runs.into_iter().map(|it| (workflow_key(&it), it))).into_values()
        {
            let jobs = self.0.list(&format!("actions/runs/{}/jobs", id(&run)), "/jobs")?;
            if jobs.iter().all(|job| state_of(job) != state_of(&run)) {
                found.push(run);
            }
            found.extend(jobs);
        }
        Ok(found)
    }
}

fn workflow_key(run: &Value) -> String {
    format!("{:?} {}", number(run, "/workflow_id"), text(run, "/event"))
}

fn state_of(run: &Value) -> CheckState {
    match text(run, "/conclusion") {
        "failure" | "timed_out" | "startup_failure" => CheckState::Failed,
        "action_required" => CheckState::NeedsAction,
        "cancelled" | "stale" => CheckState::Cancelled,
        "" => CheckState::Pending,
        _ => CheckState::Passed,
    }
}

/// Converts a check run, a job or a workflow's run.
fn convert(run: &Value) -> CheckRun {
    let is_job = text(run, "/app/slug") == "github-actions" || run.get("run_id").is_some();
    CheckRun {
        key: format!("run-{}", id(run)),
        name: text(run, "/name").to_owned(),
        state: state_of(run),
        is_skipped: text(run, "/conclusion") == "skipped",
        details: texts(run, &["/output/title", "/output/summary", "/output/text", "/html_url"]),
        log: is_job.then(|| id(run).to_string()),
    }
}

fn annotate(check: &mut CheckRun, annotations: &[Value]) {
    for annotation in annotations.iter().filter(|it| text(it, "/annotation_level") == "failure") {
        let message = text(annotation, "/message");
        if RUNNER_FAULTS.iter().any(|words| message.to_lowercase().contains(words)) {
            check.state = CheckState::RunnerFailed;
        }
        let line = number(annotation, "/start_line").unwrap_or_default();
        check.details.push(format!("{}:{line}: {message}", text(annotation, "/path")));
    }
}
