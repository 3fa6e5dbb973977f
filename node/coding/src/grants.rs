//! Grants of access to this machine's coding agents.

mod additions;
pub(crate) mod enforcement;
mod limits;
mod overview;
pub(crate) mod own_machines;
pub(crate) mod writer;

use std::path::Path;
use std::sync::Arc;

use additions::Obstacle;
use nexus_contract::browsers::PERSON;
use nexus_contract::rights::{Access, Grant, GrantList, RightsRequest, Terms};
use nexus_contract::{ApiError, CallerId as _, ErrorCode};
use nexus_domain::command::agents::Grantee;
use nexus_domain::ownership;
use nexus_node_core::{Context, errors};
use nexus_node_format::time;
use nexus_rt::boxed;
use own_machines::OwnMachines;
use writer::GrantWriter;

use crate::access::control::AccessControl;
use crate::access::permissions::EVERYBODY;
use crate::components::Components;
use crate::copies::sender::CopySender;
use crate::peers::Peers;
use crate::protocol::AgentRequest;
use crate::router::Router;
use crate::runs::control::RunControl;

/// Lists, grants and revokes permissions for this machine's agents.
#[derive(Debug)]
pub struct Grants {
    context: Context,
    peers: Arc<Peers>,
    control: Arc<AccessControl>,
    router: Arc<Router>,
    writer: Arc<GrantWriter>,
    own_machines: Arc<OwnMachines>,
    run_control: Arc<RunControl>,
    copy_sender: Arc<CopySender>,
}

