//! Turns a prompt into a run: checks its folders and its session, and chooses the sandbox.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_agents::confinement::Protected;
use nexus_agents::programs::Programs;
use nexus_agents::repos::Visits;
use nexus_agents::runs::{Place, PriorSession, RunError, RunRequest, Runs};
use nexus_agents::sessions::{ACTIVE_WINDOW, Origin};
use nexus_contract::agents::{AgentKind, PermissionMode, Run, Session, SessionStatus};
use nexus_contract::coding::SendRequest;
use nexus_contract::rights::Access;
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::repos;
use nexus_node_core::{Context, errors};
use nexus_node_format::names::shown_name;
use nexus_node_format::time;
use nexus_vendors::driver::Driver;

use super::isolation::{Audience, RunIsolation};
use super::recorder::RunRecorder;
use super::shared_home::Claims;
use crate::access::control::AccessControl;
use crate::access::permissions::{Permissions, required_for};
use crate::components::Components;
use crate::models::Models;
use crate::peers::Peers;
use crate::protocol::Requester;
use crate::sessions::owners::SessionOwners;
use crate::sessions::status::LiveStatus;
use crate::sessions::store::SessionStore;

/// Explains why a run that asked to edit files is read-only.
const NO_FOLDER_GRANTED: &str = "read-only, because the permission names no folder: to allow \
                                 edits, grant `send` with --folder";

/// The agent, session and folder that a request names.
#[derive(Clone, Copy)]
struct Target<'a> {
    agent: AgentKind,
    session: Option<&'a str>,
    workspace: Option<&'a str>,
}

/// Starts the runs that `RunControl` has accepted. Its caller must serialize the requests.
#[derive(Debug)]
pub(crate) struct RunLauncher {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    programs: Arc<Programs>,
    control: Arc<AccessControl>,
    store: Arc<SessionStore>,
    owners: Arc<SessionOwners>,
    status: Arc<LiveStatus>,
    models: Arc<Models>,
    claims: Arc<Claims>,
    recorder: Arc<RunRecorder>,
    isolation: RunIsolation,
}

