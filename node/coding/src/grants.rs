//! Grants of access to this machine's coding agents.

mod changes;
mod enforcement;

use std::path::Path;
use std::sync::Arc;

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, Grant, GrantList, RightsRequest, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents as logged;
use nexus_domain::command::agents::{AgentCommand, Level, Who};
use nexus_domain::{Command, conversations};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context, errors};
use nexus_node_format::time;

use crate::access::permissions::{EVERYBODY, LOG_RIGHTS};
use crate::agents::Agents;
use crate::protocol::AgentRequest;

/// Grants, revokes and expires permissions for this machine's agents.
#[derive(Debug, Clone)]
pub struct Grants {
    pub(crate) context: Context,
    pub(crate) agents: Arc<Agents>,
}

impl Grants {
    /// Creates the grant manager for this node.
    pub fn new(context: Context, agents: Arc<Agents>) -> Self {
        Self { context, agents }
    }

    /// Returns this machine's grants and pending access requests.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn list(&self) -> Result<GrantList, ApiError> {
        let (control, peers) = (&self.agents.control, &self.agents.peers);
        let named = |(who, (terms, deadline)): (Who, (Terms, Option<u64>))| {
            let (is_unbound, until) = (matches!(who, Who::Person(_)), deadline.map(time::text));
            let who = match who {
                Who::Everybody => EVERYBODY.to_owned(),
                Who::Member(node) => peers.name_of(node),
                Who::Person(person) => person,
                Who::PersonAt(person, node) => format!("{person}@{}", peers.name_of(node)),
            };
            Some(Grant { until, any_machine: is_unbound, ..Grant::new(who, terms)? })
        };
        let active_grants = control.active_grants().map_err(errors::read_failed)?;
        let mut grants: Vec<Grant> = active_grants.into_iter().filter_map(named).collect();
        let configured =
            control.configured.iter().cloned().filter_map(|(who, may)| Grant::new(who, may));
        grants.extend(configured.map(|grant| {
            let any_machine =
                grant.who.starts_with(PERSON) && control.parse_bound_person(&grant.who).is_none();
            Grant { in_settings: true, any_machine, ..grant }
        }));
        Ok(GrantList { grants, requests: control.pending_requests() })
    }

    /// Sets a grantee's permissions on this machine, or decides an access request on another one.
    /// Returns that machine's resulting grants.
    ///
    /// # Errors
    /// If the grantee is unknown, the terms are invalid, or the write fails.
    pub async fn grant(
        &self,
        by: &str,
        mut request: RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        if let Some(member) = self.agents.peers.find_remote(request.device.take().as_deref())? {
            return self
                .agents
                .ask(by, Some(&member.name), AgentRequest::DecideAccess(request))
                .await;
        }
        self.grant_locally(by, &request, request_id).await
    }

    pub(crate) async fn grant_locally(
        &self,
        by: &str,
        request: &RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        let (who, terms) = (self.parse_grantee(&request.who)?, validated(request.terms())?);
        if terms.rights.is_empty() && request.seconds.is_some() {
            let text = "only rights can be given for a while; name some";
            return Err(ApiError::invalid(text).with_field("seconds"));
        }
        self.set_permissions(by, &who, &terms, request.seconds, request_id).await?;
        // Revoking a person includes their bound grants; binding replaces a grant spelled the same.
        let id = request.who.trim().to_lowercase();
        let is_replaced = |other: &Who| match other {
            Who::Person(person) => *other != who && *person == id,
            Who::PersonAt(person, _) => terms.rights.is_empty() && *person == id,
            Who::Everybody | Who::Member(_) => false,
        };
        let active_grants = self.agents.control.active_grants().map_err(errors::read_failed)?;
        for other in active_grants.into_keys().filter(is_replaced) {
            self.set_permissions(by, &other, &Terms::default(), None, None).await?;
        }
        self.agents.enforce_grants().await;
        self.list()
    }

    /// Writes a grant to the log, and clears the grantee's access requests.
    pub(crate) async fn write_grant(
        &self,
        by: &str,
        who: &Who,
        command: AgentCommand,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let caller = CallerState::Known(person_caller(by));
        let call =
            Call { request_id, id_is_optional: true, ..Call::new("nexus agents allow", caller) };
        self.context.propose(&call, Command::Agents(command)).await?;
        self.agents.control.requests.remove_for(who);
        Ok(())
    }

    /// Parses a grantee: everybody, a person, or a machine.
    fn parse_grantee(&self, word: &str) -> Result<Who, ApiError> {
        let lower = word.trim().to_lowercase();
        if lower == EVERYBODY {
            return Ok(Who::Everybody);
        }
        if lower.starts_with(PERSON) {
            // Beside older members, a known person such as `person:root@desk` stays unbound.
            let known =
                self.context.cluster.read_local(|view| conversations::caller_row(view, &lower));
            let is_name = !self.has_logged_expiry()? && known.is_ok_and(|row| row.is_some());
            let bound = self.agents.control.parse_bound_person(&lower).filter(|_| !is_name);
            return Ok(bound.unwrap_or(Who::Person(lower)));
        }
        match self.agents.peers.find_remote(Some(word.trim())) {
            Ok(Some(member)) => Ok(Who::Member(member.id)),
            Ok(None) => {
                let text = format!("{word} is this machine: its own people may do everything here");
                Err(ApiError::new(ErrorCode::InvalidArguments, text))
            }
            Err(error) => {
                let text = format!("{error}; a person is {PERSON}NAME, and all is everybody");
                Err(ApiError::new(ErrorCode::NotFound, text))
            }
        }
    }
}

/// Returns the log command for terms, preferring one that older clusters support.
pub(crate) fn grant_command(who: Who, terms: &Terms) -> AgentCommand {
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
pub(crate) fn terms_to_log(terms: &Terms) -> logged::Terms {
    let rights = LOG_RIGHTS.into_iter().filter(|(access, _)| terms.rights.contains(access));
    logged::Terms {
        rights: rights.map(|(_, right)| right).collect(),
        agents: terms.agents.iter().map(|agent| agent.id().to_owned()).collect(),
        folders: terms.folders.clone(),
    }
}

/// Validates terms, and resolves symlinks in their folders.
fn validated(mut terms: Terms) -> Result<Terms, ApiError> {
    terms.check().map_err(|text| ApiError::invalid(text).with_field("rights"))?;
    for folder in &mut terms.folders {
        let absolute = Some(Path::new(folder)).filter(|path| path.is_absolute() && path.is_dir());
        let real = absolute.and_then(|path| path.canonicalize().ok()?.to_str().map(str::to_owned));
        let text = || format!("there is no folder {folder:?}; give the whole path of one");
        *folder = real.ok_or_else(|| ApiError::invalid(text()).with_field("folders"))?;
    }
    terms.folders.sort();
    terms.folders.dedup();
    Ok(terms)
}
