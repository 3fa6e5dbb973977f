//! The demo's repository, and the task that `agent.sh` starts on one node and finishes on another.

use std::time::Duration;
use std::{fmt, fs};

use anyhow::{Context as _, bail, ensure};
use nexus_rt::boxed;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{DESK, Demo, LAPTOP, Meeting, SERVER, text};
use crate::self_test::home::{TIMEOUT, output, text_at, wait_for};
use crate::self_test::task::{git, wait_for_file};

const GIT_CONFIG: &str = "[user]\nname = Viewer\nemail = viewer@example.invalid\n";
/// The files of the first commit. The check fails for a script without a passing test.
const FILES: [(&str, &str); 2] = [
    ("README.md", "# Shop\n\nThe repository of `nexus demo`.\n"),
    (
        "check",
        "for file in *.sh; do\n  [ ! -e \"$file\" ] || sh -e \"tests/$file\" || exit\ndone\n",
    ),
];
/// The file that each agent writes, with words that only this agent puts there.
const LAPTOP_WORK: (&str, &str) = ("cart.sh", "Written on laptop");
const SERVER_WORK: (&str, &str) = ("tests/cart.sh", "Written on server");
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The task that came from the decision.
#[derive(Debug)]
pub struct Task {
    /// Its id.
    pub id: String,
}

/// The error after the viewer has cancelled or moved the task. The nodes are not at fault.
#[derive(Debug)]
pub struct TaskChanged(String);

impl fmt::Display for TaskChanged {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}, so the demo ends here: run `nexus demo` to start again", self.0)
    }
}

