//! The self-test's three nodes.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::json;
use tokio::process::Command;

use super::Options;
use super::home::{Home, TIMEOUT, output, poll, text_at, wait_for};
use crate::harness::full_node::FullNode;
use crate::harness::members::join_arguments;

pub(super) const ONE: &str = "one";
pub(super) const TWO: &str = "two";
pub(super) const THREE: &str = "three";

/// The running nodes. Each has a data folder of its name in the home.
pub(super) struct Cluster<'a> {
    pub(super) home: &'a Home,
    pub(super) options: &'a Options,
    nodes: BTreeMap<&'static str, FullNode>,
    /// The titles of the acknowledged writes, which a restarted node must have.
    writes: Vec<String>,
}

impl<'a> Cluster<'a> {
    /// Starts the nodes, and waits until all of them vote.
    pub(super) async fn start(home: &'a Home, options: &'a Options) -> anyhow::Result<Self> {
        // On a laptop, the nodes would be portable, and avoid voting.
        let settings = json!({"mdns": false, "portable": false}).to_string();
        for name in [ONE, TWO, THREE] {
            std::fs::create_dir(home.path(name))?;
            std::fs::write(home.path(name).join("settings.json"), &settings)?;
        }
        let mut cluster = Self { home, options, nodes: BTreeMap::new(), writes: Vec::new() };
        let founder = cluster.start_node(ONE, &[]).await?.caller(&home.path(ONE))?;
        for name in [TWO, THREE] {
            let arguments = join_arguments(&founder).await?;
            cluster.start_node(name, &arguments).await?;
        }
        cluster.wait_for_voters().await?;
        Ok(cluster)
    }

    /// Returns a nexus command for a node. Spaces separate the arguments.
    pub(super) fn nexus(&self, name: &str, arguments: &str) -> Command {
        let mut command = self.home.command(self.binary(name));
        command.args(arguments.split(' ')).env("NEXUS_ROOT", self.home.path(name));
        command
    }

    /// Waits until the cluster can lose a node, and returns its leader.
    pub(super) async fn leader(&self) -> anyhow::Result<&'static str> {
        self.wait_for_voters().await?;
        let mut status = self.nexus(THREE, "status --json");
        let leader = poll(&mut status, |text| text_at(text, "/leader").ok()).await?;
        self.nodes.keys().copied().find(|name| *name == leader).context("the leader is not running")
    }

    /// Kills a node, with a write on another node before and after.
    pub(super) async fn crash(&mut self, name: &str) -> anyhow::Result<()> {
        let survivor = if name == THREE { TWO } else { THREE };
        self.write(survivor).await?;
        self.nodes.remove(name).context("the node is not running")?.kill().await?;
        self.write(survivor).await
    }

    /// Starts a killed node, and waits until it has every acknowledged write.
    pub(super) async fn restart(&mut self, name: &'static str) -> anyhow::Result<()> {
        self.start_node(name, &[]).await?;
        for title in &self.writes {
            wait_for(&mut self.nexus(name, "task list --json"), title).await?;
        }
        Ok(())
    }

    /// Stops the nodes, each of which must exit successfully.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        while let Some((name, mut node)) = self.nodes.pop_first() {
            let mut down = self.nexus(name, "down");
            let exit = tokio::time::timeout(TIMEOUT, node.child.wait());
            let (stopped, exit) = tokio::join!(output(&mut down), exit);
            stopped?;
            let status = exit.with_context(|| format!("node {name} is still running"))??;
            ensure!(status.success(), "node {name} failed ({status})");
        }
        Ok(())
    }

    fn binary(&self, name: &str) -> &Path {
        self.options.peer.as_deref().filter(|_| name == TWO).unwrap_or(&self.options.program)
    }

    async fn start_node(
        &mut self,
        name: &'static str,
        arguments: &[String],
    ) -> anyhow::Result<&FullNode> {
        let up = ["up", "--name", name, "--cluster", "127.0.0.1:0"].map(str::to_owned);
        let up = self.home.program(self.binary(name), up.into());
        let node = Box::pin(FullNode::start(&up, &self.home.path(name), arguments)).await;
        let node = node.with_context(|| format!("node {name} did not start"))?;
        Ok(&*self.nodes.entry(name).or_insert(node))
    }

    async fn wait_for_voters(&self) -> anyhow::Result<()> {
        let all_vote = |text: &str| (text.matches(r#""role": "voter""#).count() == 3).then_some(());
        poll(&mut self.nexus(THREE, "status --json"), all_vote).await
    }

    /// Adds a to-do. Unlike a message, that succeeds only with a majority.
    async fn write(&mut self, name: &str) -> anyhow::Result<()> {
        let title = format!("write-{}", self.writes.len());
        wait_for(self.nexus(name, "task add").arg(&title), "").await?;
        self.writes.push(title);
        Ok(())
    }
}
