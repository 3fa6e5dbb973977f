//! Reads the reviews of a pull request on GitHub, and joins their comments into threads.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::GitHub;
use crate::forges::api::{id, is_set, items, number, text};
use crate::forges::rest::{read_author, read_comment};
use crate::forges::{Comment, Discussion, ForgeResult, Place, Pull, Thread};

/// The number of pages of 100 threads that are read.
const PAGES_MAX: usize = 20;
/// Only `GraphQL` says whether a thread is resolved.
const RESOLVED: &str = "query($owner: String!, $name: String!, $number: Int!, $after: String) {
  repository(owner: $owner, name: $name) { pullRequest(number: $number) {
    reviewThreads(first: 100, after: $after) {
      pageInfo { hasNextPage endCursor }
      nodes { isResolved comments(first: 1) { nodes { fullDatabaseId } } }
    }
  } }
}";

impl GitHub {
    pub(super) fn read_discussion(&self, pull: &Pull) -> ForgeResult<Discussion> {
        let mut found = Discussion { threads: self.0.comments(pull)?, ..Discussion::default() };
        let mut is_dismissed = BTreeMap::new();
        for review in self.0.list(&format!("pulls/{}/reviews", pull.number), "")? {
            let state = text(&review, "/state");
            if matches!(state, "CHANGES_REQUESTED" | "COMMENTED") {
                found.threads.extend(read_comment("review", &review).map(Thread::of_comment));
            }
            if matches!(state, "CHANGES_REQUESTED" | "APPROVED" | "DISMISSED") {
                found.add_verdict(read_author(&review), state == "CHANGES_REQUESTED");
            }
            if state != "PENDING" {
                is_dismissed.insert(id(&review), state == "DISMISSED");
            }
        }
        if is_dismissed.is_empty() {
            return Ok(found);
        }
        let mut lines = self.0.list(&format!("pulls/{}/comments", pull.number), "")?;
        lines.sort_by_key(id);
        let resolved = if lines.is_empty() { BTreeSet::new() } else { self.resolved(pull)? };
        let mut threads = BTreeMap::new();
        for line in &lines {
            let review =
                number(line, "/pull_request_review_id").and_then(|it| is_dismissed.get(&it));
            let Some((comment, &is_dismissed)) = read_comment("line", line).zip(review) else {
                continue;
            };
            let first = number(line, "/in_reply_to_id").unwrap_or_else(|| id(line));
            let thread = threads.entry(first).or_insert_with(|| Thread {
                id: first.to_string(),
                place: Some(place(line)),
                is_resolved: Some(resolved.contains(&first.to_string())),
                comments: Vec::new(),
            });
            thread.comments.push(Comment { is_dismissed, ..comment });
        }
        found.threads.extend(threads.into_values());
        Ok(found)
    }

    /// Returns the ids of the first comments of the resolved threads.
    fn resolved(&self, pull: &Pull) -> ForgeResult<BTreeSet<String>> {
        let (owner, name) = self.names();
        let mut after = None;
        let mut found = BTreeSet::new();
        for _ in 0..PAGES_MAX {
            let variables =
                json!({"owner": owner, "name": name, "number": pull.number, "after": after});
            let response = self.0.api.query(RESOLVED, &variables)?;
            let page = response.pointer("/data/repository/pullRequest/reviewThreads");
            let page = page.ok_or_else(|| self.0.api.invalid_response())?;
            let resolved = items(page, "/nodes").iter().filter(|it| is_set(it, "/isResolved"));
            found
                .extend(resolved.map(|it| text(it, "/comments/nodes/0/fullDatabaseId").to_owned()));
            if !is_set(page, "/pageInfo/hasNextPage") {
                break;
            }
            after = Some(text(page, "/pageInfo/endCursor").to_owned());
        }
        Ok(found)
    }
}

fn place(comment: &Value) -> Place {
    // The lines of an outdated comment are those of the commit that was reviewed.
    let range = |first: &str, last: &str| {
        let last = number(comment, last)?;
        Some((number(comment, first).unwrap_or(last), last))
    };
    Place {
        file: text(comment, "/path").to_owned(),
        lines: range("/start_line", "/line").or(range("/original_start_line", "/original_line")),
        is_old_side: text(comment, "/side") == "LEFT",
        hunk: text(comment, "/diff_hunk").to_owned(),
    }
}
