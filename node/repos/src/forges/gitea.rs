//! The REST API of Gitea and Forgejo, where it differs from that of GitHub.

use serde_json::{Value, json};

use super::api::{Api, encoded, id, is_set, items, number, text};
use super::rest::{Rest, read_author, read_comment};
use super::{
    Author, CheckRun, CheckState, Comment, Discussion, Download, Forge, ForgeError, ForgeResult,
    Issue, MergeRules, Place, Proposal, Pull, Repository, Thread,
};

/// The part of a status's link that shows it to be a job of Gitea Actions.
const ACTIONS: &str = "/actions/runs/";

/// A repository on Gitea or Forgejo.
#[derive(Debug)]
pub(super) struct Gitea(pub(super) Rest);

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

    /// Returns the id of the job behind a status's link.
    ///
    /// A member can list the jobs of one run, by its id. The link has the run's number within the
    /// repository, which is not always its id. Before Gitea 1.26, only an owner can list all jobs.
    fn find_job(&self, link: &str) -> ForgeResult<Option<u64>> {
        let run = link.trim_start_matches(ACTIONS).split('/').next().unwrap_or_default();
        let own = format!("actions/runs/{}/jobs", encoded(run));
        for list in [own.as_str(), "actions/jobs?status=failure"] {
            let jobs = match self.0.list(list, "/jobs") {
                Err(ForgeError::Refused { .. }) => continue,
                jobs => jobs?,
            };
            if let Some(job) = jobs.iter().find(|job| text(job, "/html_url").ends_with(link)) {
                return Ok(Some(id(job)));
            }
        }
        Ok(None)
    }

    /// Returns the rule that protects a branch. Only the repository's administrators get it.
    fn protection(&self, branch: &Value) -> ForgeResult<Option<Value>> {
        match text(branch, "/effective_branch_protection_name") {
            "" => Ok(None),
            name => self.0.get_if_allowed(&format!("branch_protections/{}", encoded(name))),
        }
    }

    /// Returns whether a user can be assigned. All writers can, and an organization's readers too.
    fn is_assignee(&self, user: &str) -> ForgeResult<bool> {
        Ok(self.0.list("assignees", "")?.iter().any(|it| text(it, "/login") == user))
    }
}

impl Forge for Gitea {
    fn repository(&self) -> ForgeResult<Repository> {
        self.0.repository()
    }

    fn adopt(&mut self, repository: &Repository) {
        self.0.adopt(repository);
    }

    fn api(&self) -> &Api {
        &self.0.api
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        let Some(pull) = self.0.get(&format!("pulls/{number}"))? else { return Ok(None) };
        // The merge base is current only once Gitea has looked for conflicts.
        let is_outdated =
            is_set(&pull, "/mergeable") && text(&pull, "/merge_base") != text(&pull, "/base/sha");
        Ok(Some(Pull {
            is_outdated,
            // `ref` changes when the branch is deleted.
            branch: text(&pull, "/head/label").to_owned(),
            // Gitea calls no draft mergeable.
            has_conflict: (!is_set(&pull, "/draft")).then(|| !is_set(&pull, "/mergeable")),
            ..self.0.read_pull(&pull)?
        }))
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        self.0.find_in("pulls?state=open", proposal)
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        let mark = if proposal.is_draft { "WIP: " } else { "" };
        self.0.open(proposal, json!({"title": format!("{mark}{}", proposal.title)}))
    }

    fn reopen(&self, pull: &Pull) -> ForgeResult<Pull> {
        self.0.reopen(pull)
    }

    fn checks(&self, pull: &Pull) -> ForgeResult<Vec<CheckRun>> {
        let mut checks = self.0.statuses(&pull.head, "/status")?;
        for check in &mut checks {
            let link = check.details.last().and_then(|it| it.split_once(ACTIONS));
            check.log = link.map(|(_, job)| format!("{ACTIONS}{job}"));
            // Gitea Actions report a cancelled job as a failure.
            if check.log.is_some() && check.details.iter().any(|it| it == "Has been cancelled") {
                check.state = CheckState::Cancelled;
            }
        }
        Ok(checks)
    }

    fn rules(&self, branch: &str) -> ForgeResult<MergeRules> {
        let found = self.0.get(&format!("branches/{}", encoded(branch)))?.unwrap_or_default();
        let mut patterns = items(&found, "/status_check_contexts");
        if !is_set(&found, "/enable_status_check") {
            patterns = &[];
        }
        let protection = self.protection(&found)?;
        Ok(MergeRules {
            required: patterns.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            has_patterns: true,
            only_rebases: self.0.only_rebases(["/allow_merge_commits", "/allow_squash_merge"])?,
            may_block_outdated: is_set(&found, "/protected") && protection.is_none(),
            blocks_outdated: protection.is_some_and(|it| is_set(&it, "/block_on_outdated_branch")),
            ..MergeRules::default()
        })
    }

