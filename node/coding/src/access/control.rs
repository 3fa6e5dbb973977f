//! Access control for this machine's coding agents.
//!
//! Steering an agent amounts to running commands on its machine, so other machines are denied by
//! default. The owner grants permissions in the replicated log or in the settings. A caller without
//! permission raises an access request in the web UI, and stays denied until it is approved.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use nexus_agents::programs::Programs;
use nexus_agents::sandbox::built_in::SECRETS;
use nexus_contract::agents::{AgentKind, Run};
use nexus_contract::rights::{Access, AccessRequestView, Terms};
use nexus_contract::{ApiError, CallerId as _, Hint, Reason};
use nexus_domain::command::agents::Grantee;
use nexus_domain::{NodeId, agents, cluster, consent, ownership};
use nexus_node_core::Context;
use nexus_raft::{Cluster, ReadError};
use nexus_rt::Clock;
use nexus_vendors::install::quoted;

use super::meeting_answers::MeetingAnswers;
use super::migrate::LentFile;
use super::permissions::{EVERYBODY, Permissions, terms_from_log};
use super::requests::{AccessRequest, AccessRequests};
use crate::peers::Peers;
use crate::protocol::Requester;
use crate::sessions::store::SessionStore;

/// The maximum length of the folder in an access request.
const FOLDER_BYTES_MAX: usize = 1_024;

/// Decides which callers may read and steer this machine's agents.
#[derive(Debug)]
pub(crate) struct AccessControl {
    cluster: Cluster,
    clock: Arc<dyn Clock>,
    peers: Arc<Peers>,
    programs: Arc<Programs>,
    /// The grants from the settings, each with its grantee.
    pub(crate) configured: Vec<(String, Terms)>,
    /// Expiries that are not in the log yet.
    pub(crate) lent: LentFile,
    /// Pending and recently denied access requests.
    pub(crate) requests: AccessRequests,
    /// The answers about other machines' invitations to meetings.
    pub(crate) meeting_answers: MeetingAnswers,
}

impl AccessControl {
    /// Loads the local files; `configured` holds the grants from the settings.
    pub(crate) fn new(
        context: &Context,
        peers: &Arc<Peers>,
        programs: &Arc<Programs>,
        configured: Vec<(String, Terms)>,
    ) -> Self {
        Self {
            cluster: context.cluster.clone(),
            clock: Arc::clone(&context.clock),
            peers: Arc::clone(peers),
            programs: Arc::clone(programs),
            configured,
            lent: LentFile::open(&context.data),
            requests: AccessRequests::default(),
            meeting_answers: MeetingAnswers::open(&context.cluster, &context.data),
        }
    }

    /// Returns a requester's current permissions on this machine.
    pub(crate) fn permissions(&self, requester: Requester<'_>) -> Result<Permissions, ApiError> {
        self.collect_permissions(requester, true)
    }

    /// Returns a requester's permissions, with or without the grants to everybody.
    fn collect_permissions(
        &self,
        requester: Requester<'_>,
        includes_everybody: bool,
    ) -> Result<Permissions, ApiError> {
        let own = self.cluster.node();
        if requester.node == own {
            return Ok(Permissions::all());
        }
        let person = Some(requester.by).filter(|by| by.caller_kind().is_person());
        let read_error = |error: ReadError| ApiError::internal(error);
        let member = self.cluster.read_local(|view| cluster::member(view, requester.node));
        if member.map_err(read_error)?.is_none() {
            // Grants to everybody or to a person do not outlive the removal of the machine.
            return Ok(Permissions::default());
        }
        let mut granted = self.active_grants().map_err(read_error)?;
        granted.retain(|who, _| {
            who.includes(requester.node, person)
                && (includes_everybody || *who != Grantee::Everybody)
        });
        let mut all: Vec<Terms> = granted.into_values().map(|(terms, _)| terms).collect();
        if !self.configured.is_empty() {
            let machine = self.peers.name_of(requester.node).to_lowercase();
            let is_bound_here = |who: &str| {
                let id = who.strip_suffix(&machine).and_then(|id| id.strip_suffix('@'));
                id.is_some_and(|id| {
                    Grantee::PersonAt(id.into(), requester.node).includes(requester.node, person)
                })
            };
            let applies = |who: &str| match self.parse_bound_person(who) {
                Some(_) => is_bound_here(who),
                None => {
                    (includes_everybody && who == EVERYBODY)
                        || who == machine
                        || Some(who) == person
                }
            };
            let configured = self.configured.iter().filter(|(who, _)| applies(who));
            all.extend(configured.map(|(_, terms)| terms.clone()));
        }
        if let Some(allowed) = requester.allowed
            && !self.has_denied(requester.node)
        {
            all.push(allowed.clone());
        }
        all.retain(|terms| !terms.rights.is_empty());
        Ok(Permissions(all))
    }

    /// Returns whether a machine is this one, or has the same owner.
    pub(crate) fn is_own_machine(&self, node: NodeId) -> bool {
        let own = self.cluster.node();
        let is_own = self.cluster.read_local(|view| ownership::have_same_owner(view, own, node));
        node == own || is_own.unwrap_or(false)
    }

