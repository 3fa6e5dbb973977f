//! What the owner of a machine lets others do with its coding agents.

use nexus_contract::browsers::PERSON;
use nexus_contract::coding::{Access, Grant, GrantList};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::agents::{AgentCommand, Who};
use nexus_domain::{Command, agents};

use super::door::{of_log, to_log};
use crate::service::caller::CallerState;
use crate::service::conversations::Machines;
use crate::service::people::person_caller;
use crate::service::{Call, Service, errors, time};

/// Means everybody.
const ALL: &str = "all";

impl Service {
    /// Returns who may do what with the agents of this machine, and who asks now.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub(crate) fn grants(&self) -> Result<GrantList, ApiError> {
        let read = self.cluster.read_local(|view| {
            let machines = Machines::load(view)?;
            let allowed = agents::permissions(view, self.cluster.node())?.into_iter();
            let named = allowed.map(|(who, level)| {
                let (who, until) = match who {
                    Who::Everybody => (ALL.to_owned(), None),
                    Who::Member(node) => (machines.name(node), self.agents.lent.until(node)),
                    Who::Person(person) => (person, None),
                };
                let until = until.map(time::text);
                Grant { who, access: of_log(level), until }
            });
            Ok(named.collect())
        });
        let grants = read.map_err(errors::read_failed)?;
        Ok(GrantList { grants, requests: self.agents.door.questions() })
    }

    /// Lets somebody do something with the agents of this machine, or takes it back.
    ///
    /// # Errors
    /// If nobody is called so, or if it cannot be written.
    pub(crate) async fn grant(
        &self,
        by: &str,
        who: &str,
        access: Option<Access>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let who = self.who(who)?;
        self.write_grant(by, who.clone(), access, request_id).await?;
        if let Who::Member(node) = who {
            self.agents.lent.set(node, None);
        }
        Ok(())
    }

    /// Writes down what somebody may do from now on.
    pub(super) async fn write_grant(
        &self,
        by: &str,
        who: Who,
        access: Option<Access>,
        request_id: Option<&str>,
    ) -> Result<(), ApiError> {
        let decided = who.clone();
        let command = Command::Agents(match access {
            Some(access) => AgentCommand::Allow { who, level: to_log(access) },
            None => AgentCommand::Deny { who },
        });
        let caller = CallerState::Known(person_caller(by));
        let call =
            Call { request_id, id_is_optional: true, ..Call::new("nexus agents allow", caller) };
        self.propose(&call, command).await?;
        self.agents.door.forget(&decided);
        self.agents.stop_forbidden().await;
        Ok(())
    }

    /// Returns whom a word means: everybody, a person, or a machine.
    pub(super) fn who(&self, word: &str) -> Result<Who, ApiError> {
        let word = word.trim();
        if word.eq_ignore_ascii_case(ALL) {
            return Ok(Who::Everybody);
        }
        if let Some(name) = word.strip_prefix(PERSON) {
            return Ok(Who::Person(format!("{PERSON}{}", name.to_lowercase())));
        }
        match self.agents.member(Some(word)) {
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
