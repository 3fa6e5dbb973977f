//! `nexus down`: stops the node of this machine and waits until it is gone.

use std::time::Duration;

use nexus_adapter::LocalNode;
use nexus_contract::http::{ClusterView, Done, PATH_CLUSTER, PATH_STOP};
use nexus_contract::stop::StopAnswer;
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_format::offline;
use nexus_rt::boxed;
use serde_json::json;
use tokio::time::Instant;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, kill_hint};

/// The timeout of a stop. Running calls end within ten seconds, and the rest is quick.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// The time to wait for a starting node to listen. A joining node listens only after the join.
const START_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the forecast, which must not hold up a stop during an outage.
const FORECAST_TIMEOUT: Duration = Duration::from_millis(500);
/// The poll interval for the data folder.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Arguments of `nexus down`.
#[derive(Debug, clap::Args)]
pub struct DownArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Stops the node.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: DownArgs, out: &mut Out) -> Result<Exit, Failure> {
    let folder = args.local.folder()?;
    let node = args.local.node()?.of_any_version();
    let elsewhere = work_elsewhere(&node).await;

    let since = Instant::now();
    let response = loop {
        let response: Result<StopAnswer, _> = node.post(PATH_STOP, &json!({})).await;
        // A node that is still starting will listen shortly.
        let starts =
            response.is_err() && folder.holder().is_some_and(|holder| holder.http.is_none());
        if !starts || since.elapsed() >= START_TIMEOUT {
            break response;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if let Err(error) = &response
        && let Some(holder) = args.local.unresponsive_holder(error)
    {
        let text = format!("{holder} does not answer: {}", kill_hint(&holder));
        return Err(ApiError::new(ErrorCode::Stopping, text).into());
    }
    let warning = response?.warning();
    if args.local.given_endpoint().is_some() {
        return Ok(done(out, "Asked the node to stop."));
    }
    let since = Instant::now();
    while let Some(holder) = folder.holder() {
        if since.elapsed() >= STOP_TIMEOUT {
            let text = format!(
                "{holder} did not stop within {} s: check `nexus logs`, or {}",
                STOP_TIMEOUT.as_secs(),
                kill_hint(&holder)
            );
            return Err(ApiError::new(ErrorCode::Stopping, text).into());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let exit = done(out, "Stopped the node.");
    if out.is_json() {
        return Ok(exit);
    }

    if let Some(warning) = warning {
        out.warning(&warning);
    } else if let Some(text) = elsewhere {
        out.remark(&text);
    }
    out.hint(&format!("`{}` starts it again", args.local.source()?.up_command()));
    Ok(exit)
}

/// Says what continues on the other machines once this one has stopped.
async fn work_elsewhere(node: &LocalNode) -> Option<String> {
    let view: ClusterView =
        node.clone().with_timeout(FORECAST_TIMEOUT).get(PATH_CLUSTER).await.ok()?;
    offline::describe_shutdown(&view)
}

fn done(out: &mut Out, message: &str) -> Exit {
    if out.is_json() {
        out.value(&Done::new(message));
    } else {
        out.line(message);
    }
    Exit::Done
}
