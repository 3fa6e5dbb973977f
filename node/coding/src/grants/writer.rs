//! Writes changes of grants to the log, with their expiry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use nexus_contract::rights::{Access, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents as logged;
use nexus_domain::command::agents::{AgentCommand, Grantee, Level};
use nexus_domain::{Command, NodeId, Rule, agents, limits, system};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};

use super::additions::{self, Change, Obstacle};
use crate::access::compat::{Expiry, expiries_for_write, grantee_key};
use crate::access::control::AccessControl;
use crate::access::permissions::{LOG_RIGHTS, terms_from_log};
use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::internal_error;

/// Writes grants to the log, and keeps the local expiries consistent with it.
#[derive(Debug)]
pub(crate) struct GrantWriter {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
}

impl GrantWriter {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
        })
    }

    /// Replaces a grantee's permissions, temporarily or permanently.
    pub(crate) async fn set_permissions(
        &self,
        by: &str,
        who: &Grantee,
        terms: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let _one_at_a_time = self.control.expiries.change_lock.lock().await;
        self.replace_permissions(by, who, terms, seconds, request_id).await
    }

    /// Adds to a machine's permissions, and fails if that would change its other permissions.
    pub(super) async fn add_permissions(
        &self,
        by: &str,
        machine: NodeId,
        added: &BTreeSet<Access>,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let own = self.context.cluster.node();
        let who = Grantee::Member(machine);
        let _one_at_a_time = self.control.expiries.change_lock.lock().await;
        let is_logged = self.has_logged_expiry()?;
        Box::pin(self.reconcile(is_logged)).await?;
        let logged = self.context.cluster.read_local(|view| agents::permanent_grants(view, own));
        let permanent = logged.map_err(errors::read_failed)?.get(&who).map(terms_from_log);
        let active = self.control.active_grants().map_err(errors::read_failed)?;
        let temporary = active.get(&who).and_then(|(terms, end)| end.map(|end| (terms, end)));
        let now = self.context.clock.wall_millis();
        let until = seconds.map(|seconds| now + u64::from(seconds) * 1_000);
        let change = match additions::plan(permanent.as_ref(), temporary, added, until) {
            // An expiry that is not in the log cannot be carried over to another grant.
            Ok(Change::Amend { .. }) if !is_logged => Err(Obstacle::TemporaryGrant),
            change => change,
        };
        match change.map_err(|obstacle| self.refusal(obstacle, machine))? {
            Change::Nothing => Ok(()),
            Change::Grant(terms) => {
                Box::pin(self.replace_permissions(by, &who, &terms, seconds, request_id)).await
            }
            Change::Amend { terms, deadline, afterwards } => {
                let grant = AgentCommand::AllowFor {
                    who: who.clone(),
                    terms: terms_to_log(&terms),
                    millis: deadline
                        .saturating_sub(now)
                        .clamp(1, limits::TEMPORARY_GRANT_MILLIS_MAX),
                    deadline,
                    afterwards: afterwards.as_ref().map(terms_to_log),
                };
                Box::pin(self.write_grant(by, &who, grant, request_id)).await
            }
        }
    }

    /// Returns the refusal of an answer to a machine's access request.
    pub(super) fn refusal(&self, obstacle: Obstacle, machine: NodeId) -> ApiError {
        obstacle.refusal(&self.peers.name_of(machine), &self.peers.own_name())
    }

    /// Replaces a grantee's permissions. The caller holds the lock for changes.
    async fn replace_permissions(
        &self,
        by: &str,
        who: &Grantee,
        terms: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let expiries = &self.control.expiries;
        let own = self.context.cluster.node();
        let is_logged = self.has_logged_expiry()?;
        // A full disk must not prevent a revocation.
        let required =
            |result: Result<(), ApiError>| if terms.rights.is_empty() { Ok(()) } else { result };
        required(Box::pin(self.reconcile(is_logged)).await)?;
        let millis = seconds.map(|seconds| u64::from(seconds) * 1_000);
        let until = millis.map(|millis| self.context.clock.wall_millis() + millis);
        if is_logged && let Some((millis, deadline)) = millis.zip(until) {
            let terms = terms_to_log(terms);
            let grant = AgentCommand::AllowFor {
                who: who.clone(),
                terms,
                millis,
                deadline,
                afterwards: None,
            };
            return self.write_grant(by, who, grant, request_id).await;
        }
        let allowed = self.context.cluster.read_local(|view| agents::permanent_grants(view, own));
        let permanent = allowed.map_err(errors::read_failed)?.get(who).map(terms_from_log);
        let earlier = expiries.get(who);
        let (during, afterwards) =
            expiries_for_write(earlier.as_ref(), permanent, terms, until, by);
        required(expiries.set(who, during))?;
        let written =
            self.write_grant(by, who, grant_command(who.clone(), terms), request_id).await;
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
        Ok(Rule::GrantsExpire.holds_at(version.map_err(errors::read_failed)?))
    }

    /// Brings the log in line with the local expiries; a failure is retried by the next call.
    pub(crate) async fn reconcile_local_expiries(&self) {
        let _one_at_a_time = self.control.expiries.change_lock.lock().await;
        if let Err(error) = self.reconcile(self.has_logged_expiry().unwrap_or(false)).await {
            tracing::warn!(%error, "local expiries of grants are not in the log yet");
        }
    }

    /// Replaces expired grants, and moves the other expiries into the log if it can hold them.
    async fn reconcile(&self, is_logged: bool) -> Result<(), ApiError> {
        let expiries = &self.control.expiries;
        let own = self.context.cluster.node();
        let mut due = expiries.entries.read().clone();
        due.retain(|_, expiry| is_logged || expiry.until <= self.context.clock.wall_millis());
        let is_lost = expiries.is_lost.load(Ordering::SeqCst);
        if is_lost || !due.is_empty() {
            self.peers.catch_up().await?;
            let read = self.context.cluster.read_local(|view| {
                Ok((agents::permanent_grants(view, own)?, agents::temporary_grants(view, own)?))
            });
            let (permanent, temporary) = read.map_err(errors::read_failed)?;
            for (who, terms) in permanent.into_iter().filter(|it| !temporary.contains_key(&it.0)) {
                let (by, change) = match due.get(&grantee_key(&who)) {
                    Some(expiry) => (
                        expiry.by.clone(),
                        self.replacement_command(&who, &terms_from_log(&terms), expiry),
                    ),
                    None if is_lost => (
                        nexus_node_core::owner::id(&self.context),
                        AgentCommand::Deny { who: who.clone() },
                    ),
                    None => continue,
                };
                self.write_grant(&by, &who, change, None).await?;
            }
            expiries.entries.try_update(|all| {
                all.retain(|key, _| !due.contains_key(key));
                Ok(())
            })?;
            expiries.lost_marker.remove().map_err(internal_error)?;
            expiries.is_lost.store(false, Ordering::SeqCst);
        }
        if is_logged {
            // An empty file that stays is harmless.
            expiries.entries.remove_file().ok();
        }
        Ok(())
    }

    /// Returns the command that makes a local expiry unnecessary.
    fn replacement_command(&self, who: &Grantee, terms: &Terms, expiry: &Expiry) -> AgentCommand {
        let millis = expiry.until.saturating_sub(self.context.clock.wall_millis());
        if millis == 0 || terms.rights.is_empty() {
            return grant_command(who.clone(), &expiry.previous_terms());
        }
        AgentCommand::AllowFor {
            who: who.clone(),
            terms: terms_to_log(terms),
            millis: millis.min(limits::TEMPORARY_GRANT_MILLIS_MAX),
            deadline: expiry.until,
            afterwards: Some(terms_to_log(&expiry.previous_terms())),
        }
    }

    /// Writes a grant to the log, and answers the grantee's access requests.
    async fn write_grant(
        &self,
        by: &str,
        who: &Grantee,
        command: AgentCommand,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let caller = CallerState::Known(person_caller(by));
        let call =
            Call { request_id, id_is_optional: true, ..Call::new("nexus access allow", caller) };
        let is_denial = matches!(command, AgentCommand::Deny { .. });
        self.context.propose(&call, Command::Agents(command)).await?;
        if is_denial {
            self.control.requests.deny_for(who);
        } else {
            self.control.requests.remove_for(who);
        }
        Ok(())
    }
}

/// Returns the log command for terms, preferring one that older clusters support.
fn grant_command(who: Grantee, terms: &Terms) -> AgentCommand {
    if terms.rights.is_empty() {
        return AgentCommand::Deny { who };
    }
    if *terms == Terms::from(Access::Read) {
        return AgentCommand::Allow { who, level: Level::Read };
    }
    if terms.has(Access::Steer) && !terms.has(Access::Approve) {
        return AgentCommand::Allow { who, level: Level::Steer };
    }
    AgentCommand::Permit { who, terms: terms_to_log(terms) }
}

/// Converts terms for the log.
fn terms_to_log(terms: &Terms) -> logged::Terms {
    let rights = LOG_RIGHTS.into_iter().filter(|(access, _)| terms.rights.contains(access));
    logged::Terms {
        rights: rights.map(|(_, right)| right).collect(),
        agents: terms.agents.iter().map(|agent| agent.id().to_owned()).collect(),
        folders: terms.folders.clone(),
    }
}
