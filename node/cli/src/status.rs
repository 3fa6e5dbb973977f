//! `nexus status`: shows the cluster's health and members, or why no node answers.

mod follow;
pub(crate) mod report;

use std::time::Duration;

use nexus_contract::http::{ClusterView, DigestPoint, DigestView, PATH_CLUSTER, PATH_DIGEST};
use nexus_contract::inbox::{PATH_INBOX, PausedWorker, Pending};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_config::{Folder, value};
use nexus_node_format::health::{self, HealthLevel};
use nexus_node_format::time::local_time;
use nexus_rt::boxed;
use report::Report;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::out::Out;
use crate::person::PersonArgs;
use crate::{Exit, Failure, LocalArgs, kill_hint, percent_encoded};

/// The request timeout. The node asks the leader first, which may be about to change.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time to wait for an election to finish.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time to wait for the Inbox, which has the problems of workers and repositories.
const INBOX_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of `--wait`.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Arguments of `nexus status`.
#[derive(Debug, clap::Args)]
pub struct StatusArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Show checksums of this machine's data, to compare machines at the same log index
    #[arg(long)]
    digest: bool,
    /// Wait up to a minute for this machine to apply a log index
    #[arg(long, value_name = "INDEX")]
    #[arg(value_parser = value::whole_number, allow_negative_numbers = true)]
    wait: Option<u64>,
    /// Also show ids, roles, delays, agents, the term, the log index and pauses of writes
    #[arg(long, short)]
    verbose: bool,
    /// Show all details, and each change until Ctrl-C
    #[arg(long, short, alias = "watch", conflicts_with_all = ["digest", "wait"])]
    follow: bool,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the status.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: StatusArgs, out: &mut Out) -> Result<Exit, Failure> {
    if args.follow {
        return follow::run(&args.local, out).await;
    }

    let waiting = args.wait.map_or(Duration::ZERO, |_index| WAIT_TIMEOUT);
    let shown = tokio::time::timeout(waiting + REQUEST_TIMEOUT, show(&args, out)).await;
    let is_unreachable = match &shown {
        Err(_elapsed) => true,
        Ok(Err(Failure::Refused(error))) => error.code == ErrorCode::NodeUnreachable,
        Ok(_) => false,
    };
    match (shown, args.local.given_endpoint()) {
        (Ok(shown), None) if !is_unreachable => shown,
        (Ok(shown), Some(_)) => shown,
        (_, None) => Err(unreachable_error(&args.local)?.into()),
        (Err(_elapsed), Some(url)) => {
            let text = format!("{url} does not answer within {} s", REQUEST_TIMEOUT.as_secs());
            Err(ApiError::new(ErrorCode::NodeUnreachable, text).into())
        }
    }
}

async fn show(args: &StatusArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?.of_any_version();
    if let Some(index) = args.wait {
        let since = Instant::now();
        loop {
            let view: DigestView = node.get(&format!("{PATH_DIGEST}?wait={index}")).await?;
            if view.now.index >= index {
                break;
            }
            if since.elapsed() >= WAIT_TIMEOUT {
                let text = format!(
                    "this node did not reach index {index} within {} s; it is at {}",
                    WAIT_TIMEOUT.as_secs(),
                    view.now.index
                );
                return Err(ApiError::new(ErrorCode::NoQuorum, text).into());
            }
        }
    }
    if args.digest {
        let view: DigestView = node.get(PATH_DIGEST).await?;
        if out.is_json() {
            out.value(&view);
        } else {
            digest_table(&view, out);
        }
        return Ok(Exit::Done);
    }
    let mut view: ClusterView = node.get(PATH_CLUSTER).await?;
    let since = Instant::now();
    // Right after a start or a failure, an election is in progress.
    while !out.is_json() && health::expects_leader(&view) && since.elapsed() < ELECTION_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        view = node.get(PATH_CLUSTER).await?;
    }
    let mut report = Report::new(&view, args.verbose);
    let is_available = report.level != HealthLevel::Bad && view.stale.is_none();
    let pending = if is_available { inbox(&args.local).await } else { None };
    let Pending { paused_workers, paused_since, repository_alerts: alerts, .. } =
        pending.unwrap_or_default();
    if out.is_json() {
        // Scripts read the cluster's health from the JSON, not from the exit code.
        if !alerts.is_empty()
            && let Value::Object(mut fields) = json!(view)
        {
            fields.insert("repositoryAlerts".to_owned(), json!(alerts));
            out.value(&fields);
        } else {
            out.value(&view);
        }
        return Ok(Exit::Done);
    }
    report.add_alerts(&alerts);
    report.print(out);
    if let Some(since) = paused_since {
        out.warning(&crate::work_pause::reminder(&since));
    }
    for PausedWorker { machine, why } in paused_workers {
        out.warning(&format!("{machine} cannot start tasks: {why}"));
    }
    if args.local.given_endpoint().is_none()
        && let Some(line) = crate::task::set_aside::summary(args.local.folder()?.path())
    {
        out.line(&line);
    }
    Ok(if is_available { Exit::Done } else { Exit::Unavailable })
}

/// Returns the Inbox. An agent token or an older node gives none.
async fn inbox(local: &LocalArgs) -> Option<Pending> {
    let path = format!("{PATH_INBOX}?by={}", percent_encoded(&PersonArgs::default().id(local)));
    let node = local.node().ok()?.of_any_version();
    tokio::time::timeout(INBOX_TIMEOUT, node.get::<Pending>(&path)).await.ok()?.ok()
}

fn digest_table(view: &DigestView, out: &mut Out) {
    let row = |kind: &str, point: &DigestPoint| {
        vec![
            kind.to_owned(),
            point.index.to_string(),
            point.content.clone(),
            point.bookkeeping.clone(),
        ]
    };
    let mut rows = vec![row("now", &view.now)];
    rows.extend(view.kept.iter().rev().map(|point| row("kept", point)));
    out.table(&["", "INDEX", "CONTENT", "METADATA"], rows);
}

/// Returns the error for a data folder whose node does not answer.
///
/// # Errors
/// If the data folder cannot be found.
pub(crate) fn unreachable_error(local: &LocalArgs) -> Result<ApiError, Failure> {
    let text = explain_unreachable(&local.folder()?, &local.source()?.start_command());
    Ok(ApiError::new(ErrorCode::NodeUnreachable, text))
}

/// Explains why no node answers, with the command that fixes it.
fn explain_unreachable(folder: &Folder, up: &str) -> String {
    let path = folder.path().display();
    if !folder.path().exists() {
        return format!("nexus has never run in {path}: start it with `{up}`");
    }
    match (folder.holder(), folder.read_endpoint()) {
        (Some(holder), Some(_)) => format!(
            "{path} is in use by {holder}, which does not answer: check `nexus logs`, or {}",
            kill_hint(&holder)
        ),
        (Some(holder), None) => format!(
            "{path} is in use by {holder} or waiting to join: check `nexus logs`, or try again in \
             a moment"
        ),
        (None, Some(endpoint)) => format!(
            "nexus is not running in {path}: the node (started {}, process {}) crashed or was \
             killed. Its data is safe: start it with `{up}`",
            local_time(endpoint.started_at),
            endpoint.pid
        ),
        (None, None) => format!("nexus is not running: start it with `{up}`"),
    }
}
