//! One start of a sandbox: its private folder, and the plan for its supervisor.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use nexus_contract::repos::SandboxLaunch;
use nexus_git::preserve::is_folder;
use nexus_rt::{platform, secrets};
use nexus_vendors::driver::task_sandbox::{AGENT_FILES, KeptFolder, PROXY_SOCKET, WORKSPACE_LINK};
use nexus_vendors::driver::{SandboxNeeds, TaskSandbox};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::helper::{ARGUMENT, VERSION};
use super::hosts::Hosts;
use super::layout::Layout;
use super::packages::Settings;
use super::plan::{
    FAILURE_FILE, HELPER, INSIDE, Inside, PLAN_FILE, PROXY_FILE, Plan, SERVER_FILE, SERVER_SOCKET,
    TO_COMMAND, TO_SERVICE,
};
use super::user_folder::Pin;
use super::{Sandbox, SandboxWorkspace, toolchains};
use crate::containers::RUN_FOLDER;
use crate::runs::environment::ENV_RUN;

const HOOK_BINARY: &str = "nexus-hook";
/// The setting with which Ubuntu denies user namespaces to programs without a profile.
const APPARMOR_SETTING: &str = "sys/kernel/apparmor_restrict_unprivileged_userns";
/// The advice for a node in a container, whose usual settings do not let bubblewrap run.
const IN_CONTAINER: &str = "this node runs in a container, which can be the sandbox itself: use \
                            `nexus repo add --sandbox=false --full`";

/// The description of an agent's own sandbox.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AgentSide<'a> {
    pub(crate) facts: &'a TaskSandbox,
    pub(crate) needs: &'a SandboxNeeds,
    /// The folder with the node's socket for agent tokens.
    pub(crate) sockets: &'a Path,
}

/// The files of a sandbox, which are deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct Instance {
    folder: PathBuf,
    helper: PathBuf,
    workspace: Option<SandboxWorkspace>,
}

impl Instance {
    /// Prepares a sandbox for a command, or two for an agent and its commands.
    pub(crate) fn create(sandbox: &Sandbox, agent: Option<AgentSide<'_>>) -> io::Result<Self> {
        let bwrap = find_bwrap().map_err(io::Error::other)?;
        let helper = helper_binary()?;
        let folder = nexus_git::scratch_folder().map_err(io::Error::other)?.keep();
        let workspace = sandbox.workspace.clone();
        let instance = Self { folder: folder.canonicalize()?, helper, workspace };
        let folder = &instance.folder;
        fs::set_permissions(folder, Permissions::from_mode(0o700))?;
        let settings = Settings::read(sandbox);
        let named = settings.registries().into_iter().chain(sandbox.rules.hosts.iter().cloned());
        let is_offline = sandbox.is_offline();
        // A named host on the loopback is forwarded without the proxy.
        let named = if is_offline { BTreeSet::new() } else { named.collect() };
        let hosts = Hosts { named, upstream: upstream_proxy(), is_offline };
        let needs = agent.map(|agent| agent.needs);
        let variables = settings.environment(sandbox);
        let mut of_project =
            BTreeMap::from_iter(needs.iter().flat_map(|it| &it.command_variables).cloned());
        of_project.retain(|name, _| !variables.contains_key(name));
        let unpassed = |(name, _): &(String, String)| !sandbox.rules.variables.contains(name);
        of_project.extend(sandbox.additions.variables.clone().into_iter().filter(unpassed));
        // No run can replace an entry of the home.
        let is_pinned = sandbox.user_folder.as_ref().is_some_and(|it| !it.is_home);
        let pinned = if is_pinned { sandbox.mounts.as_slice() } else { &[] };
        let inside = Inside {
            pins: pinned.iter().map(Pin::of).collect::<io::Result<_>>()?,
            services: sandbox.additions.services.clone(),
            folder: sandbox.workspace.as_ref().map_or("/".into(), |it| it.path.clone()),
            is_watched: sandbox.watch_log.is_some(),
            requires_services: sandbox.requires_services,
            variables: of_project,
            canary: folder.join(PLAN_FILE),
            host_network: platform::network_namespace(),
            forwarded: hosts.on_loopback(),
            service: needs.map(|needs| needs.service.clone()).unwrap_or_default(),
            inherited: needs.iter().flat_map(|it| it.inherited).map(|it| (*it).into()).collect(),
        };
        fs::write(folder.join("inside.json"), serde_json::to_vec(&inside)?)?;
        fs::create_dir(instance.run_folder())?;

        let mut commands = Layout::new(sandbox, &settings, folder)?;
        commands.bind(fastest_helper(&instance.helper), HELPER, false);
        commands.bind(folder.join("inside.json"), INSIDE, false);
        let agent =
            agent.map(|it| instance.agent_layout(sandbox, it, &mut commands)).transpose()?;
        if agent.is_none() {
            commands.bind(instance.run_folder(), RUN_FOLDER, false);
        }
        commands.bind(folder.join(PROXY_FILE), PROXY_SOCKET, false);
        commands.prepare_mount_points()?;
        let plan = Plan {
            bwrap,
            commands: commands.arguments(),
            agent: agent.as_ref().map(Layout::arguments),
            variables,
            hosts,
            network_log: sandbox.network_log.clone(),
            watch_log: sandbox.watch_log.clone(),
            lock: sandbox.lock.clone(),
        };
        fs::write(inside.canary, serde_json::to_vec(&plan)?)?;
        Ok(instance)
    }

