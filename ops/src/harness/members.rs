//! A cluster of full nodes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::full_node::{Caller, FullNode, Program};
use super::usage::resident_bytes;

/// The timeout for all three nodes to become voters.
const FORMING_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval between checks of the voters.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A node of the cluster.
#[derive(Debug)]
pub struct Member {
    /// The running node.
    pub node: FullNode,
    /// Its data folder.
    pub(crate) data: PathBuf,
    /// The node's HTTP client.
    pub caller: Caller,
}

/// Starts one node, or several that become voters; the first one leads.
///
/// # Errors
/// If a node does not start, or does not become a voter.
pub async fn start(up: &Program, root: &Path, count: usize) -> anyhow::Result<Vec<Member>> {
    let port = ["--cluster", "127.0.0.1:0"].map(str::to_owned);
    let mut members = vec![member(up, root.join("one"), &port).await?];
    for number in 1..count {
        let Some(first) = members.first() else { break };
        let mut arguments = join_arguments(&first.caller, true).await?;
        // A benchmark's callers use several machines, which needs one owner, but no grants.
        arguments.retain(|argument| argument != "--mine");
        arguments.extend(port.clone());
        members.push(member(up, data_of_joined(root, number), &arguments).await?);
    }
    if let Some(first) = members.first() {
        wait_for_voters(&first.caller, count).await?;
    }
    Ok(members)
}

/// Returns the data folder of a node that [`start`] has joined to the first, counted from 1.
pub fn data_of_joined(root: &Path, number: usize) -> PathBuf {
    root.join(format!("more-{number}"))
}

/// Invites a voter, and returns the arguments with which `nexus up` joins.
pub(crate) async fn join_arguments(inviter: &Caller, is_own: bool) -> anyhow::Result<Vec<String>> {
    let invite = json!({"role": "voter", "mine": is_own}).to_string();
    let request = inviter.request(Method::POST, "/api/invites");
    let request = request.header("content-type", "application/json").body(invite);
    let invite: Value = request.send().await?.error_for_status()?.json().await?;
    let text = |value: Option<&Value>| value.and_then(Value::as_str).map(str::to_owned);
    let code = text(invite.get("code")).context("invite: has no code")?;
    let seed = text(invite.pointer("/addresses/0")).context("invite: has no address")?;

    let mut arguments = vec!["--join".to_owned(), code, "--seed".to_owned(), seed];
    arguments.extend(is_own.then(|| "--mine".to_owned()));
    Ok(arguments)
}

/// Returns the resident memory of the largest node.
///
/// # Errors
/// If a node has ended.
pub(crate) fn largest_resident_bytes(members: &[Member]) -> anyhow::Result<u64> {
    let mut largest = 0_u64;
    for member in members {
        largest = largest.max(resident_bytes(member.node.id()?)?);
    }
    Ok(largest)
}

async fn member(up: &Program, data: PathBuf, arguments: &[String]) -> anyhow::Result<Member> {
    let node = FullNode::new(up, &data, arguments).await?;
    let caller = node.caller(&data)?;
    Ok(Member { node, data, caller })
}

/// Waits until all nodes vote.
async fn wait_for_voters(caller: &Caller, nodes: usize) -> anyhow::Result<()> {
    let deadline = Instant::now() + FORMING_TIMEOUT;
    loop {
        let view = caller.cluster().await?;
        let quorum = view.get("quorum").and_then(Value::as_u64).unwrap_or_default();
        if usize::try_from(quorum)? > nodes / 2 {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "no {nodes} voters; last seen: {view}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
