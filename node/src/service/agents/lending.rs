//! What somebody may do with the agents of this machine for an hour.
//!
//! In the log it stands like everything that is allowed, so everybody sees it, and it holds for
//! approvals, too. This machine takes it back when its time is over, also after a restart; while it
//! is off, nobody reaches its agents.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use nexus_contract::coding::{Access, GrantQuestion};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::Who;
use nexus_domain::{NodeId, agents};
use nexus_rt::{CancellationToken, next_beat};
use serde::{Deserialize, Serialize};

use super::door::of_log;
use crate::config::folder::write_whole;
use crate::service::{Service, errors};

const HOUR_MILLIS: u64 = 3_600_000;
/// How often to look what has to be taken back.
const LOOK: Duration = Duration::from_secs(30);

/// What was lent, by the machine to which.
#[derive(Debug)]
pub(super) struct Lent {
    file: PathBuf,
    all: Mutex<BTreeMap<NodeId, Loan>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Loan {
    /// Until when, milliseconds since 1970.
    until: u64,
    /// What they may do afterwards, as before.
    before: Option<Access>,
    /// Who has allowed it.
    by: String,
}

impl Lent {
    /// Reads what was lent before the last stop.
    pub(super) fn open(folder: &Path) -> Self {
        let file = folder.join("lent.json");
        let read = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Self { file, all: Mutex::new(read.unwrap_or_default()) }
    }

    /// Returns until when something is lent to somebody.
    pub(super) fn until(&self, machine: NodeId) -> Option<u64> {
        nexus_rt::lock(&self.all).get(&machine).map(|loan| loan.until)
    }

    /// Notes a loan, or its end.
    pub(super) fn set(&self, machine: NodeId, loan: Option<Loan>) {
        let mut all = nexus_rt::lock(&self.all);
        let was_there = match loan {
            Some(loan) => all.insert(machine, loan).is_some(),
            None => all.remove(&machine).is_some(),
        };
        if was_there || !all.is_empty() {
            let text = serde_json::to_vec(&*all).unwrap_or_default();
            if let Err(error) = write_whole(&self.file, &text, 0o600) {
                tracing::warn!(%error, "what was allowed for an hour cannot be written down");
            }
        }
    }

    fn over(&self, now: u64) -> Vec<(NodeId, Loan)> {
        let mut over: Vec<_> = nexus_rt::lock(&self.all).clone().into_iter().collect();
        over.retain(|(_, loan)| loan.until <= now);
        over
    }
}

impl Service {
    /// Allows what somebody has asked for, for an hour.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(crate) async fn lend(
        &self,
        by: &str,
        question: &GrantQuestion,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let who = self.who(&question.machine)?;
        let Who::Member(machine) = who else {
            let text = "only a machine can be let in for a while";
            return Err(ApiError::new(ErrorCode::InvalidArguments, text));
        };
        let lent = nexus_rt::lock(&self.agents.lent.all).get(&machine).cloned();
        let own = self.cluster.node();
        let allowed = self.cluster.read_local(|view| agents::permissions(view, own));
        let allowed = allowed.map_err(errors::read_failed)?;
        let before =
            lent.map_or_else(|| allowed.get(&who).copied().map(of_log), |loan| loan.before);
        // It is noted first: whatever happens next, it is taken back.
        let until = self.clock.wall_millis().saturating_add(HOUR_MILLIS);
        self.agents.lent.set(machine, Some(Loan { until, before, by: by.to_owned() }));
        self.write_grant(by, who, Some(question.access), request_id).await
    }

    /// Takes back what was lent, whenever its time is over. Sessions that were taken over are
    /// looked for in the same moment, so that an idle machine wakes once.
    pub(crate) async fn take_back(self, token: CancellationToken) {
        let work = async {
            loop {
                for (machine, loan) in self.agents.lent.over(self.clock.wall_millis()) {
                    let who = Who::Member(machine);
                    let done = Box::pin(self.write_grant(&loan.by, who, loan.before, None)).await;
                    match done {
                        // Without a majority it is tried again, and nobody else is let in either.
                        Err(error) if error.code != ErrorCode::InvalidArguments => {
                            tracing::warn!(%error, "what was allowed for an hour still holds");
                        }
                        // One that has left the cluster took its rights along.
                        Ok(()) | Err(_) => self.agents.lent.set(machine, None),
                    }
                }
                self.agents.mark_taken_over();
                tokio::time::sleep_until(next_beat(LOOK)).await;
            }
        };
        token.run_until_cancelled(work).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loan_outlives_the_node_and_ends() {
        let folder = tempfile::tempdir().unwrap();
        let loan = |until| Some(Loan { until, before: None, by: "person:anna".to_owned() });
        let lent = Lent::open(folder.path());
        lent.set(1, loan(50));
        lent.set(2, loan(70));
        let lent = Lent::open(folder.path());
        assert_eq!(lent.until(1), Some(50));
        let over: Vec<_> = lent.over(60).into_iter().map(|(machine, _)| machine).collect();
        assert_eq!(over, [1]);
        lent.set(1, None);
        assert_eq!(Lent::open(folder.path()).until(1), None);
    }
}
