//! Starts an agent beside the sandbox of its commands, and connects it to both that and the node.

use std::convert::Infallible;
use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_contract::agents::PermissionMode;
use nexus_contract::http::PATH_MCP;
use nexus_git::GitError;
use nexus_vendors::driver::{Driver, TaskSandbox};
use ring::digest::{SHA256, digest};
use tempfile::TempDir;
use tokio::net::{TcpListener, UnixStream};

use super::Shared;
use super::gate::Gate;
use super::process::Ended;
use super::table::Task;
use crate::containers::{RUN_FOLDER, Variables};
use crate::executor::Started;
use crate::sandbox::{self, AgentSide, Instance, Sandbox};

/// The maximum number of connections through one relay.
const CONNECTIONS_MAX: usize = 64;

/// The sandbox of a run.
#[derive(Debug, Clone)]
pub struct RunSandbox {
    /// The sandbox, with the workspace.
    pub sandbox: Sandbox,
    /// The top of the workspace or the user's folder, with symbolic links resolved.
    pub folder: PathBuf,
    /// The agents' settings on the target branch.
    pub project: Arc<TempDir>,
    /// The node's socket for agent tokens.
    pub socket: PathBuf,
    /// The variables with the run's token.
    pub variables: Variables,
}

impl RunSandbox {
    /// Describes a sandbox without a workspace, whose agent gets no settings of a project.
    ///
    /// # Errors
    /// If no temporary folder can be created.
    pub fn in_folder(sandbox: Sandbox, folder: PathBuf, socket: PathBuf) -> Result<Self, GitError> {
        let project = Arc::new(nexus_git::scratch_folder()?);
        Ok(Self { sandbox, folder, project, socket, variables: Variables::default() })
    }
}

/// The sandboxes of an agent that is about to start.
#[derive(Debug)]
pub(super) struct Sandboxed {
    pub(super) facts: Arc<TaskSandbox>,
    pub(super) place: Started,
    /// The additions to the agent's environment.
    pub(super) variables: Vec<(OsString, OsString)>,
    /// The ports that lead to the node and to the driver's service. Agents speak only TCP.
    ports: [TcpListener; 2],
    socket: PathBuf,
}

impl Sandboxed {
    /// Prepares the sandboxes of a run; `None` if it has none.
    pub(super) async fn prepare(
        shared: &Shared,
        task: &Task,
        driver: &'static dyn Driver,
        program: &Path,
    ) -> io::Result<Option<Self>> {
        let Some(wanted) = task.request.place.sandbox() else { return Ok(None) };
        let listen = || TcpListener::bind((Ipv4Addr::LOCALHOST, 0));
        let to_node = listen().await?;
        let to_service = listen().await?;
        let token = HEXLOWER.encode(&nexus_rt::unique_bytes::<32>());
        let agent_home = shared.programs.homes().of(task.request.agent);
        let program = std::path::absolute(program)?;
        let mut sandbox = wanted.sandbox.clone();
        // The workspace must not cover the agent's own files, if those lie in the clone.
        if let Some(workspace) = &mut sandbox.workspace
            && [agent_home, &program].iter().any(|path| path.starts_with(&workspace.path))
        {
            workspace.path.clone_from(&workspace.folder);
        }

        let facts = Arc::new(TaskSandbox {
            folder: sandbox.workspace.as_ref().map_or(&wanted.folder, |it| &it.path).clone(),
            host_folder: wanted.folder.clone(),
            instructions: sandbox.user_folder.as_ref().map(|it| it.instructions.clone()),
            project: wanted.project.path().canonicalize()?,
            user_home: wanted.sandbox.home.clone(),
            agent_home: agent_home.to_owned(),
            program: program.clone(),
            mcp_servers: wanted.sandbox.rules.mcp_servers.clone(),
            hosts: wanted.sandbox.rules.hosts.clone(),
            is_for_other_person: sandbox.is_for_other_person,
            is_offline: sandbox.is_offline(),
            mcp_url: format!("http://{}{PATH_MCP}", to_node.local_addr()?),
            service_port: to_service.local_addr()?.port(),
            service_token_hash: HEXLOWER.encode(digest(&SHA256, token.as_bytes()).as_ref()),
            service_token: token,
        });

        // The agent may be a script beside its interpreter.
        let folders = std::env::split_paths(&sandbox.path).chain(program.parent().map(Into::into));
        sandbox.path = std::env::join_paths(folders).map_err(io::Error::other)?;
        for mount in &mut sandbox.mounts {
            mount.is_writable &= task.request.permission_mode != PermissionMode::ReadOnly;
        }
        if task.request.permission_mode == PermissionMode::ReadOnly {
            sandbox.additions.services.clear();
        }
        let mut variables = variables(wanted, &sandbox);
        let own = Arc::clone(&facts);
        let socket = wanted.socket.clone();
        let create = move || {
            if let Some(folder) = &sandbox.user_folder {
                sandbox.mounts = folder.mounts()?;
            }
            let needs = driver.sandbox_needs(&own)?;
            let sockets = socket.with_file_name("");
            let side = AgentSide { facts: &own, needs: &needs, sockets: &sockets };
            io::Result::Ok((Instance::create(&sandbox, Some(side))?, needs.variables))
        };
        let created = shared.jobs.blocking("create a sandbox", create).await;
        let (instance, needed) = created.map_err(io::Error::other)??;
        variables.extend(needed.into_iter().map(|(name, value)| (name.into(), value.into())));
        let place = Started::Sandbox(instance);
        let socket = wanted.socket.clone();
        Ok(Some(Self { facts, place, variables, ports: [to_node, to_service], socket }))
    }

