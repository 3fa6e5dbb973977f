//! The three nodes of the self-test and of the demo.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tokio::process::Command;

use super::Options;
use super::home::{Home, TIMEOUT, output, poll, text_at, wait_for};
use crate::harness::full_node::{Caller, FullNode};
use crate::harness::members::join_arguments;

const ANY_PORT: &str = "127.0.0.1:0";

/// The running nodes. Each has a data folder of its name in the home.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(crate) home: &'a Home,
    pub(crate) options: &'a Options,
    /// The founder, the node that may run another binary, and the one that is asked for the status.
    names: [&'static str; 3],
    nodes: BTreeMap<&'static str, FullNode>,
    /// The titles of the acknowledged writes, which a restarted node must have.
    writes: Vec<String>,
    /// The address that each node had once the cluster was complete.
    addresses: BTreeMap<String, String>,
}

/// The people to whom the machines belong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owners {
    One,
    Different,
}

impl<'a> Cluster<'a> {
    /// Starts the nodes, and waits until all of them vote.
    pub(crate) async fn start(
        home: &'a Home,
        options: &'a Options,
        names: [&'static str; 3],
    ) -> anyhow::Result<Self> {
        let mut cluster = Self::found(home, options, names).await?;
        cluster.add_others(Owners::Different).await?;
        Ok(cluster)
    }

    /// Creates all data folders, and starts the first node.
    pub(crate) async fn found(
        home: &'a Home,
        options: &'a Options,
        names: [&'static str; 3],
    ) -> anyhow::Result<Self> {
        // On a laptop, the nodes would be portable, and avoid voting.
        let settings = json!({"mdns": false, "portable": false}).to_string();
        for name in names {
            std::fs::create_dir(home.path(name))?;
            std::fs::write(home.path(name).join("settings.json"), &settings)?;
        }

        let mut cluster = Self {
            home,
            options,
            names,
            nodes: BTreeMap::new(),
            writes: Vec::new(),
            addresses: BTreeMap::new(),
        };
        cluster.start_node(names[0], ANY_PORT, &[]).await?;
        Ok(cluster)
    }

    /// Lets the other two nodes join, and waits until all three vote.
    pub(crate) async fn add_others(&mut self, owners: Owners) -> anyhow::Result<()> {
        let [first, others @ ..] = self.names;
        let founder = self.caller(first)?;
        for name in others {
            let arguments = join_arguments(&founder, owners == Owners::One).await?;
            self.start_node(name, ANY_PORT, &arguments).await?;
        }
        self.wait_for_voters().await?;

        let status = founder.cluster().await?;
        for member in status.get("members").and_then(Value::as_array).into_iter().flatten() {
            let text = |pointer| Some(member.pointer(pointer)?.as_str()?.to_owned());
            self.addresses.extend(text("/name").zip(text("/addresses/0")));
        }
        Ok(())
    }

    /// Returns a nexus command for a node. Spaces separate the arguments.
    pub(crate) fn nexus(&self, name: &str, arguments: &str) -> Command {
        let mut command = self.home.command(self.binary(name));
        command.args(arguments.split(' ')).env("NEXUS_ROOT", self.home.path(name));
        command
    }

    /// Waits until the cluster can lose a node, and returns its leader.
    pub(crate) async fn leader(&self) -> anyhow::Result<&'static str> {
        self.wait_for_voters().await?;
        let mut status = self.nexus(self.names[2], "status --json");
        let leader = poll(&mut status, |text| text_at(text, "/leader").ok()).await?;
        self.nodes.keys().copied().find(|name| *name == leader).context("the leader is not running")
    }

    /// Kills a node, with a write on another node before and after.
    pub(crate) async fn crash(&mut self, name: &str) -> anyhow::Result<()> {
        let [_, second, third] = self.names;
        let survivor = if name == third { second } else { third };
        self.write(survivor).await?;
        self.kill(name).await?;
        self.write(survivor).await
    }

    /// Kills a node.
    pub(crate) async fn kill(&mut self, name: &str) -> anyhow::Result<()> {
        self.nodes.remove(name).context("the node is not running")?.kill().await
    }

    /// Returns an HTTP client of a node.
    pub(crate) fn caller(&self, name: &str) -> anyhow::Result<Caller> {
        self.nodes.get(name).context("the node is not running")?.caller(&self.home.path(name))
    }

    /// Starts a killed node, and waits until it has every acknowledged write.
    pub(crate) async fn restart(&mut self, name: &'static str) -> anyhow::Result<()> {
        // Without multicast DNS, two nodes that both have new ports could not find each other.
        let earlier = self.addresses.get(name).map_or(ANY_PORT, String::as_str).to_owned();
        if self.start_node(name, &earlier, &[]).await.is_err() {
            self.start_node(name, ANY_PORT, &[]).await?;
        }

        for title in &self.writes {
            wait_for(&mut self.nexus(name, "task list --json"), title).await?;
        }
        Ok(())
    }

    /// Stops the nodes, each of which must exit successfully.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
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
        match &self.options.peer {
            Some(peer) if name == self.names[1] => peer,
            Some(_) | None => &self.options.program,
        }
    }

    async fn start_node(
        &mut self,
        name: &'static str,
        address: &str,
        arguments: &[String],
    ) -> anyhow::Result<()> {
        let up = ["up", "--name", name, "--cluster", address].map(str::to_owned);
        let up = self.home.program(self.binary(name), up.into());
        let node = Box::pin(FullNode::start(&up, &self.home.path(name), arguments)).await;
        let node = node.with_context(|| format!("node {name} did not start"))?;
        self.nodes.insert(name, node);
        Ok(())
    }

    async fn wait_for_voters(&self) -> anyhow::Result<()> {
        let all_vote = |text: &str| (text.matches(r#""role": "voter""#).count() == 3).then_some(());
        poll(&mut self.nexus(self.names[2], "status --json"), all_vote).await
    }

    /// Adds a to-do. Unlike a message, that succeeds only with a majority.
    async fn write(&mut self, name: &str) -> anyhow::Result<()> {
        let title = format!("write-{}", self.writes.len());
        wait_for(self.nexus(name, "task add").arg(&title), "").await?;
        self.writes.push(title);
        Ok(())
    }
}
