//! The part of GitHub's REST API that Gitea and Forgejo have too.

use nexus_domain::tasks::PullRequestState;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{Api, encoded, id, is_set, number, text, texts};
use super::{
    Author, CheckRun, CheckState, Comment, ForgeError, ForgeResult, Issue, Obstacle, Proposal,
    Pull, Repository, Thread,
};

/// A repository behind that API.
#[derive(Debug)]
pub(super) struct Rest {
    pub(super) api: Api,
    /// The repository's path in the API, `repos/OWNER/NAME`.
    pub(super) path: String,
}

impl Rest {
    /// Reads all pages of one of the repository's lists.
    pub(super) fn list(&self, path: &str, at: &str) -> ForgeResult<Vec<Value>> {
        self.api.list(&format!("{}/{path}", self.path), at)
    }

    /// Reads one of the repository's objects.
    pub(super) fn get(&self, path: &str) -> ForgeResult<Option<Value>> {
        self.api.get(&format!("{}/{path}", self.path))
    }

    /// Like [`Self::get`], for an object that only some logins may read.
    pub(super) fn get_if_allowed(&self, path: &str) -> ForgeResult<Option<Value>> {
        match self.get(path) {
            Err(ForgeError::Refused { status: 403, .. }) => Ok(None),
            result => result,
        }
    }

    /// Returns whether the repository has turned off both merge commits and squashing. `keys` are
    /// the pointers of those two settings, which a login without write access may not get.
    pub(super) fn only_rebases(&self, keys: [&str; 2]) -> ForgeResult<bool> {
        let found = self.api.get_repository(&self.path)?;
        Ok(keys.iter().all(|key| found.pointer(key) == Some(&Value::Bool(false))))
    }

    /// Creates an object in the repository.
    pub(super) fn post(&self, path: &str, body: &Value) -> ForgeResult<Value> {
        self.api.write(Method::POST, &format!("{}/{path}", self.path), body)
    }

    pub(super) fn repository(&self) -> ForgeResult<Repository> {
        let found = self.api.get_repository(&self.path)?;
        Ok(Repository {
            id: id(&found),
            name: text(&found, "/full_name").to_owned(),
            page: text(&found, "/html_url").to_owned(),
            default_branch: text(&found, "/default_branch").to_owned(),
            parent: texts(&found, &["/parent/full_name"]).pop(),
            can_push: found.pointer("/permissions/push").and_then(Value::as_bool),
        })
    }

    pub(super) fn adopt(&mut self, repository: &Repository) {
        if let Some((owner, name)) = repository.name.split_once('/') {
            self.path = format!("repos/{}/{}", encoded(owner), encoded(name).replace("%2E", "."));
        }
    }

    /// Converts a pull request. It leaves out whether that can merge.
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
            base: text(pull, "/base/ref").to_owned(),
            head: text(pull, "/head/sha").to_owned(),
            merge_commit: text(pull, "/merge_commit_sha").to_owned(),
            obstacle: is_set(pull, "/draft").then_some(Obstacle::Draft),
            ..Pull::default()
        })
    }

    /// Returns the proposal's pull request among the results of a query.
    pub(super) fn find_in(&self, query: &str, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        let found = self.list(query, "")?.into_iter().find(|pull| {
            let source = proposal.fork.as_ref().map(|it| it.id).or(number(pull, "/base/repo/id"));
            text(pull, "/head/ref") == proposal.branch
                && text(pull, "/base/ref") == proposal.base
                && number(pull, "/head/repo/id") == source
        });
        found.map(|pull| self.read_pull(&pull)).transpose()
    }

    /// Opens a pull request with the fields of `own`, and those that all forges have.
    pub(super) fn open(&self, proposal: &Proposal, mut own: Value) -> ForgeResult<Pull> {
        let Proposal { branch, base, body, fork, .. } = proposal;
        let owner = fork.as_ref().map(|fork| format!("{}:", fork.owner())).unwrap_or_default();
        let fields =
            [("head", format!("{owner}{branch}")), ("base", base.clone()), ("body", body.clone())];
        if let Some(own) = own.as_object_mut() {
            own.extend(fields.map(|(name, value)| (name.to_owned(), value.into())));
        }
        self.read_pull(&self.post("pulls", &own)?)
    }

    pub(super) fn reopen(&self, pull: &Pull) -> ForgeResult<Pull> {
        let path = format!("{}/pulls/{}", self.path, pull.number);
        self.read_pull(&self.api.write(Method::PATCH, &path, &json!({"state": "open"}))?)
    }

    /// Returns the statuses of a commit, whose state is at the JSON pointer `state_at`.
    pub(super) fn statuses(&self, of: &str, state_at: &str) -> ForgeResult<Vec<CheckRun>> {
        let statuses = self.list(&format!("commits/{}/status", encoded(of)), "/statuses")?;
        let read = |status: Value| CheckRun {
            // Gitea numbers the statuses of each commit from 1.
            key: format!("status-{of:.12}-{}", id(&status)),
            name: text(&status, "/context").to_owned(),
            state: match text(&status, state_at) {
                "failure" | "error" => CheckState::Failed,
                "pending" => CheckState::Pending,
                _ => CheckState::Passed,
            },
            is_skipped: text(&status, state_at) == "skipped",
            details: texts(&status, &["/description", "/target_url"]),
            log: None,
        };
        Ok(statuses.into_iter().map(read).collect())
    }

    /// Returns the comments outside reviews.
    pub(super) fn comments(&self, pull: &Pull) -> ForgeResult<Vec<Thread>> {
        let comments = self.list(&format!("issues/{}/comments", pull.number), "")?;
        let comments = comments.iter().filter_map(|it| read_comment("comment", it));
        Ok(comments.map(Thread::of_comment).collect())
    }

    pub(super) fn comment(&self, pull: &Pull, text: &str) -> ForgeResult<()> {
        self.post(&format!("issues/{}/comments", pull.number), &json!({"body": text})).map(drop)
    }

    /// Returns whether a collaborator may push.
    pub(super) fn can_write(&self, user: &str) -> ForgeResult<bool> {
        let found = self.get(&format!("collaborators/{}/permission", encoded(user)))?;
        let permission = found.as_ref().map(|it| text(it, "/permission"));
        Ok(matches!(permission, Some("write" | "admin" | "owner")))
    }

    pub(super) fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        let found = self.get(&format!("issues/{number}"))?;
        let found = found.filter(|issue| issue.get("pull_request").is_none_or(Value::is_null));
        Ok(found.map(|issue| Issue {
            title: text(&issue, "/title").to_owned(),
            text: text(&issue, "/body").to_owned(),
            url: text(&issue, "/html_url").to_owned(),
        }))
    }
}

/// Returns the author of a comment or a review.
pub(super) fn read_author(comment: &Value) -> Author {
    Author {
        name: text(comment, "/user/login").to_owned(),
        id: number(comment, "/user/id").unwrap_or_default(),
        is_bot: text(comment, "/user/type") == "Bot",
        is_associated: matches!(
            text(comment, "/author_association"),
            "OWNER" | "MEMBER" | "COLLABORATOR"
        ),
    }
}

/// Converts a comment or a review, unless it is empty or its author was deleted.
pub(super) fn read_comment(kind: &str, comment: &Value) -> Option<Comment> {
    let author = read_author(comment);
    let body = text(comment, "/body").trim();
    (!author.name.is_empty() && !body.is_empty()).then(|| Comment {
        key: format!("{kind}-{}", id(comment)),
        author,
        text: body.to_owned(),
        is_dismissed: false,
    })
}
