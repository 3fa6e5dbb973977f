//! The REST API of GitLab, which calls a pull request a merge request.

mod pipelines;

use nexus_domain::tasks::PullRequestState;
use reqwest::Method;
use serde_json::{Value, json};

use super::api::{Api, encoded, id, is_set, items, number, text, texts};
use super::{
    Author, CheckRun, Comment, Discussion, Download, Forge, ForgeResult, Issue, MergeRules,
    Obstacle, Place, Proposal, Pull, Repository, Thread,
};

/// The access level of the role Developer, the lowest that may push.
const DEVELOPER: u64 = 30;

/// A project on GitLab.
#[derive(Debug)]
pub(super) struct GitLab {
    pub(super) api: Api,
    /// The project's path in the API, `projects/GROUP%2FNAME` or `projects/ID`.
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
        let merged = texts(request, &["/merge_commit_sha", "/squash_commit_sha", "/sha"]);
        Ok(Pull {
            number: number(request, "/iid").ok_or_else(|| self.api.invalid_response())?,
            url: text(request, "/web_url").to_owned(),
            state,
            branch: text(request, "/source_branch").to_owned(),
            base: text(request, "/target_branch").to_owned(),
            head: text(request, "/sha").to_owned(),
            merge_commit: merged.into_iter().next().unwrap_or_default(),
            has_conflict: match text(request, "/merge_status") {
                "unchecked" | "checking" | "cannot_be_merged_recheck" => None,
                _ => Some(is_set(request, "/has_conflicts")),
            },
            obstacle: match text(request, "/detailed_merge_status") {
                "draft_status" => Some(Obstacle::Draft),
                "not_approved" | "requested_changes" | "discussions_not_resolved" => {
                    Some(Obstacle::NeedsReview)
                }
                "need_rebase" => Some(Obstacle::Behind),
                "" | "mergeable" | "conflict" | "checking" | "unchecked" | "preparing"
                | "approvals_syncing" | "ci_still_running" => None,
                _ => Some(Obstacle::Blocked),
            },
            is_mergeable: text(request, "/detailed_merge_status") == "mergeable",
            is_outdated: false,
            has_auto_merge: is_set(request, "/merge_when_pipeline_succeeds"),
            revision: None,
            pipeline: request.get("head_pipeline").filter(|it| it.is_object()).cloned(),
        })
    }

    fn path_of(&self, pull: &Pull) -> String {
        format!("{}/merge_requests/{}", self.path, pull.number)
    }
}

impl Forge for GitLab {
    fn repository(&self) -> ForgeResult<Repository> {
        // A public project answers without a login too.
        let user = self.api.get_with_login("user")?;
        let found = self.api.get_with_login(&self.path)?;
        let levels = ["project_access", "group_access"]
            .map(|it| number(&found, &format!("/permissions/{it}/access_level")));
        let is_listed = levels.into_iter().any(|level| level >= Some(DEVELOPER));
        // Access through a shared group is in neither field.
        let can_push = is_listed
            || is_set(&user, "/is_admin")
            || self.can_write(&Author { id: id(&user), ..Author::default() })? == Some(true);
        Ok(Repository {
            id: id(&found),
            name: text(&found, "/path_with_namespace").to_owned(),
            page: text(&found, "/web_url").to_owned(),
            default_branch: text(&found, "/default_branch").to_owned(),
            parent: texts(&found, &["/forked_from_project/path_with_namespace"]).pop(),
            can_push: Some(can_push),
        })
    }

    fn adopt(&mut self, repository: &Repository) {
        self.path = format!("projects/{}", repository.id);
    }

    fn api(&self) -> &Api {
        &self.api
    }

