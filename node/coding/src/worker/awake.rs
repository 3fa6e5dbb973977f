//! Keeps a machine on mains power from idle sleep while it works on a task.

use std::convert::Infallible;
use std::process::Stdio;
use std::time::Duration;

use nexus_rt::{Jobs, platform};
use tokio::process::Command;

/// The interval for noticing that the machine was plugged in or unplugged.
const POWER_INTERVAL: Duration = Duration::from_secs(60);

/// Prevents idle sleep until the future is dropped.
pub(super) async fn prevent_idle_sleep(jobs: &Jobs) -> Infallible {
    let (program, arguments) = platform::PREVENT_IDLE_SLEEP;
    let mut command = Command::new(program);
    // It ends with its input, even if the node is killed.
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut inhibitor = None;
    loop {
        let is_on_battery = jobs.blocking("power source", platform::is_on_battery).await;
        inhibitor = match is_on_battery {
            // A machine without the program, such as a container, does not sleep.
            Ok(false) => inhibitor.or_else(|| command.spawn().ok()),
            Ok(true) | Err(_) => None,
        };
        tokio::time::sleep(POWER_INTERVAL).await;
    }
}
