//! The work that runs on every machine.
//!
//! `clients` always runs: linearizability, acknowledged writes and stale reads. The others run in
//! some scenarios.

mod actions;
mod clients;
mod host;
mod outbox;
mod plans;
mod receipts;
mod tasks;

use crate::scenario::Scenario;
use crate::workload::Workload;

/// Returns the workloads of a scenario.
pub(crate) fn of(scenario: &Scenario) -> Vec<Box<dyn Workload>> {
    let mut workloads: Vec<Box<dyn Workload>> = vec![Box::new(clients::Clients::new(scenario))];
    if scenario.has_receipts {
        workloads.push(Box::new(receipts::Receipts::default()));
    }
    if scenario.has_outbox {
        workloads.push(Box::new(outbox::QueuedMessages::default()));
    }
    if scenario.has_tasks {
        workloads.push(Box::new(tasks::Tasks::new(scenario.land())));
    }
    if scenario.has_plans {
        workloads.push(Box::new(plans::Plans::default()));
    }
    if scenario.has_journeys {
        workloads.push(Box::new(actions::QueuedActions::default()));
    }
    workloads
}