    fn pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        let found = self.api.get(&format!("{}/merge_requests/{number}", self.path))?;
        found.map(|request| self.read_pull(&request)).transpose()
    }

    fn find(&self, proposal: &Proposal) -> ForgeResult<Option<Pull>> {
        let branch = encoded(&proposal.branch);
        let query = format!("{}/merge_requests?state=opened&source_branch={branch}", self.path);
        let found = self.api.list(&query, "")?.into_iter().find(|request| {
            let fork = proposal.fork.as_ref().map(|fork| fork.id);
            text(request, "/source_branch") == proposal.branch
                && text(request, "/target_branch") == proposal.base
                && number(request, "/source_project_id")
                    == fork.or(number(request, "/target_project_id"))
        });
        found.map(|request| self.read_pull(&request)).transpose()
    }

    fn open(&self, proposal: &Proposal) -> ForgeResult<Pull> {
        let Proposal { branch, base, title, body, is_draft, fork } = proposal;
        let title = format!("{}{title}", if *is_draft { "Draft: " } else { "" });
        let source = fork.as_ref().map_or(self.path.clone(), |it| format!("projects/{}", it.id));
        let request = json!({
            "source_branch": branch, "target_branch": base, "title": title, "description": body,
            "target_project_id": self.path.trim_start_matches("projects/").parse::<u64>().ok(),
        });
        self.read_pull(&self.api.write(
            Method::POST,
            &format!("{source}/merge_requests"),
            &request,
        )?)
    }

    fn reopen(&self, pull: &Pull) -> ForgeResult<Pull> {
        let change = json!({"state_event": "reopen"});
        self.read_pull(&self.api.write(Method::PUT, &self.path_of(pull), &change)?)
    }

    fn checks(&self, pull: &Pull) -> ForgeResult<Vec<CheckRun>> {
        pull.pipeline.as_ref().map_or(Ok(Vec::new()), |pipeline| self.checks_of(pipeline))
    }

    /// GitLab would take a merge commit of the target into a history that is meant to be linear.
    fn rules(&self, _branch: &str) -> ForgeResult<MergeRules> {
        let project = self.api.get_with_login(&self.path)?;
        let is_linear = matches!(text(&project, "/merge_method"), "ff" | "rebase_merge");
        let only_rebases = is_linear && text(&project, "/squash_option") != "always";
        Ok(MergeRules { only_rebases, ..MergeRules::default() })
    }

    fn log(&self, check: &CheckRun) -> ForgeResult<Option<Download>> {
        check.log.as_ref().map_or(Ok(None), |path| self.api.download(path))
    }

    fn discussion(&self, pull: &Pull) -> ForgeResult<Discussion> {
        // The comments of a pending review are draft notes, which are not in this list.
        let threads = self.api.list(&format!("{}/discussions", self.path_of(pull)), "")?;
        Ok(Discussion {
            threads: threads.iter().filter_map(read_thread).collect(),
            ..Discussion::default()
        })
    }

    fn comment(&self, pull: &Pull, text: &str) -> ForgeResult<()> {
        let path = format!("{}/notes", self.path_of(pull));
        self.api.write(Method::POST, &path, &json!({"body": text})).map(drop)
    }

    fn reply(&self, pull: &Pull, thread: &Thread, text: &str) -> ForgeResult<bool> {
        let path = format!("{}/discussions/{}/notes", self.path_of(pull), encoded(&thread.id));
        self.api.write(Method::POST, &path, &json!({"body": text})).map(|_| true)
    }

    fn can_write(&self, author: &Author) -> ForgeResult<Option<bool>> {
        let member = self.api.get(&format!("{}/members/all/{}", self.path, author.id))?;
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

/// Converts a discussion. Internal notes are left out, because the agent's answer is public.
fn read_thread(thread: &Value) -> Option<Thread> {
    let notes = items(thread, "/notes").iter();
    let notes =
        Vec::from_iter(notes.filter(|it| !is_set(it, "/system") && !is_set(it, "/internal")));
    let first = notes.first()?;
    let place = first.get("position").filter(|it| it.is_object()).map(|position| {
        let is_old_side = number(position, "/new_line").is_none();
        let side = if is_old_side { "old_line" } else { "new_line" };
        let start = number(position, &format!("/line_range/start/{side}"));
        let lines = number(position, &format!("/{side}")).map(|last| (start.unwrap_or(last), last));
        Place {
            file: text(position, "/new_path").to_owned(),
            lines,
            is_old_side,
            hunk: String::new(),
        }
    });
    Some(Thread {
        id: text(thread, "/id").to_owned(),
        place,
        is_resolved: is_set(first, "/resolvable").then(|| is_set(first, "/resolved")),
        comments: notes.into_iter().map(read_note).collect(),
    })
}

fn read_note(note: &Value) -> Comment {
    let name = text(note, "/author/username").to_owned();
    let is_token =
        (name.starts_with("project_") || name.starts_with("group_")) && name.contains("_bot");
    let is_bot = is_token || name.starts_with("service_account_") || name == "GitLabDuo";
    let author = Author {
        name,
        id: number(note, "/author/id").unwrap_or_default(),
        is_bot,
        is_associated: false,
    };
    Comment {
        key: format!("note-{}", id(note)),
        author,
        text: text(note, "/body").to_owned(),
        is_dismissed: false,
    }
}
