//! Gives a run its container or sandbox, and its agent token.
//!
//! A run gets a container if it names an image, or if its folder is in a workspace whose repository
//! has one. So a person's message to a task's agent stays in the container or sandbox too, where
//! the settings and hooks that the agent has written into that folder can do no harm.
//!
//! In any other folder, a meeting, a mention and a machine without `steer` or `full` get the same
//! sandbox. Where there is none, only the owner's machines fall back to a restricted run.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::containers::{Container, Rules, Variables};
use nexus_agents::programs::Programs;
use nexus_agents::repos::{Isolation, Visits, Workspace, workspace_isolation};
use nexus_agents::runs::{
    HostRules, Place, RunContainer, RunError, RunRequest, RunSandbox, Runs, SOCKET_FOLDER,
};
use nexus_agents::sandbox::{self, UserFolder};
use nexus_contract::agents::{AgentKind, PermissionMode, Purpose, Run};
use nexus_contract::client_url::{ClientUrl, ENV_URL};
use nexus_contract::{ApiError, ErrorCode, Reason};
use nexus_domain::tasks::{self, Stage, WORKTREES};
use nexus_domain::{RepoId, conversations};
use nexus_node_core::{Context, agent_tokens, errors};
use nexus_node_repos::{ContainerPlan, RepoError, Repos, blocking};
use nexus_vendors::driver::ProjectInstructions;
use nexus_vendors::driver::task_sandbox::ENV_MCP_TOKEN;

use super::launcher::api_error;
use crate::authors::Author;
use crate::components::Components;
use crate::sessions::ids::session_key;
use crate::sessions::store::SessionStore;

/// The validity of a run's token, which exceeds the longest run. The end of the run revokes it.
const TOKEN_VALIDITY: Duration = Duration::from_secs(8 * 86_400);
/// The longest single wait for the events of a run.
const EVENTS_TIMEOUT: Duration = Duration::from_secs(3_600);
/// Explains why a run in the workspace of a parent task is read-only.
const PLANS_ONLY: &str =
    "read-only, because this task only plans: to change its plan, use `nexus task reply`";
/// Explains why a sandboxed run that asked to edit files is read-only.
const NO_PROJECT: &str =
    "read-only, because this folder is the home or has settings: choose the folder of a project";

/// Explains why another person's run finds no files.
const EMPTY_HOME: &str =
    "the home appears empty, because no permission names it: choose the folder of a project";

/// The people for whom a run works.
#[derive(Clone, Copy)]
pub(super) struct Audience<'a> {
    /// True if another person has sent the prompt, or given the task instructions.
    pub(super) is_other_person: bool,
    /// The room or meeting in which the run answers, and which its token therefore sees.
    pub(super) room: Option<&'a str>,
}

/// The workspace of a task, as its own record describes it.
struct TaskWorkspace {
    repo: RepoId,
    isolation: Isolation,
    /// The top folder.
    root: PathBuf,
}

impl TaskWorkspace {
    /// Returns whether an agent works here with neither a container nor the sandbox of nexus.
    fn is_on_host(&self, agent: AgentKind) -> bool {
        match self.isolation {
            Isolation::Host => true,
            Isolation::Sandbox => !nexus_vendors::takes_sandbox(agent),
            Isolation::Container { .. } => false,
        }
    }
}

/// The place of a run with a token, and its folder on the host.
enum Confined {
    Container(PathBuf),
    Sandbox(PathBuf),
    /// The sandbox has the folder at its own path, which the session therefore records.
    UserFolder,
}

impl Confined {
    fn record_session(&self, store: &SessionStore, agent: AgentKind, session: &str) {
        match self {
            Self::Container(folder) => store.record_container(agent, session, folder),
            Self::Sandbox(folder) => store.record_sandbox(session, folder),
            Self::UserFolder => {}
        }
    }
}

/// Starts runs in their containers and sandboxes.
#[derive(Debug)]
pub(super) struct RunIsolation {
    context: Context,
    runs: Runs,
    repos: Arc<Repos>,
    store: Arc<SessionStore>,
    programs: Arc<Programs>,
    user_home: PathBuf,
}

