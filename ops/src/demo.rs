//! The steps of `nexus demo`, on the self-test's cluster. Each returns only after the nodes have
//! shown that it happened.
//!
//! The viewer watches from `desk`. A task starts on `laptop`, and is finished on `server`.

mod meeting;
mod task;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
pub use meeting::{Meeting, QUESTION};
use nexus_rt::boxed;
use serde_json::Value;
pub use task::{Task, TaskChanged};

use crate::self_test::cluster::Cluster;
use crate::self_test::home::{output, text_at};
use crate::self_test::task::has_git;
use crate::self_test::{Home, Options};

/// The name of the person who watches.
pub const VIEWER: &str = "viewer";
const DESK: &str = "desk";
const LAPTOP: &str = "laptop";
const SERVER: &str = "server";

/// The running demo.
#[derive(Debug)]
pub struct Demo<'a> {
    cluster: Cluster<'a>,
}

impl<'a> Demo<'a> {
    /// Starts three nodes, and waits until any one of them can go offline.
    ///
    /// # Errors
    /// If git is missing, or a node does not start.
    pub async fn start(home: &'a Home, options: &'a Options) -> anyhow::Result<Self> {
        ensure!(has_git(home).await, "git is missing or too old: install git 2.32 or newer");
        let cluster = Box::pin(Cluster::start(home, options, [DESK, LAPTOP, SERVER])).await;
        Ok(Self { cluster: cluster.context("cannot form a cluster")? })
    }

    /// Returns the data folder of the node that serves the web UI.
    pub fn data_folder(&self) -> PathBuf {
        self.cluster.home.path(DESK)
    }

    /// Returns a link that signs the viewer in, once.
    ///
    /// # Errors
    /// If the node refuses.
    #[boxed]
    pub async fn login_link(&self) -> anyhow::Result<String> {
        text_at(&output(&mut self.cluster.nexus(DESK, "open --json")).await?, "/url")
    }
}

/// Returns the string at a JSON pointer; empty if there is none.
fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
