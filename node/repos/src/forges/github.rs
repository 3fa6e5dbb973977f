//! The REST API of GitHub and GitHub Enterprise.

use std::collections::BTreeSet;

use nexus_domain::tasks::PullRequestState;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{Api, encoded, id, is_set, number, text};
use super::{Feedback, Forge, ForgeError, ForgeResult, Issue, Proposal, Pull};

/// A repository on GitHub.
#[derive(Debug)]
pub(super) struct GitHub {
    pub(super) api: Api,
    /// The repository's path in the API, `repos/OWNER/NAME`.
    pub(super) path: String,
}

impl GitHub {
    /// Reads all pages of one of the repository's lists.
    pub(super) fn list(&self, path: &str, at: &str) -> ForgeResult<Vec<Value>> {
        self.api.list(&format!("{}/{path}", self.path), at)
    }

    /// Reads one of the repository's objects.
    pub(super) fn get(&self, path: &str) -> ForgeResult<Option<Value>> {
        self.api.get(&format!("{}/{path}", self.path))
    }

    /// Converts a pull request.
    pub(super) fn read_pull(&self, pull: &Value) -> ForgeResult<Pull> {
        let state = match text(pull, "/state") {
            "open" => PullRequestState::Open,
            "closed" if is_set(pull, "/merged") => PullRequestState::Merged,
            "closed" => PullRequestState::Closed,
            _ => return Err(self.api.invalid_response()),
        };
        Ok(Pull {
            number: number(pull, "/number").ok_or_else(|| self.api.invalid_response())?,
            url: text(pull, "/html_url").to_owned(),
            state,
            branch: text(pull, "/head/ref").to_owned(),
            head: text(pull, "/head/sha").to_owned(),
            merge_commit: text(pull, "/merge_commit_sha").to_owned(),
            has_conflict: match text(pull, "/mergeable_state") {
                "unknown" => None,
                known => Some(known == "dirty"),
            },
            failed_pipeline: None,
        })
    }

    /// Returns the proposal's pull request among the results of a query.
    pub(super) fn find_in(&self, query: &str, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        let found = self.list(query, "")?.into_iter().find(|pull| {
            text(pull, "/head/ref") == proposal.branch
                && text(pull, "/base/ref") == proposal.base
                && number(pull, "/head/repo/id") == number(pull, "/base/repo/id")
        });
        found.map(|pull| self.read_pull(&pull)).transpose()
    }

    /// Returns the failed commit statuses, whose state is at the JSON pointer `state_at`, and the
    /// comments outside reviews.
    pub(super) fn statuses_and_comments(
        &self,
        pull: &Pull,
        state_at: &str,
    ) -> ForgeResult<Vec<Feedback>> {
        let mut found = Vec::new();
        for status in self.list(&format!("commits/{}/status", encoded(&pull.head)), "/statuses")? {
            if matches!(text(&status, state_at), "failure" | "error") {
                // Gitea numbers the statuses of each commit from 1.
                let key = format!("status-{:.12}-{}", pull.head, id(&status));
                let details = [text(&status, "/description"), text(&status, "/target_url")];
                found.push(Feedback::of_failure(key, text(&status, "/context"), &details));
            }
        }
        let comments = self.list(&format!("issues/{}/comments", pull.number), "")?;
        found.extend(comments.iter().filter_map(|it| read_comment("comment", it, &[])));
        Ok(found)
    }
}

impl Forge for GitHub {
    fn check_access(&self) -> ForgeResult<String> {
        Ok(text(&self.api.get_with_login(&self.path)?, "/html_url").to_owned())
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        self.get(&format!("pulls/{number}"))?.map(|pull| self.read_pull(&pull)).transpose()
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        // After a transfer, origin's URL may still name the former owner.
        let repository = self.api.get_with_login(&self.path)?;
        let head = encoded(&format!("{}:{}", text(&repository, "/owner/login"), proposal.branch));
        self.find_in(&format!("pulls?state=open&head={head}"), proposal)
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        let Proposal { branch, base, title, body } = proposal;
        let pull = json!({"head": branch, "base": base, "title": title, "body": body});
        self.read_pull(&self.api.write(Method::POST, &format!("{}/pulls", self.path), &pull)?)
    }

