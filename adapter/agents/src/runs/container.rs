//! Starts an agent in a container, with its login and its session, and removes it afterwards.
//!
//! The driver speaks over the engine's pipes, so the rest of a run is the same as on the host.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_contract::agents::{AgentKind, PermissionMode};
use nexus_contract::client_url::ENV_URL;
use nexus_rt::lock;
use nexus_rt::no_follow::Folder;
use nexus_vendors::Homes;
use nexus_vendors::driver::{Event, McpServer};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::gate::Gate;
use super::listening::{Controls, Listener};
use super::process::{Ended, Launch, run_process};
use super::sandboxed::Sandboxed;
use super::table::Task;
use super::{Limits, Shared};
use crate::containers::sessions::SessionCopy;
use crate::containers::{
    Container, HostAgent, Instance, PassedLogin, RUN_FOLDER, Rules, Variables, check_login,
    client_path, engine_error, explain_exit,
};
use crate::executor::Started;

/// The folder of the node's socket, inside a container or an agent's sandbox.
pub const SOCKET_FOLDER: &str = "/nexus/socket";
/// The interval for copying the session. A checkpoint waits longer than this after a tool call.
const COPY_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for copying the login, which another agent on the host may have renewed.
const LOGIN_INTERVAL: Duration = Duration::from_millis(500);
/// Variables of every agent. Claude Code needs the last one to skip approvals as root.
const VARIABLES: [(&str, &str); 3] = [("NO_COLOR", "1"), ("CI", "1"), ("IS_SANDBOX", "1")];

/// Connects the agent `$2` to the node with the client `$1`, and runs the further arguments.
const CONNECT: &str = r#"
if ! said=$("$1" install "$2" 2>&1 </dev/null); then
    echo "nexus: cannot connect the agent in the container: $(echo "$said" | tr '\n' ' ')" >&2
    exit 1
fi
shift 2
exec "$@"
"#;

/// The container of a run.
#[derive(Debug, Clone)]
pub struct RunContainer {
    /// The container, which shows the client and has the means to reach the node.
    pub container: Container,
    /// The working directory, with symbolic links resolved.
    pub folder: PathBuf,
    /// The owner's choice of logins, variables and files.
    pub rules: Rules,
}

impl RunContainer {
    /// Returns the advice for an agent that gets no credentials at all.
    pub(super) fn login_hint(&self, agent: AgentKind) -> Option<String> {
        let Rules { logins, variables, files, .. } = &self.rules;
        (!logins.contains(&agent) && variables.is_empty() && files.is_empty()).then(|| {
            format!("the container has no login; see `nexus repo add --pass-login {}`", agent.id())
        })
    }

    /// Returns the MCP server of nexus, as an agent in the container starts it.
    pub(super) fn mcp_server(&self) -> McpServer {
        let url = self.container.variables.0.get(ENV_URL);
        let variables = url.map(|url| (ENV_URL.to_owned(), url.clone())).into_iter().collect();
        McpServer { program: client_path(), variables }
    }

    /// Returns those of the node's variables that the agent gets.
    pub(super) fn environment(&self, homes: &Homes, agent: AgentKind) -> Vec<(OsString, OsString)> {
        let variables = PassedLogin::find(homes, agent, &self.rules).variables.0;
        variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
    }
}

/// The place in which an agent is started: the run's container or sandbox, or else the host.
pub(super) struct Place<'a> {
    pub(super) shared: &'a Shared,
    pub(super) task: &'a Task,
    pub(super) sandboxed: Option<&'a Sandboxed>,
    /// The session to resume or fork.
    pub(super) session: Option<&'a str>,
    /// The folder with the driver's files for the agent.
    pub(super) scratch: Option<&'a Path>,
    /// The latest [`Event::Session`] from a container. The run gets it only after a check.
    pub(super) reported: watch::Receiver<Option<Event>>,
}

