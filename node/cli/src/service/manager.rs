//! The system's service manager: systemd, or launchd on macOS.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, bail};

use super::unit::{LABEL, Unit};

/// The name of the unit.
const UNIT: &str = "nexus.service";

/// The service manager, and the path of the service's definition file.
#[derive(Debug)]
pub(super) struct Manager {
    kind: Kind,
    file: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// systemd, for a user or for the whole machine.
    Systemd { is_system: bool },
    /// launchd, with a user's agent or the machine's daemon.
    Launchd { is_system: bool },
}

impl Manager {
    /// Detects the service manager.
    pub(super) fn find(is_system: bool) -> anyhow::Result<Self> {
        if nexus_rt::platform::HAS_LAUNCHD {
            let folder = if is_system { "LaunchDaemons" } else { "LaunchAgents" };
            let file = library(is_system)?.join(folder).join(format!("{LABEL}.plist"));
            return Ok(Self { kind: Kind::Launchd { is_system }, file });
        }
        let folder = if is_system {
            PathBuf::from("/etc/systemd/system")
        } else {
            nexus_node_config::config_home()?.join("systemd/user")
        };
        Ok(Self { kind: Kind::Systemd { is_system }, file: folder.join(UNIT) })
    }

    /// Returns the path of the definition file.
    pub(super) fn file(&self) -> &Path {
        &self.file
    }

    /// Returns whether the service is system-wide.
    pub(super) fn is_system(&self) -> bool {
        match self.kind {
            Kind::Systemd { is_system } | Kind::Launchd { is_system } => is_system,
        }
    }

    /// Returns the path of the log file, which only launchd uses.
    pub(super) fn log_file(&self) -> anyhow::Result<PathBuf> {
        Ok(library(self.is_system())?.join("Logs/nexus.log"))
    }

    /// Returns the contents of the definition file.
    pub(super) fn text(&self, unit: &Unit<'_>) -> String {
        match self.kind {
            Kind::Systemd { .. } => unit.systemd(),
            Kind::Launchd { .. } => unit.launchd(),
        }
    }

    /// Writes the definition file, and enables the service.
    pub(super) fn install(&self, unit: &Unit<'_>) -> anyhow::Result<()> {
        let folder = self.file.parent().unwrap_or_else(|| Path::new("/"));
        std::fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
        nexus_node_config::folder::replace_file(&self.file, self.text(unit).as_bytes(), 0o644)?;
        match self.kind {
            Kind::Systemd { .. } => {
                self.systemctl(&["daemon-reload"])?;
                self.systemctl(&["enable", "--quiet", UNIT])?;
            }
            // launchd reads the file when it starts the job.
            Kind::Launchd { .. } => {
                if let Some(user) = unit.user {
                    create_log(unit.log, user)?;
                }
            }
        }
        Ok(())
    }

    /// Starts the service, unless it runs.
    pub(super) fn start(&self) -> anyhow::Result<()> {
        match self.kind {
            Kind::Systemd { .. } => self.systemctl(&["start", UNIT]).map(drop),
            Kind::Launchd { .. } if self.is_running() => Ok(()),
            Kind::Launchd { .. } => {
                // An exited job is still loaded, and must be unloaded before it is loaded again.
                let _unknown = run("launchctl", &["bootout", &self.job()]);
                let file = self.file.display().to_string();
                run("launchctl", &["bootstrap", &self.domain(), &file]).map(drop)
            }
        }
    }

    /// Stops and removes the service. Returns whether it was installed.
    pub(super) fn uninstall(&self) -> anyhow::Result<bool> {
        if !self.file.exists() {
            return Ok(false);
        }
        match self.kind {
            Kind::Systemd { .. } => {
                self.systemctl(&["disable", "--quiet", "--now", UNIT])?;
            }
            // A job between two restarts has no process, and must be unloaded too.
            Kind::Launchd { .. } if run("launchctl", &["print", &self.job()]).is_ok() => {
                run("launchctl", &["bootout", &self.job()])?;
            }
            Kind::Launchd { .. } => {}
        }
        std::fs::remove_file(&self.file).with_context(|| self.file.display().to_string())?;
        if let Kind::Systemd { .. } = self.kind {
            self.systemctl(&["daemon-reload"])?;
        }
        Ok(true)
    }

    /// Returns whether the service manager answers, which it does not in most containers.
    pub(super) fn is_available(&self) -> bool {
        match self.kind {
            Kind::Systemd { .. } => self.systemctl(&["show-environment"]).is_ok(),
            Kind::Launchd { .. } => run("launchctl", &["print", &self.domain()]).is_ok(),
        }
    }