impl RunIsolation {
    pub(super) fn new(components: &Components) -> Self {
        Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            repos: Arc::clone(&components.repos),
            store: Arc::clone(&components.store),
            programs: Arc::clone(&components.programs),
            user_home: components.programs.user_home().to_owned(),
        }
    }

    /// Puts a request into its container or sandbox, if it has one, and lets `start` start it.
    pub(super) async fn start(
        &self,
        mut request: RunRequest,
        image: Option<&str>,
        audience: Audience<'_>,
        start: impl FnOnce(RunRequest) -> Result<Run, ApiError>,
    ) -> Result<Run, ApiError> {
        let recorded = request.prior.as_ref().and_then(|prior| prior.folder.as_deref());
        let session = request.session_id.as_deref().or(request.fork_of.as_deref());
        // A container writes its transcript, so the folder that is recorded there may be any.
        let last = if request.workspace.is_none() { session } else { None };
        let last = last.and_then(|id| self.store.container_folder(request.agent, id));
        let session = session.map(|id| session_key(request.agent, id));
        let named = request.workspace.as_deref().or(last.as_deref());
        let folder = named.or(recorded).unwrap_or(&self.user_home);
        if request.permission_mode != PermissionMode::ReadOnly && self.is_read_only(folder) {
            request.permission_mode = PermissionMode::ReadOnly;
            request.remark = Some(PLANS_ONLY);
        }
        if !request.purpose.has_built_prompt()
            && request.permission_mode != PermissionMode::ReadOnly
        {
            self.refuse_overlap(folder)?;
        }
        let workspace = self.find_workspace(folder);
        // The session of another person's task still has their instructions when the owner prompts.
        let is_taken_over = !audience.is_other_person
            && !request.purpose.has_built_prompt()
            && workspace.as_ref().is_some_and(|it| self.is_for_other_person(&it.root));
        let is_other_person = audience.is_other_person || is_taken_over;
        let audience = Audience { is_other_person, ..audience };
        let is_sandboxed = |it: &TaskWorkspace| {
            it.isolation == Isolation::Sandbox && nexus_vendors::takes_sandbox(request.agent)
        };
        let restricted = workspace.as_ref().filter(|it| !is_sandboxed(it));
        if let Some((workspace, protected)) = restricted.zip(request.protected.as_mut()) {
            let read = self.instructions(workspace).boxed();
            protected.instructions = Some(read.await.map_err(ApiError::invalid)?);
        }
        // Erasing the type keeps the callers' futures within the compiler's depth limit.
        let found = self.for_run(request.agent, image, folder).boxed();
        // A missing image must not look like a busy machine, for which callers wait.
        let Some(mut container) = found.await.map_err(ApiError::invalid)? else {
            if last.is_some() {
                return Err(not_on_host_error());
            }
            if needs_sandbox(&request, workspace.as_ref()) {
                let folder = folder.to_owned();
                match self.probe(request.agent).boxed().await? {
                    Ok(()) => {
                        return Box::pin(self.start_in_folder(request, folder, audience, start))
                            .await;
                    }
                    Err(why) if request.is_restricted && audience.is_other_person => {
                        return Err(no_sandbox_error(&why));
                    }
                    Err(_unavailable) => {}
                }
            }
            if is_taken_over && workspace.as_ref().is_some_and(|it| it.is_on_host(request.agent)) {
                return Err(other_persons_task_error());
            }
            return self.start_on_host(request, workspace, audience, start).await;
        };
        if session.is_some() && !recorded.is_some_and(|it| container.container.shares(it)) {
            let text = "this session began outside the container's folder, so the container does \
                        not get it: start a new session";
            return Err(ApiError::because(Reason::NoSession, text));
        }
        let folder = container.folder.clone();
        let resumes = if request.fork_of.is_none() { session.as_deref() } else { None };
        let token = agent_tokens::issue_for_run(
            &self.context,
            &folder,
            resumes,
            audience.room,
            TOKEN_VALIDITY,
        )
        .await?;
        self.connect(&mut container.container, token.secret);
        request.workspace = request.workspace.take().or(last);
        request.place = Place::Container(Box::new(container));
        let run = start(request);
        self.follow(run.as_ref().ok(), Confined::Container(folder), token.name);
        run
    }

    /// Starts a run that has no container, in the sandbox of its workspace if that has one.
    async fn start_on_host(
        &self,
        mut request: RunRequest,
        workspace: Option<TaskWorkspace>,
        audience: Audience<'_>,
        start: impl FnOnce(RunRequest) -> Result<Run, ApiError>,
    ) -> Result<Run, ApiError> {
        let Some(TaskWorkspace { repo, isolation, root }) = workspace else {
            return start(request);
        };
        if isolation != Isolation::Sandbox || !nexus_vendors::takes_sandbox(request.agent) {
            let environments = &self.repos.environments;
            request.place = Place::Host(HostRules {
                path: environments.path(&repo).ok(),
                passed: environments.rules(&repo).unwrap_or_default().variables,
            });
            if let (Some(protected), PermissionMode::Edit) =
                (&mut request.protected, request.permission_mode)
            {
                let rules = environments.built_in_sandbox(&repo).boxed();
                protected.built_in = rules.await.map_err(ApiError::invalid)?;
            }
            return start(request);
        }
        let sandbox = self.sandbox(&repo, root).boxed().await.map_err(ApiError::invalid)?;
        let place = Confined::Sandbox(sandbox.folder.clone());
        Box::pin(self.start_in_sandbox(request, sandbox, place, audience, start)).await
    }

    /// Checks that an agent can run in a sandbox here. The inner error says why it cannot.
    async fn probe(&self, agent: AgentKind) -> Result<Result<(), String>, ApiError> {
        if !nexus_vendors::takes_sandbox(agent) {
            return Ok(Err("only Claude Code and Codex work in one".to_owned()));
        }
        let probed = self.context.jobs.blocking("probe the sandbox", sandbox::probe_for_run).await;
        probed.map_err(ApiError::internal)
    }

    /// Starts a run in a sandbox that shows one of the user's folders.
    async fn start_in_folder(
        &self,
        request: RunRequest,
        folder: PathBuf,
        audience: Audience<'_>,
        start: impl FnOnce(RunRequest) -> Result<Run, ApiError>,
    ) -> Result<Run, ApiError> {
        let programs = Arc::clone(&self.programs);
        let socket = agent_tokens::socket_folder(&self.context).join(agent_tokens::SOCKET_NAME);
        let is_other_person = audience.is_other_person;
        let describe = move || in_user_folder(request, folder, is_other_person, &programs, socket);
        let described = self.context.jobs.blocking("describe a sandbox", describe).await;
        let (request, sandbox) = described.map_err(ApiError::internal)??;
        self.start_in_sandbox(request, sandbox, Confined::UserFolder, audience, start).await
    }

    /// Gives a sandbox its token, and starts a run in it.
    async fn start_in_sandbox(
        &self,
        mut request: RunRequest,
        mut sandbox: RunSandbox,
        place: Confined,
        audience: Audience<'_>,
        start: impl FnOnce(RunRequest) -> Result<Run, ApiError>,
    ) -> Result<Run, ApiError> {
        sandbox.sandbox.is_for_other_person = audience.is_other_person;
        if audience.is_other_person {
            sandbox.sandbox.downloads = sandbox.sandbox.downloads.of_colleagues();
        }

        let folder = sandbox.folder.clone();
        let resumes = request.session_id.as_deref().map(|id| session_key(request.agent, id));
        let token = agent_tokens::issue_for_run(
            &self.context,
            &folder,
            resumes.as_deref(),
            audience.room,
            TOKEN_VALIDITY,
        )
        .await?;
        let variables =
            [(ENV_URL, client_url(token.secret.clone())), (ENV_MCP_TOKEN, token.secret)];
        sandbox.variables.0.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        request.place = Place::Sandbox(Box::new(sandbox));
        let run = start(request);
        self.follow(run.as_ref().ok(), place, token.name);
        run
    }

    /// Reads the instructions of a workspace's target branch, for an agent that will not load any.
    async fn instructions(&self, found: &TaskWorkspace) -> Result<ProjectInstructions, RepoError> {
        let replicas = &self.repos.replicas;
        let replica = replicas.open(&found.repo).await?;
        let owner = replicas.owner_clone(&found.repo).await?;
        let workspace = Workspace::new(found.root.clone(), replica, owner);
        blocking(&self.context.jobs, move || workspace.trusted_instructions()).await
    }

    async fn sandbox(&self, repo: &RepoId, folder: PathBuf) -> Result<RunSandbox, RepoError> {
        let Repos { environments, replicas, .. } = &*self.repos;
        let replica = replicas.open(repo).await?;
        let owner = replicas.owner_clone(repo).await?;
        let workspace = Workspace::new(folder.clone(), replica, owner);
        let executor = Executor::Sandbox(Box::new(environments.sandbox(repo)?));
        let prepare = move || Ok((workspace.mount(executor)?, workspace.trusted_settings()?));
        let (Executor::Sandbox(sandbox), project) = blocking(&self.context.jobs, prepare).await?
        else {
            unreachable!("mounting keeps the kind of an executor");
        };
        let socket = agent_tokens::socket_folder(&self.context).join(agent_tokens::SOCKET_NAME);
        let project = Arc::new(project);
        let variables = Variables::default();
        Ok(RunSandbox { sandbox: *sandbox, folder, project, socket, variables })
    }

    /// Refuses a prompt that would resume a task beside another one of its schedule. The log cannot
    /// do that, because it learns of a prompt only once the agent runs.
    fn refuse_overlap(&self, folder: &Path) -> Result<(), ApiError> {
        let root = self.workspace_of(&canonical(folder));
        let id = root.and_then(|root| conversations::folder_task(&root.to_string_lossy()));
        let Some(id) = id else { return Ok(()) };
        let other = self.context.cluster.read_local(|view| {
            let Some(task) = tasks::task(view, id)? else { return Ok(None) };
            let is_idle = task.stage() != Stage::InProgress && !task.status.is_finished();
            let work = if is_idle { task.workflow.as_ref() } else { None };
            work.map_or(Ok(None), |work| tasks::overlapping_task(view, &task, work))
        });
        let Some(other) = other.map_err(errors::read_failed)? else { return Ok(()) };
        let text = format!("task {other} of the same schedule is in progress, so wait for it");
        Err(ApiError::new(ErrorCode::Conflict, text))
    }

    /// Returns whether another person has given instructions to the task of a workspace.
    fn is_for_other_person(&self, root: &Path) -> bool {
        let cluster = &self.context.cluster;
        let task = conversations::folder_task(&root.to_string_lossy());
        task.is_some_and(|id| Author::of_task(cluster, id, "").includes_other_person(cluster))
    }

    /// Returns whether a folder is in a workspace in which an agent works on the host.
    pub(super) fn is_workspace_on_host(&self, folder: &Path, agent: AgentKind) -> bool {
        self.find_workspace(folder).is_some_and(|it| it.is_on_host(agent))
    }

    fn is_read_only(&self, folder: &Path) -> bool {
        self.workspace_of(&canonical(folder)).is_some_and(|root| Visits::of(&root).is_read_only())
    }

    /// Returns the workspace that a folder lies in.
    fn find_workspace(&self, folder: &Path) -> Option<TaskWorkspace> {
        // A link in a workspace leads to the agent's choice of folder.
        let roots = [self.workspace_of(folder), self.workspace_of(&canonical(folder))];
        roots.into_iter().flatten().find_map(|root| {
            let (repo, isolation) = workspace_isolation(&root)?;
            Some(TaskWorkspace { repo, isolation, root })
        })
    }

    /// Returns the container for a run in a folder; `None` if it runs on the host.
    async fn for_run(
        &self,
        agent: AgentKind,
        image: Option<&str>,
        folder: &Path,
    ) -> Result<Option<RunContainer>, RepoError> {
        // The run reports a missing folder.
        let real = canonical(folder);
        let prepared = match (self.find_workspace(folder), image) {
            (Some(found), _) => self.in_workspace(agent, image, found).await?,
            (None, Some(image)) => Some(self.in_folder(agent, image, &real).await?),
            (None, None) => None,
        };
        Ok(prepared.map(|(container, rules)| RunContainer { container, folder: real, rules }))
    }

    /// Returns the top of the task's folder that a path names or lies in.
    pub(super) fn workspace_of(&self, path: &Path) -> Option<PathBuf> {
        let given = self.context.data.join(WORKTREES);
        let root = canonical(&given);
        let below = path.strip_prefix(&root).or_else(|_| path.strip_prefix(&given)).ok()?;
        let mut names = below.iter();
        Some(root.join(names.next()?).join(names.next()?))
    }

    async fn in_workspace(
        &self,
        agent: AgentKind,
        image: Option<&str>,
        found: TaskWorkspace,
    ) -> Result<Option<(Container, Rules)>, RepoError> {
        let TaskWorkspace { repo, isolation, root } = found;
        let Repos { containers, replicas, .. } = &*self.repos;
        let recorded = match &isolation {
            Isolation::Container { image } => image.as_deref(),
            Isolation::Host | Isolation::Sandbox => None,
        };
        let image = image.or(recorded);
        let Some(plan) = containers.plan(&repo, image)? else {
            let text = "this workspace was used by a container, which its repository has lost: \
                        request changes to its task, or run `nexus repo add --image IMAGE`";
            let is_on_host = !matches!(isolation, Isolation::Container { .. });
            return if is_on_host { Ok(None) } else { Err(RepoError::Invalid(text.to_owned())) };
        };
        let (container, rules) = containers.for_agent(&plan, agent).await?;
        let replica = replicas.open(&repo).await?;
        let owner = replicas.owner_clone(&repo).await?;
        let isolation = Isolation::Container { image: image.map(str::to_owned) };
        let workspace = Workspace::new(root, replica, owner).with_isolation(isolation);
        let mount = move || workspace.mount(Executor::Container(Box::new(container)));
        let Executor::Container(mounted) = blocking(&self.context.jobs, mount).await? else {
            unreachable!("mounting keeps the kind of an executor");
        };
        Ok(Some((*mounted, rules)))
    }

    async fn in_folder(
        &self,
        agent: AgentKind,
        image: &str,
        folder: &Path,
    ) -> Result<(Container, Rules), RepoError> {
        let data = canonical(&self.context.data);
        if data.starts_with(folder)
            || canonical(&self.user_home).starts_with(folder)
            || folder.starts_with(&data)
        {
            return Err(RepoError::Invalid(format!(
                "a container in {} would see your home or the data of nexus: choose the folder of \
                 a project",
                folder.display()
            )));
        }
        let plan = ContainerPlan::of_image(image);
        let (mut container, rules) = self.repos.containers.for_agent(&plan, agent).await?;
        container.share_folder(folder);
        Ok((container, rules))
    }

    /// Lets a container reach the node with a token.
    fn connect(&self, container: &mut Container, token: String) {
        container.show(agent_tokens::socket_folder(&self.context), SOCKET_FOLDER);
        container.variables.0.insert(ENV_URL.to_owned(), client_url(token));
    }

    /// Records the place of a run's sessions. Revokes its token once it ends or fails to start.
    fn follow(&self, run: Option<&Run>, place: Confined, token: String) {
        let context = self.context.clone();
        let runs = self.runs.clone();
        let store = Arc::clone(&self.store);
        if let Some(run) = run {
            // A move must not take a queued run to another host.
            place.record_session(&store, run.agent, &run.session_id);
        }
        let run = run.map(|run| (run.id.clone(), run.agent));
        self.context.jobs.spawn("token of a run", async move {
            if let Some((id, agent)) = run {
                let record = record_sessions(&runs, &store, &id, agent, &place);
                context.jobs.token().run_until_cancelled(record).await;
            }
            // A person may have revoked it already.
            Box::pin(agent_tokens::revoke(&context, &token)).await.ok();
        });
    }
}