/// The state of copying a session out of a container.
struct Copier {
    copy: Arc<Mutex<SessionCopy>>,
    home: PathBuf,
    /// The event that the run has got.
    applied: Option<Event>,
}

/// The state of keeping a container's credentials current.
struct Renewal {
    login: Mutex<PassedLogin>,
    run_folder: PathBuf,
    host: Option<HostAgent>,
    /// The files to delete from the container's home at the end.
    written: Vec<PathBuf>,
}

impl Renewal {
    async fn update(self: &Arc<Self>, shared: &Shared) -> io::Result<()> {
        let own = Arc::clone(self);
        let now = shared.clock.wall_millis() / 1_000;
        let update = move || lock(&own.login).update(&own.run_folder, own.host.as_ref(), now);
        shared.jobs.blocking("renew a login", update).await.map_err(io::Error::other)?
    }

    async fn keep_updating(self: &Arc<Self>, shared: &Shared) -> Infallible {
        loop {
            sleep(LOGIN_INTERVAL).await;
            if let Err(error) = self.update(shared).await {
                tracing::debug!(%error, "cannot renew the login of a container");
            }
        }
    }
}

impl Place<'_> {
    /// Like [`run_process`]. In a container, the launch's program is a name in the image.
    pub(super) async fn run(
        mut self,
        mut launch: Launch<'_>,
        controls: Controls<'_>,
        limits: (&Limits, Instant),
        listener: &mut impl Listener,
    ) -> io::Result<Ended> {
        let shared = self.shared;
        let task = self.task;
        let Some(wanted) = task.request.place.container() else {
            let Some(sandboxed) = self.sandboxed else {
                return run_process(launch, controls, limits, listener).await;
            };
            launch.environment.extend(sandboxed.variables.iter().cloned());
            let program = sandboxed.facts.program.clone();
            let launch = Launch { program, place: Some(&sandboxed.place), ..launch };
            return sandboxed
                .during(Box::pin(run_process(launch, controls, limits, listener)))
                .await;
        };
        let agent = task.request.agent;
        let homes = shared.programs.homes();
        check_login(homes, agent, &wanted.rules).map_err(io::Error::other)?;
        let container = self.describe(wanted, std::mem::take(&mut launch.environment));
        let (instance, copy, renewal) = Box::pin(self.create(container, wanted)).await?;
        renewal.update(shared).await?;
        let copy = Arc::new(Mutex::new(copy));
        let home = instance.home().to_owned();
        let instance = Started::Container(Box::new(instance));
        let mut copier = Copier { copy, home, applied: None };
        // The login and the session are in the default folder, whatever the image says.
        let unset = homes.vendor(agent).info().home_variable.map(|name| format!("unset {name}"));
        let script = format!("{}\n{CONNECT}", unset.unwrap_or_default());
        let mut arguments: Vec<OsString> = ["-c", script.as_str(), "sh"].map(OsString::from).into();
        arguments.extend([client_path().into(), agent.id().into(), launch.program.clone().into()]);
        arguments.append(&mut launch.arguments);
        let launch =
            Launch { program: "/bin/sh".into(), arguments, place: Some(&instance), ..launch };
        let ended = tokio::select! {
            ended = Box::pin(run_process(launch, controls, limits, listener)) => ended,
            error = self.keep_copying(&mut copier) => Err(error),
            never = renewal.keep_updating(shared) => match never {},
        };
        let copied = self.copy_session(&mut copier).await;
        if let Ok(home) = Folder::open(&copier.home) {
            for name in &renewal.written {
                // The file may not have existed.
                home.remove(name).ok();
            }
        }
        instance.remove().await;
        copied.and(ended)
    }

    /// Returns the container with the agent's variables, which include `own`.
    fn describe(&self, wanted: &RunContainer, own: Vec<(OsString, OsString)>) -> Container {
        let request = &self.task.request;
        let mut container = wanted.container.clone();
        let mut all: Vec<(OsString, OsString)> =
            VARIABLES.map(|(name, value)| (name.into(), value.into())).into();
        all.extend(own);
        all.push(Gate::variable_in(RUN_FOLDER));
        container.variables.0.extend(Variables::from_iter(all).0);
        if let Some(scratch) = self.scratch {
            container.show(scratch, scratch);
        }
        container.is_read_only = request.permission_mode == PermissionMode::ReadOnly;
        if container.is_read_only {
            // A pager would let a permitted `git log` start other programs.
            container.variables.0.insert("GIT_PAGER".to_owned(), "cat".to_owned());
        }
        container
    }

    /// Prepares the container, with the passed files and the session in its initial home.
    async fn create(
        &self,
        container: Container,
        wanted: &RunContainer,
    ) -> io::Result<(Instance, SessionCopy, Arc<Renewal>)> {
        let request = &self.task.request;
        let homes = self.shared.programs.homes();
        if request.endpoint.is_some() && container.network.as_deref() != Some("host") {
            return Err(io::Error::other(
                "an added model is served on the host's loopback address, which the container \
                 cannot reach: set containerNetwork to \"host\" in settings.json",
            ));
        }
        let vendor = homes.vendor(request.agent);
        let host = homes.of(request.agent).to_owned();
        let mut copy = SessionCopy::new(vendor, host, wanted.folder.clone());
        let session = self.session.map(str::to_owned);
        let is_fork = request.fork_of.is_some();
        let login = PassedLogin::find(homes, request.agent, &wanted.rules);
        let host = self.shared.programs.cli(request.agent).map(|program| {
            let environment = self.shared.environment(request.agent, &program);
            (program, environment)
        });
        let create = move || -> io::Result<(Instance, SessionCopy, Arc<Renewal>)> {
            let instance = Instance::create(container)?;
            let home = instance.initial_home();
            let written = login.install(&home)?;
            let run_folder = instance.run_folder();
            let renewal = Renewal { login: Mutex::new(login), run_folder, host, written };
            session.map_or(Ok(()), |session| copy.put(&session, &home, is_fork))?;
            Ok((instance, copy, Arc::new(renewal)))
        };
        self.shared.jobs.blocking("create a container", create).await.map_err(io::Error::other)?
    }

    /// Copies the session whenever it may have changed. Returns only if the run must end.
    async fn keep_copying(&mut self, copier: &mut Copier) -> io::Error {
        loop {
            // The sender outlives this call.
            timeout(COPY_INTERVAL, self.reported.changed()).await.ok();
            if let Err(error) = self.copy_session(copier).await {
                return error;
            }
        }
    }

    /// Copies the reported session, and then gives the run its id. Cancelling this loses nothing.
    async fn copy_session(&self, copier: &mut Copier) -> io::Result<()> {
        let reported = Option::clone(&self.reported.borrow());
        let Some(Event::Session { id, .. }) = &reported else { return Ok(()) };
        let id = id.clone();
        let copy = Arc::clone(&copier.copy);
        let home = copier.home.clone();
        let update = move || -> io::Result<()> {
            let mut copy = lock(&copy);
            if id.is_empty() {
                return Ok(());
            }
            copy.claim(&id)?;
            // The next call tries again, and the files matter more than the session.
            if let Err(error) = copy.update(&id, &home) {
                tracing::debug!(%error, "cannot copy a session out of its container");
            }
            Ok(())
        };
        self.shared.jobs.blocking("copy a session", update).await.map_err(io::Error::other)??;
        if let Some(event) = reported.filter(|event| copier.applied.as_ref() != Some(event)) {
            copier.applied = Some(event.clone());
            self.shared.change(&self.task.run, |record| record.apply(event));
        }
        Ok(())
    }
}

/// Turns the end of a container that has failed, rather than its agent, into an error.
pub(super) fn check_end(ended: Ended) -> Result<Ended, String> {
    let Ended { code, errors, .. } = &ended;
    let failure = explain_exit(*code, errors).or_else(|| engine_error(*code, errors));
    failure.map_or(Ok(ended), Err)
}
