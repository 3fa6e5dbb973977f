//! Adds a team's tasks, waits for their states, and prints them when a test fails.

use std::fmt;
use std::process::Stdio;
use std::sync::PoisonError;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Machine, PROJECT, Team};
use crate::call::Caller;
use crate::process::{TIMEOUT, text};
use crate::wait;

/// The pause between two reads of a task. Frequent reads would take the nodes' processor.
const POLL_INTERVAL: Duration = Duration::from_millis(80);
/// The number of tasks that a failing test prints.
const PRINTED_TASKS_MAX: usize = 4;
/// The stages that a task does not leave by itself.
const FINAL_STAGES: [&str; 4] = ["escalated", "done", "cancelled", "failed"];

/// A task, as `nexus task show --json` prints it.
#[derive(Debug, Clone)]
pub struct Task(pub Value);

impl Task {
    /// Returns the task's `board` object.
    pub fn board(&self) -> &Value {
        &self.0["task"]["board"]
    }

    /// Returns the task's commits and check.
    pub fn code(&self) -> &Value {
        &self.board()["code"]
    }

    /// Returns the stage.
    pub fn stage(&self) -> &str {
        self.0["task"]["stage"].as_str().unwrap_or_default()
    }

    /// Returns the reason for waiting; empty if there is none.
    pub fn waiting(&self) -> &str {
        self.board()["waiting"].as_str().unwrap_or_default()
    }

    /// Returns the result's commit.
    ///
    /// # Panics
    /// When the task has none.
    pub fn commit(&self) -> String {
        text(&self.code()["commit"])
    }

    /// Returns the texts of the steps of one kind, such as `landed`.
    pub fn steps(&self, did: &str) -> Vec<String> {
        let steps = self.0["steps"].as_array().into_iter().flatten();
        steps.filter(|step| step["did"] == did).map(|step| text(&step["text"])).collect()
    }
}

impl fmt::Display for Task {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.board())
    }
}

impl Machine {
    /// Reads a task on this machine.
    ///
    /// # Errors
    /// If the node does not answer or refuses.
    pub async fn task(&self, id: &str) -> Result<Task, String> {
        let http = self.node.http();
        if http.is_reachable {
            let input = json!({"action": "show", "taskId": id});
            let shown = http.call_as(&Caller::Anonymous, "board", input, None).await;
            return shown.map(Task).map_err(|error| error.to_string());
        }
        let shown = self.try_nexus(&["task", "show", id, "--json"]).await;
        if shown.status.success() { Ok(Task(shown.json())) } else { Err(shown.to_string()) }
    }
}

impl Team {
    /// Adds a task that the scripted agent does with this script, and returns its id.
    pub async fn add_task(&self, title: &str, script: &str, arguments: &[&str]) -> String {
        self.agent.set_script(title, script);
        self.add_plain_task(title, arguments).await
    }

    /// Adds a task to the project, with more arguments of `nexus task add`, and returns its id.
    pub async fn add_plain_task(&self, title: &str, arguments: &[&str]) -> String {
        let add = ["task", "add", title, "-c", "it works", "--project", PROJECT, "--json"];
        let added = self.available().try_nexus(&[&add[..], arguments].concat()).await;
        let id = text(&added.success().json()["task_id"]);
        self.watch(&id);
        id
    }

    /// Waits until a task satisfies a condition, and returns it.
    ///
    /// # Panics
    /// On timeout.
    pub async fn wait_for(&self, id: &str, what: &str, is: impl Fn(&Task) -> bool) -> Task {
        self.wait_within(TIMEOUT, id, what, is).await
    }

    /// As [`Self::wait_for`], with another timeout.
    ///
    /// # Panics
    /// On timeout.
    pub async fn wait_within(
        &self,
        limit: Duration,
        id: &str,
        what: &str,
        is: impl Fn(&Task) -> bool,
    ) -> Task {
        self.watch(id);
        wait::until(&format!("task {id}: {what}"), limit, async || {
            let state = match self.available().task(id).await {
                Ok(task) if is(&task) => return Ok(task),
                Ok(task) => task.to_string(),
                Err(error) => error,
            };
            tokio::time::sleep(POLL_INTERVAL).await;
            Err(state)
        })
        .await
    }

    /// Returns a task as it is now.
    pub async fn task(&self, id: &str) -> Task {
        self.wait_for(id, "any state", |_| true).await
    }

    /// Waits until a task is in a stage, and returns it.
    ///
    /// # Panics
    /// On timeout, or as soon as the task has ended in another stage.
    pub async fn wait_for_stage(&self, id: &str, stage: &str) -> Task {
        let has_arrived =
            |task: &Task| task.stage() == stage || FINAL_STAGES.contains(&task.stage());
        let task = self.wait_for(id, stage, has_arrived).await;
        assert_eq!(task.stage(), stage, "task {id}: {task}");
        task
    }

    /// Waits until a task is in review, approves it, and returns it as it was reviewed.
    pub async fn approve(&self, id: &str) -> Task {
        let reviewed = self.wait_for_stage(id, "review").await;
        self.available().nexus(&["task", "approve", id]).await;
        reviewed
    }

    /// Approves a task once it is in review, and returns it once it is done.
    pub async fn land(&self, id: &str) -> Task {
        self.approve(id).await;
        self.wait_for_stage(id, "done").await
    }

    /// Waits until the branch of a task has a file, as a result or a checkpoint.
    pub async fn wait_for_checkpoint(&self, id: &str, path: &str) {
        self.watch(id);
        let machine = self.available();
        wait::until(&format!("task {id}: a checkpoint with {path}"), TIMEOUT, async || {
            tokio::time::sleep(POLL_INTERVAL * 4).await;
            let mut last = machine.try_git(&["fetch", "nexus", &format!("task/{id}")]).await;
            if last.status.success() {
                last = machine.try_git(&["cat-file", "-e", &format!("FETCH_HEAD:{path}")]).await;
            }
            if last.status.success() { Ok(()) } else { Err(last) }
        })
        .await;
    }

    /// Makes a failing test print this task.
    pub fn watch(&self, id: &str) {
        let mut watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        watched.retain(|other| other != id);
        watched.push(id.to_owned());
    }

    /// Prints the repository and the latest tasks. It runs during a panic, so it must not panic.
    #[expect(clippy::print_stderr, reason = "a failing test shows the state of its tasks")]
    pub(super) fn print_state(&self) {
        eprintln!("--- the homes and origin are kept in {}", self.folder().display());
        let Some(machine) = self.find_available() else { return };
        let print = |arguments: &[&str]| {
            eprintln!("--- nexus {}, on {}", arguments.join(" "), machine.name());
            if let Ok(output) = machine.command(arguments).stdin(Stdio::null()).output() {
                eprintln!("{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
            }
        };
        print(&["repo", "list"]);
        print(&["machine", "workers"]);
        print(&["task", "list"]);
        let watched = self.watched.lock().unwrap_or_else(PoisonError::into_inner);
        for id in watched.iter().rev().take(PRINTED_TASKS_MAX) {
            print(&["task", "show", id.as_str()]);
            let turns = self.agent.turns(id);
            for turn in &turns {
                eprintln!("turn {} of session {} on {}", turn.number, turn.session, turn.machine);
            }
            if let Some(last) = turns.last() {
                eprintln!("--- the last prompt of task {id}\n{}", last.prompt);
            }
        }
    }
}