    /// Returns whether this machine has denied another, or cannot tell.
    pub(crate) fn has_denied(&self, node: NodeId) -> bool {
        let standing = self.cluster.read_local(|view| consent::standing(view, self.cluster.node()));
        !standing.is_ok_and(|standing| !standing.denied.contains(&node))
    }

    /// Returns this machine's grants in the log that are in force, each with its expiry if it has
    /// one. The local clock decides, so a grant also expires without a quorum.
    pub(crate) fn active_grants(
        &self,
    ) -> Result<BTreeMap<Grantee, (Terms, Option<u64>)>, ReadError> {
        self.grants_at(self.clock.wall_millis())
    }

    /// Returns the grants that will be in force at the wall time `now`, with their deadlines.
    pub(crate) fn grants_at(
        &self,
        now: u64,
    ) -> Result<BTreeMap<Grantee, (Terms, Option<u64>)>, ReadError> {
        let own = self.cluster.node();
        // Read first: the file is deleted only after the log has replaced it.
        let lent = self.lent.pending();
        let logged = self.cluster.read_local(|view| agents::grants(view, own, now))?;
        let current = |(who, grant): (Grantee, agents::Grant)| {
            let terms = terms_from_log(&grant.terms);
            let current = match lent.as_ref().and_then(|lent| lent.of(&who)) {
                Some(expiry) if grant.deadline.is_none() => expiry.apply(terms, now),
                Some(_) | None => (terms, grant.deadline),
            };
            (who, current)
        };
        Ok(logged.into_iter().map(current).collect())
    }

