//! The closed-loop driver: each client sends its next operation when the last one is answered.

use std::ops::Range;
use std::time::Duration;

use anyhow::Context as _;
use futures::future::join_all;
use nexus_rt::Jobs;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::latency::Latency;
use super::usage::micros;

/// The time after which an unanswered operation is a failure.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause after a failure, so that a client does not spin on a closed port.
const FAILURE_PAUSE: Duration = Duration::from_millis(10);

/// A client that repeats one operation.
pub trait Call: Send + 'static {
    /// Sends the operation, and checks its answer.
    fn call(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send;
}

/// The nodes that clients call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Placement {
    /// Only the leader.
    Leader,
    /// All nodes in equal shares. A single client calls a follower.
    Spread,
}

impl Placement {
    /// Returns the number of clients for each of three nodes, the leader first.
    pub fn shares(self, clients: usize) -> [usize; 3] {
        match self {
            Self::Leader => [clients, 0, 0],
            Self::Spread => [0, 1, 2].map(|node| (clients + node) / 3),
        }
    }
}

/// A count of failed operations, including those of the warm-up.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Failures {
    /// The number of failures.
    pub failed: u64,
    /// The first of them.
    pub first_error: Option<String>,
}

impl Failures {
    /// Counts a failure.
    pub fn add(&mut self, error: &anyhow::Error) {
        self.failed += 1;
        self.first_error.get_or_insert_with(|| format!("{error:#}"));
    }

    /// Adds the failures of another count.
    pub fn merge(&mut self, other: &Self) {
        self.failed += other.failed;
        self.first_error = self.first_error.take().or_else(|| other.first_error.clone());
    }
}

/// The observations of one client, or of all.
#[derive(Debug, Default)]
pub struct Tally {
    /// The operations that succeeded within the measured time.
    pub completed: u32,
    /// Their latencies, and those of the operations that were pending at its end.
    pub latency: Latency,
    /// The operations that failed.
    pub failures: Failures,
}

/// Runs the clients for `time` after a warm-up. Also returns the results of `sample` at the start
/// and at the end of that time.
///
/// # Errors
/// If a client gets no first answer, or `sample` fails.
pub async fn run<S, F: Future<Output = anyhow::Result<S>>>(
    mut clients: Vec<impl Call>,
    warm_up: Duration,
    time: Duration,
    sample: impl Fn() -> F,
) -> anyhow::Result<(Tally, [S; 2])> {
    let mut total = Tally::default();
    // The first operation opens a gRPC connection, or registers a caller with nexus.
    let first: Vec<_> = clients.iter_mut().map(Call::call).collect();
    let first = timeout(ANSWER_TIMEOUT, join_all(first)).await.context("no answer in time")?;
    first.iter().filter_map(|it| it.as_ref().err()).for_each(|error| total.failures.add(error));

    let start = Instant::now() + warm_up;
    let (sender, mut tallies) = mpsc::unbounded_channel();
    let jobs = Jobs::new();
    for client in clients {
        let sender = sender.clone();
        jobs.spawn("client", async move {
            // The receiver is gone only if the run was interrupted.
            drop(sender.send(drive(client, start..start + time).await));
        });
    }
    drop(sender);
    sleep_until(start).await;
    let before = sample().await?;
    sleep_until(start + time).await;
    let after = sample().await?;
    while let Some(tally) = tallies.recv().await {
        total.completed += tally.completed;
        total.latency.0.extend(tally.latency.0);
        total.failures.merge(&tally.failures);
    }
    Ok((total, [before, after]))
}

/// Runs one client until the measured time ends.
async fn drive(mut client: impl Call, measured: Range<Instant>) -> Tally {
    let mut tally = Tally::default();
    let operations = async {
        let mut sent = Instant::now();
        while sent < measured.end {
            if let Err(error) = client.call().await {
                tally.failures.add(&error);
                sleep(FAILURE_PAUSE).await;
                sent = Instant::now();
                continue;
            }
            let answered = Instant::now();
            if answered >= measured.start {
                tally.completed += u32::from(answered < measured.end);
                tally.latency.add(micros(answered - sent));
            }
            sent = answered;
        }
    };
    if let Err(elapsed) = timeout_at(measured.end + ANSWER_TIMEOUT, operations).await {
        tally.failures.add(&elapsed.into());
    }
    tally
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_clients_go_to_followers_first() {
        assert_eq!(
            [1, 16, 256].map(|it| Placement::Spread.shares(it)),
            [[0, 0, 1], [5, 5, 6], [85, 85, 86]]
        );
    }

    /// Takes twice as long for each call as for the last.
    struct Slowing(Duration);

    impl Call for Slowing {
        async fn call(&mut self) -> anyhow::Result<()> {
            self.0 *= 2;
            sleep(self.0).await;
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn operation_pending_at_the_end_counts_for_latency_only() {
        let start = Instant::now();
        let second = Duration::from_secs(1);
        let tally = drive(Slowing(second), start + 3 * second..start + 7 * second).await;
        assert_eq!((tally.completed, tally.latency.0), (1, vec![4_000_000, 8_000_000]));
    }
}
