//! The machines, agents and task of `nexus demo`, on the self-test's cluster.
//!
//! An agent on `desk` keeps asking one on `server`, while `laptop` leads and works on a task. The
//! viewer may turn any of them off, so every step works through whichever node is running.

mod conversation;
mod front;
mod running;
mod task;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
pub use conversation::{Conversation, Line};
pub use front::Front;
use front::Session;
use nexus_rt::boxed;
use running::Running;
use serde_json::Value;
pub use task::{Progress, Task, TaskChanged};

use crate::self_test::cluster::{Cluster, Owners};
use crate::self_test::task::has_git;
use crate::self_test::{Home, Options};

/// The name of the person who watches.
pub const VIEWER: &str = "viewer";
/// The machine of the agent that asks. It serves the web UI at first.
pub const DESK: &str = "desk";
/// The first leader, on which the task starts.
pub const LAPTOP: &str = "laptop";
/// The machine of the agent that answers, and the only one that can finish the task.
pub const SERVER: &str = "server";
/// All machines.
pub const MACHINES: [&str; 3] = [DESK, LAPTOP, SERVER];

/// The running demo.
#[derive(Debug)]
pub struct Demo<'a> {
    cluster: Cluster<'a>,
    running: Running,
    session: Session,
}

impl<'a> Demo<'a> {
    /// Starts three nodes, and waits until any one of them can go offline.
    ///
    /// # Errors
    /// If git is missing, or a node does not start.
    pub async fn start(home: &'a Home, options: &'a Options) -> anyhow::Result<Self> {
        ensure!(has_git(home).await, "git is missing or too old: install git 2.32 or newer");
        Box::pin(Self::form_cluster(home, options)).await.context("cannot form a cluster")
    }

    async fn form_cluster(home: &'a Home, options: &'a Options) -> anyhow::Result<Self> {
        let mut cluster = Cluster::found(home, options, [LAPTOP, DESK, SERVER]).await?;
        let session = Session::create(&cluster.caller(LAPTOP)?).await?;
        for other in [DESK, SERVER] {
            Session::copy(&home.path(LAPTOP), &home.path(other))?;
        }
        cluster.add_others(Owners::One).await?;

        let running = Running::default();
        for name in MACHINES {
            running.add(name, cluster.caller(name)?);
        }
        Ok(Self { cluster, running, session })
    }

    /// Returns the data folders of all nodes.
    pub fn data_folders(&self) -> [PathBuf; 3] {
        MACHINES.map(|name| self.cluster.home.path(name))
    }

    /// Opens the address at which the viewer reaches the web UI.
    ///
    /// # Errors
    /// If no port is free.
    #[boxed]
    pub async fn open_front(&self) -> anyhow::Result<Front> {
        Front::bind(self.session.clone(), self.running.clone()).await
    }

    /// Registers the two agents that talk.
    ///
    /// # Errors
    /// If a node refuses.
    #[boxed]
    pub async fn introduce_agents(&self) -> anyhow::Result<Conversation> {
        Conversation::begin(self.running.clone()).await
    }

    /// Returns whether a machine's node is running.
    pub fn is_on(&self, name: &str) -> bool {
        self.running.caller(name).is_some()
    }

    /// Returns whether a machine serves the web UI.
    pub fn is_serving(&self, name: &str) -> bool {
        self.running.any().is_ok_and(|(serving, _)| serving == name)
    }

    /// Sends no further call or browser to a machine that is about to be turned off.
    pub fn avoid(&self, name: &str) {
        self.running.remove(name);
    }

    /// Kills a machine's node.
    ///
    /// # Errors
    /// If it is not running.
    #[boxed]
    pub async fn turn_off(&mut self, name: &str) -> anyhow::Result<()> {
        self.running.remove(name);
        self.cluster.kill(name).await
    }

    /// Starts a machine's node again.
    ///
    /// # Errors
    /// If it does not start.
    #[boxed]
    pub async fn turn_on(&mut self, name: &'static str) -> anyhow::Result<()> {
        self.cluster.restart(name).await?;
        self.running.add(name, self.cluster.caller(name)?);
        Ok(())
    }
}

/// Returns the string at a JSON pointer; empty if there is none.
fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
