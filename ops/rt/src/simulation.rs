//! A simulated machine, as the code that runs on it sees it (feature `testing`).
//!
//! The simulator runs many machines on one thread, each on a paused runtime of its own. It enters a
//! machine's [`Host`] before it steps that runtime. Code that would start a thread, wait for a real
//! disk or share a static between machines asks [`Host::current`] first.

use std::cell::RefCell;
use std::fmt::Debug;
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::Jobs;

thread_local! {
    static CURRENT: RefCell<Option<Arc<Host>>> = const { RefCell::new(None) };
}

/// The disk under a simulated machine's log.
pub trait Disk: Debug + Send + Sync {
    /// Makes everything that was written to the log's files so far survive a power failure. The
    /// future takes simulated time, and may fail.
    fn sync(&self) -> BoxFuture<'static, Result<(), String>>;
}

/// One boot of a simulated machine.
#[derive(Debug)]
pub struct Host {
    /// The jobs, which run on this machine's runtime wherever they are spawned.
    pub jobs: Jobs,
    /// The disk under the log.
    pub disk: Arc<dyn Disk>,
    /// The origin of aligned ticks, on this machine's monotonic clock.
    pub(crate) started: Instant,
}

impl Host {
    /// Creates the host of a runtime.
    #[must_use]
    pub fn new(runtime: &Handle, disk: Arc<dyn Disk>) -> Arc<Self> {
        let _entered = runtime.enter();
        Arc::new(Self { jobs: Jobs::simulated(runtime.clone()), disk, started: Instant::now() })
    }

    /// Returns the machine that this thread is running; `None` outside a simulation.
    #[must_use]
    pub fn current() -> Option<Arc<Self>> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Runs code as this machine.
    pub fn enter<T>(self: &Arc<Self>, run: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(Arc::clone(self)));
        let result = run();
        CURRENT.set(outer);
        result
    }
}
