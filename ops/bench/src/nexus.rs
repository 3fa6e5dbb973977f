//! nexus: the nodes of the benchmark harness, as a cluster of the comparison.

use std::path::Path;

use nexus_ops::harness::full_node::{Caller, Program};
use nexus_ops::harness::members::{self, Member};
use serde_json::json;

use crate::cluster::{NODE_NAMES, Node, Role};
use crate::counts::Probe;
use crate::workspace::Workspace;

/// Starts the nodes, under a probe if one is given.
pub(crate) async fn start(
    workspace: &Workspace,
    program: &Path,
    folder: &Path,
    probe: Option<Probe>,
) -> anyhow::Result<Vec<Node>> {
    let mut line = probe.map(|probe| probe.launcher(folder)).unwrap_or_default();
    line.extend([program.display().to_string(), "up".to_owned()]);
    let up = Program {
        path: line.remove(0).into(),
        arguments: line,
        group: Some(workspace.group),
        environment: Vec::new(),
        // A node under callgrind is about fifty times slower, and would lose its leadership.
        timing: probe.map(|_| "relaxed"),
    };
    let node = |Member { node, caller, .. }| Node {
        child: node.child,
        address: caller.address,
        token: caller.token,
    };
    Ok(members::start(&up, folder, NODE_NAMES.len()).await?.into_iter().map(node).collect())
}

/// Returns a node's role, or `None` until the cluster can lose one of its three voters.
pub(crate) async fn role(node: &Node) -> anyhow::Result<Option<Role>> {
    let view = Caller::new(&format!("http://{}", node.address), &node.token)?.cluster().await?;
    let role = if view.get("leader") == view.get("node") { Role::Leader } else { Role::Follower };
    Ok((view.get("tolerance") == Some(&json!(1))).then_some(role))
}
