//! `nexus service`, which installs the node as a system or user service, and `nexus logs`, which
//! shows the log of that service or of `nexus up --detach`.

mod logs;
mod manager;
mod unit;

use std::path::PathBuf;
use std::time::Duration;

pub use logs::{LogsArgs, logs};
use manager::Manager;
use nexus_node_config::Folder;
use nexus_rt::boxed;
use nexus_vendors::install::program;
use serde_json::json;
use tokio::time::Instant;
use unit::Unit;

use crate::out::Out;
use crate::{Exit, Failure};

/// The timeout for the node to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The poll interval during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

const AFTER_HELP: &str = "\
The service restarts the node after a crash. After `nexus down`, the node stays stopped until the
next login or boot, or until `nexus service install`. Settings come from the data folder.

Examples:
  nexus service install         start the node now, and at each login
  sudo nexus service install    start it at boot instead, under your account
  nexus logs -f                 follow its log
  nexus service uninstall       stop the node and remove the service, but keep the data";

/// Arguments of `nexus service`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ServiceArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Start the node now, and at each login or boot
    Install(Install),
    /// Stop the node and remove the service, but keep the data
    Uninstall(ScopeArgs),
    /// Show whether the service is installed and running
    Status(ScopeArgs),
}

#[derive(Debug, clap::Args)]
struct Install {
    /// Data folder [default on Linux: ~/.local/share/n2n-nexus]
    #[arg(long, value_name = "DIR", env = "NEXUS_ROOT")]
    data: Option<PathBuf>,
    /// Print the service file without installing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    scope: ScopeArgs,
}