    /// Returns the agent's mounts, and adds to `commands` what they share with the agent.
    fn agent_layout(
        &self,
        sandbox: &Sandbox,
        AgentSide { facts, needs, sockets }: AgentSide<'_>,
        commands: &mut Layout,
    ) -> io::Result<Layout> {
        toolchains::of_program(&facts.program, &sandbox.home).inspect(|it| commands.show(it));
        commands.show(&facts.program);
        commands.link(WORKSPACE_LINK, &facts.folder);
        let mut agent = commands.for_agent();
        fs::create_dir_all(&facts.agent_home)?;
        agent.bind(facts.agent_home.canonicalize()?, &facts.agent_home, true);
        needs.hidden.iter().for_each(|folder| agent.hide(folder));
        // A home that a dotfile manager has built may be read-only.
        let writable = needs.writable.iter().filter(|folder| fs::create_dir_all(folder).is_ok());
        let writable = Vec::from_iter(writable.flat_map(fs::canonicalize));
        needs.shared.iter().for_each(|path| commands.show_with_links(path));
        needs.shared.iter().chain(&needs.read_only).for_each(|path| agent.show_with_links(path));
        writable.iter().for_each(|folder| agent.make_writable(folder));
        needs.logins.iter().for_each(|file| agent.bind_link_target(file));
        for (number, file) in needs.copied.iter().filter(|file| file.is_file()).enumerate() {
            let copy = self.folder.join(format!("copy-{number}"));
            fs::copy(file, &copy)?;
            agent.bind(copy, file, true);
        }
        for (number, (file, text)) in needs.rewritten.iter().enumerate() {
            let copy = self.folder.join(format!("rewritten-{number}"));
            fs::write(&copy, text)?;
            agent.replace(file, copy)?;
        }
        for (number, target) in needs.emptied.iter().enumerate() {
            let source = self.folder.join(format!("empty-{number}"));
            fs::create_dir_all(target)?;
            let real = if target.is_symlink() { target.canonicalize()? } else { target.clone() };
            agent.bind_new_folder(source.clone(), &real)?;
            commands.bind(&source, target, false);
            for KeptFolder { on_host, inside } in &needs.kept {
                let Ok(name) = inside.strip_prefix(target) else { continue };
                fs::create_dir_all(source.join(name))?;
                agent.bind_new_folder(on_host.clone(), real.join(name))?;
                // In a user's folder, it has the user's own sessions too.
                if sandbox.user_folder.is_none() {
                    commands.bind(on_host, inside, false);
                }
            }
        }
        if let Some(name) = needs.overlay {
            let trusted = facts.project.join(name);
            let own = facts.host_folder.join(name);
            [&trusted, &own].into_iter().try_for_each(fs::create_dir_all)?;
            let is_writable = sandbox.mounts.iter().any(|mount| mount.is_writable);
            for target in [&own, &facts.folder.join(name)] {
                agent.bind(&trusted, target, false);
                // As a mount point, it cannot be renamed from under the overlay.
                commands.bind(&own, target, is_writable);
            }
        }
        let files = self.write_agent_files(needs)?;
        // The agent runs git by itself, which would start commands from the workspace's config.
        let folders = std::env::split_paths(&sandbox.path).chain(["/usr/bin".into()]);
        for git in folders.flat_map(|folder| folder.join("git").canonicalize()) {
            agent.bind(files.join("git"), git, false);
        }
        agent.bind(files, AGENT_FILES, false);
        agent.bind(self.run_folder(), RUN_FOLDER, false);
        agent.bind(self.folder.join(SERVER_FILE), SERVER_SOCKET, false);
        agent.bind(sockets, crate::runs::SOCKET_FOLDER, false);
        let hooks = self.helper.with_file_name(HOOK_BINARY);
        let others = [&facts.project, &self.helper, &hooks, Path::new("/etc/resolv.conf")];
        others.into_iter().chain(keyring_socket().as_deref()).for_each(|path| agent.show(path));
        Ok(agent)
    }

