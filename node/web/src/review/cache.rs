//! The parsed diffs that were shown last.
//!
//! An open page is rendered after every write, and loads its files one by one, so it must not run
//! git each time. A diff is loaded by a job, which continues if a page stops waiting.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::TryStreamExt as _;
use nexus_contract::ApiError;
use nexus_domain::command::repos::Stored;
use nexus_domain::tasks::Commits;
use nexus_domain::{CommitId, RepoId};
use nexus_node_http::node::Node;
use nexus_node_tools::work::tasks::reviews::Changes;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::diff::Diff;
use super::parse::{Parser, parse};
use crate::WebUi;
use crate::strings::tasks::review as strings;

/// The maximum number of diffs that are kept.
const DIFFS_MAX: usize = 16;
/// The memory above which the least recently used diffs are dropped.
const BYTES_MAX: usize = 128 << 20;
/// The time in which a diff has to arrive, which may come from another machine.
pub(super) const LOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// The time from the start of a failed load to the next attempt.
const RETRY_DELAY: Duration = Duration::from_secs(10);

type Loaded = Result<Arc<Diff>, ApiError>;

/// The diffs between commits, most recently used first.
#[derive(Debug, Default)]
pub(crate) struct DiffCache(Mutex<VecDeque<Entry>>);

#[derive(Debug, Clone)]
struct Entry {
    /// The commits.
    key: String,
    started_at: Instant,
    /// The result; `None` while the job runs.
    result: watch::Receiver<Option<Loaded>>,
}

impl Entry {
    fn is_expired(&self) -> bool {
        let has_failed = self.result.borrow().as_ref().is_some_and(Result::is_err);
        has_failed && self.started_at.elapsed() >= RETRY_DELAY
    }

    fn bytes(&self) -> usize {
        let result = self.result.borrow();
        result.as_ref().and_then(|loaded| loaded.as_ref().ok()).map_or(0, |diff| diff.bytes)
    }
}

impl DiffCache {
    /// Returns the entry with a key. A new one comes with the sender of its result.
    fn entry(&self, key: String) -> (Entry, Option<watch::Sender<Option<Loaded>>>) {
        let mut entries = nexus_rt::lock(&self.0);
        entries.retain(|entry| !entry.is_expired());
        let position = entries.iter().position(|entry| entry.key == key);
        let (entry, sender) = match position.and_then(|position| entries.remove(position)) {
            Some(entry) => (entry, None),
            None => {
                let (sender, result) = watch::channel(None);
                (Entry { key, started_at: Instant::now(), result }, Some(sender))
            }
        };
        entries.push_front(entry.clone());
        entries.truncate(DIFFS_MAX);
        while entries.len() > 1 && entries.iter().map(Entry::bytes).sum::<usize>() > BYTES_MAX {
            entries.pop_back();
        }
        (entry, sender)
    }
}

/// Returns a diff, or `None` if it is still loading `patience` after its load began.
pub(super) async fn get(
    web: &WebUi,
    changes: &Changes,
    patience: Duration,
) -> Result<Option<Arc<Diff>>, ApiError> {
    let (repo, approved, base, result) = match changes.clone() {
        // A submitted text has at most 64 KiB.
        Changes::Text(text) => return Ok(Some(Arc::new(parse(text.as_bytes())))),
        Changes::Git { repo, base, result } => (repo, None, base, result),
        Changes::Resolution { repo, approved, base, result } => {
            (repo, Some(approved), base, result)
        }
    };
    let (entry, sender) = web.diffs.entry(format!("{base}..{} {approved:?}", result.commit));
    if let Some(sender) = sender {
        let node = Arc::clone(&web.node);
        let too_slow = strings::diff_too_slow(LOAD_TIMEOUT.as_secs());
        let stop = web.jobs.token();
        web.jobs.spawn("diff", async move {
            let loading = Box::pin(load(&node, &repo, approved.as_ref(), &base, &result));
            let loading = timeout(LOAD_TIMEOUT, loading);
            if let Some(loaded) = stop.run_until_cancelled(loading).await {
                let loaded = loaded.unwrap_or_else(|_elapsed| Err(ApiError::busy(too_slow)));
                sender.send_replace(Some(loaded));
            }
        });
    }
    let Entry { started_at, result: mut receiver, .. } = entry;
    let waiting = async move {
        let ready = receiver.wait_for(Option::is_some).await;
        ready.ok().and_then(|loaded| Option::clone(&loaded))
    };
    // A result that is already there is returned even after the deadline.
    timeout_at(started_at + patience, waiting).await.ok().flatten().transpose()
}

async fn load(
    node: &Node,
    repo: &RepoId,
    approved: Option<&Commits>,
    base: &CommitId,
    result: &Stored,
) -> Loaded {
    let replicas = &node.agents.repos.replicas;
    let mut parser = Parser::default();
    let mut pieces = match approved {
        Some(approved) => replicas.resolution(repo, approved, base, result).await?,
        None => replicas.diff(repo, base, result).await?,
    };
    while let Some(piece) = pieces.try_next().await.map_err(ApiError::busy)? {
        parser.feed(&piece);
    }
    let mut diff = parser.finish();
    let names = diff.files.iter().map(|file| file.name.clone()).collect();
    // Without the attributes, fewer files are folded.
    let marked = replicas.generated(repo, base, names).await.unwrap_or_default();
    let marked = BTreeSet::from_iter(marked);
    for file in &mut diff.files {
        file.is_generated |= marked.contains(&file.name);
    }
    Ok(Arc::new(diff))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a key had to be loaded, and stores this result if so.
    fn loads(cache: &DiffCache, key: &str, result: Loaded) -> bool {
        cache.entry(key.to_owned()).1.map(|sender| sender.send_replace(Some(result))).is_some()
    }

    fn diff(bytes: usize) -> Loaded {
        Ok(Arc::new(Diff { bytes, ..Diff::default() }))
    }

    #[tokio::test(start_paused = true)]
    async fn diff_is_loaded_once_and_a_failure_again_later() {
        let cache = DiffCache::default();
        assert!(loads(&cache, "a", diff(1)) && loads(&cache, "b", Err(ApiError::busy("away"))));
        assert!(!loads(&cache, "a", diff(1)) && !loads(&cache, "b", diff(1)));
        tokio::time::advance(RETRY_DELAY).await;
        assert!(!loads(&cache, "a", diff(1)) && loads(&cache, "b", diff(1)));
    }

    #[test]
    fn least_recently_used_diff_is_dropped_when_memory_is_full() {
        let cache = DiffCache::default();
        for key in ["a", "b", "a", "c", "c"] {
            loads(&cache, key, diff(BYTES_MAX / 2));
        }
        assert!(!loads(&cache, "a", diff(1)) && loads(&cache, "b", diff(1)));
    }
}
