//! The work that runs on the simulated cluster.

mod host;
mod outbox;
mod tasks;

use crate::workload::Workload;

/// Returns the workloads of one run.
pub(crate) fn all() -> Vec<Box<dyn Workload>> {
    vec![Box::new(outbox::QueuedMessages::default()), Box::new(tasks::Tasks::default())]
}
