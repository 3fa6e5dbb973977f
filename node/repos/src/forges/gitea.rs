//! The REST API of Gitea and Forgejo, where it differs from that of GitHub.

use serde_json::Value;

use super::api::{encoded, id, is_set, number, text};
use super::github::{GitHub, read_comment};
use super::{Feedback, Forge, ForgeError, ForgeResult, Issue, Proposal, Pull};

/// A repository on Gitea or Forgejo.
#[derive(Debug)]
pub(super) struct Gitea(pub(super) GitHub);

impl Gitea {
    /// Returns whether a user is in a team that may push; `None` if such a team is hidden.
    fn is_in_writing_team(&self, teams: &[Value], user: &str) -> ForgeResult<Option<bool>> {
        let is_visible = |path: &str| match self.0.api.get(path) {
            Err(ForgeError::Refused { status: 403, .. }) => Ok(false),
            result => result.map(|found| found.is_some()),
        };
        let mut answer = Some(false);
        for team in teams {
            if matches!(text(team, "/units_map/repo.code"), "write" | "admin" | "owner") {
                let path = format!("teams/{}", id(team));
                if is_visible(&format!("{path}/members/{}", encoded(user)))? {
                    return Ok(Some(true));
                }
                if answer.is_some() && !is_visible(&path)? {
                    answer = None;
                }
            }
        }
        Ok(answer)
    }

    /// Returns whether a user can be assigned. All writers can, and an organization's readers too.
    fn is_assignee(&self, user: &str) -> ForgeResult<bool> {
        Ok(self.0.list("assignees", "")?.iter().any(|it| text(it, "/login") == user))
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

    fn can_write(&self, author: &str) -> ForgeResult<Option<bool>> {
        let sees_collaborators = match self.0.can_write(author) {
            // Gitea answers "read" for a person who has write access through a team.
            Ok(Some(false)) => true,
            // Only a repository's administrators may ask for another person's permission.
            Err(ForgeError::Refused { status: 403, .. }) => false,
            result => return result,
        };
        let is_in_team = match self.0.list("teams", "") {
            // A user owns the repository.
            Err(ForgeError::Refused { status: 405, .. }) => {
                return self.is_assignee(author).map(Some);
            }
            Err(ForgeError::Refused { status: 403 | 404, .. }) => None,
            teams => self.is_in_writing_team(&teams?, author)?,
        };
        if is_in_team.is_some_and(|is_member| is_member || sees_collaborators) {
            return Ok(is_in_team);
        }
        Ok((!self.is_assignee(author)?).then_some(false))
    }

    fn issue(&self, number: u64) -> ForgeResult<Option<Issue>> {
        self.0.issue(number)
    }
}
