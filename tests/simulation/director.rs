//! Scripts that act on the world between rounds.
//!
//! A script is a future that is polled once before each round. It never borrows the world across an
//! `await`.

use std::cell::{RefCell, RefMut};
use std::future::poll_fn;
use std::ops::RangeInclusive;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use futures::FutureExt as _;
use futures::channel::oneshot;
use futures::future::LocalBoxFuture;
use nexus_raft::Cluster;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use crate::workload::Violation;
use crate::world::World;

/// A script's handle on the world; clones share it.
#[derive(Clone)]
pub(crate) struct Director {
    world: Rc<RefCell<World>>,
    spawned: Rc<RefCell<Vec<LocalBoxFuture<'static, ()>>>>,
}

impl Director {
    pub(crate) fn new(world: World) -> Self {
        Self { world: Rc::new(RefCell::new(world)), spawned: Rc::default() }
    }

    /// Runs rounds until the main script ends or an invariant breaks.
    pub(crate) fn run(
        &self,
        main: impl Future<Output = Result<(), Violation>>,
    ) -> Result<(), Violation> {
        let mut main = pin!(main);
        let mut context = Context::from_waker(Waker::noop());
        loop {
            if let Poll::Ready(result) = main.as_mut().poll(&mut context) {
                return result;
            }
            let mut scripts = self.spawned.take();
            scripts.retain_mut(|script| script.as_mut().poll(&mut context).is_pending());
            self.spawned.borrow_mut().splice(..0, scripts);
            self.world().round()?;
        }
    }

    /// Starts a script beside the others.
    pub(crate) fn spawn(&self, script: impl Future<Output = ()> + 'static) {
        self.spawned.borrow_mut().push(script.boxed_local());
    }

    /// Returns whether all spawned scripts have ended. Only the main script may ask.
    pub(crate) fn is_idle(&self) -> bool {
        self.spawned.borrow().is_empty()
    }

    pub(crate) fn world(&self) -> RefMut<'_, World> {
        self.world.borrow_mut()
    }

    pub(crate) fn now(&self) -> u64 {
        self.world().time.now()
    }

    pub(crate) fn count(&self, name: &'static str) {
        self.world().trace.count(name);
    }

    pub(crate) fn draw(&self, range: RangeInclusive<u64>) -> u64 {
        self.world().random.random_range(range)
    }

    pub(crate) fn chance(&self, probability: f64) -> bool {
        self.world().random.random_bool(probability)
    }

    pub(crate) fn choose<T: Clone>(&self, options: &[T]) -> Option<T> {
        options.choose(&mut self.world().random).cloned()
    }

    /// Waits for a condition, and returns whether it came true within the limit.
    pub(crate) async fn until(&self, millis: u64, mut is_true: impl FnMut() -> bool) -> bool {
        let deadline = self.now().saturating_add(millis);
        poll_fn(|_| match is_true() {
            false if self.now() < deadline => Poll::Pending,
            came_true => Poll::Ready(came_true),
        })
        .await
    }

    /// Waits for a future; `None` if it does not end within the limit.
    pub(crate) async fn within<T>(
        &self,
        millis: u64,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let mut future = pin!(future);
        let mut result = None;
        let has_ended = || {
            result = future.as_mut().now_or_never();
            result.is_some()
        };
        self.until(millis, has_ended).await;
        result
    }

    pub(crate) async fn wait(&self, millis: u64) {
        self.until(millis, || false).await;
    }

    /// Lets a fault last for a time, or until the faults end.
    pub(crate) async fn last(&self, millis: u64) {
        self.until(millis, || self.world().is_healing).await;
    }

    /// Starts a call on a machine's node. The result is `None` if the process ends first.
    pub(crate) fn call<T, F, C>(
        &self,
        machine: usize,
        call: C,
    ) -> impl Future<Output = Option<T>> + use<T, F, C>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
        C: FnOnce(Cluster) -> F,
    {
        let (done, result) = oneshot::channel();
        if let Some(node) = self.world().machines[machine].running() {
            let call = Box::pin(call(node.cluster.clone()));
            node.jobs.spawn("script", async move { drop(done.send(call.await)) });
        }
        result.map(Result::ok)
    }
}