/// Returns whether a run needs a sandbox that its folder does not give it.
fn needs_sandbox(request: &RunRequest, workspace: Option<&TaskWorkspace>) -> bool {
    if request.permission_mode == PermissionMode::Full {
        return false;
    }
    let Some(workspace) = workspace else {
        let is_reply = matches!(request.purpose, Purpose::MeetingTurn | Purpose::Mention { .. });
        return request.is_restricted || is_reply;
    };
    // The owner may have turned off the repository's sandbox, but only for their own runs.
    let has_sandbox =
        workspace.isolation == Isolation::Sandbox && nexus_vendors::takes_sandbox(request.agent);
    request.is_restricted && !has_sandbox
}

/// Describes the sandbox around a user's folder, and makes the run read-only if the folder is.
fn in_user_folder(
    mut request: RunRequest,
    folder: PathBuf,
    is_for_other_person: bool,
    programs: &Programs,
    socket: PathBuf,
) -> Result<(RunRequest, RunSandbox), ApiError> {
    let Some(real) = folder.canonicalize().ok().filter(|real| real.is_dir()) else {
        return Err(api_error(RunError::NoFolder(folder)));
    };
    // Only the owner's own prompts have no protected data.
    let protected = request.protected.as_ref().ok_or_else(|| ApiError::internal("unprotected"))?;
    let opened = UserFolder::open(real.clone(), &request, protected, programs);
    let mut opened = opened.map_err(|why| ApiError::because(Reason::NotAllowed, why))?;
    let is_emptied = is_for_other_person && opened.empty_unnamed_home(&request.within);
    let is_writable = opened.is_writable();
    let sandbox = opened.into_sandbox(programs, &protected.data);

    if request.permission_mode == PermissionMode::Edit && !is_writable {
        request.permission_mode = PermissionMode::ReadOnly;
        request.remark = Some(NO_PROJECT);
    }
    if is_emptied {
        request.remark = Some(EMPTY_HOME);
    }
    let sandbox = RunSandbox::in_folder(sandbox, real, socket).map_err(ApiError::internal)?;
    Ok((request, sandbox))
}

