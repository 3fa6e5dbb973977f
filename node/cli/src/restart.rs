//! `nexus restart`: restarts the node gracefully with the installed binary.

use std::time::Duration;

use nexus_contract::http::{ClusterView, Done, Health, PATH_CLUSTER, PATH_HEALTH};
use nexus_contract::upgrade::PATH_RESTART;
use nexus_contract::{ErrorCode, Hint};
use nexus_node_format::health;
use nexus_rt::boxed;
use serde_json::json;
use tokio::time::Instant;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, kill_hint};

/// The timeout for stopping and starting. Running calls end within ten seconds.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);
/// The poll interval for the restarted node.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The longest wait for a leader after an upgrade.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time in which a node tells a new leader its version.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_secs(1);

const AFTER_HELP: &str = "\
The node keeps its process id and its arguments, however it was started. Run this after you install
a newer binary. `nexus upgrade` restarts the node automatically.";

/// Arguments of `nexus restart`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RestartArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Restarts the node.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: RestartArgs, out: &mut Out) -> Result<Exit, Failure> {
    let Some(health) = restart(&args.local).await? else {
        let done = Done::new("Asked the node to restart.");
        if out.is_json() {
            out.value(&done);
        } else {
            out.line(&done.message);
        }
        return Ok(Exit::Done);
    };
    if out.is_json() {
        out.value(&json!({"ok": true, "version": health.version}));
    } else {
        out.line(&format!("Restarted the node with nexus {}.", health.version));
    }
    report_pending_conversion(&args.local, out).await;
    Ok(Exit::Done)
}

/// Says what to do next if the node cannot write before other machines are upgraded.
///
/// It first waits until an older machine leads and has heard of this one, because `nexus upgrade`
/// on the others would not find the binary before that.
async fn report_pending_conversion(local: &LocalArgs, out: &mut Out) {
    let Ok(node) = local.node() else { return };
    let since = Instant::now();
    while let Ok(view) = node.get::<ClusterView>(PATH_CLUSTER).await
        && view.is_waiting
    {
        let is_led_by_older = view.leader.as_ref().is_some_and(|it| view.outdated.contains(it));
        if is_led_by_older || since.elapsed() >= LEADER_TIMEOUT {
            tokio::time::sleep(ANNOUNCEMENT_DELAY).await;
            out.warning(&health::summary(&view).1);
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Restarts the node, waits until it is ready, and returns its health. Returns `None` without
/// waiting if the node was given by address, because that address may change.
pub(super) async fn restart(local: &LocalArgs) -> Result<Option<Health>, Failure> {
    let folder = local.folder()?;
    let up = local.source()?.up_command();
    let before = folder.read_endpoint().map(|endpoint| endpoint.started_at);
    let response: Result<Done, _> =
        local.node()?.of_any_version().post(PATH_RESTART, &json!({})).await;
    if let Err(error) = response {
        let error = error.into_api_error(None);
        if error.code != ErrorCode::NotFound {
            return Err(error.into());
        }
        let outdated = error.wrap("the node runs an older nexus, which cannot restart itself");
        return Err(outdated
            .with_hint(Hint::text(format!("run `nexus down`, then `{up}`")))
            .into());
    }
    if local.given_endpoint().is_some() {
        return Ok(None);
    }
    Ok(Some(await_start(local, before).await?))
}

/// Waits until a node serves whose start time is not `before`, and returns its health.
pub(super) async fn await_start(local: &LocalArgs, before: Option<u64>) -> Result<Health, Failure> {
    let folder = local.folder()?;
    let up = local.source()?.up_command();
    let since = Instant::now();
    loop {
        let now = folder.read_endpoint().map(|endpoint| endpoint.started_at);
        if now.is_some() && now != before {
            // The address may have changed.
            let health: Result<Health, _> = local.node()?.of_any_version().get(PATH_HEALTH).await;
            if let Ok(health) = health {
                return Ok(health);
            }
        }
        if since.elapsed() >= RESTART_TIMEOUT {
            let what = match folder.holder() {
                Some(holder) => {
                    format!("is not ready yet: check `nexus logs`, or {}", kill_hint(&holder))
                }
                None => format!("has exited: check `nexus logs`, and start it with `{up}`"),
            };
            let text = format!("the node was asked to restart, but {what}");
            return Err(anyhow::anyhow!(text).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
