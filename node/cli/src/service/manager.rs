//! The system's service manager: systemd, or launchd on macOS.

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
    /// launchd, for a user.
    Launchd,
}

impl Manager {
    /// Detects the service manager.
    pub(super) fn find(is_system: bool) -> anyhow::Result<Self> {
        if nexus_rt::platform::HAS_LAUNCHD {
            let file =
                nexus_node_config::home()?.join(format!("Library/LaunchAgents/{LABEL}.plist"));
            return Ok(Self { kind: Kind::Launchd, file });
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
        self.kind == Kind::Systemd { is_system: true }
    }

    /// Returns the contents of the definition file.
    pub(super) fn text(&self, unit: &Unit<'_>) -> String {
        match self.kind {
            Kind::Systemd { .. } => unit.systemd(),
            Kind::Launchd => unit.launchd(),
        }
    }

    /// Writes the definition file, and enables the service.
    pub(super) fn install(&self, text: &str) -> anyhow::Result<()> {
        let folder = self.file.parent().unwrap_or_else(|| Path::new("/"));
        std::fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
        nexus_node_config::folder::write_whole(&self.file, text.as_bytes(), 0o644)?;
        match self.kind {
            Kind::Systemd { .. } => {
                self.systemctl(&["daemon-reload"])?;
                self.systemctl(&["enable", "--quiet", UNIT])?;
            }
            // launchd reads the file when it starts the agent.
            Kind::Launchd => {}
        }
        Ok(())
    }

    /// Starts the service, unless it runs.
    pub(super) fn start(&self) -> anyhow::Result<()> {
        match self.kind {
            Kind::Systemd { .. } => self.systemctl(&["start", UNIT]).map(drop),
            Kind::Launchd if self.is_running() => Ok(()),
            Kind::Launchd => {
                // An exited agent is still loaded, and must be unloaded before it is loaded again.
                let _unknown = run("launchctl", &["bootout", &agent()]);
                let file = self.file.display().to_string();
                run("launchctl", &["bootstrap", &domain(), &file]).map(drop)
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
            Kind::Launchd if self.is_running() => {
                run("launchctl", &["bootout", &agent()])?;
            }
            Kind::Launchd => {}
        }
        std::fs::remove_file(&self.file).with_context(|| self.file.display().to_string())?;
        if let Kind::Systemd { .. } = self.kind {
            self.systemctl(&["daemon-reload"])?;
        }
        Ok(true)
    }

    /// Returns whether the service runs.
    pub(super) fn is_running(&self) -> bool {
        match self.kind {
            Kind::Systemd { .. } => self.systemctl(&["is-active", "--quiet", UNIT]).is_ok(),
            Kind::Launchd => {
                run("launchctl", &["print", &agent()]).is_ok_and(|text| text.contains("pid ="))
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
                "when you log in, and ends when you log out; to have it run from the machine's \
                 start on: sudo loginctl enable-linger {user}"
            ),
            Kind::Launchd => "when you log in".to_owned(),
        }
    }

    /// Returns the command that shows the log.
    pub(super) fn log(&self, lines: u32, follows: bool, file: &Path) -> Command {
        let lines = lines.to_string();
        let mut command = match self.kind {
            Kind::Systemd { is_system } => {
                let mut command = Command::new("journalctl");
                let unit = if is_system { "--unit" } else { "--user-unit" };
                command.args([unit, UNIT, "--output", "cat", "--no-pager", "--lines", &lines]);
                command
            }
            Kind::Launchd => {
                let mut command = Command::new("tail");
                command.args(["-n", &lines]);
                command
            }
        };
        if follows {
            command.arg("-f");
        }
        if self.kind == Kind::Launchd {
            command.arg(file);
        }
        command
    }

    fn systemctl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let scope = if self.is_system() { "--system" } else { "--user" };
        run("systemctl", &[&[scope], arguments].concat())
    }
}

/// Returns where launchd keeps the agents of this user.
fn domain() -> String {
    format!("gui/{}", rustix::process::getuid().as_raw())
}

fn agent() -> String {
    format!("{}/{LABEL}", domain())
}

/// Runs a system command, and returns its output.
fn run(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(program);
    let ended = command.args(arguments).stdin(Stdio::null()).output();
    let ended = ended.with_context(|| {
        format!("{program} cannot be run: have whatever starts programs here run `nexus up`")
    })?;
    if !ended.status.success() {
        let why = String::from_utf8_lossy(&ended.stderr);
        let why = why.trim().lines().next().unwrap_or("it says nothing");
        bail!("{program} {}: {why}", arguments.join(" "));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}