    /// Serves the agent's connections while it runs. A failure of the sandbox becomes the
    /// agent's error output.
    pub(super) async fn during(
        &self,
        run: impl Future<Output = io::Result<Ended>>,
    ) -> io::Result<Ended> {
        let Started::Sandbox(instance) = &self.place else { return run.await };
        let [to_node, to_service] = &self.ports;
        let ended = tokio::select! {
            ended = run => ended,
            failed = relay(to_node, || sandbox::connect(&self.socket)) => match failed? {},
            failed = relay(to_service, || instance.connect_to_service()) => match failed? {},
        };
        ended.map(|ended| Ended { errors: instance.failure().unwrap_or(ended.errors), ..ended })
    }
}

fn variables(wanted: &RunSandbox, sandbox: &Sandbox) -> Vec<(OsString, OsString)> {
    let known = std::env::var_os("no_proxy").or_else(|| std::env::var_os("NO_PROXY"));
    let mut direct = OsString::from("127.0.0.1");
    direct.extend(known.into_iter().flat_map(|known| [",".into(), known]));
    let own = [
        ("HOME", sandbox.home.clone().into()),
        ("PATH", sandbox.path.clone()),
        // The agent writes its commands for this shell.
        ("SHELL", "/bin/bash".into()),
        ("TMPDIR", "/tmp".into()),
        // Commands can write the usual cache.
        ("XDG_CACHE_HOME", "/var/tmp".into()),
        ("no_proxy", direct.clone()),
        ("NO_PROXY", direct),
    ];
    let token = wanted.variables.0.iter().map(|(name, value)| (name.as_str(), value.into()));
    let all = own.into_iter().chain(token).map(|(name, value)| (name.into(), value));
    all.chain([Gate::variable_in(RUN_FOLDER)]).collect()
}

async fn relay<F: Future<Output = io::Result<UnixStream>>>(
    port: &TcpListener,
    connect: impl Fn() -> F,
) -> io::Result<Infallible> {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = port.accept(), if connections.len() < CONNECTIONS_MAX => {
                let mut client = accepted?.0;
                let server = connect();
                connections.push(async move {
                    client.set_nodelay(true)?;
                    tokio::io::copy_bidirectional(&mut client, &mut server.await?).await
                });
            }
            // The agent reports a connection that has failed.
            Some(_ended) = connections.next() => {}
        }
    }
}
