//! Returns a submitted task to In progress when work resumes in its workspace: through a prompt
//! from anywhere, or in the shell of `nexus task open`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::repos::{Visits, Workspace};
use nexus_agents::runs::Runs;
use nexus_domain::Event;
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_domain::tasks::{Code, Stage, Task};
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_repos::{RepoError, Repos, blocking, propose};
use nexus_rt::lock;
use tokio::time::{Instant, sleep};

use super::assignments::{POLL_INTERVAL, has_outcomes, wait_for_event};
use super::folders::Folders;
use crate::components::Components;

/// The interval for looking at the workspaces of submitted tasks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time without a hook after which a terminal's turn counts as over. Esc fires no hook.
const TURN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The history's texts for work that has no prompt which the node knows.
const IN_TERMINAL: &str = "an agent in a terminal got a prompt in the task's workspace";
const IN_SHELL: &str = "a person changed files in the task's workspace";

/// Watches the workspaces of tasks that wait for a person.
#[derive(Debug)]
pub struct FollowUps {
    context: Context,
    runs: Runs,
    repos: Arc<Repos>,
    folders: Arc<Folders>,
    /// The workspaces in which a terminal's agent is in a turn, with the time of its last hook.
    turns: Mutex<BTreeMap<PathBuf, Instant>>,
}

impl FollowUps {
    pub(crate) fn new(components: &Components, folders: &Arc<Folders>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            repos: Arc::clone(&components.repos),
            folders: Arc::clone(folders),
            turns: Mutex::default(),
        })
    }

    /// Follows the turns of agents that a person has started in a workspace.
    pub fn on_hook(&self, event: &ParsedHook) {
        let Some(folder) = event.cwd().and_then(|cwd| self.folders.around(cwd.as_ref())) else {
            return;
        };
        let mut turns = lock(&self.turns);
        turns.retain(|_, last| last.elapsed() < TURN_TIMEOUT);
        if matches!(event.kind(), Kind::Stop | Kind::Interrupted | Kind::End) {
            turns.remove(&folder);
        } else if matches!(event.kind(), Kind::Prompt | Kind::BeforeTool)
            && !self.runs.is_active_in(&folder)
        {
            Visits::of(&folder).record_prompt(IN_TERMINAL);
            turns.insert(folder, Instant::now());
        }
    }

    /// Waits until no agent is in a turn in a workspace, and with `includes_shells` until no shell
    /// is open there. Returns whether the workspace has had a prompt that was not the worker's.
    pub(crate) async fn wait_until_idle(&self, folder: &Path, includes_shells: bool) -> bool {
        let visits = Visits::of(folder);
        let is_in_turn =
            || lock(&self.turns).get(folder).is_some_and(|it| it.elapsed() < TURN_TIMEOUT);
        let mut had_prompt = false;
        loop {
            had_prompt |= visits.forget_prompt();
            let has_shell = includes_shells && visits.has_shell();
            if !has_shell && !is_in_turn() && !self.runs.is_active_in(folder) {
                return had_prompt;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reports follow-ups as they begin. Never returns.
    pub(crate) async fn run(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        loop {
            let mut waiting = self.folders.list();
            waiting.retain(|(task, _)| self.waits_here(task));
            let watch = async {
                while !waiting.is_empty() {
                    sleep(INTERVAL).await;
                    self.inspect_all(&waiting).await;
                }
                std::future::pending::<()>().await;
            };
            self.inspect_all(&waiting).await;
            tokio::select! {
                () = watch => {}
                () = wait_for_event(&mut hints, |event| matches!(event, Event::Task { .. })) => {}
            }
        }
    }

    fn waits_here(&self, task: &Task) -> bool {
        let work = task.work.as_ref().filter(|work| work.repo().is_some());
        let node = work.and_then(|work| work.started.as_ref()).map(|started| started.node);
        node == Some(self.context.cluster.node())
            && matches!(task.stage(), Stage::Review | Stage::Merging | Stage::Escalated)
    }

    async fn inspect_all(&self, waiting: &[(Task, String)]) {
        for (task, project) in waiting.iter().filter(|_| has_outcomes(&self.context.cluster)) {
            if let Err(error) = Box::pin(self.inspect(task, self.folders.of(task, project))).await {
                tracing::debug!(task = task.id, %error, "cannot report a follow-up yet");
            }
        }
    }

    async fn inspect(&self, task: &Task, folder: PathBuf) -> Result<(), RepoError> {
        let Some((work, code)) = task.work.as_ref().and_then(|it| Some((it, it.code.as_ref()?)))
        else {
            return Ok(());
        };
        let visits = Visits::of(&folder);
        let text = match visits.prompt() {
            Some(prompt) => prompt,
            None if visits.had_shell() => {
                let was_open = visits.has_shell();
                if !self.has_changed(code, folder).await? {
                    if !was_open {
                        visits.forget_shell();
                    }
                    return Ok(());
                }
                IN_SHELL.to_owned()
            }
            None => return Ok(()),
        };
        let report = Report::FollowedUp { text };
        let command =
            RepoCommand::Report { task: task.id, epoch: work.epoch, tokens: None, report };
        propose(&self.context.cluster, command).await
    }

    /// Returns whether a workspace's files differ from its last checkpoint.
    async fn has_changed(&self, code: &Code, folder: PathBuf) -> Result<bool, RepoError> {
        let Some(base) = code.base.as_ref().map(|base| base.commit.clone()) else {
            return Ok(false);
        };
        let saved = code.checkpoint.as_ref().map_or(&base, |it| &it.files.commit).clone();
        let replicas = &self.repos.replicas;
        let (replica, owner) =
            (replicas.open(&code.repo).await?, replicas.owner_clone(&code.repo).await?);
        let compare = move || {
            let now = Workspace::new(folder, replica.clone(), owner).snapshot(&base)?;
            Ok(!replica.changes(&saved, &now.commit, 0)?.files.is_empty())
        };
        blocking(&self.context.jobs, compare).await
    }
}
