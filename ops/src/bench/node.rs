//! A benchmark node: a `Cluster` in its own process, controlled by lines of JSON.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use nexus_raft::{Cluster, Config, Folder, InviteCode, MemberRole, Role, Start, Timing, inspect};
use nexus_rt::{Jobs, SystemClock, boxed};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Stdout};

use super::load;
use super::protocol::{NodeStart, Request, Response};
use super::usage::usage;

/// The timeout for a node to become ready, and for its jobs to end.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The lifetime of the benchmark's invites.
const INVITE_TTL: Duration = Duration::from_secs(600);

/// Runs a node of the benchmark until its standard input ends; the argument comes from
/// [`super::run`].
///
/// # Errors
/// If the node cannot start, or cannot answer.
#[boxed]
pub async fn node_main(argument: &str) -> anyhow::Result<()> {
    let start: NodeStart = serde_json::from_str(argument).context("bench node: its argument")?;
    let metrics = PrometheusBuilder::new().install_recorder().context("bench node: metrics")?;
    let jobs = Jobs::new();
    let cluster = open(&start, &jobs).await?;
    anyhow::ensure!(cluster.ready(TIMEOUT).await, "not ready: {:?}", cluster.local_status());
    let mut out = tokio::io::stdout();
    respond(&mut out, &Response::Ready { address: cluster.address().to_string() }).await?;
    let mut requests = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = requests.next_line().await? {
        let request: Request = serde_json::from_str(&line).context("bench node: an order")?;
        let stops = matches!(request, Request::Stop);
        if stops {
            cluster.shutdown().await;
        }
        let response = handle(&cluster, &jobs, &metrics, request).await;
        let response =
            response.unwrap_or_else(|error| Response::Failed { text: format!("{error:#}") });
        respond(&mut out, &response).await?;
        if stops {
            break;
        }
    }
    let _late = jobs.shutdown(TIMEOUT).await;
    Ok(())
}

async fn open(start: &NodeStart, jobs: &Jobs) -> anyhow::Result<Cluster> {
    let config = Config {
        data: start.data.clone(),
        name: start.name.clone(),
        host: start.name.clone(),
        bind: SocketAddr::from(([127, 0, 0, 1], 0)),
        advertise: Vec::new(),
        portable: false,
        keeps_votes: false,
        timing: Some(Timing::Wired),
        software: "bench".to_owned(),
        clock: Arc::new(SystemClock),
        jobs: jobs.clone(),
    };
    std::fs::create_dir_all(&config.data)?;
    let start = match (&start.join, inspect(&config.data)?) {
        (_, Folder::Member { .. }) => Start::Resume,
        (None, _) => Start::Found,
        (Some((code, seed)), _) => {
            let seed: SocketAddr = seed.parse().context("seed")?;
            Start::Join { code: InviteCode::parse(code)?, seeds: vec![seed] }
        }
    };
    Ok(Cluster::open(config, start).await?)
}

async fn respond(out: &mut Stdout, response: &Response) -> anyhow::Result<()> {
    let mut line = serde_json::to_vec(response)?;
    line.push(b'\n');
    out.write_all(&line).await?;
    Ok(out.flush().await?)
}

async fn handle(
    cluster: &Cluster,
    jobs: &Jobs,
    metrics: &PrometheusHandle,
    request: Request,
) -> anyhow::Result<Response> {
    Ok(match request {
        Request::Invite => {
            let invitation = cluster.invite(Role::Voter, INVITE_TTL).await?;
            Response::Invited { code: invitation.code.encode() }
        }
        Request::Status => {
            let status = cluster.local_status();
            let voter = |role: MemberRole| role == MemberRole::Voter;
            let voters = status.members.iter().filter(|member| voter(member.role)).count();
            let (node, leader, applied) = (status.node, status.leader, status.applied);
            Response::Status { node, leader, voters, applied }
        }
        Request::Usage => Response::Usage(usage(metrics)?),
        Request::Load(request) => Response::Load(load::run(cluster, jobs, request).await),
        Request::Stop => Response::Stopped,
    })
}
