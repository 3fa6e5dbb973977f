//! Finds the failed jobs of a pipeline on GitLab, and of the pipelines that it has started.

use serde_json::Value;

use super::GitLab;
use crate::forges::api::{id, is_set, number, text, texts};
use crate::forges::{CheckRun, CheckState, ForgeError, ForgeResult};

/// The number of pipelines that are read for one commit.
const PIPELINES_MAX: usize = 10;
/// The reasons for a failure that lie with GitLab or its runner.
const RUNNER_FAULTS: [&str; 8] = [
    "api_failure",
    "ci_quota_exceeded",
    "data_integrity_failure",
    "no_matching_runner",
    "runner_system_failure",
    "runner_unsupported",
    "scheduler_failure",
    "stuck_or_timeout_failure",
];

impl GitLab {
    /// Returns the failed jobs, or else the pipeline as one check. A pipeline whose configuration
    /// is invalid has no jobs.
    pub(super) fn checks_of(&self, pipeline: &Value) -> ForgeResult<Vec<CheckRun>> {
        let whole = CheckRun {
            key: format!("pipeline-{}", id(pipeline)),
            name: "pipeline".to_owned(),
            state: match text(pipeline, "/status") {
                "failed" => CheckState::Failed,
                "canceled" => CheckState::Cancelled,
                "manual" => CheckState::NeedsAction,
                "success" | "skipped" => CheckState::Passed,
                _ => CheckState::Pending,
            },
            is_skipped: false,
            details: texts(pipeline, &["/yaml_errors", "/web_url"]),
            log: None,
        };
        if whole.state != CheckState::Failed {
            return Ok(vec![whole]);
        }
        let mut pending = vec![pipeline.clone()];
        let mut found = Vec::new();
        for _ in 0..PIPELINES_MAX {
            let Some(next) = pending.pop() else { break };
            let project = number(&next, "/project_id").map(|it| format!("projects/{it}"));
            let project = project.as_ref().unwrap_or(&self.path);
            for job in self.failed(project, &next, "jobs")? {
                let is_runner = RUNNER_FAULTS.contains(&text(&job, "/failure_reason"));
                found.push(CheckRun {
                    key: whole.key.clone(),
                    name: text(&job, "/name").to_owned(),
                    state: if is_runner { CheckState::RunnerFailed } else { CheckState::Failed },
                    is_skipped: false,
                    details: texts(&job, &["/failure_reason", "/web_url"]),
                    log: Some(format!("{project}/jobs/{}/trace", id(&job))),
                });
            }
            let bridges = self.failed(project, &next, "bridges")?;
            let children = bridges.iter().filter_map(|it| it.get("downstream_pipeline"));
            pending.extend(children.filter(|it| it.is_object()).cloned());
        }
        Ok(if found.is_empty() { vec![whole] } else { found })
    }

    /// Returns the jobs or bridges that have made a pipeline fail.
    fn failed(&self, project: &str, pipeline: &Value, kind: &str) -> ForgeResult<Vec<Value>> {
        let path = format!("{project}/pipelines/{}/{kind}?scope=failed", id(pipeline));
        let mut all = match self.api.list(&path, "") {
            // The pipeline belongs to a project that the login cannot read.
            Err(ForgeError::Refused { status: 403 | 404, .. }) => Vec::new(),
            all => all?,
        };
        all.retain(|job| !is_set(job, "/allow_failure"));
        Ok(all)
    }
}
