//! Usage reports across machines.

use std::sync::Arc;

use futures::future::join_all;
use nexus_contract::coding::AgentMachine;
use nexus_contract::usage::{DAYS_MAX, Grouping, UsageReport, UsageRow};
use nexus_contract::{ApiError, Reason};
use nexus_rt::boxed;

use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::AgentRequest;
use crate::router::Router;
use crate::usage::{Usage, merge_rows, total_cost};

/// Merges the usage of the cluster's machines.
#[derive(Debug)]
pub struct UsageReports {
    peers: Arc<Peers>,
    usage: Arc<Usage>,
    router: Arc<Router>,
}

impl UsageReports {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self {
            peers: Arc::clone(&components.peers),
            usage: Arc::clone(&components.usage),
            router: Arc::clone(router),
        }
    }

    /// Collects the usage of one machine or all for the last `days` days, including today.
    ///
    /// # Errors
    /// If `days` is out of range, or the named machine refuses or does not answer.
    #[boxed]
    pub async fn collect(
        &self,
        by: &str,
        machine: Option<&str>,
        per: Grouping,
        days: u32,
    ) -> Result<UsageReport, ApiError> {
        if !(1..=DAYS_MAX).contains(&days) {
            let text = format!("invalid number of days {days}: use 1 to {DAYS_MAX}");
            return Err(ApiError::invalid(text));
        }
        if per == Grouping::Task {
            return self.usage.task_report(days, machine);
        }
        let names = machine.map_or_else(|| self.peers.names(), |name| vec![name.to_owned()]);
        let requests = names.iter().map(|name| {
            self.router.send_request::<Vec<UsageRow>>(
                by,
                Some(name),
                AgentRequest::Usage { per, days },
                machine.is_some(),
            )
        });
        let answers = join_all(requests).await;
        let mut rows = Vec::new();
        let mut machines = Vec::new();
        for (name, answer) in names.into_iter().zip(answers) {
            let mut status =
                AgentMachine { is_this: name == self.peers.own_name(), name, ..Default::default() };
            match answer {
                Ok(more) => rows.extend(more),
                Err(error) if machine.is_some() => return Err(error),
                Err(error) => {
                    status.is_refused = error.is(Reason::NotAllowed);
                    status.trouble = Some(error.to_string());
                }
            }
            machines.push(status);
        }
        let mut total = total_cost(rows.iter().map(|row| row.cost));
        total.incomplete |= machines.iter().any(|machine| machine.trouble.is_some());
        Ok(UsageReport { rows: merge_rows(rows, per), total, machines })
    }
}