impl Demo<'_> {
    /// Creates the repository, with the laptop as its only worker.
    ///
    /// # Errors
    /// If git or a node refuses.
    #[boxed]
    pub async fn add_repository(&self) -> anyhow::Result<()> {
        let cluster = &self.cluster;
        let home = cluster.home;
        fs::write(home.path(".gitconfig"), GIT_CONFIG)?;
        fs::write(home.path("agent.sh"), include_str!("agent.sh"))?;
        output(&mut git(home, "init --initial-branch main clone-laptop")).await?;
        for (name, content) in FILES {
            fs::write(home.path("clone-laptop").join(name), content)?;
        }
        output(&mut git(home, "-C clone-laptop add .")).await?;
        output(&mut git(home, "-C clone-laptop commit --message Start")).await?;
        for node in [LAPTOP, SERVER] {
            wait_for(&mut cluster.nexus(node, "consent always --all"), "").await?;
            // The viewer reads the transcripts from another machine.
            output(&mut cluster.nexus(node, "agents allow desk steer")).await?;
            let agent = format!(r#"/bin/sh -c 'exec /bin/sh "$HOME/agent.sh" {node}'"#);
            output(cluster.nexus(node, "agents add scripted --acp").arg(agent)).await?;
        }
        let add = "repo add clone-laptop --name shop --agent scripted --full --check";
        output(cluster.nexus(LAPTOP, add).arg("sh check")).await?;
        output(&mut cluster.nexus(SERVER, "repo clone shop clone-server")).await.map(drop)
    }

    /// Turns the decision into a task, and waits until the server has the laptop's unfinished work.
    ///
    /// # Errors
    /// If the agent does not start, or its work is not replicated.
    #[boxed]
    pub async fn start_task(&self, meeting: &Meeting) -> anyhow::Result<Task> {
        let cluster = &self.cluster;
        let mut add = cluster.nexus(DESK, "meeting task --project shop --json");
        let id = text_at(&output(add.arg(&meeting.id)).await?, "/task_id")?;
        let (file, words) = LAPTOP_WORK;
        wait_for_file(cluster.home, SERVER, &format!("task/{id}"), file, words).await?;
        // As an earlier worker, the server could have got the task first.
        output(&mut cluster.nexus(SERVER, "repo add clone-server --agent scripted --full")).await?;
        Ok(Task { id })
    }

    /// Kills the laptop's node.
    ///
    /// # Errors
    /// If the laptop no longer works on the task.
    #[boxed]
    pub async fn turn_laptop_off(&mut self, task: &Task) -> anyhow::Result<()> {
        let work = self.work(task).await?;
        let is_there =
            text(&work, "/stage") == "in_progress" && text(&work, "/started_on") == LAPTOP;
        ensure!(is_there, TaskChanged(format!("{LAPTOP} no longer works on task {}", task.id)));
        self.cluster.kill(LAPTOP).await
    }

    /// Waits until the server has submitted the task, with a check that passed.
    ///
    /// # Errors
    /// If the task takes another course.
    #[boxed]
    pub async fn wait_for_review(&self, task: &Task) -> anyhow::Result<()> {
        let submitted = timeout(TIMEOUT, self.wait_for_stage(task, &["review", "merging", "done"]));
        let work = submitted.await.context("no machine has submitted it")??;
        ensure!(text(&work, "/started_on") == SERVER, "{SERVER} did not take it over");
        ensure!(
            work.pointer("/code/check/passed") == Some(&json!(true)),
            "its check has not passed"
        );
        Ok(())
    }

    /// Approves the task in the viewer's name.
    ///
    /// # Errors
    /// If the node refuses.
    #[boxed]
    pub async fn approve(&self, task: &Task) -> anyhow::Result<()> {
        // The viewer may have requested changes, or approved it in the web UI meanwhile.
        let work = self.wait_for_stage(task, &["review", "merging", "done"]).await?;
        if text(&work, "/stage") == "review" {
            output(self.cluster.nexus(DESK, "task approve").arg(&task.id)).await?;
        }
        Ok(())
    }

    /// Waits for the viewer's approval, for as long as that takes.
    ///
    /// # Errors
    /// If the task takes another course.
    #[boxed]
    pub async fn wait_for_approval(&self, task: &Task) -> anyhow::Result<()> {
        self.wait_for_stage(task, &["merging", "done"]).await.map(drop)
    }

    /// Waits until the server's `main` has the work of both agents, and returns the commit.
    ///
    /// # Errors
    /// If the task is not merged.
    #[boxed]
    pub async fn wait_for_merge(&self, task: &Task) -> anyhow::Result<String> {
        let done = timeout(TIMEOUT, self.wait_for_stage(task, &["done"]));
        let work = done.await.context("no machine has merged it")??;
        self.wait_for_both_files(SERVER).await?;
        Ok(text(&work, "/code/landed").to_owned())
    }

    /// Starts the laptop's node again, and waits until it has the merge.
    ///
    /// # Errors
    /// If it does not catch up.
    #[boxed]
    pub async fn turn_laptop_on(&mut self) -> anyhow::Result<()> {
        self.cluster.restart(LAPTOP).await?;
        self.wait_for_both_files(LAPTOP).await
    }

    async fn wait_for_both_files(&self, node: &str) -> anyhow::Result<()> {
        for (file, words) in [LAPTOP_WORK, SERVER_WORK] {
            wait_for_file(self.cluster.home, node, "main", file, words).await?;
        }
        Ok(())
    }

    async fn wait_for_stage(&self, task: &Task, stages: &[&str]) -> anyhow::Result<Value> {
        loop {
            let work = self.work(task).await?;
            match text(&work, "/stage") {
                stage if stages.contains(&stage) => return Ok(work),
                "cancelled" => bail!(TaskChanged(format!("task {} was cancelled", task.id))),
                "escalated" | "failed" => {
                    bail!("task {} has stopped: {}", task.id, text(&work, "/trouble"));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn work(&self, task: &Task) -> anyhow::Result<Value> {
        let show = json!({"action": "show", "task_id": task.id});
        let mut found = self.cluster.caller(DESK)?.tool("demo", "board", &show).await?;
        found.pointer_mut("/task/board").map(Value::take).context("the task has not started")
    }
}
