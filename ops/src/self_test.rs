//! The cluster steps of `nexus doctor --self-test`, which run the commands that a user would.
//!
//! Node one starts a task and is killed, node two finishes the task, and node three observes.

pub(crate) mod cluster;
pub(crate) mod home;
pub(crate) mod task;

use std::fs::File;
use std::path::PathBuf;

use anyhow::Context as _;
use cluster::Cluster;
pub use home::Home;
use home::{output, text_at, wait_for};
use nexus_rt::boxed;
use serde_json::json;

const ONE: &str = "one";
const TWO: &str = "two";
const THREE: &str = "three";

/// The settings of a self-test or a demo.
#[derive(Debug)]
pub struct Options {
    /// The absolute path of the nexus binary.
    pub program: PathBuf,
    /// The absolute path of another binary for node two.
    pub peer: Option<PathBuf>,
    /// The file names of coding agents, which the nodes must not find.
    pub agent_binaries: Vec<&'static str>,
}

/// The result of a step that did not fail.
#[derive(Debug)]
pub enum Step {
    /// The step passed, with this description.
    Passed(&'static str),
    /// The machine or the installation lacks something.
    Warning {
        /// The description.
        text: &'static str,
        /// The command or action that fixes it.
        fix: &'static str,
    },
}

/// Runs the steps, and reports each as it ends. The nodes and their files are removed afterwards,
/// even if this process is killed.
///
/// # Errors
/// The first step that fails, with the nodes' last errors. The text is not redacted.
#[boxed]
pub async fn run(options: &Options, report: &mut (dyn FnMut(Step) + Send)) -> anyhow::Result<()> {
    let home = Home::create("tester", &options.agent_binaries)?;
    let result = Box::pin(run_steps(&home, options, report)).await;
    let result = result.map_err(|error| home.with_log(&error));
    result.and(home.remove().await)
}

async fn run_steps(
    home: &Home,
    options: &Options,
    report: &mut (dyn FnMut(Step) + Send),
) -> anyhow::Result<()> {
    let cluster = Cluster::start(home, options, [ONE, TWO, THREE]).await;
    let mut cluster = cluster.context("cannot form a cluster")?;
    report(Step::Passed("three temporary nodes formed a cluster"));
    if cfg!(target_arch = "x86_64") {
        report(checksums(home)?);
    }
    send_message(&cluster).await.context("cannot deliver a message")?;
    report(Step::Passed("a message reached another node"));
    Box::pin(fail_over(&mut cluster, report)).await?;
    report(run_hook(&cluster).await.context("nexus-hook does not work")?);
    report(run_client(&cluster).await.context("nexus-client does not work")?);
    cluster.stop().await.context("cannot stop the nodes")?;
    report(Step::Passed("all nodes stopped cleanly"));
    Ok(())
}

fn checksums(home: &Home) -> anyhow::Result<Step> {
    let log = std::fs::read(home.path(ONE).join("log/LOG")).context("cannot read RocksDB's log")?;
    if String::from_utf8_lossy(&log).contains("Fast CRC32 supported: Supported") {
        // ops/smoke-test looks for this text.
        return Ok(Step::Passed("storage uses hardware checksums"));
    }
    Ok(Step::Warning {
        text: "storage computes its checksums in software, which is slower",
        fix: "install a release package, or build nexus with ops/up",
    })
}

async fn send_message(cluster: &Cluster<'_>) -> anyhow::Result<()> {
    let inbox = || cluster.nexus(THREE, "inbox --as receiver --json");
    // The first call registers the recipient.
    wait_for(&mut inbox(), "").await?;
    output(&mut cluster.nexus(TWO, "send receiver test-message --no-answer")).await?;
    wait_for(&mut inbox(), "test-message").await
}

/// Kills the worker and the leader during a task, and restarts them.
async fn fail_over(
    cluster: &mut Cluster<'_>,
    report: &mut (dyn FnMut(Step) + Send),
) -> anyhow::Result<()> {
    let task = if task::has_git(cluster.home).await {
        let id = task::start(cluster).await.context("cannot start a task")?;
        report(Step::Passed("a scripted agent started a task, and its work was replicated"));
        Some(id)
    } else {
        report(Step::Warning {
            text: "tasks were not tested, because git is missing or too old",
            fix: "install git 2.32 or newer",
        });
        None
    };
    let was_leader = cluster.leader().await? == ONE;
    cluster.crash(ONE).await.context("cannot write while a node is offline")?;
    report(Step::Passed("writes continued after a node was killed"));
    if let Some(id) = &task {
        task::finish(cluster, id).await.context("cannot finish the task on another node")?;
        report(Step::Passed("another node resumed the task, checked it and merged it"));
    }
    cluster.restart(ONE).await.context("the killed node did not catch up")?;
    if task.is_some() {
        task::wait_for_merge(cluster.home, ONE).await.context("the killed node lacks the merge")?;
    }
    // On a busy machine, node one may have lost an election before it was killed.
    if !was_leader {
        let leader = cluster.leader().await?;
        cluster.crash(leader).await.context("cannot write while the leader is offline")?;
        cluster.restart(leader).await.context("the killed leader did not catch up")?;
    }
    report(Step::Passed("the killed leader restarted and caught up"));
    Ok(())
}

async fn run_hook(cluster: &Cluster<'_>) -> anyhow::Result<Step> {
    let home = cluster.home;
    let program = cluster.options.program.with_file_name("nexus-hook");
    if !program.is_file() {
        return Ok(Step::Warning {
            text: "nexus-hook was not tested, because it is not in the folder of nexus",
            fix: "for faster hooks, copy nexus-hook from the release archive to that folder",
        });
    }
    let folder = home.path("tmp").display().to_string();
    let input = home.path("hook.json");
    let event =
        json!({"hook_event_name": "SessionStart", "session_id": "self-test", "cwd": folder});
    std::fs::write(&input, event.to_string())?;
    let mut hook = home.command(&program);
    output(hook.arg("claude").env("NEXUS_ROOT", home.path(TWO)).stdin(File::open(input)?)).await?;
    wait_for(&mut cluster.nexus(THREE, "peers --all --json"), "claude:self-test").await?;
    Ok(Step::Passed("nexus-hook registered an agent"))
}

async fn run_client(cluster: &Cluster<'_>) -> anyhow::Result<Step> {
    let program = cluster.options.program.with_file_name("nexus-client");
    if !program.is_file() {
        return Ok(Step::Warning {
            text: "nexus-client was not tested, because it is not in the folder of nexus",
            fix: "for containers, copy nexus-client from the release archive to that folder",
        });
    }
    let token = output(&mut cluster.nexus(TWO, "token create self-test --json")).await?;
    let url = text_at(&token, "/url")?;
    wait_for(cluster.home.command(&program).arg("doctor").env("NEXUS_URL", url), "").await?;
    Ok(Step::Passed("nexus-client connected with an agent token"))
}
