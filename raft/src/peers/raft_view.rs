//! Late-bound access to Raft's metrics. openraft takes its network and state machine when it is
//! built, and both need the metrics later.

use std::sync::{Arc, OnceLock};

use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::RaftMetrics;
use openraft::type_config::alias::WatchReceiverOf;

use crate::types::TypeConfig;

/// Raft's latest metrics; set once, before Raft runs.
#[derive(Clone, Default)]
pub(crate) struct RaftView(Arc<OnceLock<WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>>>);

impl std::fmt::Debug for RaftView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftView").finish_non_exhaustive()
    }
}

impl RaftView {
    /// Sets the metrics receiver. A second call is ignored.
    pub(crate) fn set(&self, metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>) {
        drop(self.0.set(metrics));
    }

    /// Returns a receiver of metric changes; `None` before Raft has been built.
    pub(crate) fn changes(&self) -> Option<WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>> {
        self.0.get().cloned()
    }

    /// Reads the latest metrics; `None` before Raft has been built.
    pub(crate) fn with_metrics<T>(
        &self,
        probe: impl FnOnce(&RaftMetrics<TypeConfig>) -> T,
    ) -> Option<T> {
        self.0.get().map(|metrics| probe(&metrics.borrow_watched()))
    }
}