/// The options that select the system or the user service.
#[derive(Debug, Clone, clap::Args)]
struct ScopeArgs {
    /// Use the system-wide service [default for root]
    #[arg(long, conflicts_with = "user")]
    system: bool,
    /// Use your account's service [default for other users]
    #[arg(long)]
    user: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

impl ServiceArgs {
    /// Returns whether the answer is JSON.
    pub fn json(&self) -> bool {
        match &self.action {
            Action::Install(install) => install.scope.json,
            Action::Uninstall(scope) | Action::Status(scope) => scope.json,
        }
    }
}

impl ScopeArgs {
    fn manager(&self) -> Result<Manager, Failure> {
        let is_root = rustix::process::geteuid().is_root();
        Ok(Manager::find(self.system || (is_root && !self.user))?)
    }
}

/// Runs the command.
///
/// # Errors
/// If the service manager is missing or fails.
#[boxed]
pub async fn run(args: ServiceArgs, out: &mut Out) -> Result<Exit, Failure> {
    match args.action {
        Action::Install(args) => install(args, out).await,
        Action::Uninstall(scope) => uninstall(&scope, out),
        Action::Status(scope) => status(&scope, out),
    }
}

async fn install(args: Install, out: &mut Out) -> Result<Exit, Failure> {
    let manager = args.scope.manager()?;
    let running = std::env::current_exe().map_err(anyhow::Error::new)?;
    let (program, _) = program(&running, &nexus_node_config::search_path());
    let folder = Folder::find(args.data.as_deref())?;
    let is_default = folder == Folder::find(None)?;
    let user = nexus_node_config::account();
    let log = manager.log_file()?;
    // Under sudo, the environment is root's and not that of the service's user.
    let is_sudo = std::env::var_os("SUDO_USER").is_some();
    let unit = Unit {
        environment: if is_sudo { Vec::new() } else { unit::inherited(std::env::vars_os()) },
        program: &program,
        data: (!is_default).then(|| folder.path()),
        user: manager.is_system().then_some(&user),
        log: &log,
    };
    if args.dry_run {
        out.line(manager.text(&unit).trim_end());
        return Ok(Exit::Done);
    }
    manager.install(&unit)?;
    hint_dropped_logins(&unit, &folder, out);
    let file = manager.file().display().to_string();
    if let Some(other) = folder.holder()
        && !manager.is_running()
    {
        out.warning(&format!(
            "{other} was started manually and keeps running. To switch to the service now, run \
             `nexus setup`"
        ));
    } else {
        manager.start()?;
        // Another account's data folder cannot be checked.
        if !manager.is_system() || (is_default && user == nexus_node_config::os_user()) {
            await_node(&folder).await?;
        }
    }
    let starts = manager.starts(&user);
    if out.is_json() {
        out.value(&json!({"ok": true, "file": file, "starts": starts}));
    } else {
        out.line(&format!("Installed {file}. The node starts {starts}."));
    }
    Ok(Exit::Done)
}

/// Names the logins in this shell's variables that the service does not get.
fn hint_dropped_logins(unit: &Unit<'_>, folder: &Folder, out: &mut Out) {
    let mut known = nexus_rt::secrets::Store::of(folder.path()).names().unwrap_or_default();
    known.extend(unit.environment.iter().map(|(name, _)| name.clone()));
    let is_dropped =
        |name: &str| std::env::var_os(name).is_some() && !known.iter().any(|it| it == name);
    let logins = nexus_vendors::all().filter_map(|vendor| vendor.login());
    let keys = logins.flat_map(|login| login.key_variables()).copied();
    for name in keys.chain(["GH_TOKEN", "GITLAB_TOKEN", "GITEA_TOKEN"]) {
        if is_dropped(name) {
            out.hint(&format!("the service does not get {name}: run `nexus secret set {name}`"));
        }
    }
    if is_dropped("SSH_AUTH_SOCK") {
        out.hint(
            "the service may not reach this session's ssh agent: if pushes fail, set IdentityAgent \
             or IdentityFile in ~/.ssh/config",
        );
    }
}

/// Returns the file that `nexus service install` would write for a data folder. Returns `None` if
/// no service manager answers, or the service would be another account's or another folder's.
pub(crate) fn file_to_install(folder: &Folder) -> Option<PathBuf> {
    let manager = Manager::find(rustix::process::geteuid().is_root()).ok()?;
    let is_default = Folder::find(None).is_ok_and(|usual| usual == *folder);
    let path = folder.path().display().to_string();
    let is_taken = std::fs::read_to_string(manager.file())
        .is_ok_and(|text| if is_default { text.contains("--data") } else { !text.contains(&path) });
    let is_sudo = std::env::var_os("SUDO_USER").is_some();
    (!is_taken && !is_sudo && manager.is_available()).then(|| manager.file().to_owned())
}

/// Returns the managers of this user's service and of the system-wide one.
fn managers() -> impl Iterator<Item = Manager> {
    [false, true].into_iter().filter_map(|is_system| Manager::find(is_system).ok())
}

fn installed() -> impl Iterator<Item = Manager> {
    managers().filter(|manager| manager.file().exists())
}

/// Returns whether this user's service or the system-wide one runs.
pub(crate) fn is_running() -> bool {
    installed().any(|manager| manager.is_running())
}

/// Returns the definition files of the installed services.
pub(crate) fn installed_files() -> Vec<PathBuf> {
    installed().map(|manager| manager.file().to_owned()).collect()
}

/// Returns the paths at which launchd keeps the services' logs.
pub(crate) fn log_files() -> Vec<PathBuf> {
    managers().filter_map(|manager| manager.log_file().ok()).collect()
}

/// Stops and removes the service that [`file_to_install`] names.
pub(crate) fn remove() -> anyhow::Result<()> {
    Manager::find(rustix::process::geteuid().is_root())?.uninstall().map(drop)
}

/// Starts the service of a data folder, and waits for its node. Returns false if there is none.
///
/// # Errors
/// If the service does not start.
pub(crate) async fn start_if_installed(folder: &Folder) -> Result<bool, Failure> {
    if !file_to_install(folder).is_some_and(|file| file.exists()) {
        return Ok(false);
    }
    Manager::find(rustix::process::geteuid().is_root())?.start()?;
    await_node(folder).await?;
    Ok(true)
}

/// Waits until the node serves.
pub(crate) async fn await_node(folder: &Folder) -> Result<(), Failure> {
    let since = Instant::now();
    while folder.holder().is_none_or(|holder| holder.http.is_none()) {
        if since.elapsed() >= START_TIMEOUT {
            let text = "the service has started, but the node is not ready yet: check `nexus logs`";
            return Err(anyhow::anyhow!(text).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn uninstall(scope: &ScopeArgs, out: &mut Out) -> Result<Exit, Failure> {
    let manager = scope.manager()?;
    let was_there = manager.uninstall()?;
    let file = manager.file().display();
    if out.is_json() {
        out.value(&json!({"ok": true, "removed": was_there}));
    } else if was_there {
        out.line(&format!("Stopped the node and removed {file}. The data is kept."));
    } else {
        out.line(&format!("No service is installed: {file} does not exist."));
    }
    Ok(Exit::Done)
}

fn status(scope: &ScopeArgs, out: &mut Out) -> Result<Exit, Failure> {
    let manager = scope.manager()?;
    let is_installed = manager.file().exists();
    let is_running = manager.is_running();
    let file = manager.file().display().to_string();
    if out.is_json() {
        let file = is_installed.then_some(file);
        out.value(&json!({"installed": is_installed, "running": is_running, "file": file}));
    } else if !is_installed {
        out.line("No service is installed. Install it with `nexus service install`.");
    } else if is_running {
        out.line(&format!("The service is running ({file})."));
    } else {
        out.line(&format!("The service is installed but not running ({file})."));
        out.hint("`nexus logs` shows why it stopped, and `nexus service install` starts it");
    }
    Ok(if is_running { Exit::Done } else { Exit::NotReachable })
}

/// Returns the exit code for `nexus up`. launchd restarts a job after any failure, and cannot make
/// an exception for invalid settings as systemd does, so under launchd those exit with 0.
#[must_use]
pub fn node_exit(exit: Exit) -> Exit {
    // The node's descendants inherit the variable, so the parent is checked too.
    let is_job = std::env::var_os("XPC_SERVICE_NAME").is_some_and(|name| name == unit::LABEL)
        && rustix::process::getppid().is_some_and(rustix::process::Pid::is_init);
    exit_without_restart(exit, is_job)
}

fn exit_without_restart(exit: Exit, is_launchd_job: bool) -> Exit {
    if is_launchd_job && exit == Exit::Usage { Exit::Done } else { exit }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn launchd_restarts_after_a_crash_but_not_after_invalid_settings() {
        assert_eq!(exit_without_restart(Exit::Usage, true), Exit::Done);
        assert_eq!(exit_without_restart(Exit::Failed, true), Exit::Failed);
        assert_eq!(exit_without_restart(Exit::Usage, false), Exit::Usage);
    }
}
