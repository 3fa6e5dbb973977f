//! `nexus status`: shows the cluster's health and members, or why no node answers.

use std::time::Duration;

use nexus_contract::http::{
    ClusterView, DigestPoint, DigestView, MemberState, MemberView, PATH_CLUSTER, PATH_DIGEST, Role,
};
use nexus_contract::{ApiError, ErrorCode};
use nexus_node_config::{Folder, value};
use nexus_node_format::health::{self, HealthLevel};
use nexus_node_format::time::{local_text, local_time, local_times, stale_notice};
use tokio::time::Instant;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs, kill_hint};

/// The request timeout. The node asks the leader first, which may be about to change.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time to wait for an election to finish.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(1_500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of `--wait`.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Arguments of `nexus status`.
#[derive(Debug, clap::Args)]
pub struct StatusArgs {
    #[command(flatten)]
    local: LocalArgs,
    /// Show digests of this node's state instead, to compare nodes at an index that both have
    #[arg(long)]
    digest: bool,
    /// Wait up to a minute, until this node has applied that index
    #[arg(long, value_name = "INDEX")]
    #[arg(value_parser = value::whole_number, allow_negative_numbers = true)]
    wait: Option<u64>,
    /// Show terms, indexes and ids, too
    #[arg(long, short)]
    verbose: bool,
    /// Print the answer as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shows the status.
///
/// # Errors
/// If the node is unreachable or refuses the request.
pub async fn run(args: StatusArgs, out: &mut Out) -> Result<Exit, Failure> {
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
        (_, None) => {
            let text =
                explain_unreachable(&args.local.folder()?, &args.local.source()?.up_command());
            Err(ApiError::new(ErrorCode::NodeUnreachable, text).into())
        }
        (Err(_elapsed), Some(url)) => {
            let text = format!("{url} does not answer within {} s", REQUEST_TIMEOUT.as_secs());
            Err(ApiError::new(ErrorCode::NodeUnreachable, text).into())
        }
    }
}

async fn show(args: &StatusArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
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
    while !out.is_json() && health::is_electing(&view) && since.elapsed() < ELECTION_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
        view = node.get(PATH_CLUSTER).await?;
    }
    let (level, sentence) = health::summary(&view);
    if out.is_json() {
        // Scripts read the cluster's health from the JSON, not from the exit code.
        out.value(&view);
        return Ok(Exit::Done);
    }
    out.health(level, &sentence);
    cluster_table(&view, args.verbose, out);
    Ok(if level == HealthLevel::Bad { Exit::Unavailable } else { Exit::Done })
}

fn cluster_table(view: &ClusterView, verbose: bool, out: &mut Out) {
    if let Some(text) = health::describe_tolerance(view) {
        out.line(&text);
    }
    // In a stale view, the last known leader may be gone.
    let leader = view.leader.as_deref().filter(|_| view.stale != Some(true)).unwrap_or("none");
    let more = if verbose {
        format!(", term {}, applied {}", view.term, view.applied)
    } else {
        String::new()
    };
    // A removed node has no name.
    let own = view.node.strip_prefix("node ").unwrap_or(&view.node);
    out.line(&format!("cluster {}, node {own}, leader {leader}{more}", view.cluster));
    out.line("");
    // The lag is shown only if a member is behind.
    let has_lag = verbose || view.members.iter().any(|member| member.lag > Some(0));
    let shown = |column: &str| match column {
        "ID" => verbose,
        "LAG" => has_lag,
        _ => true,
    };
    let columns = ["ID", "NAME", "ROLE", "STATE", "SINCE", "LAG", "VERSION", "ADDRESSES"];
    let rows = view.members.iter().map(|member| {
        let cells = columns.into_iter().zip(member_row(member));
        cells.filter(|(column, _)| shown(column)).map(|(_, cell)| cell).collect()
    });
    let header: Vec<&str> = columns.into_iter().filter(|column| shown(column)).collect();
    out.table(&header, rows.collect());
    if view.stale == Some(true) {
        out.warning(&format!("no leader answers: {}", stale_notice(view.as_of.as_deref())));
    }
    for warning in &view.warnings {
        out.warning(&local_times(warning));
    }
}

fn member_row(member: &MemberView) -> Vec<String> {
    let role = match member.role {
        Role::Voter => "voter",
        Role::Learner => "learner",
    };
    let state = match member.state {
        MemberState::Up => "up",
        MemberState::Asleep => "asleep",
        MemberState::Down => "down",
        MemberState::Joining => "joining",
    };
    vec![
        member.id.to_string(),
        member.name.clone(),
        role.to_owned(),
        state.to_owned(),
        member.since.as_deref().map_or("-".to_owned(), local_text),
        member.lag.map_or("-".to_owned(), |lag| lag.to_string()),
        member.version.clone(),
        member.addresses.join(" "),
    ]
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
    out.table(&["", "INDEX", "CONTENT", "BOOKS"], rows);
}

/// Explains why no node answers, with the command that fixes it.
fn explain_unreachable(folder: &Folder, up: &str) -> String {
    let path = folder.path().display();
    if !folder.path().exists() {
        return format!("no node has been started in {path} yet; start one with: {up}");
    }
    match (folder.holder(), folder.read_endpoint()) {
        (Some(holder), Some(_)) => format!(
            "{path} is in use by {holder}, which does not answer; look at its log, or {}",
            kill_hint(&holder)
        ),
        (Some(holder), None) => format!(
            "{path} is in use by {holder}, or is waiting to join; look at its log, or try again \
             in a moment"
        ),
        (None, Some(endpoint)) => format!(
            "the node in {path} is gone: it was started {} as process {} and never shut down \
             properly; its data is safe; start it again with: {up}",
            local_time(endpoint.started_at),
            endpoint.pid
        ),
        (None, None) => format!("no node is running in {path}; start it with: {up}"),
    }
}
