//! The REST API of GitLab, which calls a pull request a merge request.

use nexus_domain::tasks::PullRequestState;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{Api, encoded, id, is_set, number, text};
use super::{Feedback, Forge, ForgeResult, Issue, Proposal, Pull};

/// The access level of the role Developer, the lowest that may push.
const DEVELOPER: u64 = 30;

/// A project on GitLab.
#[derive(Debug)]
pub(super) struct GitLab {
    pub(super) api: Api,
    /// The project's path in the API, `projects/GROUP%2FNAME`.
    pub(super) path: String,
}

impl GitLab {
    fn read_pull(&self, request: &Value) -> ForgeResult<Pull> {
        let state = match text(request, "/state") {
            // A merge request is locked during its merge.
            "opened" | "locked" => PullRequestState::Open,
            "merged" => PullRequestState::Merged,
            "closed" => PullRequestState::Closed,
            _ => return Err(self.api.invalid_response()),
        };
        let merged = ["/merge_commit_sha", "/squash_commit_sha", "/sha"];
        let merged = merged.into_iter().map(|at| text(request, at)).find(|it| !it.is_empty());
        let has_failed = text(request, "/head_pipeline/status") == "failed";
        Ok(Pull {
            number: number(request, "/iid").ok_or_else(|| self.api.invalid_response())?,
            url: text(request, "/web_url").to_owned(),
            state,
            branch: text(request, "/source_branch").to_owned(),
            head: text(request, "/sha").to_owned(),
            merge_commit: merged.unwrap_or_default().to_owned(),
            has_conflict: match text(request, "/merge_status") {
                "unchecked" | "checking" | "cannot_be_merged_recheck" => None,
                _ => Some(is_set(request, "/has_conflicts")),
            },
            failed_pipeline: number(request, "/head_pipeline/id").filter(|_| has_failed),
        })
    }

    /// Describes a failed pipeline. It has no failed job if its configuration is invalid.
    fn pipeline_failure(&self, pipeline: u64) -> ForgeResult<Feedback> {
        let path = format!("{}/pipelines/{pipeline}/jobs?scope=failed", self.path);
        let mut lines = Vec::new();
        for job in self.api.list(&path, "")? {
            if !is_set(&job, "/allow_failure") {
                let parts = ["/name", "/failure_reason", "/web_url"].map(|at| text(&job, at));
                lines.push(parts.join(", "));
            }
        }
        let (key, name) = (format!("pipeline-{pipeline}"), format!("pipeline {pipeline}"));
        Ok(Feedback::of_failure(key, &name, &[lines.join("\n").as_str()]))
    }
}

impl Forge for GitLab {
    fn check_access(&self) -> ForgeResult<String> {
        // A public project answers without a login too.
        self.api.get_with_login("user")?;
        Ok(text(&self.api.get_with_login(&self.path)?, "/web_url").to_owned())
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        let found = self.api.get(&format!("{}/merge_requests/{number}", self.path))?;
        found.map(|request| self.read_pull(&request)).transpose()
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        let branch = encoded(&proposal.branch);
        let query = format!("{}/merge_requests?state=opened&source_branch={branch}", self.path);
        let found = self.api.list(&query, "")?.into_iter().find(|request| {
            text(request, "/source_branch") == proposal.branch
                && text(request, "/target_branch") == proposal.base
                && number(request, "/source_project_id") == number(request, "/target_project_id")
        });
        found.map(|request| self.read_pull(&request)).transpose()
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        let Proposal { branch, base, title, body } = proposal;
        let request = json!({
            "source_branch": branch, "target_branch": base, "title": title, "description": body,
        });
        let path = format!("{}/merge_requests", self.path);
        self.read_pull(&self.api.write(Method::POST, &path, &request)?)
    }

    fn update(&self, pull: &Pull, body: &str) -> ForgeResult<Pull> {
        let change = if pull.state == PullRequestState::Closed {
            json!({"description": body, "state_event": "reopen"})
        } else {
            json!({"description": body})
        };
        let path = format!("{}/merge_requests/{}", self.path, pull.number);
        self.read_pull(&self.api.write(Method::PUT, &path, &change)?)
    }

    fn feedback(&self, pull: &Pull) -> ForgeResult<Vec<Feedback>> {
        let failure = pull.failed_pipeline.map(|it| self.pipeline_failure(it)).transpose()?;
        // The comments of a pending review are draft notes, which are not in this list.
        let path = format!("{}/merge_requests/{}/discussions", self.path, pull.number);
        let threads = self.api.list(&path, "")?;
        let notes = threads.iter().filter_map(|thread| thread.get("notes")?.as_array()).flatten();
        Ok(failure.into_iter().chain(notes.filter_map(read_note)).collect())
    }

    fn can_write(&self, author: &str) -> ForgeResult<Option<bool>> {
        let member = self.api.get(&format!("{}/members/all/{author}", self.path))?;
        Ok(Some(member.and_then(|member| number(&member, "/access_level")) >= Some(DEVELOPER)))
    }

    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        Ok(self.api.get(&format!("{}/issues/{number}", self.path))?.map(|issue| Issue {
            title: text(&issue, "/title").to_owned(),
            text: text(&issue, "/description").to_owned(),
            url: text(&issue, "/web_url").to_owned(),
        }))
    }
}

/// Converts a person's open comment. An internal note is left out, because the agent's summary is
/// public.
fn read_note(note: &Value) -> Option<Feedback> {
    let name = text(note, "/author/username");
    let is_token =
        (name.starts_with("project_") || name.starts_with("group_")) && name.contains("_bot");
    let is_bot = is_token || name.starts_with("service_account_");
    if is_bot || ["/system", "/resolved", "/internal"].into_iter().any(|at| is_set(note, at)) {
        return None;
    }
    let line = number(note, "/position/new_line").or(number(note, "/position/old_line"));
    Some(Feedback {
        key: format!("note-{}", id(note)),
        author: Some(number(note, "/author/id")?.to_string()),
        heading: Feedback::comment_heading(name, text(note, "/position/new_path"), line),
        text: text(note, "/body").to_owned(),
    })
}
