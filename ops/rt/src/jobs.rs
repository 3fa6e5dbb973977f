//! Named tasks with a common shutdown.
//!
//! Every task is started here, so that shutdown can cancel all of them, wait, and report those that
//! did not end. There are two kinds, which differ in what a panic means:
//!
//! - an ordinary job ([`Jobs::spawn`], [`Jobs::blocking`]) ends, which is logged or returned as an
//!   error, and the others keep running;
//! - a core job ([`Jobs::spawn_core`]) takes the process down: without that job, the node would
//!   look alive and do nothing. A stopped node is safe; a wrong one is not.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::{console, lock};

/// The result of a blocking job, with its type erased.
type AnyResult = Box<dyn Any + Send>;

/// The failure of a blocking job.
#[derive(Debug, thiserror::Error)]
pub enum JobError {
    /// The job panicked.
    #[error("job {name} panicked: {message}")]
    Panicked {
        /// The name that the job was started with.
        name: &'static str,
        /// The message of the panic.
        message: String,
    },
    /// The runtime ended before the job began.
    #[error("job {name} was not run: the process is stopping")]
    Cancelled {
        /// The name that the job was started with.
        name: &'static str,
    },
}

/// The jobs of a process; clones share them.
#[derive(Clone, Debug, Default)]
pub struct Jobs {
    tracker: TaskTracker,
    token: CancellationToken,
    running: Running,
    /// The runtime of a simulated machine. Without one, jobs run on the caller's runtime.
    #[cfg(feature = "testing")]
    simulated: Option<tokio::runtime::Handle>,
}

impl Jobs {
    /// Creates an empty set of jobs.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates the jobs of a simulated machine. They all run on its runtime, blocking ones too.
    #[cfg(feature = "testing")]
    pub(crate) fn simulated(runtime: tokio::runtime::Handle) -> Self {
        Self { simulated: Some(runtime), ..Self::default() }
    }

    /// Starts a job whose panic is logged, and harms no other job.
    ///
    /// The job must end soon after [`Jobs::token`] is cancelled.
    pub fn spawn<F>(&self, name: &'static str, job: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.start(name, Box::pin(job), log_panic);
    }

    /// Starts an essential job: if it panics, the process stops.
    ///
    /// The message goes to the log and to standard error. The process aborts, so that nothing is
    /// written after that. The job must end soon after [`Jobs::token`] is cancelled.
    pub fn spawn_core<F>(&self, name: &'static str, job: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.start(name, Box::pin(job), |name, message| stop_process(name, message));
    }

    /// Runs blocking work on a thread of its own, and returns its result.
    ///
    /// The work begins at once, and runs to its end even if the returned future is dropped.
    ///
    /// # Errors
    ///
    /// [`JobError`] when the work panicked, or when the process stopped before it began.
    pub fn blocking<T, W>(
        &self,
        name: &'static str,
        work: W,
    ) -> impl Future<Output = Result<T, JobError>> + Send + 'static
    where
        T: Send + 'static,
        W: FnOnce() -> T + Send + 'static,
    {
        let result = self.run_blocking(name, Box::new(move || Box::new(work())));
        async move { Ok(*result.await?.downcast().expect("the job returns the result of `work`")) }
    }

    fn run_blocking(
        &self,
        name: &'static str,
        work: Box<dyn FnOnce() -> AnyResult + Send>,
    ) -> BoxFuture<'static, Result<AnyResult, JobError>> {
        let guard = self.running.enter(name);
        let span = tracing::Span::current();
        let handle = self.start_blocking(Box::new(move || {
            let _guard = guard;
            span.in_scope(work)
        }));
        Box::pin(async move {
            handle.await.map_err(|error| match error.try_into_panic() {
                Ok(panic) => JobError::Panicked { name, message: panic_message(&*panic) },
                Err(_cancelled) => JobError::Cancelled { name },
            })
        })
    }

    /// Jobs are boxed, because tokio's task machinery is compiled again for each type of job.
    fn start(
        &self,
        name: &'static str,
        job: BoxFuture<'static, ()>,
        on_panic: fn(&'static str, &str),
    ) {
        let guard = self.running.enter(name);
        let job = async move {
            let _guard = guard;
            if let Err(panic) = AssertUnwindSafe(job).catch_unwind().await {
                on_panic(name, &panic_message(&*panic));
            }
        };
        #[cfg(feature = "testing")]
        if let Some(runtime) = &self.simulated {
            self.tracker.spawn_on(job, runtime);
            return;
        }
        self.tracker.spawn(job);
    }

    fn start_blocking(&self, work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
        #[cfg(feature = "testing")]
        if let Some(runtime) = &self.simulated {
            // The work itself takes no simulated time, so a delay lets other jobs run meanwhile.
            let [random] = crate::unique_bytes();
            let job = async move {
                tokio::time::sleep(Duration::from_millis(u64::from(random % 16))).await;
                work()
            };
            return self.tracker.spawn_on(job, runtime);
        }
        self.tracker.spawn_blocking(work)
    }

    /// Returns the token that is cancelled when the process stops.
    #[must_use]
    pub fn token(&self) -> CancellationToken {
        self.token.clone()
    }

    /// Cancels the token, and waits at most `limit` for all jobs; returns those that are still
    /// running.
    ///
    /// A name is returned once for each job that has it. Jobs that are started later are not
    /// refused, but find the token cancelled.
    pub async fn shutdown(&self, limit: Duration) -> Vec<&'static str> {
        self.token.cancel();
        self.tracker.close();
        match tokio::time::timeout(limit, self.tracker.wait()).await {
            Ok(()) => Vec::new(),
            Err(_elapsed) => self.running.names(),
        }
    }
}

/// The number of running jobs with each name.
#[derive(Clone, Debug, Default)]
struct Running(Arc<Mutex<BTreeMap<&'static str, usize>>>);

impl Running {
    fn enter(&self, name: &'static str) -> RunningGuard {
        let mut counts = lock(&self.0);
        *counts.entry(name).or_default() += 1;
        RunningGuard { running: self.clone(), name }
    }

    fn leave(&self, name: &'static str) {
        let mut counts = lock(&self.0);
        match counts.get_mut(name) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                counts.remove(name);
            }
        }
    }

    fn names(&self) -> Vec<&'static str> {
        let counts = lock(&self.0);
        counts.iter().flat_map(|(name, count)| std::iter::repeat_n(*name, *count)).collect()
    }
}

/// Counts a job as running until it is dropped, however the job ends.
#[derive(Debug)]
struct RunningGuard {
    running: Running,
    name: &'static str,
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.running.leave(self.name);
    }
}

fn log_panic(name: &'static str, message: &str) {
    tracing::error!(job = name, "job panicked: {message}");
}

/// Stops the process. It aborts, because exit handlers would run while other threads still write.
fn stop_process(name: &'static str, message: &str) -> ! {
    tracing::error!(job = name, "core job panicked, the process stops: {message}");
    // The log may be filtered, so this also goes directly to standard error.
    let line = format!("nexus stops: core job {name} panicked: {message}\n");
    console::stderr().send(line.as_bytes());
    console::stderr().finish();
    std::process::abort()
}

/// Returns the message of a panic, if it is a text.
fn panic_message(panic: &(dyn Any + Send)) -> String {
    if let Some(text) = panic.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = panic.downcast_ref::<String>() {
        text.clone()
    } else {
        "a value that is not text".to_owned()
    }
}

#[cfg(test)]
mod tests;
