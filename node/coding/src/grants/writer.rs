//! Writes changes of grants to the log, with their expiry.

use std::sync::Arc;

use nexus_contract::ApiError;
use nexus_contract::rights::{Access, Terms};
use nexus_domain::command::agents as logged;
use nexus_domain::command::agents::{AgentCommand, Grantee, Level};
use nexus_domain::{Command, NodeId, agents, limits};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};

use super::additions::{self, Change, Obstacle};
use super::limits::narrowed;
use crate::access::control::AccessControl;
use crate::access::migrate::Expiry;
use crate::access::permissions::{LOG_RIGHTS, terms_from_log};
use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::internal_error;

/// Writes grants to the log.
#[derive(Debug)]
pub(crate) struct GrantWriter {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    /// Held while grants change, so that a change undoes nothing that came after its read.
    change_lock: tokio::sync::Mutex<()>,
}

impl GrantWriter {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            change_lock: tokio::sync::Mutex::default(),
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
        let _one_at_a_time = self.change_lock.lock().await;
        self.replace_permissions(by, who, terms, seconds, request_id).await
    }

    /// Replaces the permissions of a temporary grant, and keeps its deadline.
    pub(super) async fn set_until(
        &self,
        by: &str,
        who: &Grantee,
        terms: &Terms,
        deadline: u64,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let own = self.context.cluster.node();
        let _one_at_a_time = self.change_lock.lock().await;
        Box::pin(self.import()).await?;

        let logged = self.context.cluster.read_local(|view| agents::permanent_grants(view, own));
        let permanent = logged.map_err(errors::read_failed)?.get(who).map(terms_from_log);
        let afterwards = permanent.map(|permanent| narrowed(&permanent, terms)).transpose()?;
        let remaining = deadline.saturating_sub(self.context.clock.wall_millis());
        let grant = AgentCommand::AllowFor {
            who: who.clone(),
            terms: terms_to_log(terms),
            millis: remaining.clamp(1, limits::TEMPORARY_GRANT_MILLIS_MAX),
            deadline,
            afterwards: afterwards.as_ref().map(terms_to_log),
        };
        Box::pin(self.write_grant(by, who, grant, request_id)).await
    }

    /// Adds to a machine's permissions, and fails if that would change its other permissions.
    pub(super) async fn add_permissions(
        &self,
        by: &str,
        machine: NodeId,
        added: &Terms,
        seconds: Option<u32>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let own = self.context.cluster.node();
        let who = Grantee::Member(machine);
        let _one_at_a_time = self.change_lock.lock().await;
        Box::pin(self.import()).await?;
        let logged = self.context.cluster.read_local(|view| agents::permanent_grants(view, own));
        let permanent = logged.map_err(errors::read_failed)?.get(&who).map(terms_from_log);
        let active = self.control.active_grants().map_err(errors::read_failed)?;
        let temporary = active.get(&who).and_then(|(terms, end)| end.map(|end| (terms, end)));
        let now = self.context.clock.wall_millis();
        let until = seconds.map(|seconds| now + u64::from(seconds) * 1_000);
        let change = additions::plan(permanent.as_ref(), temporary, added, until);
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
        let imported = Box::pin(self.import()).await;
        // A full disk must not prevent a revocation.
        if !terms.rights.is_empty() {
            imported?;
        }
        let grant = match seconds.map(|seconds| u64::from(seconds) * 1_000) {
            Some(millis) => AgentCommand::AllowFor {
                who: who.clone(),
                terms: terms_to_log(terms),
                millis,
                deadline: self.context.clock.wall_millis() + millis,
                afterwards: None,
            },
            None => grant_command(who.clone(), terms),
        };
        self.write_grant(by, who, grant, request_id).await
    }

    /// Imports `lent.json`, if there is one. The next call retries after a failure.
    pub(crate) async fn try_import(&self) {
        let _one_at_a_time = self.change_lock.lock().await;
        if let Err(error) = self.import().await {
            tracing::warn!(%error, "local expiries of grants are not in the log yet");
        }
    }

    /// Moves the expiries of `lent.json` into the log. The caller holds the lock for changes.
    async fn import(&self) -> Result<(), ApiError> {
        let Some(expiries) = self.control.lent.pending() else { return Ok(()) };
        self.peers.catch_up().await?;
        let own = self.context.cluster.node();
        let read = self.context.cluster.read_local(|view| {
            Ok((agents::permanent_grants(view, own)?, agents::temporary_grants(view, own)?))
        });
        let (permanent, temporary) = read.map_err(errors::read_failed)?;

        for (who, terms) in permanent.into_iter().filter(|it| !temporary.contains_key(&it.0)) {
            let Some(expiry) = expiries.of(&who) else { continue };
            let change = self.replacement_command(&who, &terms_from_log(&terms), &expiry);
            let by = expiry.by.unwrap_or_else(|| nexus_node_core::owner::id(&self.context));
            let by = nexus_node_core::owner::own_or_owner(&self.context, by);
            self.write_grant(&by, &who, change, None).await?;
        }
        self.control.lent.finish().map_err(internal_error)
    }

    /// Returns the command that makes a local expiry unnecessary.
    fn replacement_command(&self, who: &Grantee, terms: &Terms, expiry: &Expiry) -> AgentCommand {
        let millis = expiry.until.saturating_sub(self.context.clock.wall_millis());
        if millis == 0 || terms.rights.is_empty() {
            return grant_command(who.clone(), &expiry.afterwards());
        }
        AgentCommand::AllowFor {
            who: who.clone(),
            terms: terms_to_log(terms),
            millis: millis.min(limits::TEMPORARY_GRANT_MILLIS_MAX),
            deadline: expiry.until,
            afterwards: Some(terms_to_log(&expiry.afterwards())),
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

/// Returns the log command for permanent terms.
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
