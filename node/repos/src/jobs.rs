//! Runs the jobs that the log gives to this machine.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_domain::Event;
use nexus_raft::Hint;
use tokio::sync::broadcast::Receiver;

use crate::log::wait_for_event;

/// Starts each job that `due` lists, unless one with its key is running. Lists them again after a
/// relevant event, and whenever a job ends. Never returns.
pub(crate) async fn run_due<K: Ord + Clone, F: Future<Output = ()>>(
    mut hints: Receiver<Hint>,
    is_relevant: fn(&Event) -> bool,
    due: impl Fn() -> Vec<(K, F)>,
) {
    let mut known = BTreeSet::new();
    let mut running = FuturesUnordered::new();
    loop {
        for (key, job) in due() {
            if known.insert(key.clone()) {
                running.push(async move {
                    job.await;
                    key
                });
            }
        }
        tokio::select! {
            Some(key) = running.next() => drop(known.remove(&key)),
            () = wait_for_event(&mut hints, is_relevant) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::{broadcast, mpsc};

    use super::*;

    #[tokio::test]
    async fn job_starts_again_only_after_it_has_ended() {
        let (_log, hints) = broadcast::channel(1);
        let (sender, mut starts) = mpsc::channel(1);
        let job = |key: &'static str| {
            let sender = sender.clone();
            let work = async move {
                sender.send(key).await.unwrap();
                if key == "endless" {
                    std::future::pending::<()>().await;
                }
            };
            (key, work)
        };
        let first_starts = async {
            let mut keys = Vec::new();
            while keys.len() < 10 {
                keys.push(starts.recv().await.unwrap());
            }
            keys
        };
        let keys = tokio::select! {
            () = run_due(hints, |_| true, || vec![job("endless"), job("short")]) => Vec::new(),
            keys = first_starts => keys,
        };
        assert_eq!(keys.iter().filter(|key| **key == "endless").count(), 1, "{keys:?}");
    }
}