    /// Returns whether the service runs.
    pub(super) fn is_running(&self) -> bool {
        match self.kind {
            Kind::Systemd { .. } => self.systemctl(&["is-active", "--quiet", UNIT]).is_ok(),
            Kind::Launchd { .. } => {
                run("launchctl", &["print", &self.job()]).is_ok_and(|text| shows_process(&text))
            }
        }
    }

    /// Describes when the service starts, with the command that makes it start at boot.
    pub(super) fn starts(&self, user: &str) -> String {
        let lingers = || Path::new("/var/lib/systemd/linger").join(user).exists();
        match self.kind {
            Kind::Systemd { is_system: true } => "with the machine".to_owned(),
            Kind::Systemd { .. } if lingers() => "with the machine".to_owned(),
            Kind::Systemd { .. } => format!(
                "when you log in, and stops when you log out. To start it at boot instead, run \
                 `sudo loginctl enable-linger {user}`"
            ),
            Kind::Launchd { is_system: true } => "with the machine".to_owned(),
            Kind::Launchd { .. } => "when you log in".to_owned(),
        }
    }

    /// Returns the command that shows the log.
    pub(super) fn log(&self, lines: u32, follows: bool, file: &Path) -> Command {
        let Kind::Systemd { is_system } = self.kind else { return tail(lines, follows, file) };
        let unit = if is_system { "--unit" } else { "--user-unit" };
        let mut command = Command::new("journalctl");
        command.args([unit, UNIT, "--output", "cat", "--no-pager", "--lines", &lines.to_string()]);
        command.args(follows.then_some("-f"));
        command
    }

    /// Returns the launchd domain of the service.
    fn domain(&self) -> String {
        let user = rustix::process::getuid().as_raw();
        if self.is_system() { "system".to_owned() } else { format!("gui/{user}") }
    }

    fn job(&self) -> String {
        format!("{}/{LABEL}", self.domain())
    }

    fn systemctl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let scope = if self.is_system() { "--system" } else { "--user" };
        run("systemctl", &[&[scope], arguments].concat())
    }
}

/// Returns the command that shows the end of a log file.
pub(super) fn tail(lines: u32, follows: bool, file: &Path) -> Command {
    let mut command = Command::new("tail");
    command.args(["-n", &lines.to_string()]).args(follows.then_some("-f")).arg(file);
    command
}

/// Returns the `Library` folder of the machine or of this user, on macOS.
fn library(is_system: bool) -> anyhow::Result<PathBuf> {
    Ok(if is_system { "/Library".into() } else { nexus_node_config::home()?.join("Library") })
}

/// Creates a daemon's log file for its user, who may not create files in `/Library/Logs`.
fn create_log(path: &Path, user: &str) -> anyhow::Result<()> {
    let name = path.display().to_string();
    let created = OpenOptions::new().append(true).create(true).mode(0o600).open(path);
    created.with_context(|| format!("cannot create {name}"))?;
    run("/usr/sbin/chown", &["-h", user, &name]).map(drop)
}

/// Returns whether the output of `launchctl print` shows a running process.
fn shows_process(output: &str) -> bool {
    output.lines().any(|line| line.trim_start().starts_with("pid = "))
}

/// Runs a system command, and returns its output.
fn run(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    let ended = command.args(arguments).stdin(Stdio::null()).output();
    let ended = ended.with_context(|| {
        format!(
            "cannot run {program}: use `nexus up --detach`, or add `nexus up` to this system's \
             service manager"
        )
    })?;
    if !ended.status.success() {
        let why = String::from_utf8_lossy(&ended.stderr);
        let why = why.trim().lines().next().unwrap_or("failed without a message");
        bail!("{program} {}: {why}", arguments.join(" "));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn launchctl_output_shows_whether_the_job_runs() {
        // Lines of the output that was posted in wazuh/wazuh-packages#2206 on GitHub.
        let running = "com.wazuh.agent = {
        active count = 1
        state = running
        runs = 3
        pid = 1486
        last exit code = 0

        pid-local endpoints = {
        }";
        assert!(shows_process(running));
        assert!(!shows_process(&running.replace("pid = 1486", "")));
    }

    #[test]
    fn system_service_is_a_daemon_in_the_system_domain() {
        let manager = |is_system| Manager { kind: Kind::Launchd { is_system }, file: "".into() };
        assert_eq!(manager(true).job(), "system/nexus");
        assert_eq!(manager(true).log_file().unwrap(), Path::new("/Library/Logs/nexus.log"));
        assert!(manager(false).job().starts_with("gui/"));
    }
}
