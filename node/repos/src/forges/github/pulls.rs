//! Reads many pull requests with one `GraphQL` query, which costs one point of the hourly 5,000.

use std::collections::BTreeMap;

use nexus_domain::tasks::PullRequestState;
use serde_json::{Value, json};

use super::GitHub;
use crate::forges::api::{id, is_set, items, number, text, texts};
use crate::forges::{ForgeResult, Obstacle, Pull};

/// The pull requests in one query. GitHub takes long to compute whether they can merge.
const BATCH_MAX: usize = 30;
const FIELDS: &str = "fragment fields on PullRequest {
  number url state isDraft updatedAt headRefName headRefOid baseRefName mergeCommit { oid }
  mergeable mergeStateStatus reviewDecision isInMergeQueue totalCommentsCount
  statusCheckRollup { state contexts(first: 1) {
    checkRunCountsByState { state count } statusContextCountsByState { state count }
  } }
  commits(last: 1) { nodes { commit { status { contexts { createdAt state } } } } }
  reviewThreads(first: 100) { totalCount nodes { isResolved } }
  timelineItems(last: 1, itemTypes: [
    ADDED_TO_MERGE_QUEUE_EVENT, REMOVED_FROM_MERGE_QUEUE_EVENT, PULL_REQUEST_COMMIT
  ]) { nodes { ... on RemovedFromMergeQueueEvent { reason } } }
}";
/// The fields of which one changes with each check and comment.
const REVISION: [&str; 8] = [
    "mergeStateStatus",
    "commits",
    "updatedAt",
    "headRefOid",
    "reviewDecision",
    "totalCommentsCount",
    "statusCheckRollup",
    "reviewThreads",
];

impl GitHub {
    pub(super) fn read_pulls(&self, numbers: &[u64]) -> ForgeResult<BTreeMap<u64, Pull>> {
        let mut all = BTreeMap::new();
        for batch in numbers.chunks(BATCH_MAX) {
            let response = self.query_pulls(batch)?;
            let runs = self.latest_runs(&response)?;
            let pulls = batch.iter().filter_map(|it| convert(&response, *it, runs.as_deref()));
            all.extend(pulls.map(|pull| (pull.number, pull)));
        }
        Ok(all)
    }

    /// Returns the repository's latest runs of Actions, if a response lacks the checks. A
    /// fine-grained token cannot read those, and one list then shows the changes of all.
    fn latest_runs(&self, response: &Value) -> ForgeResult<Option<Vec<Value>>> {
        let lacks_checks = |error: &Value| text(error, "/path/2") == "statusCheckRollup";
        if !items(response, "/errors").iter().any(lacks_checks) {
            return Ok(None);
        }
        let runs = self.0.get_if_allowed("actions/runs?per_page=100")?.unwrap_or_default();
        Ok(Some(items(&runs, "/workflow_runs").to_vec()))
    }

    pub(super) fn read_pull(&self, number: u64) -> ForgeResult<Option<Pull>> {
        let response = self.query_pulls(&[number])?;
        match convert(&response, number, None) {
            Some(pull) => Ok(Some(pull)),
            None if text(&response, "/errors/0/type") == "NOT_FOUND" => Ok(None),
            None => Err(self.0.api.invalid_response()),
        }
    }

    fn query_pulls(&self, numbers: &[u64]) -> ForgeResult<Value> {
        let pulls =
            numbers.iter().map(|it| format!("p{it}: pullRequest(number: {it}) {{ ...fields }}"));
        let query = format!(
            "query($owner: String!, $name: String!) {{ repository(owner: $owner, name: $name) {{ \
             {} }} }} {FIELDS}",
            Vec::from_iter(pulls).join(" ")
        );
        let (owner, name) = self.names();
        self.0.api.query(&query, &json!({"owner": owner, "name": name}))
    }
}

fn convert(response: &Value, wanted: u64, runs: Option<&[Value]>) -> Option<Pull> {
    let alias = format!("p{wanted}");
    let pull = response.pointer(&format!("/data/repository/{alias}"))?;
    let hides_change = |error: &Value| {
        let is_covered = runs.is_some() && text(error, "/path/2") == "statusCheckRollup";
        text(error, "/path/1") == alias && !is_covered
    };
    let is_partial = items(response, "/errors").iter().any(hides_change);

    let fields = REVISION.map(|name| pull.get(name).map(Value::to_string).unwrap_or_default());
    let mut revision = fields.concat();
    for run in runs.unwrap_or_default() {
        if text(run, "/head_sha") == text(pull, "/headRefOid") {
            revision += &id(run).to_string();
            revision += &texts(run, &["/status", "/conclusion", "/updated_at"]).concat();
        }
    }

    Some(Pull {
        number: number(pull, "/number")?,
        url: text(pull, "/url").to_owned(),
        state: match text(pull, "/state") {
            "OPEN" => PullRequestState::Open,
            "MERGED" => PullRequestState::Merged,
            "CLOSED" => PullRequestState::Closed,
            _ => return None,
        },
        branch: text(pull, "/headRefName").to_owned(),
        base: text(pull, "/baseRefName").to_owned(),
        head: text(pull, "/headRefOid").to_owned(),
        merge_commit: text(pull, "/mergeCommit/oid").to_owned(),
        has_conflict: match text(pull, "/mergeable") {
            "UNKNOWN" => None,
            known => Some(known == "CONFLICTING"),
        },
        obstacle: obstacle(pull),
        is_mergeable: matches!(text(pull, "/mergeStateStatus"), "CLEAN" | "HAS_HOOKS" | "UNSTABLE"),
        is_outdated: text(pull, "/mergeStateStatus") == "BEHIND",
        has_auto_merge: false,
        revision: (!is_partial).then_some(revision),
        pipeline: None,
    })
}

fn obstacle(pull: &Value) -> Option<Obstacle> {
    let dequeued = text(pull, "/timelineItems/nodes/0/reason");
    let needs_review =
        matches!(text(pull, "/reviewDecision"), "REVIEW_REQUIRED" | "CHANGES_REQUESTED");
    Some(match text(pull, "/mergeStateStatus") {
        _ if is_set(pull, "/isInMergeQueue") => Obstacle::Queued,
        _ if is_set(pull, "/isDraft") => Obstacle::Draft,
        _ if !dequeued.is_empty() && !dequeued.eq_ignore_ascii_case("manual") => {
            Obstacle::Dequeued(dequeued.to_lowercase().replace('_', " "))
        }
        _ if needs_review => Obstacle::NeedsReview,
        "BEHIND" => Obstacle::Behind,
        "BLOCKED" => Obstacle::Blocked,
        _ => return None,
    })
}