    fn update(&self, pull: &Pull, body: &str) -> ForgeResult<Pull> {
        let change = if pull.state == PullRequestState::Closed {
            json!({"body": body, "state": "open"})
        } else {
            json!({"body": body})
        };
        let path = format!("{}/pulls/{}", self.path, pull.number);
        self.read_pull(&self.api.write(Method::PATCH, &path, &change)?)
    }

    fn feedback(&self, pull: &Pull) -> ForgeResult<Vec<Feedback>> {
        let mut found = self.statuses_and_comments(pull, "/state")?;
        let head = encoded(&pull.head);
        let runs = match self.list(&format!("commits/{head}/check-runs"), "/check_runs") {
            // A fine-grained token cannot get the permission for checks, only that for Actions.
            Err(ForgeError::Refused { status: 403, .. }) => {
                self.list(&format!("actions/runs?head_sha={head}"), "/workflow_runs")?
            }
            runs => runs?,
        };
        for run in runs {
            if matches!(text(&run, "/conclusion"), "failure" | "timed_out" | "startup_failure") {
                let details = ["/output/title", "/output/summary", "/output/text", "/html_url"];
                let details = details.map(|at| text(&run, at));
                let key = format!("run-{}", id(&run));
                found.push(Feedback::of_failure(key, text(&run, "/name"), &details));
            }
        }
        let mut published = BTreeSet::new();
        for review in self.list(&format!("pulls/{}/reviews", pull.number), "")? {
            match text(&review, "/state") {
                "CHANGES_REQUESTED" | "COMMENTED" => {
                    found.extend(read_comment("review", &review, &[]));
                }
                "APPROVED" => {}
                _ => continue,
            }
            published.insert(id(&review));
        }
        if !published.is_empty() {
            for comment in self.list(&format!("pulls/{}/comments", pull.number), "")? {
                let review = number(&comment, "/pull_request_review_id");
                if review.is_some_and(|review| published.contains(&review)) {
                    found.extend(read_comment("line", &comment, &["/line", "/original_line"]));
                }
            }
        }
        Ok(found)
    }

    fn can_write(&self, author: &str) -> ForgeResult<Option<bool>> {
        let found = self.get(&format!("collaborators/{}/permission", encoded(author)))?;
        let permission = found.as_ref().map(|it| text(it, "/permission"));
        Ok(Some(matches!(permission, Some("write" | "admin" | "owner"))))
    }

    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        let found = self.get(&format!("issues/{number}"))?;
        let found = found.filter(|issue| issue.get("pull_request").is_none_or(Value::is_null));
        Ok(found.map(|issue| Issue {
            title: text(&issue, "/title").to_owned(),
            text: text(&issue, "/body").to_owned(),
            url: text(&issue, "/html_url").to_owned(),
        }))
    }
}

/// Converts a person's comment or review, unless it is empty. Its line is at one of the JSON
/// pointers `line_at`.
pub(super) fn read_comment(kind: &str, comment: &Value, line_at: &[&str]) -> Option<Feedback> {
    let (author, body) = (text(comment, "/user/login"), text(comment, "/body").trim());
    if author.is_empty() || body.is_empty() || text(comment, "/user/type") == "Bot" {
        return None;
    }
    let line = line_at.iter().filter_map(|at| number(comment, at)).find(|line| *line > 0);
    Some(Feedback {
        key: format!("{kind}-{}", id(comment)),
        author: Some(author.to_owned()),
        heading: Feedback::comment_heading(author, text(comment, "/path"), line),
        text: body.to_owned(),
    })
}