impl RunLauncher {
    pub(crate) fn new(
        components: &Components,
        claims: &Arc<Claims>,
        recorder: &Arc<RunRecorder>,
    ) -> Self {
        Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            peers: Arc::clone(&components.peers),
            programs: Arc::clone(&components.programs),
            control: Arc::clone(&components.control),
            store: Arc::clone(&components.store),
            owners: Arc::clone(&components.owners),
            status: Arc::clone(&components.status),
            models: Arc::clone(&components.models),
            claims: Arc::clone(claims),
            recorder: Arc::clone(recorder),
            isolation: RunIsolation::new(components),
        }
    }

    /// Sends a prompt to an agent.
    pub(super) async fn launch(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        request: SendRequest,
    ) -> Result<Run, ApiError> {
        let session_id = request.session_id.filter(|id| !id.is_empty());
        let (agent, added) = self.resolve(&request.agent, session_id.as_deref()).await?;
        // A read-only agent must not gain write access through another agent.
        let permission_mode =
            if requester.is_person() { request.permission_mode } else { PermissionMode::ReadOnly };
        // Joining a turn inherits its permission mode, so it requires `steer`.
        let may_join = request.now && requester.is_person() && permissions.has(Access::Steer);
        if may_join
            && let Some(session) = session_id.as_ref()
            && let Some(run) = self.runs.add(agent, session, &request.text).await
        {
            return Ok(run);
        }
        let mut workspace = self.absolute_folder(request.workspace);
        let within = permissions.allowed_folders(required_for(permission_mode), agent);
        if session_id.is_none() && workspace.is_none() {
            workspace = within.first().map(|root| root.display().to_string());
        }
        let target =
            Target { agent, session: session_id.as_deref(), workspace: workspace.as_deref() };
        let is_restricted =
            self.check_folders(requester, permissions, permission_mode, target).await?;
        let (_claim, prior) = match &session_id {
            // A fork only reads the session, which may therefore be open or busy.
            Some(id) if request.is_fork => (None, Some(self.store.origin_of(agent, id).await?)),
            Some(id) => (
                Some(self.claims.claim(requester, agent, id).await?),
                Some(self.resumable_origin(agent, id).await?),
            ),
            None => (None, None),
        };
        let lacks_folder =
            permission_mode == PermissionMode::Edit && is_restricted && within.is_empty();
        let permission_mode = if lacks_folder { PermissionMode::ReadOnly } else { permission_mode };
        let fork_of = if request.is_fork { session_id.clone() } else { None };
        let session_id = if request.is_fork { None } else { session_id };
        let added = self.models.added_for(agent, added, prior.as_ref().map(|it| &it.session))?;
        // A task's session stays restricted, or it would load the hooks and MCP servers that its
        // agent has written. An agent that cannot be restricted has had full access anyway.
        let can_confine = nexus_vendors::driver_of(agent).is_some_and(Driver::can_confine);
        let recorded = prior.as_ref().and_then(|origin| origin.folder.as_deref());
        let task_folder =
            recorded.filter(|it| can_confine && self.isolation.is_workspace_on_host(it, agent));
        let run_request = RunRequest {
            protected: self.protected_data(
                requester,
                permissions,
                permission_mode,
                workspace.as_deref().map(Path::new).or(task_folder),
            )?,
            place: Place::default(),
            purpose: requester.purpose.clone(),
            schema: crate::schemas::of(requester.purpose),
            remark: lacks_folder.then_some(NO_FOLDER_GRANTED),
            agent,
            endpoint: added.endpoint,
            acp_agent: added.acp_agent,
            model: request.model,
            text: request.text,
            session_id: session_id.map(|id| self.store.successor(agent, &id).unwrap_or(id)),
            fork_of,
            workspace: workspace.map(PathBuf::from),
            within,
            permission_mode,
            is_restricted,
            by: requester.by.to_owned(),
            from_node: Some(requester.node)
                .filter(|node| *node != self.context.cluster.node())
                .map(u64::from),
            prior: prior.map(|origin| self.prior_session(origin)),
        };
        let run = Box::pin(self.start(run_request, request.image.as_deref(), requester)).await?;
        self.recorder.record_in_background(run.clone(), requester);
        Ok(run)
    }

    /// Resolves an agent's name. An added model called `qwen` hides that agent, except in the
    /// agent's own sessions.
    async fn resolve(
        &self,
        name: &str,
        session: Option<&str>,
    ) -> Result<(AgentKind, Option<String>), ApiError> {
        let resolved = self.models.resolve(name)?;
        let hidden = name.parse::<AgentKind>().ok().filter(|agent| *agent != resolved.0);
        match hidden.zip(session) {
            Some((agent, id)) if self.store.origin_of(agent, id).await.is_ok() => Ok((agent, None)),
            Some(_) | None => Ok(resolved),
        }
    }

    /// Starts a run, in the container or sandbox that its image or its folder asks for.
    async fn start(
        &self,
        request: RunRequest,
        image: Option<&str>,
        requester: Requester<'_>,
    ) -> Result<Run, ApiError> {
        // Identify the binary first: an unrelated program may have the same name.
        self.programs.find(request.agent).await;
        let start = |request| self.runs.start(request).map_err(api_error);
        let from = requester.node;
        let authors = requester.author.iter().flat_map(|author| &author.nodes);
        let is_other_person =
            authors.chain([&from]).any(|node| !self.control.is_own_machine(*node));
        let audience = Audience { is_other_person, room: requester.room };
        let is_built_prompt = request.purpose.has_built_prompt();
        let run = self.isolation.start(request, image, audience, start).await?;
        let is_follow_up = !is_built_prompt && run.permission_mode != PermissionMode::ReadOnly;
        if is_follow_up && let Some(folder) = self.isolation.workspace_of(run.workspace.as_ref()) {
            // The actor of this step in the task's history is nexus, so its text names the person.
            let name = shown_name(&run.by, "");
            let machine = self.peers.name_of(from);
            Visits::of(&folder)
                .record_prompt(&format!("{name}@{machine} sent a prompt: {}", run.text));
        }
        Ok(run)
    }

    fn prior_session(&self, origin: Origin) -> PriorSession {
        PriorSession {
            is_in_turn: self.is_in_turn(&origin.session),
            folder: origin.folder,
            title: origin.session.title,
            resumable: origin.session.resumable,
            last: origin.last,
        }
    }

    /// Resolves a requested folder against the user's home, so that permissions are checked for
    /// the folder in which the agent will work.
    fn absolute_folder(&self, folder: Option<String>) -> Option<String> {
        let folder = folder.filter(|folder| !folder.is_empty())?;
        Some(self.programs.homes().resolve_folder(&folder).display().to_string())
    }

    /// Checks that the permissions cover every folder of a run. Returns whether the run must stay
    /// confined, because they do not give it full access there.
    async fn check_folders(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        permission_mode: PermissionMode,
        target: Target<'_>,
    ) -> Result<bool, ApiError> {
        let Target { agent, session, workspace } = target;
        if permissions.has(Access::Steer) {
            return Ok(false);
        }
        let folders = self.affected_folders(agent, session, workspace).await?;
        let covers =
            |access| folders.iter().all(|folder| permissions.covers(access, agent, folder));
        let needed = required_for(permission_mode);
        // The error names only the requested folder, because a session's own may be private.
        if let Some(named) = workspace
            && folders.first().is_some_and(|folder| !permissions.covers(needed, agent, folder))
        {
            return Err(self.control.outside_folder_error(requester, permissions, needed, named));
        }
        if !covers(needed) {
            return Err(self.control.denied_error(requester, permissions, needed));
        }
        Ok(!covers(Access::Full))
    }

    /// Returns the data to hide from a run for another machine, an agent or a task. A person who
    /// may steer and asks for full access is treated like the owner.
    fn protected_data(
        &self,
        requester: Requester<'_>,
        permissions: &Permissions,
        permission_mode: PermissionMode,
        workspace: Option<&Path>,
    ) -> Result<Option<Protected>, ApiError> {
        let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
        let data = real(&self.context.data);
        let worktrees = real(&data.join(nexus_domain::tasks::WORKTREES));
        // A task that has moved here works in a folder outside the worktrees.
        let is_task = requester.purpose.has_built_prompt()
            || workspace.is_some_and(|it| real(it).starts_with(&worktrees));
        let is_sender_trusted = !is_task && requester.is_person() && permissions.has(Access::Steer);
        let is_owner = is_sender_trusted
            && (requester.node == self.context.cluster.node()
                || permission_mode == PermissionMode::Full);
        if is_owner {
            return Ok(None);
        }
        let clones = self.added_clones()?;
        Ok(Some(Protected {
            data,
            worktrees,
            clones,
            is_sender_trusted,
            built_in: None,
            instructions: None,
        }))
    }

    /// Returns this machine's clones of added repositories.
    fn added_clones(&self) -> Result<Vec<PathBuf>, ApiError> {
        let cluster = &self.context.cluster;
        let all = cluster.read_local(|view| repos::all(view)).map_err(errors::read_failed)?;
        let holders = all.into_iter().flat_map(|repository| repository.holders);
        let own = holders.filter(|holder| holder.is_added && holder.node == cluster.node());
        Ok(own.map(|holder| holder.folder.into()).collect())
    }

    /// Returns the folders that a request needs permission for, at least one: the named folder, and
    /// the session's own, because resuming a session anywhere exposes its history.
    async fn affected_folders(
        &self,
        agent: AgentKind,
        session: Option<&str>,
        workspace: Option<&str>,
    ) -> Result<Vec<String>, ApiError> {
        let mut folders = Vec::new();
        if let Some(named) = workspace.map(Path::new) {
            // For a missing folder, check its nearest ancestor. It is reported as missing later.
            let existing = named.ancestors().find(|part| part.is_absolute() && part.exists());
            let existing =
                existing.ok_or_else(|| api_error(RunError::NoFolder(named.to_owned())))?;
            folders.push(existing.display().to_string());
        }
        match session {
            Some(id) => folders.push(self.store.origin_of(agent, id).await?.session.workspace),
            None if folders.is_empty() => folders.push(String::new()),
            None => {}
        }
        Ok(folders)
    }

    /// Returns a session's origin, or an error if it cannot be resumed here.
    async fn resumable_origin(&self, agent: AgentKind, id: &str) -> Result<Origin, ApiError> {
        if let Some(why) =
            self.owners.closed_reason(agent, &self.store.latest_id(agent, id.to_owned()))
        {
            return Err(ApiError::busy(why));
        }
        let mut origin = self.store.origin_of(agent, id).await?;
        self.status.apply_to(vec![&mut origin.session]).await?;
        if origin.session.open {
            let text = format!(
                "this session is open in a terminal, and a run would fork it: send a direct \
                 message to the agent {}:{id}, or close the session first",
                agent.id()
            );
            return Err(ApiError::busy(text));
        }
        Ok(origin)
    }

    /// Returns whether a turn appears to be running, with the session file as the only evidence.
    fn is_in_turn(&self, session: &Session) -> bool {
        session.status == SessionStatus::Running
            && age(self.context.clock.wall_millis(), session.updated_at) < ACTIVE_WINDOW
            && !self.runs.is_live(session.agent, &session.id)
            // A session that has moved here was stopped mid-turn.
            && self.owners.owner(session.agent, &session.id).is_none()
            && !self.is_for_task(session)
    }

    /// Returns whether a worker has started a session. Its turn on another machine was cut off.
    fn is_for_task(&self, session: &Session) -> bool {
        let task = self.context.cluster.read_local(|view| {
            nexus_domain::tasks::started_for(view, session.agent.id(), &session.id)
        });
        matches!(task, Ok(Some(_)))
    }
}

/// Returns the distance of a timestamp from now, in either direction: the clock can be reset.
pub(super) fn age(now_millis: u64, seconds: f64) -> Duration {
    Duration::from_millis(now_millis.abs_diff(time::from_seconds(seconds)))
}

pub(super) fn api_error(error: RunError) -> ApiError {
    match error {
        RunError::NoProgram(_) => ApiError::because(Reason::NotInstalled, error),
        RunError::NoDriver(_) => ApiError::because(Reason::NotSupported, error),
        RunError::TooLong(_) => ApiError::new(ErrorCode::TooLarge, error),
        RunError::NoSession(_) => ApiError::because(Reason::NoSession, error),
        RunError::Outside(_) => ApiError::because(Reason::NotAllowed, error),
        RunError::TooManyLive | RunError::TooManyWaiting | RunError::Stopping => {
            ApiError::busy(error)
        }
        RunError::NoText(_) | RunError::NoFolder(_) | RunError::OtherUser(_) => {
            ApiError::invalid(error)
        }
    }
}