    fn write_agent_files(&self, needs: &SandboxNeeds) -> io::Result<PathBuf> {
        let folder = self.folder.join("agent");
        fs::create_dir(&folder)?;
        let scripts = [
            // The kernel appends the script's path, which selects the helper.
            ("enter", format!("#!{HELPER} {ARGUMENT}\n")),
            ("git", format!("#!/bin/sh\nexec {HELPER} {ARGUMENT} enter git \"$@\"\n")),
        ];
        for (name, text) in scripts.iter().chain(&needs.files) {
            fs::write(folder.join(name), text)?;
            fs::set_permissions(folder.join(name), Permissions::from_mode(0o700))?;
        }
        Ok(folder)
    }

    /// Returns the host's path of [`RUN_FOLDER`].
    pub(crate) fn run_folder(&self) -> PathBuf {
        self.folder.join("run")
    }

    /// Returns the command of the supervisor, for a folder of the host. The caller appends the
    /// program and its arguments, and sets the variables of an agent.
    pub(crate) fn command(&self, mark: &str, folder: &Path) -> Command {
        let inside = self.workspace.as_ref().and_then(|workspace| workspace.path_of(folder));
        let mut command = Command::new(&self.helper);
        command.args([ARGUMENT, "supervise"]).arg(inside.as_deref().unwrap_or(folder));
        command.current_dir(&self.folder).env_clear().env(ENV_RUN, mark);
        command
    }

    /// Connects to the driver's service.
    pub(crate) async fn connect_to_service(&self) -> io::Result<UnixStream> {
        let mut stream = connect(&self.folder.join(SERVER_FILE)).await?;
        stream.write_all(&[TO_SERVICE]).await.map(|()| stream)
    }

    pub(crate) fn server_port(&self) -> ServerPort {
        ServerPort(self.folder.join(SERVER_FILE))
    }

    /// Returns the error, if the sandbox could not start or has died.
    pub(crate) fn failure(&self) -> Option<String> {
        fs::read_to_string(self.folder.join(FAILURE_FILE)).ok()
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        if let Err(error) = remove_folder(&self.folder) {
            tracing::warn!(%error, "cannot delete {}", self.folder.display());
        }
    }
}

/// Prepares a sandbox for a command in `folder`. Another process starts it, on its own terminal.
///
/// # Errors
/// If bubblewrap is missing, or the sandbox's files cannot be written.
pub fn prepare_launch(sandbox: &Sandbox, folder: &Path) -> io::Result<SandboxLaunch> {
    let mut instance = Instance::create(sandbox, None)?;
    let command = instance.command("", &folder.canonicalize()?);
    Ok(SandboxLaunch {
        program: command.get_program().into(),
        arguments: command.get_args().map(|word| word.to_string_lossy().into_owned()).collect(),
        // The files must outlive the instance, which deletes its folder.
        folder: std::mem::take(&mut instance.folder),
    })
}

/// The way from the host to a server that a sandbox's command has started.
#[derive(Debug, Clone)]
pub struct ServerPort(PathBuf);

impl ServerPort {
    /// Connects to this port, or else to any that the command has opened, and returns its number.
    /// The proxy and the services are out of reach.
    ///
    /// # Errors
    /// If the command does not listen there, or the sandbox is not running.
    pub async fn connect(&self, port: Option<u16>) -> io::Result<(UnixStream, u16)> {
        let mut stream = connect(&self.0).await?;
        let [high, low] = port.unwrap_or(0).to_be_bytes();
        stream.write_all(&[TO_COMMAND, high, low]).await?;
        match stream.read_u16().await? {
            0 => Err(io::ErrorKind::ConnectionRefused.into()),
            port => Ok((stream, port)),
        }
    }
}

/// Connects to a socket whose path may exceed the 107 bytes of a socket address.
pub(crate) async fn connect(socket: &Path) -> io::Result<UnixStream> {
    let folder = File::open(socket.parent().unwrap_or(socket))?;
    let short = process_file(&format!("self/fd/{}", folder.as_raw_fd()));
    UnixStream::connect(short.join(socket.file_name().unwrap_or_default())).await
}