impl Grants {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        writer: &Arc<GrantWriter>,
        own_machines: &Arc<OwnMachines>,
        run_control: &Arc<RunControl>,
        copy_sender: &Arc<CopySender>,
    ) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            peers: Arc::clone(&components.peers),
            control: Arc::clone(&components.control),
            router: Arc::clone(router),
            writer: Arc::clone(writer),
            own_machines: Arc::clone(own_machines),
            run_control: Arc::clone(run_control),
            copy_sender: Arc::clone(copy_sender),
        })
    }

    /// Returns this machine's grants and pending access requests.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub fn list(&self) -> Result<GrantList, ApiError> {
        let control = &self.control;
        let permanent = control.grants_at(u64::MAX).map_err(errors::read_failed)?;
        let named = |(who, (terms, deadline)): (Grantee, (Terms, Option<u64>))| {
            let afterwards = deadline.and(permanent.get(&who)).map(|(terms, _)| terms.clone());
            let afterwards = afterwards.filter(|terms| !terms.rights.is_empty());
            let is_unbound = matches!(&who, Grantee::Person(person) if self.is_unowned(person));
            let until = deadline.map(time::text);
            let who = self.name_of(who);
            Some(Grant { until, afterwards, any_machine: is_unbound, ..Grant::new(who, terms)? })
        };
        let active_grants = control.active_grants().map_err(errors::read_failed)?;
        let mut grants: Vec<Grant> = active_grants.into_iter().filter_map(named).collect();
        let configured =
            control.configured.iter().cloned().filter_map(|(who, may)| Grant::new(who, may));
        grants.extend(configured.map(|grant| {
            let any_machine = grant.who.caller_kind().is_person()
                && control.parse_bound_person(&grant.who).is_none()
                && self.is_unowned(&grant.who);
            Grant { in_settings: true, any_machine, ..grant }
        }));
        Ok(GrantList { grants, requests: control.pending_requests() })
    }

    /// Sets a grantee's permissions on this machine, or decides an access request on another one.
    /// Returns that machine's resulting grants.
    ///
    /// # Errors
    /// If the grantee is unknown, the terms are invalid, or the write fails.
    #[boxed]
    pub async fn grant(
        &self,
        by: &str,
        mut request: RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        if let Some(member) = self.peers.find_remote(request.device.take().as_deref())? {
            return self
                .router
                .ask(by, Some(&member.name), AgentRequest::DecideAccess(request))
                .await;
        }
        if request.rights.is_empty() {
            let machines = self.machines_of_person(&request.who)?;
            if !machines.is_empty() {
                request.who = format!("{PERSON}{}", request.who.trim());
            }
            for who in machines {
                let denial = RightsRequest { who, ..RightsRequest::default() };
                Box::pin(self.grant_locally(by, &denial, None)).await?;
            }
        }
        self.grant_locally(by, &request, request_id).await
    }

    /// Returns the names of a colleague's machines, unless a machine has the colleague's name.
    fn machines_of_person(&self, name: &str) -> Result<Vec<String>, ApiError> {
        let cluster = &self.context.cluster;
        let members = cluster.read_local(|view| nexus_domain::cluster::members(view));
        let members = members.map_err(errors::read_failed)?;
        let name = name.trim().to_lowercase();
        let person = Some(format!("{PERSON}{name}"));

        let owned = members.iter().filter(|it| it.temporary.is_none() && it.owner == person);
        let owned: Vec<_> = owned.map(|it| it.id).collect();
        let is_machine = members.iter().any(|it| it.name.eq_ignore_ascii_case(&name));
        if is_machine || owned.contains(&cluster.node()) {
            return Ok(Vec::new());
        }
        let theirs = members.into_iter().filter(|it| {
            let inviter = if it.temporary.is_some() { it.invited_by } else { None };
            it.id != cluster.node() && owned.contains(&inviter.unwrap_or(it.id))
        });
        Ok(theirs.map(|it| it.name).collect())
    }

    /// Approves an access request on this machine or another one, by adding to the requesting
    /// machine's permissions. Returns the resulting grants.
    ///
    /// # Errors
    /// If the request is invalid, the answer would also change other permissions, or the write
    /// fails.
    #[boxed]
    pub async fn approve(
        &self,
        by: &str,
        mut request: RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        if request.rights.is_empty() || !request.agents.is_empty() {
            let text = "an answer to an access request needs permissions, and cannot limit them to \
                        agents";
            return Err(ApiError::invalid(text).with_field("rights"));
        }
        if let Some(member) = self.peers.find_remote(request.device.take().as_deref())? {
            let decision = AgentRequest::DecideAccess(request);
            return self.router.ask(by, Some(&member.name), decision).await;
        }
        self.approve_locally(by, &request, request_id).await
    }

    /// Approves an access request on this machine. Only `nexus access allow --on` can send terms
    /// for specific agents, which replace the machine's grant as they do without `--on`.
    async fn approve_locally(
        &self,
        by: &str,
        request: &RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        let Grantee::Member(machine) = self.parse_grantee(&request.who)? else {
            let text = "an answer to an access request must name the requesting machine";
            return Err(ApiError::invalid(text).with_field("who"));
        };
        let terms = validated(request.terms(), &self.control)?;
        if self.control.has_denied(machine) {
            return Err(self.writer.refusal(Obstacle::Denial, machine));
        }
        if !terms.agents.is_empty() {
            return Box::pin(self.grant_locally(by, request, request_id)).await;
        }
        self.check_other_limits(&Grantee::Member(machine), &terms, request.seconds.is_some())?;
        self.writer.add_permissions(by, machine, &terms, request.seconds, request_id).await?;
        self.list()
    }

    /// Sets a grantee's permissions on this machine, and stops what they do not cover. The limits
    /// of the grant in force stay, unless the request names others.
    async fn grant_locally(
        &self,
        by: &str,
        request: &RightsRequest,
        request_id: Option<&str>,
    ) -> Result<GrantList, ApiError> {
        let who = self.parse_grantee(&request.who)?;
        let terms = validated(request.terms(), &self.control)?;
        if terms.rights.is_empty() && request.seconds.is_some() {
            let text = "a time limit needs at least one permission to grant";
            return Err(ApiError::invalid(text).with_field("seconds"));
        }
        let mut in_force = self.control.active_grants().map_err(errors::read_failed)?;
        let in_force = if terms.rights.is_empty() { None } else { in_force.remove(&who) };
        let adds_permission = terms
            .rights
            .iter()
            .any(|right| in_force.as_ref().is_none_or(|(old, _)| !old.has(*right)));
        let (terms, deadline) = match in_force {
            Some((old, deadline)) => (limits::inherit(terms, &old, request.who.trim())?, deadline),
            None => (terms, None),
        };
        if adds_permission {
            self.check_other_limits(&who, &terms, deadline.is_some() || request.seconds.is_some())?;
        }

        if let Grantee::Member(node) = &who
            && !terms.has(Access::Steer)
        {
            self.own_machines.exclude(*node).await;
        }
        if let (Some(deadline), None) = (deadline, request.seconds) {
            Box::pin(self.writer.set_until(by, &who, &terms, deadline, request_id)).await?;
        } else {
            self.writer.set_permissions(by, &who, &terms, request.seconds, request_id).await?;
        }
        if let Grantee::Member(node) = &who
            && terms.rights.is_empty()
        {
            self.control.meeting_answers.withdraw(*node);
        }
        // Revoking a person or a machine includes the grants that are bound to them. Binding
        // replaces a grant that is spelled the same.
        let id = request.who.trim().to_lowercase();
        let is_replaced = |other: &Grantee| match other {
            Grantee::Person(person) => *other != who && *person == id,
            Grantee::PersonAt(person, node) => {
                terms.rights.is_empty() && (*person == id || who == Grantee::Member(*node))
            }
            Grantee::Everybody | Grantee::Member(_) => false,
        };
        let active_grants = self.control.active_grants().map_err(errors::read_failed)?;
        for other in active_grants.into_keys().filter(is_replaced) {
            self.writer.set_permissions(by, &other, &Terms::default(), None, None).await?;
        }
        self.enforce().await;
        self.list()
    }

    /// Refuses a grant that would lift the limits of another grant to the same machine or person.
    fn check_other_limits(
        &self,
        who: &Grantee,
        terms: &Terms,
        expires: bool,
    ) -> Result<(), ApiError> {
        let active_grants = self.control.active_grants().map_err(errors::read_failed)?;
        for (other, (old, deadline)) in active_grants {
            if other == *who || !limits::lifts((terms, expires), (&old, deadline.is_some())) {
                continue;
            }
            let overlaps =
                self.context.cluster.read_local(|view| limits::overlap(view, who, &other));
            if overlaps.map_err(errors::read_failed)? {
                let name = self.name_of(other);
                let text = format!(
                    "this would lift the limits of the grant to {name}: repeat its folders, agents \
                     and expiry, or first run `nexus access deny {name}`"
                );
                return Err(ApiError::new(ErrorCode::Conflict, text));
            }
        }
        Ok(())
    }

    /// Returns whether any machine could claim a person's name. Once the name has an owner, the
    /// router refuses it from other people's machines.
    fn is_unowned(&self, person: &str) -> bool {
        let owner =
            self.context.cluster.read_local(|view| ownership::owner_of_caller(view, person));
        owner.ok().flatten().is_none()
    }

    /// Returns a grantee as commands name it.
    fn name_of(&self, who: Grantee) -> String {
        match who {
            Grantee::Everybody => EVERYBODY.to_owned(),
            Grantee::Member(node) => self.peers.name_of(node),
            Grantee::Person(person) => person,
            Grantee::PersonAt(person, node) => format!("{person}@{}", self.peers.name_of(node)),
        }
    }

    /// Stops the runs and ends the session copies that the current grants do not cover.
    async fn enforce(&self) {
        self.copy_sender.revoke_unauthorized();
        self.run_control.stop_unauthorized().await;
    }

    /// Parses a grantee: everybody, a person, or a machine.
    fn parse_grantee(&self, word: &str) -> Result<Grantee, ApiError> {
        let lower = word.trim().to_lowercase();
        if lower == EVERYBODY {
            return Ok(Grantee::Everybody);
        }
        if lower.caller_kind().is_person() {
            let bound = self.control.parse_bound_person(&lower);
            return Ok(bound.unwrap_or(Grantee::Person(lower)));
        }
        match self.peers.find_remote(Some(word.trim())) {
            Ok(Some(member)) => Ok(Grantee::Member(member.id)),
            Ok(None) => {
                let text = format!("{word} is this machine: local users already have full access");
                Err(ApiError::new(ErrorCode::InvalidArguments, text))
            }
            Err(error) => {
                let text = format!("{error} (or use {PERSON}NAME for a person, all for everyone)");
                Err(ApiError::new(ErrorCode::NotFound, text))
            }
        }
    }
}

/// Validates terms, and resolves symlinks in their folders.
fn validated(mut terms: Terms, control: &AccessControl) -> Result<Terms, ApiError> {
    terms.check().map_err(|text| ApiError::invalid(text).with_field("rights"))?;
    for folder in &mut terms.folders {
        *folder = control.grantable_folder(Path::new(folder))?;
    }
    terms.folders.sort();
    terms.folders.dedup();
    Ok(terms)
}
