//! The leader's count of ticks: the milliseconds of the cluster's life (decision 104).

use std::sync::Mutex;

use nexus_rt::lock;

use crate::progress::Applied;

/// Counts ticks on this node's steady clock, from one anchor for each term.
///
/// Counting from each applied entry instead would lose a fraction of a millisecond every time.
#[derive(Debug, Default)]
pub(crate) struct TickCounter(Mutex<Anchor>);

/// A tick, and the time on the steady clock at which the cluster had it.
#[derive(Clone, Copy, Debug, Default)]
struct Anchor {
    term: u64,
    tick: u64,
    steady_millis: u64,
}

impl Anchor {
    fn tick_at(self, steady_millis: u64) -> u64 {
        self.tick.saturating_add(steady_millis.saturating_sub(self.steady_millis))
    }
}

impl TickCounter {
    /// Returns the tick at `steady_millis`, which is never below that of the applied state.
    pub(crate) fn tick_at(&self, steady_millis: u64, term: u64, applied: &Applied) -> u64 {
        let mut anchor = lock(&self.0);
        // In a new term, or if another leader has counted further, start again from the state.
        if anchor.term != term || anchor.tick_at(steady_millis) < applied.clock.tick {
            *anchor =
                Anchor { term, tick: applied.clock.tick, steady_millis: applied.steady_millis };
        }
        anchor.tick_at(steady_millis)
    }
}