/// Deletes a folder, if it exists. Go, for one, makes the folders in its cache read-only.
///
/// # Errors
/// If a part of it remains.
pub fn remove_folder(top: &Path) -> io::Result<()> {
    if !is_folder(top) || fs::remove_dir_all(top).is_ok() {
        return Ok(());
    }
    let mut pending = vec![top.to_owned()];
    while let Some(folder) = pending.pop() {
        fs::set_permissions(&folder, Permissions::from_mode(0o700))?;
        let entries = fs::read_dir(&folder)?.flatten().map(|entry| entry.path());
        pending.extend(entries.filter(|path| is_folder(path)));
    }
    fs::remove_dir_all(top)
}

/// Checks that bubblewrap can create a sandbox on this machine.
///
/// # Errors
/// The reason, and its fix.
pub fn probe() -> Result<(), String> {
    let program = find_bwrap()?;
    let mut bwrap = Command::new(&program);
    bwrap.args("--unshare-all --unshare-user --ro-bind / / --proc /proc true".split(' '));
    let error = match bwrap.stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    let fix = if fs::read_to_string(process_file(APPARMOR_SETTING))
        .is_ok_and(|value| value.trim() == "1")
    {
        // AppArmor matches the file, not a link to it.
        let file = program.canonicalize().unwrap_or(program);
        format!(
            "AppArmor denies it user namespaces. To allow them for every program that starts \
             bubblewrap, run `echo 'abi <abi/4.0>, profile bwrap {} flags=(unconfined) {{ userns, \
             }}' | sudo tee /etc/apparmor.d/bwrap && sudo systemctl reload apparmor`",
            file.display()
        )
    } else if platform::is_in_container() {
        IN_CONTAINER.to_owned()
    } else {
        "allow unprivileged user namespaces (sysctl user.max_user_namespaces and \
         kernel.unprivileged_userns_clone)"
            .to_owned()
    };
    Err(format!("bubblewrap cannot run ({error}): {fix}"))
}

/// Like [`probe`], without the advice that applies only to repositories.
///
/// # Errors
/// The reason, and its fix.
pub fn probe_for_run() -> Result<(), String> {
    if !platform::HAS_NATIVE_CONTAINERS {
        return Err("only Linux has one".to_owned());
    }
    probe().map_err(|why| why.replace(IN_CONTAINER, "this node runs in a container"))
}

pub(super) fn process_file(name: &str) -> PathBuf {
    Path::new(platform::PROCESS_FOLDER.unwrap_or_default()).join(name)
}

fn find_bwrap() -> Result<PathBuf, String> {
    if !platform::HAS_NATIVE_CONTAINERS {
        return Err("it needs Linux: use --allow COMMAND to replace approvals".to_owned());
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut candidates = std::env::split_paths(&path).map(|folder| folder.join("bwrap"));
    candidates.find(|program| program.is_absolute() && program.is_file()).ok_or_else(|| {
        let install = "install it, such as with `sudo apt install bubblewrap`";
        let fix = if platform::is_in_container() { IN_CONTAINER } else { install };
        format!("bubblewrap is not installed: {fix}")
    })
}

/// Returns the nexus binary. After an upgrade, the running one is gone.
fn helper_binary() -> io::Result<PathBuf> {
    platform::installed_executable()?.canonicalize()
}

/// Returns `nexus-hook` if it has this version. A helper starts for each command and each hook, and
/// the node's binary takes several times as long to load.
fn fastest_helper(nexus: &Path) -> PathBuf {
    let small = nexus.with_file_name(HOOK_BINARY);
    let asked = Command::new(&small).args([ARGUMENT, "has-version", VERSION]).output();
    if asked.is_ok_and(|output| output.status.success()) { small } else { nexus.to_owned() }
}

fn upstream_proxy() -> Option<(String, String)> {
    let read = |name: &str| {
        let value = secrets::variable(name).or_else(|| secrets::variable(&name.to_uppercase()))?;
        value.into_string().ok().filter(|value| !value.trim().is_empty())
    };
    Some((read("https_proxy")?, read("no_proxy").unwrap_or_default()))
}

/// Returns the socket of the session bus, through which an agent may read its login.
fn keyring_socket() -> Option<PathBuf> {
    let address = std::env::var_os("DBUS_SESSION_BUS_ADDRESS")?.into_string().ok()?;
    Some(address.strip_prefix("unix:path=")?.split(',').next()?.into())
}
