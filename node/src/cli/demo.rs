//! `nexus demo`: agents talk and work on three temporary nodes, which the viewer turns off and on.

mod story;
mod viewer;

use anyhow::{Context as _, anyhow};
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure};
use nexus_ops::demo::{Demo, TaskChanged, VIEWER};
use nexus_ops::self_test::{Home, Options};
use serde_json::json;
use story::Story;
use tokio::signal::unix::{SignalKind, signal};
use viewer::Viewer;

const AFTER_HELP: &str = "\
Three real nodes run in a temporary folder. Scripted agents on two of them talk, while the third
works on a task. You turn any machine off and on, and see that no message is lost, and the task
continues.

The demo needs git, but no login, network or root. It does not touch your data, and removes its
nodes and files when it ends.

Without a terminal, it plays the story once, and exits with 0 only if every step has happened.";

/// Arguments of `nexus demo`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct DemoArgs {
    /// Print the link to the web UI without opening a browser
    #[arg(long)]
    no_open: bool,
    /// Play the story once, and print its steps as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

/// Runs the demo. Ctrl-C is the usual end in a terminal, and a failure elsewhere.
pub(crate) async fn run(args: DemoArgs, out: &mut Out) -> Result<Exit, Failure> {
    let options = super::self_test::options(None)?;
    let mut interrupt = signal(SignalKind::interrupt()).context("cannot handle Ctrl-C")?;
    let mut terminate = signal(SignalKind::terminate()).context("cannot handle SIGTERM")?;
    let home = Home::create(VIEWER, &options.agent_binaries)?;
    let mut viewer = Viewer::new(out, !args.no_open);
    let stopped = if viewer.is_present() { Ok(()) } else { Err(anyhow!("the demo was stopped")) };
    let played = tokio::select! {
        _ = interrupt.recv() => stopped,
        _ = terminate.recv() => stopped,
        played = Box::pin(play(&home, &options, &mut viewer)) => {
            played.map_err(|error| match error.downcast::<TaskChanged>() {
                Ok(changed) => anyhow!(changed),
                Err(error) => home.with_log(&error),
            })
        }
    };
    let steps = viewer.into_steps();
    let result = played.and(home.remove().await);
    if args.json {
        let error = result.as_ref().err().map(|error| format!("{error:#}"));
        out.value(&json!({"ok": result.is_ok(), "steps": steps, "error": error}));
        return Ok(if result.is_ok() { Exit::Done } else { Exit::Failed });
    }
    result?;
    out.line(
        "\nThe demo's nodes and files are removed. To use your own agents, run `nexus setup`.",
    );
    Ok(Exit::Done)
}

async fn play(home: &Home, options: &Options, viewer: &mut Viewer<'_>) -> anyhow::Result<()> {
    viewer.note("Starting three temporary nodes. Their agents are scripts, and call no model.");
    let demo = Demo::start(home, options).await?;
    viewer.step("Three machines formed a cluster: desk, laptop and server.");

    demo.add_repository().await.context("cannot add the repository")?;
    let task = demo.start_task().await.context("cannot start the task")?;
    viewer.step(&format!("laptop works on task {}, and has written cart.sh.", task.id));

    let conversation = demo.introduce_agents().await.context("cannot start the agents")?;
    let front = demo.open_front().await.context("cannot serve the web UI")?;
    if viewer.is_present() {
        viewer.open(&front.link());
    }

    tokio::select! {
        biased;
        played = Box::pin(Story::new(demo, &conversation, task, viewer).play()) => played,
        never = Box::pin(conversation.run()) => match never {},
        never = Box::pin(front.serve()) => match never {},
    }
}
