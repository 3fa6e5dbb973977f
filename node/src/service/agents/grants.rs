//! What the owner of a machine lets others do with its coding agents.

use std::path::Path;

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, Grant, GrantList, RightsRequest, Terms};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::{self as logged, AgentCommand, Level, Right, Who};
use nexus_domain::{Command, agents};

use super::Question;
use crate::service::caller::CallerState;
use crate::service::conversations::Machines;
use crate::service::people::person_caller;
use crate::service::{Call, Service, errors, time};

/// Means everybody.
pub(super) const ALL: &str = "all";

/// Each right, and what the log calls it.
const RIGHTS: [(Access, Right); 6] = [
    (Access::Read, Right::Read),
    (Access::Send, Right::Send),
    (Access::Stop, Right::Stop),
    (Access::Full, Right::Full),
    (Access::Approve, Right::Approve),
    (Access::Steer, Right::Steer),
];

impl Service {
    /// Returns who may do what with the agents of this machine, and who asks now.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub(crate) fn grants(&self) -> Result<GrantList, ApiError> {
        let (door, now) = (&self.agents.door, self.clock.wall_millis());
        let read = self.cluster.read_local(|view| {
            let machines = Machines::load(view)?;
            let allowed = agents::permits(view, self.cluster.node())?.into_iter();
            let named = allowed.filter_map(|(who, terms)| {
                let until = door.lent.until(&who).filter(|until| *until > now).map(time::text);
                let terms = door.lent.instead(&who, now).unwrap_or_else(|| of_log(&terms));
                let who = match who {
                    Who::Everybody => ALL.to_owned(),
                    Who::Member(node) => machines.name(node),
                    Who::Person(person) => person,
                };
                Some(Grant { until, ..Grant::new(who, terms)? })
            });
            Ok(named.collect())
        });
        let mut grants: Vec<Grant> = read.map_err(errors::read_failed)?;
        let settled = door.settled.iter().cloned().filter_map(|(who, may)| Grant::new(who, may));
        grants.extend(settled.map(|grant| Grant { in_settings: true, ..grant }));
        Ok(GrantList { grants, requests: door.questions() })
    }

    /// Says what somebody may do with the agents of this machine, or answers what they have asked
    /// on another one. Returns what holds there then.
    ///
    /// # Errors
    /// If nobody is called so, if the terms are none, or if it cannot be written.
    pub(crate) async fn grant(
        &self,
        by: &str,
        mut request: RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        if let Some(member) = self.agents.member(request.device.take().as_deref())? {
            return Ok(self.agents.ask(by, Some(&member.name), Question::Admit(request)).await?);
        }
        self.grant_here(by, &request, request_id).await
    }

    pub(super) async fn grant_here(
        &self,
        by: &str,
        request: &RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        let (who, terms) = (self.who(&request.who)?, resolved(request.terms())?);
        if terms.rights.is_empty() && request.seconds.is_some() {
            let text = "seconds: only rights can be given for a while; name some";
            return Err(ApiError::new(ErrorCode::InvalidArguments, text));
        }
        self.change_rights(by, &who, &terms, request.seconds, request_id).await?;
        self.agents.stop_forbidden().await;
        self.grants()
    }

    /// Writes down what somebody may do from now on.
    pub(super) async fn write_grant(
        &self,
        by: &str,
        who: &Who,
        terms: &Terms,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let caller = CallerState::Known(person_caller(by));
        let call =
            Call { request_id, id_is_optional: true, ..Call::new("nexus agents allow", caller) };
        self.propose(&call, Command::Agents(command(who.clone(), terms))).await?;
        self.agents.door.wishes.forget(who);
        Ok(())
    }

    /// Returns whom a word means: everybody, a person, or a machine.
    fn who(&self, word: &str) -> Result<Who, ApiError> {
        let lower = word.trim().to_lowercase();
        if lower == ALL {
            return Ok(Who::Everybody);
        }
        if lower.starts_with(PERSON) {
            return Ok(Who::Person(lower));
        }
        match self.agents.member(Some(word.trim())) {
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

/// Returns terms as the log has them.
pub(super) fn of_log(terms: &logged::Terms) -> Terms {
    let rights = RIGHTS.into_iter().filter(|(_, right)| terms.rights.contains(right));
    let agents = terms.agents.iter().filter_map(|agent| agent.parse().ok()).collect();
    let read = Terms {
        rights: rights.map(|(access, _)| access).collect(),
        agents,
        folders: terms.folders.clone(),
    };
    // Rights to agents that only a newer program knows are none to all the others.
    if read.agents.is_empty() == terms.agents.is_empty() { read } else { Terms::default() }
}

/// Returns the command for terms: one that older clusters know, where there is one.
fn command(who: Who, terms: &Terms) -> AgentCommand {
    if terms.rights.is_empty() {
        return AgentCommand::Deny { who };
    }
    if *terms == Terms::from(Access::Read) {
        return AgentCommand::Allow { who, level: Level::Read };
    }
    if terms.has(Access::Steer) && !terms.has(Access::Approve) {
        return AgentCommand::Allow { who, level: Level::Steer };
    }
    let rights = RIGHTS.into_iter().filter(|(access, _)| terms.rights.contains(access));
    let terms = logged::Terms {
        rights: rights.map(|(_, right)| right).collect(),
        agents: terms.agents.iter().map(|agent| agent.id().to_owned()).collect(),
        folders: terms.folders.clone(),
    };
    AgentCommand::Permit { who, terms }
}

/// Checks terms, and follows the links in their folders.
fn resolved(mut terms: Terms) -> Result<Terms, ApiError> {
    let invalid = |text: String| ApiError::new(ErrorCode::InvalidArguments, text);
    terms.check().map_err(|text| invalid(format!("rights: {text}")))?;
    for folder in &mut terms.folders {
        let whole = Some(Path::new(folder)).filter(|path| path.is_absolute() && path.is_dir());
        let real = whole.and_then(|path| path.canonicalize().ok()?.to_str().map(str::to_owned));
        let text = || format!("folders: there is no folder {folder:?}; give the whole path of one");
        *folder = real.ok_or_else(|| invalid(text()))?;
    }
    terms.folders.sort();
    terms.folders.dedup();
    Ok(terms)
}
