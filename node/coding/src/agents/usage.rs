//! Usage reports across machines.

use std::sync::Arc;

use futures::future::join_all;
use nexus_contract::coding::AgentMachine;
use nexus_contract::usage::{DAYS_MAX, Per, UsageReport, UsageRow};
use nexus_contract::{ApiError, Reason};

use super::Agents;
use crate::protocol::Question;
use crate::usage::{merged, sum};

impl Agents {
    /// Collects the usage of one machine or all for the last `days` days, including today.
    ///
    /// # Errors
    /// If `days` is out of range, or the named machine refuses or does not answer.
    pub async fn usage(
        self: &Arc<Self>,
        by: &str,
        machine: Option<&str>,
        per: Per,
        days: u32,
    ) -> Result<UsageReport, ApiError> {
        if !(1..=DAYS_MAX).contains(&days) {
            let text = format!("days is {days}: give 1 to {DAYS_MAX}");
            return Err(ApiError::invalid(text));
        }
        if per == Per::Task {
            return self.usage.usage_of_tasks(days, machine);
        }
        let names = machine.map_or_else(|| self.peers.members(), |name| vec![name.to_owned()]);
        let asked = names.iter().map(|name| {
            self.put::<Vec<UsageRow>>(
                by,
                Some(name),
                Question::Usage { per, days },
                machine.is_some(),
            )
        });
        let answers = join_all(asked).await;
        let (mut rows, mut machines) = (Vec::new(), Vec::new());
        for (name, answer) in names.into_iter().zip(answers) {
            let mut said =
                AgentMachine { is_this: name == self.peers.name(), name, ..Default::default() };
            match answer {
                Ok(more) => rows.extend(more),
                Err(error) if machine.is_some() => return Err(error),
                Err(error) => {
                    said.is_refused = error.is(Reason::NotAllowed);
                    said.trouble = Some(error.to_string());
                }
            }
            machines.push(said);
        }
        let mut total = sum(rows.iter().map(|row| row.cost));
        total.incomplete |= machines.iter().any(|machine| machine.trouble.is_some());
        Ok(UsageReport { rows: merged(rows, per), total, machines })
    }
}