fn no_sandbox_error(why: &str) -> ApiError {
    let text = format!(
        "another person's run needs a sandbox ({why}). The machine's owner can also give a profile \
         a container with --image, or grant `full`, which exposes all their files"
    );
    ApiError::because(Reason::NotSupported, text)
}

/// Records each session of a run, and returns when the run has ended.
async fn record_sessions(
    runs: &Runs,
    store: &SessionStore,
    run: &str,
    agent: AgentKind,
    place: &Confined,
) {
    let mut after = 0;
    while let Some(events) = runs.follow(run, after, EVENTS_TIMEOUT).await {
        for session in events.iter().filter_map(|it| it.session_id.as_deref()) {
            place.record_session(store, agent, session);
        }
        match events.last() {
            Some(last) if last.is_final => return,
            last => after = last.map_or(after, |last| last.seq),
        }
    }
}

fn client_url(token: String) -> String {
    let socket = Some(Path::new(SOCKET_FOLDER).join(agent_tokens::SOCKET_NAME));
    ClientUrl { token, addresses: Vec::new(), authority: None, socket }.expose()
}

fn other_persons_task_error() -> ApiError {
    let text = "this task has another person's instructions, and its agent has no sandbox here: \
                request changes to the task instead";
    ApiError::because(Reason::NotAllowed, text)
}

fn not_on_host_error() -> ApiError {
    ApiError::invalid(
        "this session ran in a container: send with its profile, or name a folder to continue it \
         on the host",
    )
}

fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}
