//! `nexus demo`: tells the story of a meeting, a task and a failover, on three temporary nodes.

mod viewer;

use anyhow::{Context as _, anyhow};
use nexus_node_cli::out::Out;
use nexus_node_cli::{Exit, Failure};
use nexus_node_web::demo::{Guide, Scene};
use nexus_ops::demo::{Demo, Meeting, QUESTION, Task, TaskChanged, VIEWER};
use nexus_ops::self_test::{Home, Options};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use viewer::Viewer;

const AFTER_HELP: &str = "\
Three real nodes run in a temporary folder. Scripted agents hold a meeting, and its decision becomes
a task. You turn that task's machine off, another machine finishes the work, and you merge it.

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
    let guide = Guide::of(&demo.data_folder());
    guide.show(Scene::Ready, "/")?;
    if viewer.is_present() {
        viewer.open(&demo.login_link().await?);
    }
    demo.add_repository().await.context("cannot add the repository")?;
    let mut story = Story { demo, guide, viewer };
    let meeting = story.hold_meeting().await.context("cannot hold the meeting")?;
    let task = story.demo.start_task(&meeting).await.context("cannot start the task")?;
    story.fail_over(&task).await.context("cannot continue the task on another machine")?;
    story.merge(&task).await.context("cannot merge the task")?;
    story.viewer.look_around().await;
    Ok(())
}

/// The nodes, and the two places in which their story is told.
struct Story<'a, 'o> {
    demo: Demo<'a>,
    guide: Guide,
    viewer: &'a mut Viewer<'o>,
}

impl Story<'_, '_> {
    async fn hold_meeting(&mut self) -> anyhow::Result<Meeting> {
        self.viewer.ask("Start the meeting", self.guide.pressed(Scene::Ready)).await;
        let mut meeting = self.demo.start_meeting().await?;
        self.guide.show(Scene::Meeting, &format!("/chat/meetings/{}", meeting.id))?;
        self.viewer.step(&format!("A meeting began: {QUESTION}"));
        while let Some(turn) = self.demo.take_turn(&mut meeting).await? {
            self.viewer.step(&format!("  {turn}"));
            self.viewer.read().await;
        }
        Ok(meeting)
    }

    async fn fail_over(&mut self, task: &Task) -> anyhow::Result<()> {
        let id = &task.id;
        self.viewer.step(&format!(
            "The decision became task {id}. laptop has written cart.sh, and is still working."
        ));
        self.show(Scene::Working, task)?;
        self.viewer.ask("Turn laptop off", self.guide.pressed(Scene::Working)).await;
        self.demo.turn_laptop_off(task).await?;
        self.show(Scene::Offline, task)?;
        self.viewer.step("laptop was killed without warning. The others wait ten seconds for it.");
        self.demo.wait_for_review(task).await?;
        self.viewer.step(&format!("Task {id} continued on server, and its check passed."));
        Ok(())
    }

    async fn merge(&mut self, task: &Task) -> anyhow::Result<()> {
        self.show(Scene::Review, task)?;
        match self.viewer.ask("Approve the task", self.demo.wait_for_approval(task)).await {
            Some(approved) => approved?,
            None => self.demo.approve(task).await?,
        }
        let commit = self.demo.wait_for_merge(task).await?;
        self.viewer.step(&format!("The work of both machines is on main, as {commit:.7}."));
        self.demo.turn_laptop_on().await?;
        self.viewer.step("laptop is back, and has the merge.");
        self.show(Scene::Merged, task)
    }

    fn show(&self, scene: Scene, task: &Task) -> anyhow::Result<()> {
        Ok(self.guide.show(scene, &format!("/tasks/{}", task.id))?)
    }
}
