//! Access control for this machine's coding agents.
//!
//! Steering an agent amounts to running commands on its machine, so other machines are denied by
//! default. The owner grants permissions in the replicated log or in the settings. A caller without
//! permission raises an access request in the web UI, and stays denied until it is approved.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, GrantQuestion, Terms};
use nexus_contract::{ApiError, Hint, Reason};
use nexus_domain::command::agents::Who;
use nexus_domain::{NodeId, agents, cluster};
use nexus_node_core::machines::Machines;
use nexus_raft::{Cluster, ReadError};
use nexus_rt::Clock;

use super::expiries::LocalExpiries;
use super::permissions::{ALL, Rights, of_log};
use super::requests::{AccessRequest, AccessRequests};
use crate::protocol::Requester;

/// Decides which callers may read and steer this machine's agents.
#[derive(Debug)]
pub struct AccessControl {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    /// The grants from the settings, each with its grantee.
    pub(crate) settled: Vec<(String, Terms)>,
    /// Expiries that are not in the log.
    pub(crate) expiries: LocalExpiries,
    /// Pending and recently denied access requests.
    pub(crate) requests: AccessRequests,
}

impl AccessControl {
    /// Loads the local expiries; `settled` holds the grants from the settings.
    pub fn new(
        cluster: Cluster,
        clock: Arc<dyn Clock>,
        data: &Path,
        settled: Vec<(String, Terms)>,
    ) -> Self {
        Self {
            cluster,
            clock,
            settled,
            expiries: LocalExpiries::open(data),
            requests: AccessRequests::default(),
        }
    }

    /// Returns a requester's current permissions on this machine.
    pub fn rights(&self, requester: Requester<'_>) -> Result<Rights, ApiError> {
        self.granted(requester, true)
    }

    /// Returns a requester's permissions, including grants to everybody if `as_anybody` is set.
    fn granted(&self, requester: Requester<'_>, as_anybody: bool) -> Result<Rights, ApiError> {
        let own = self.cluster.node();
        if requester.node == own {
            return Ok(Rights::all());
        }
        let person = Some(requester.by).filter(|by| by.starts_with(PERSON));
        let failed = |error: ReadError| ApiError::internal(error);
        let member = self.cluster.read_local(|view| cluster::member(view, requester.node));
        if member.map_err(failed)?.is_none() {
            // Grants to everybody or to a person do not outlive the removal of the machine.
            return Ok(Rights::default());
        }
        let mut granted = self.in_force().map_err(failed)?;
        granted.retain(|who, _| {
            who.includes(requester.node, person) && (as_anybody || *who != Who::Everybody)
        });
        let mut all: Vec<Terms> = granted.into_values().map(|(terms, _)| terms).collect();
        if !self.settled.is_empty() {
            let machine = self.name(requester.node).to_lowercase();
            let is_bound_here = |who: &str| {
                let id = who.strip_suffix(&machine).and_then(|id| id.strip_suffix('@'));
                id.is_some_and(|id| {
                    Who::PersonAt(id.into(), requester.node).includes(requester.node, person)
                })
            };
            let applies = |who: &str| match self.bound_person(who) {
                Some(_) => is_bound_here(who),
                None => (as_anybody && who == ALL) || who == machine || Some(who) == person,
            };
            let settled = self.settled.iter().filter(|(who, _)| applies(who));
            all.extend(settled.map(|(_, terms)| terms.clone()));
        }
        all.retain(|terms| !terms.rights.is_empty());
        Ok(Rights(all))
    }

    /// Returns this machine's grants in the log that are in force, each with its expiry if it has
    /// one. The local clock decides, so a grant also expires without a quorum.
    pub(crate) fn in_force(&self) -> Result<BTreeMap<Who, (Terms, Option<u64>)>, ReadError> {
        let (own, now) = (self.cluster.node(), self.clock.wall_millis());
        // Read first: an entry is removed from the file only after the log has replaced it.
        let local = self.expiries.snapshot();
        let logged = self.cluster.read_local(|view| agents::grants(view, own, now))?;
        let current = |(who, grant): (Who, agents::Grant)| {
            let current = match grant.deadline {
                Some(_) => (of_log(&grant.terms), grant.deadline),
                None => local.apply(&who, of_log(&grant.terms), now),
            };
            (who, current)
        };
        Ok(logged.into_iter().map(current).collect())
    }