    fn log(&self, check: &CheckRun) -> ForgeResult<Option<Download>> {
        let Some(link) = &check.log else { return Ok(None) };
        let Some(job) = self.find_job(link)? else { return Ok(None) };
        self.0.api.download(&format!("{}/actions/jobs/{job}/logs", self.0.path))
    }

    fn discussion(&self, pull: &Pull) -> ForgeResult<Discussion> {
        let mut found = Discussion { threads: self.0.comments(pull)?, ..Discussion::default() };
        let reviews = format!("pulls/{}/reviews", pull.number);
        let mut lines = Vec::new();
        let base = self.0.get(&format!("branches/{}", encoded(&pull.base)))?;
        let mut missing = base.and_then(|it| number(&it, "/required_approvals")).unwrap_or(0);
        for review in self.0.list(&reviews, "")? {
            let state = text(&review, "/state");
            let is_dismissed = is_set(&review, "/dismissed");
            if matches!(state, "REQUEST_CHANGES" | "COMMENT") && !is_dismissed {
                found.threads.extend(read_comment("review", &review).map(Thread::of_comment));
            }
            if matches!(state, "REQUEST_CHANGES" | "APPROVED") {
                found.add_verdict(read_author(&review), state != "APPROVED" && !is_dismissed);
            }
            // Only the latest review of each reviewer is official.
            let is_official = is_set(&review, "/official");
            if is_official && matches!(state, "REQUEST_CHANGES" | "APPROVED") {
                found.official.insert(read_author(&review).name);
            }
            if state == "APPROVED" && is_official && !is_dismissed {
                missing = missing.saturating_sub(1);
            }
            if state != "PENDING" && number(&review, "/comments_count") != Some(0) {
                let comments = self.0.list(&format!("{reviews}/{}/comments", id(&review)), "")?;
                lines.extend(comments.into_iter().map(|comment| (comment, is_dismissed)));
            }
        }
        lines.sort_by_key(|(comment, _)| id(comment));
        found.threads.extend(threads(&lines));
        Ok(Discussion { lacks_approvals: missing > 0, ..found })
    }

    fn comment(&self, pull: &Pull, text: &str) -> ForgeResult<()> {
        self.0.comment(pull, text)
    }

    /// Gitea has no call for a reply, but shows the comments on one line as one thread.
    fn reply(&self, pull: &Pull, thread: &Thread, reply: &str) -> ForgeResult<bool> {
        let Some(Place { file, lines: Some((_, line)), is_old_side, .. }) = &thread.place else {
            return Ok(false);
        };
        let reviews = format!("pulls/{}/reviews", pull.number);
        // A new review would publish the login's pending one.
        if self.0.list(&reviews, "")?.iter().any(|it| text(it, "/state") == "PENDING") {
            return Ok(false);
        }
        let side = if *is_old_side { "old_position" } else { "new_position" };
        let comment = json!({"path": file, side: line, "body": reply});
        self.0.post(&reviews, &json!({"event": "COMMENT", "comments": [comment]})).map(|_| true)
    }

    fn can_write(&self, author: &Author) -> ForgeResult<Option<bool>> {
        let author = author.name.as_str();
        let sees_collaborators = match self.0.can_write(author) {
            // Gitea answers "read" for a person who has write access through a team.
            Ok(false) => true,
            // Only a repository's administrators may ask for another person's permission.
            Err(ForgeError::Refused { status: 403, .. }) => false,
            result => return result.map(Some),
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

/// Joins the comments on the same line. Each comes with whether its review was dismissed.
fn threads(lines: &[(Value, bool)]) -> Vec<Thread> {
    let mut all: Vec<Thread> = Vec::new();
    for (line, is_dismissed) in lines {
        let Some(comment) = read_comment("line", line) else { continue };
        let comment = Comment { is_dismissed: *is_dismissed, ..comment };
        let [new, old] =
            ["/position", "/original_position"].map(|at| number(line, at).filter(|it| *it > 0));
        let file = text(line, "/path").to_owned();
        let hunk = text(line, "/diff_hunk").to_owned();
        let id = format!("{new:?} {old:?} {file}");
        // A comment after a resolution may be about new code on that line.
        match all.iter_mut().find(|it| it.id == id && it.is_resolved == Some(false)) {
            Some(thread) => thread.comments.push(comment),
            None => all.push(Thread {
                id,
                place: Some(Place {
                    file,
                    lines: new.or(old).map(|it| (it, it)),
                    is_old_side: new.is_none(),
                    hunk,
                }),
                is_resolved: Some(line.get("resolver").is_some_and(|it| !it.is_null())),
                comments: vec![comment],
            }),
        }
    }
    all
}
