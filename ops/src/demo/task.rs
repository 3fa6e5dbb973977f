//! The demo's repository, and the task that `agent.sh` starts on one node and finishes on another.

use std::{fmt, fs};

use anyhow::{Context as _, bail, ensure};
use nexus_rt::boxed;
use serde_json::json;

use super::{DESK, Demo, LAPTOP, MACHINES, SERVER, text};
use crate::self_test::home::{output, text_at, wait_for};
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
const TITLE: &str = "Add up the cart";
const CRITERION: &str = "Prices are whole cents, and an empty cart costs 0";

/// How far the task is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// It is assigned to the laptop, whose agent never finishes.
    OnLaptop,
    /// It is assigned to no machine.
    Waiting,
    /// The server continues it.
    OnServer,
    /// The server has submitted it, and its check has passed.
    InReview,
    /// It is approved.
    Merging,
    /// It is on the target branch.
    Merged {
        /// The commit.
        commit: String,
    },
}

/// The task of the story.
#[derive(Debug)]
pub struct Task {
    /// Its id.
    pub id: String,
}

/// The error after the viewer has cancelled the task. The nodes are not at fault.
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
            // The task is added on a third machine, whose automatic grant may not have arrived.
            wait_for(&mut cluster.nexus(node, "access trust --all"), "").await?;
            let agent = format!(r#"/bin/sh -c 'exec /bin/sh "$HOME/agent.sh" {node}'"#);
            output(cluster.nexus(node, "agents add scripted --acp").arg(agent)).await?;
        }

        let add = "repo add clone-laptop --name shop --agent scripted --full --check";
        output(cluster.nexus(LAPTOP, add).arg("sh check")).await?;
        output(&mut cluster.nexus(SERVER, "repo clone shop clone-server")).await?;
        output(&mut cluster.nexus(DESK, "repo clone shop clone-desk")).await.map(drop)
    }

    /// Starts the task, and waits until the server has the laptop's unfinished work.
    ///
    /// # Errors
    /// If the agent does not start, or its work is not replicated.
    #[boxed]
    pub async fn start_task(&self) -> anyhow::Result<Task> {
        let cluster = &self.cluster;
        let mut add = cluster.nexus(DESK, "task add --project shop --json --criterion");
        let id = text_at(&output(add.args([CRITERION, TITLE])).await?, "/task_id")?;
        let (file, words) = LAPTOP_WORK;
        wait_for_file(cluster.home, SERVER, &format!("task/{id}"), file, words).await?;

        // As an earlier worker, the server could have got the task first.
        output(&mut cluster.nexus(SERVER, "repo add clone-server --agent scripted --full")).await?;
        Ok(Task { id })
    }

    /// Returns how far the task is; `None` if no node has answered.
    ///
    /// # Errors
    /// If the task has taken a course from which it cannot be merged.
    #[boxed]
    pub async fn progress(&self, task: &Task) -> anyhow::Result<Option<Progress>> {
        let show = json!({"action": "show", "task_id": task.id});
        let Ok(found) = self.running.any()?.1.tool("demo", "board", &show).await else {
            return Ok(None);
        };
        let work = found.pointer("/task/board").context("the task has not started")?;
        let is_on_server = text(work, "/started_on") == SERVER;

        Ok(Some(match text(&found, "/task/stage") {
            "in_progress" if is_on_server => Progress::OnServer,
            "review" => {
                let has_passed = work.pointer("/code/check/passed") == Some(&json!(true));
                ensure!(is_on_server, "{SERVER} did not take the task over");
                ensure!(has_passed, "the task's check has not passed");
                Progress::InReview
            }
            "merging" => Progress::Merging,
            "done" => Progress::Merged { commit: text(work, "/code/landed").to_owned() },
            "cancelled" => bail!(TaskChanged(format!("task {} was cancelled", task.id))),
            "escalated" | "failed" => {
                bail!("task {} has stopped: {}", task.id, text(work, "/trouble"))
            }
            "in_progress" => Progress::OnLaptop,
            _ => Progress::Waiting,
        }))
    }

    /// Approves the task in the viewer's name.
    ///
    /// # Errors
    /// If the node refuses.
    #[boxed]
    pub async fn approve(&self, task: &Task) -> anyhow::Result<()> {
        let (machine, _) = self.running.any()?;
        output(self.cluster.nexus(machine, "task approve").arg(&task.id)).await.map(drop)
    }

    /// Waits until `main` has the work of both agents on every machine, all of which must be on.
    ///
    /// # Errors
    /// If a machine does not catch up.
    #[boxed]
    pub async fn verify_files(&self) -> anyhow::Result<()> {
        for machine in MACHINES {
            for (file, words) in [LAPTOP_WORK, SERVER_WORK] {
                wait_for_file(self.cluster.home, machine, "main", file, words).await?;
            }
        }
        Ok(())
    }
}