    /// Returns when the next temporary grant expires.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.in_force().ok()?.values().filter_map(|(_, deadline)| *deadline).min()
    }

    /// Parses `person:NAME@MACHINE`; `None` unless MACHINE is a member. Names can contain `@`.
    pub(crate) fn bound_person(&self, word: &str) -> Option<Who> {
        let members = self.cluster.local_status().members;
        let bound = |(at, _): (usize, &str)| {
            let (person, machine) = (word.get(..at)?, word.get(at + 1..)?);
            let member = members.iter().find(|it| it.name.eq_ignore_ascii_case(machine))?;
            Some(Who::PersonAt(person.to_owned(), member.id))
        };
        word.match_indices('@').filter(|_| word.starts_with(PERSON)).find_map(bound)
    }

    /// Returns the requester's permissions if they include one of `any`, or if `any` is empty.
    /// Otherwise fails, and may raise an access request for the first one.
    pub fn check(&self, requester: Requester<'_>, any: &[Access]) -> Result<Rights, ApiError> {
        let rights = self.rights(requester)?;
        let is_missing = |_: &&Access| !any.iter().any(|access| rights.has(*access));
        let Some(&missing) = any.first().filter(is_missing) else { return Ok(rights) };
        // Raise no request if the owner chose specific permissions: approving would replace them.
        if missing == Access::Approve || self.granted(requester, false)?.are_chosen() {
            return Err(self.beyond(requester, &rights, missing));
        }
        let (here, there) = (self.name(self.cluster.node()), self.name(requester.node));
        let (access, verb) =
            if missing == Access::Read { (missing, "see") } else { (Access::Steer, "steer") };
        let request = AccessRequest { node: requester.node, by: requester.by.to_owned(), access };
        let narrower = match missing {
            Access::Send => " (or only `read,send --folder DIR` in place of `steer`)",
            Access::Read | Access::Stop | Access::Full | Access::Steer | Access::Approve => "",
        };
        let refused = match self.requests.is_refused(&request, requester.insists) {
            true => format!("whoever uses {here} does not let you {verb} its coding agents"),
            false if !requester.insists => {
                format!("{here} has not let you {verb} its coding agents")
            }
            false => format!(
                "{here} has not let you {verb} its coding agents. Its pages ask for that now: \
                 answer there, or type there: nexus agents allow {there} {}{narrower}",
                access.word()
            ),
        };
        Err(ApiError::because(Reason::NotAllowed, refused))
    }

    /// Returns the error for a requester whose permissions are insufficient.
    pub(crate) fn beyond(
        &self,
        requester: Requester<'_>,
        rights: &Rights,
        needed: Access,
    ) -> ApiError {
        let (here, there) = (self.name(self.cluster.node()), self.name(requester.node));
        let has = if rights.0.is_empty() { "none".to_owned() } else { rights.to_string() };
        let further = if rights.has(needed) { " for other agents or folders" } else { "" };
        let text = format!(
            "this needs the right {}{further}, and your rights on {here} are: {has}. Each machine \
             decides for itself",
            needed.word()
        );
        ApiError::because(Reason::NotAllowed, text).with_hint(Hint::ChangeGrant { to: there })
    }

    /// Returns the name of a machine.
    pub fn name(&self, node: NodeId) -> String {
        let name = self.cluster.read_local(|view| Ok(Machines::load(view)?.name(node)));
        name.unwrap_or_else(|_unreadable| format!("node {node}"))
    }

    /// Returns the pending access requests.
    pub fn questions(&self) -> Vec<GrantQuestion> {
        let named = |AccessRequest { node, by, access }| GrantQuestion {
            machine: self.name(node),
            by,
            access,
        };
        self.requests.open().into_iter().map(named).collect()
    }

    /// Denies an access request, and suppresses repeats of it for a limited time.
    pub fn refuse(&self, question: &GrantQuestion) {
        let members = self.cluster.local_status().members;
        if let Some(member) = members.iter().find(|member| member.name == question.machine) {
            let (node, by, access) = (member.id, question.by.clone(), question.access);
            self.requests.refuse(AccessRequest { node, by, access });
        }
    }
}
