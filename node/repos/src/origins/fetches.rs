//! Fetches of one branch: one at a time, shared by its callers, and with a timeout for each.
//!
//! A fetch continues after its callers have given up, so a slow origin is still followed later.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_domain::CommitId;
use nexus_domain::repos::Target;
use nexus_rt::{Jobs, lock};
use tokio::time::Instant;

use crate::error::RepoError;

/// The time for which callers do not wait again after a timeout, unless a fetch succeeds.
const UNREACHABLE_FOR: Duration = Duration::from_secs(60);

/// The state of origin's branch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Fetched {
    pub(super) has_origin: bool,
    /// A boot time before the fetch began.
    pub(super) began: u64,
    /// The target before the fetch began, if the branch was one.
    pub(super) before: Option<Box<Target>>,
    /// The tips that the log and the clone had seen before the fetch began.
    pub(super) seen: Vec<CommitId>,
    /// The tip; absent if there is no origin, or it lacks the branch.
    pub(super) tip: Option<CommitId>,
}

/// The fetches of one branch.
#[derive(Debug, Default)]
pub(super) struct Fetches {
    /// The last successful fetch, and its start. Locked while a fetch runs.
    last: Arc<tokio::sync::Mutex<Option<(Instant, Fetched)>>>,
    /// The last timeout: when it expired, and how long it was.
    timed_out: Arc<Mutex<Option<(Instant, Duration)>>>,
}

impl Fetches {
    /// Returns the result of a fetch that began after this call, and runs `work` if there is none.
    pub(super) async fn fetch(
        &self,
        jobs: &Jobs,
        timeout: Duration,
        work: impl FnOnce() -> Result<Fetched, RepoError> + Send + 'static,
    ) -> Result<Fetched, RepoError> {
        let no_answer = || {
            let seconds = timeout.as_secs();
            RepoError::Unavailable(format!("origin did not answer within {seconds} s"))
        };
        let timed_out = *lock(&self.timed_out);
        if timed_out.is_some_and(|(at, waited)| waited >= timeout && at.elapsed() < UNREACHABLE_FOR)
        {
            return Err(no_answer());
        }
        tokio::time::timeout(timeout, self.share(jobs, work)).await.unwrap_or_else(|_elapsed| {
            *lock(&self.timed_out) = Some((Instant::now(), timeout));
            Err(no_answer())
        })
    }

    async fn share(
        &self,
        jobs: &Jobs,
        work: impl FnOnce() -> Result<Fetched, RepoError> + Send + 'static,
    ) -> Result<Fetched, RepoError> {
        let asked = Instant::now();
        let mut last = Arc::clone(&self.last).lock_owned().await;
        if let Some((_, fetched)) = last.as_ref().filter(|(began, _)| *began > asked) {
            return Ok(fetched.clone());
        }
        let began = Instant::now();
        let timed_out = Arc::clone(&self.timed_out);
        let fetch = move || {
            let fetched = work()?;
            *lock(&timed_out) = None;
            *last = Some((began, fetched.clone()));
            Ok(fetched)
        };
        let result = jobs.blocking("fetch origin", fetch).await;
        result.map_err(|error| RepoError::Unavailable(error.to_string()))?
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);
    const LONG: Duration = Duration::from_secs(60);

    fn at(tip: &CommitId) -> Fetched {
        Fetched { tip: Some(tip.to_owned()), ..Fetched::default() }
    }

    #[tokio::test]
    async fn slow_origin_is_skipped_until_it_answers() {
        let fetches = Fetches::default();
        let jobs = Jobs::new();
        let (answer, answered) = mpsc::channel();
        let slow = fetches.fetch(&jobs, SHORT, move || Ok(answered.recv().unwrap())).await;
        assert!(slow.unwrap_err().to_string().contains("did not answer"));
        let skipped =
            futures::FutureExt::now_or_never(fetches.fetch(&jobs, SHORT, || Ok(at(&"x".into()))));
        assert!(skipped.unwrap().is_err());
        answer.send(at(&"old".into())).unwrap();
        // A caller with more patience waits, and gets a fetch that began after its call.
        assert_eq!(
            fetches.fetch(&jobs, LONG, || Ok(at(&"new".into()))).await.unwrap(),
            at(&"new".into())
        );
        assert!(lock(&fetches.timed_out).is_none());
    }

    #[tokio::test]
    async fn failed_fetch_is_tried_again_at_once() {
        let fetches = Fetches::default();
        let jobs = Jobs::new();
        let refused = || Err(RepoError::Unavailable("connection refused".to_owned()));
        assert!(fetches.fetch(&jobs, LONG, refused).await.is_err());
        assert_eq!(
            fetches.fetch(&jobs, LONG, || Ok(at(&"new".into()))).await.unwrap(),
            at(&"new".into())
        );
    }
}
