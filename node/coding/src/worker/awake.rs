//! Keeps a machine on mains power from idle sleep while it works on a task.
//!
//! GNOME ignores the inhibitors of logind, so its session manager gets one of its own.

use std::convert::Infallible;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nexus_rt::{Jobs, platform};
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// The interval for noticing that the machine was plugged in or unplugged.
const POWER_INTERVAL: Duration = Duration::from_secs(60);
/// The time in which the system must answer.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The bus name and the interface of GNOME's session manager, and its object.
const SESSION_MANAGER: &str = "org.gnome.SessionManager";
const SESSION_PATH: &str = "/org/gnome/SessionManager";
/// The flag of its method `Inhibit` that prevents a suspend.
const INHIBIT_SUSPEND: u32 = 4;
/// The process that suspends an idle machine under GNOME, also at the login screen.
const GNOME_POWER: &str = "gsd-power";
/// The folder that exists if systemd runs the machine. Without it, as in a container, there is no
/// logind to ask.
const SYSTEMD_MARK: &str = "/run/systemd/system";

/// Prevents idle sleep until the future is dropped.
pub(super) async fn prevent_idle_sleep(jobs: &Jobs) -> Infallible {
    let mut held = None;
    loop {
        let is_on_battery = jobs.blocking("power source", platform::is_on_battery).await;
        // The session may have begun or ended since. The old inhibitors last until these exist.
        let next = match is_on_battery {
            Ok(false) => Some((inhibit_system().ok(), Box::pin(inhibit_gnome()).await.ok())),
            Ok(true) | Err(_) => None,
        };
        drop(std::mem::replace(&mut held, next));
        tokio::time::sleep(POWER_INTERVAL).await;
    }
}

/// Takes the inhibitors once, and returns the reason why this machine could sleep during a task.
pub(super) async fn sleep_risk(jobs: &Jobs) -> Option<String> {
    let has_gnome = jobs.blocking("find GNOME", || is_running(GNOME_POWER)).await.unwrap_or(false);
    if has_gnome {
        return Box::pin(inhibit_gnome()).await.err().map(|error| {
            format!(
                "GNOME may suspend this machine during a task, because the node cannot reach its \
                 session ({error}): stay logged in as the node's user, or turn off Automatic \
                 Suspend in GNOME's power settings"
            )
        });
    }
    if !platform::HAS_LAUNCHD && !Path::new(SYSTEMD_MARK).exists() {
        return None;
    }
    let (program, _) = platform::PREVENT_IDLE_SLEEP;
    let ran = async { inhibit_system()?.wait_with_output().await };
    let error = match timeout(TIMEOUT, ran).await {
        Ok(Ok(output)) if output.status.success() => return None,
        Ok(Ok(output)) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(elapsed) => elapsed.to_string(),
    };
    Some(format!(
        "this machine may sleep during a task, because {program} fails ({error:.200}): turn off \
         automatic sleep in its power settings"
    ))
}

/// Starts the system's inhibitor. It ends with its input, even if the node is killed.
fn inhibit_system() -> std::io::Result<Child> {
    let (program, arguments) = platform::PREVENT_IDLE_SLEEP;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    command.spawn()
}

/// Returns the connection for whose lifetime GNOME does not suspend.
async fn inhibit_gnome() -> zbus::Result<zbus::Connection> {
    let inhibit = async {
        let bus = zbus::Connection::session().await?;
        let request = ("nexus", 0_u32, "A task is in progress", INHIBIT_SUSPEND);
        let manager = Some(SESSION_MANAGER);
        bus.call_method(manager, SESSION_PATH, manager, "Inhibit", &request).await?;
        Ok(bus)
    };
    timeout(TIMEOUT, inhibit).await.map_err(|late| zbus::Error::Failure(late.to_string()))?
}

/// Returns whether a process of any user has this name.
fn is_running(name: &str) -> bool {
    let folders = platform::PROCESS_FOLDER.into_iter().flat_map(std::fs::read_dir).flatten();
    let mut names =
        folders.flatten().flat_map(|it| std::fs::read_to_string(it.path().join("comm")));
    names.any(|it| it.trim_end() == name)
}
