//! The REST API of Gitea and Forgejo, where it differs from that of GitHub.

use serde_json::Value;

use super::api::{encoded, id, is_set, number, text};
use super::github::{GitHub, read_comment};
use super::{Feedback, Forge, ForgeError, ForgeResult, Issue, Proposal, Pull};

/// A repository on Gitea or Forgejo.
#[derive(Debug)]
pub(super) struct Gitea(pub(super) GitHub);

impl Gitea {
    /// Returns whether a user is in a team that may push. A hidden membership does not count.
    fn is_in_writing_team(&self, teams: &[Value], user: &str) -> ForgeResult<bool> {
        for team in teams {
            if matches!(text(team, "/units_map/repo.code"), "write" | "admin" | "owner") {
                match self.0.api.get(&format!("teams/{}/members/{}", id(team), encoded(user))) {
                    Ok(Some(_)) => return Ok(true),
                    Ok(None) | Err(ForgeError::Refused { status: 403, .. }) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(false)
    }
}

impl Forge for Gitea {
    fn check_access(&self) -> ForgeResult<String> {
        let GitHub { api, path } = &self.0;
        let repository = api.get_with_login(path)?;
        let page = text(&repository, "/html_url");
        // A public repository answers without a login too.
        if !is_set(&repository, "/permissions/push") {
            return Err(api.login_error(&format!("there is no login with write access to {page}")));
        }
        Ok(page.to_owned())
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        let Some(pull) = self.0.get(&format!("pulls/{number}"))? else { return Ok(None) };
        Ok(Some(Pull {
            // `ref` changes when the branch is deleted.
            branch: text(&pull, "/head/label").to_owned(),
            has_conflict: (!is_set(&pull, "/draft")).then(|| !is_set(&pull, "/mergeable")),
            ..self.0.read_pull(&pull)?
        }))
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        self.0.find_in("pulls?state=open", proposal)
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        self.0.open(proposal)
    }

    fn update(&self, pull: &Pull, body: &str) -> ForgeResult<Pull> {
        self.0.update(pull, body)
    }

    fn feedback(&self, pull: &Pull) -> ForgeResult<Vec<Feedback>> {
        let mut found = self.0.statuses_and_comments(pull, "/status")?;
        let reviews = format!("pulls/{}/reviews", pull.number);
        for review in self.0.list(&reviews, "")? {
            match text(&review, "/state") {
                _ if is_set(&review, "/dismissed") => continue,
                "REQUEST_CHANGES" | "COMMENT" => found.extend(read_comment("review", &review, &[])),
                "APPROVED" => {}
                _ => continue,
            }
            if number(&review, "/comments_count") == Some(0) {
                continue;
            }
            for comment in self.0.list(&format!("{reviews}/{}/comments", id(&review)), "")? {
                if comment.get("resolver").is_none_or(Value::is_null) {
                    let line_at = ["/position", "/original_position"];
                    found.extend(read_comment("line", &comment, &line_at));
                }
            }
        }
        Ok(found)
    }

    fn can_write(&self, author: &str) -> ForgeResult<bool> {
        match self.0.can_write(author) {
            // Only a repository's administrators may ask for another person's permission, and
            // Gitea answers "read" for a person who has write access through a team.
            Ok(false) | Err(ForgeError::Refused { status: 403, .. }) => {}
            result => return result,
        }
        match self.0.list("teams", "") {
            // A user owns the repository. An organization's assignees would include its readers.
            Err(ForgeError::Refused { status: 405, .. }) => {
                Ok(self.0.list("assignees", "")?.iter().any(|user| text(user, "/login") == author))
            }
            Err(ForgeError::Refused { status: 403 | 404, .. }) => Ok(false),
            teams => self.is_in_writing_team(&teams?, author),
        }
    }

    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        self.0.issue(number)
    }
}
