//! Writes changes of grants to the log, with their expiry.

use std::sync::atomic::Ordering;

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::Terms;
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::{AgentCommand, Who};
use nexus_domain::{VERSION_TEMPORARY_GRANTS, agents, limits, system};
use nexus_node_core::errors;

use super::{Grants, command, to_log};
use crate::access::expiries::{Expiry, key, loans};
use crate::access::permissions::of_log;
use crate::protocol::failed;

impl Grants {
    /// Replaces a grantee's permissions, temporarily or permanently.
    pub(crate) async fn change_rights(
        &self,
        by: &str,
        who: &Who,
        terms: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let (expiries, own) = (&self.agents.control.expiries, self.context.cluster.node());
        let _one_at_a_time = expiries.changing.lock().await;
        let is_logged = self.has_logged_expiry()?;
        // A full disk must not prevent a revocation.
        let required =
            |result: Result<(), ApiError>| if terms.rights.is_empty() { Ok(()) } else { result };
        required(Box::pin(self.settle(is_logged)).await)?;
        let millis = seconds.map(|seconds| u64::from(seconds) * 1_000);
        let until = millis.map(|millis| self.context.clock.wall_millis() + millis);
        if let Some((millis, deadline)) = millis.zip(until).filter(|_| is_logged) {
            let terms = to_log(terms);
            let grant = AgentCommand::AllowFor {
                who: who.clone(),
                terms,
                millis,
                deadline,
                afterwards: None,
            };
            return self.write_grant(by, who, grant, request_id).await;
        }
        let allowed = self.context.cluster.read_local(|view| agents::permits(view, own));
        let lasting = allowed.map_err(errors::read_failed)?.get(who).map(of_log);
        let earlier = expiries.get(who);
        let (meanwhile, afterwards) = loans(earlier.as_ref(), lasting, (terms, until), by);
        required(expiries.set(who, meanwhile))?;
        let written = self.write_grant(by, who, command(who.clone(), terms), request_id).await;
        let stored = match &written {
            Ok(()) => expiries.set(who, afterwards),
            Err(error) if error.code == ErrorCode::UnknownOutcome => Ok(()),
            Err(_) => expiries.set(who, earlier),
        };
        written.and(required(stored))
    }

    /// Returns whether the cluster's state version has expiries and bound grants in the log.
    pub(crate) fn has_logged_expiry(&self) -> Result<bool, ApiError> {
        let version = self.context.cluster.read_local(|view| system::state_version(view));
        Ok(version.map_err(errors::read_failed)? >= VERSION_TEMPORARY_GRANTS)
    }

    /// Brings the log in line with the local expiries; a failure is retried by the next call.
    pub(crate) async fn settle_local_expiries(&self) {
        let _one_at_a_time = self.agents.control.expiries.changing.lock().await;
        if let Err(error) = self.settle(self.has_logged_expiry().unwrap_or(false)).await {
            tracing::warn!(%error, "local expiries of grants are not in the log yet");
        }
    }

    /// Replaces expired grants, and moves the other expiries into the log if it can hold them.
    async fn settle(&self, is_logged: bool) -> Result<(), ApiError> {
        let (expiries, own) = (&self.agents.control.expiries, self.context.cluster.node());
        let mut due = expiries.all.read().clone();
        due.retain(|_, loan| is_logged || loan.until <= self.context.clock.wall_millis());
        let is_lost = expiries.is_lost.load(Ordering::SeqCst);
        if is_lost || !due.is_empty() {
            self.agents.catch_up().await?;
            let read = self.context.cluster.read_local(|view| {
                Ok((agents::permits(view, own)?, agents::temporary_grants(view, own)?))
            });
            let (permanent, temporary) = read.map_err(errors::read_failed)?;
            for (who, terms) in permanent.into_iter().filter(|it| !temporary.contains_key(&it.0)) {
                let (by, change) = match due.get(&key(&who)) {
                    Some(loan) => (loan.by.clone(), self.replacement(&who, &of_log(&terms), loan)),
                    None if is_lost => (
                        format!("{PERSON}{}", nexus_node_config::person()),
                        AgentCommand::Deny { who: who.clone() },
                    ),
                    None => continue,
                };
                self.write_grant(&by, &who, change, None).await?;
            }
            expiries.all.try_change(|all| {
                all.retain(|key, _| !due.contains_key(key));
                Ok(())
            })?;
            expiries.lost_marker.remove().map_err(failed)?;
            expiries.is_lost.store(false, Ordering::SeqCst);
        }
        if is_logged {
            // An empty file that stays is harmless.
            expiries.all.remove_file().ok();
        }
        Ok(())
    }

    /// Returns the command that makes a local expiry unnecessary.
    fn replacement(&self, who: &Who, terms: &Terms, loan: &Expiry) -> AgentCommand {
        let millis = loan.until.saturating_sub(self.context.clock.wall_millis());
        if millis == 0 || terms.rights.is_empty() {
            return command(who.clone(), &loan.before());
        }
        AgentCommand::AllowFor {
            who: who.clone(),
            terms: to_log(terms),
            millis: millis.min(limits::TEMPORARY_GRANT_MILLIS_MAX),
            deadline: loan.until,
            afterwards: Some(to_log(&loan.before())),
        }
    }
}