    /// Returns when the next temporary grant expires.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.active_grants().ok()?.values().filter_map(|(_, deadline)| *deadline).min()
    }

    /// Parses `person:NAME@MACHINE`; `None` unless MACHINE is a member. Names can contain `@`.
    pub(crate) fn parse_bound_person(&self, word: &str) -> Option<Grantee> {
        if !word.caller_kind().is_person() {
            return None;
        }
        let members = self.cluster.local_status().members;
        let bound = |(at, _): (usize, &str)| {
            let person = word.get(..at)?;
            let machine = word.get(at + 1..)?;
            let member = members.iter().find(|it| it.name.eq_ignore_ascii_case(machine))?;
            Some(Grantee::PersonAt(person.to_owned(), member.id))
        };
        word.match_indices('@').find_map(bound)
    }

    /// Returns a folder with its symlinks resolved, if a grant may name it.
    pub(crate) fn grantable_folder(&self, folder: &Path) -> Result<String, ApiError> {
        let absolute = Some(folder).filter(|path| path.is_absolute() && path.is_dir());
        let real = absolute.and_then(|path| path.canonicalize().ok()?.to_str().map(str::to_owned));
        let text =
            || format!("folder {folder:?} not found: use the absolute path of an existing folder");
        let real = real.ok_or_else(|| ApiError::invalid(text()).with_field("folders"))?;

        // A folder above the logins can also hold projects, so each run is checked again.
        let home = self.programs.user_home();
        let mut logins = SECRETS.iter().filter_map(|name| home.join(name).canonicalize().ok());
        if logins.any(|place| Path::new(&real).starts_with(place)) {
            let text = format!("the folder {real} holds logins: choose the folder of a project");
            return Err(ApiError::invalid(text).with_field("folders"));
        }
        Ok(real)
    }

    /// Returns the requester's permissions if they include one of `any`, or if `any` is empty.
    /// Otherwise fails, and may raise an access request for the first one and nothing more.
    pub(crate) fn check(
        &self,
        requester: Requester<'_>,
        any: &[Access],
    ) -> Result<Permissions, ApiError> {
        self.check_for_folder(requester, any, None)
    }

    /// Does the same as [`Self::check`], but limits the access request to the folder of a run.
    pub(crate) fn check_for_folder(
        &self,
        requester: Requester<'_>,
        any: &[Access],
        folder: Option<&str>,
    ) -> Result<Permissions, ApiError> {
        let permissions = self.permissions(requester)?;
        let is_missing = |_: &&Access| !any.iter().any(|access| permissions.has(*access));
        let Some(&missing) = any.first().filter(is_missing) else { return Ok(permissions) };
        // Raise no request if the owner chose specific permissions: approving would replace them.
        if missing == Access::Approve
            || self.collect_permissions(requester, false)?.are_customized()
        {
            return Err(self.denied_error(requester, &permissions, missing));
        }
        let folder = folder.filter(|folder| !folder.is_empty());
        if folder.is_some_and(|folder| !is_printable(folder)) {
            let text = "the folder's path is too long or has control characters: choose another";
            return Err(ApiError::invalid(text).with_field("workspace"));
        }

        // A folder that cannot be granted raises no request. Its refusal is the same, so that a
        // caller without permission cannot find out which folders exist.
        let path = folder.map(|folder| self.programs.homes().resolve_folder(folder));
        let real = path.and_then(|path| self.grantable_folder(&path).ok());
        let real = real.filter(|real| is_printable(real));
        let is_grantable = folder.is_none() || real.is_some();
        let by = requester.by.to_owned();
        let request = AccessRequest { node: requester.node, by, access: missing, folder: real };
        let is_denied =
            is_grantable && self.requests.is_denied_or_raise(&request, requester.requests_access);

        let here = self.peers.own_name();
        let there = self.peers.name_of(requester.node);
        let verb = if missing == Access::Read { "see" } else { "control" };
        let option = folder.map(folder_option).unwrap_or_default();
        let scope = match missing {
            Access::Send if folder.is_some() => " (its agents may then edit files there)",
            Access::Send => " (for all folders; `--folder DIR` limits it, and allows edits)",
            Access::Read | Access::Stop | Access::Full | Access::Steer | Access::Approve => "",
        };
        let fix =
            format!("on {here}, run `nexus access allow {there} {}{option}`", missing.as_str());
        let refusal = |text: String| ApiError::because(Reason::NotAllowed, text);
        Err(match is_denied {
            true => refusal(format!("{here} denied your request to {verb} its agents")),
            false if !requester.requests_access => {
                refusal(format!("you need permission to {verb} the agents of {here}: {fix}"))
            }
            false => refusal(format!(
                "you need permission to {verb} the agents of {here}: {fix}{scope}, or approve \
                 the access request in its web UI"
            ))
            .awaiting_approval(),
        })
    }

    /// Checks that a permission covers a session, and returns the requester's permissions.
    pub(crate) async fn check_session(
        &self,
        store: &SessionStore,
        requester: Requester<'_>,
        access: Access,
        agent: AgentKind,
        id: &str,
    ) -> Result<Permissions, ApiError> {
        let permissions = self.check(requester, &[access])?;
        let is_covered = permissions.has_unscoped(access)
            || permissions.covers(access, agent, &store.describe(agent, id).await?.workspace);
        if is_covered {
            Ok(permissions)
        } else {
            Err(self.denied_error(requester, &permissions, access))
        }
    }

    /// Checks that the requester currently has a permission for a run.
    pub(crate) fn check_run(
        &self,
        requester: Requester<'_>,
        access: Access,
        run: &Run,
    ) -> Result<(), ApiError> {
        let permissions = self.check(requester, &[access, Access::Send])?;
        let is_covered = permissions.covers_run(requester, access, run);
        if is_covered { Ok(()) } else { Err(self.denied_error(requester, &permissions, access)) }
    }

    /// Returns the error for a requester whose permissions are insufficient.
    pub(crate) fn denied_error(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        needed: Access,
    ) -> ApiError {
        let here = self.peers.own_name();
        let there = self.peers.name_of(requester.node);
        let has =
            if permissions.0.is_empty() { "none".to_owned() } else { permissions.to_string() };
        let further = if permissions.has(needed) { " for other agents or folders" } else { "" };
        let text = format!(
            "this needs the `{}` permission{further}, and your permissions on {here} are: {has}",
            needed.as_str()
        );
        ApiError::because(Reason::NotAllowed, text).with_hint(Hint::ChangeGrant { to: there })
    }

    /// Returns the error for a run in a folder that the requester's permission does not cover.
    pub(crate) fn outside_folder_error(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        needed: Access,
        folder: &str,
    ) -> ApiError {
        if !permissions.has(needed) || !is_printable(folder) {
            return self.denied_error(requester, permissions, needed);
        }
        let here = self.peers.own_name();
        let there = self.peers.name_of(requester.node);
        let text = format!(
            "this needs the `{}` permission for this agent in {folder}, and your permissions on \
             {here} are: {permissions}",
            needed.as_str()
        );
        ApiError::because(Reason::NotAllowed, text).with_hint(Hint::ChangeGrant { to: there })
    }

    /// Returns the pending access requests.
    pub(crate) fn pending_requests(&self) -> Vec<AccessRequestView> {
        let named = |AccessRequest { node, by, access, folder }| AccessRequestView {
            machine: self.peers.name_of(node),
            by,
            access,
            folder,
        };
        let mut pending = self.requests.pending();
        if !pending.is_empty() {
            let members = self.cluster.local_status().members;
            pending.retain(|request| members.iter().any(|member| member.id == request.node));
        }
        pending.into_iter().map(named).collect()
    }

    /// Denies an access request, and suppresses repeats of it for a limited time.
    pub(crate) fn deny_request(&self, request: &AccessRequestView) {
        let members = self.cluster.local_status().members;
        if let Some(member) = members.iter().find(|member| member.name == request.machine) {
            let node = member.id;
            let by = request.by.clone();
            let access = request.access;
            let folder = request.folder.clone();
            self.requests.deny(AccessRequest { node, by, access, folder });
        }
    }
}

/// Returns whether a folder that another machine names can be shown on one line.
fn is_printable(folder: &str) -> bool {
    folder.len() <= FOLDER_BYTES_MAX && !folder.contains(char::is_control)
}

/// Returns the option of `nexus access allow` for a run's folder, which is relative to the home.
fn folder_option(folder: &str) -> String {
    let path = Path::new(folder);
    let start = if path.is_absolute() || path.starts_with("~") { "" } else { "~/" };
    let word = quoted(&format!("{start}{folder}"));
    format!(" --folder {word}")
}
