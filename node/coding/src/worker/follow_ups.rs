//! Returns a submitted task to In progress when work resumes in its workspace: through
//! a prompt from anywhere, or in the shell of `nexus task open`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nexus_agents::GitError;
use nexus_agents::repos::{Visits, Workspace};
use nexus_agents::runs::Runs;
use nexus_domain::command::repos::{RepoCommand, Report};
use nexus_domain::tasks::{CodeChange, Stage, Task};
use nexus_domain::{CommitId, Event, TaskId};
use nexus_node_core::Context;
use nexus_node_core::hook::{Kind, ParsedHook};
use nexus_node_repos::{RepoError, Repos, blocking, propose};
use nexus_rt::lock;
use tokio::time::{Instant, sleep, timeout};

use super::assignments::{POLL_INTERVAL, wait_for_event};
use super::attempt::{Attempt, TaskError};
use super::folders::Folders;
use super::steps::Steps;
use crate::components::Components;
use crate::peers::Peers;

/// The interval for looking at the workspaces of submitted tasks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The time without a change after which edits count as finished, if no shell is open.
const EDITS_QUIET: Duration = Duration::from_secs(60);
/// The same with an open shell, which would otherwise hold the worker's slot all night.
const SHELL_QUIET: Duration = Duration::from_secs(15 * 60);
/// The time without a hook after which a terminal's turn counts as over. Esc fires no hook.
const TURN_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The history's texts for work whose person the node does not know.
const IN_TERMINAL: &str = "an agent in a terminal got a prompt in the task's workspace";
const IN_SHELL: &str = "a person changed files in the task's workspace";
/// The reason for waiting, if the node does not know the person of a shell.
const SHELL_IS_OPEN: &str = "a person has changed its files in a shell that is still open";

/// Watches the workspaces of tasks that wait for a person.
#[derive(Debug)]
pub struct FollowUps {
    context: Context,
    runs: Runs,
    peers: Arc<Peers>,
    repos: Arc<Repos>,
    folders: Arc<Folders>,
    /// The workspaces in which a terminal's agent is in a turn, with the time of its last hook.
    turns: Mutex<BTreeMap<PathBuf, Instant>>,
    /// The last look at each workspace whose shells have ended, and the edits that it found.
    looks: Mutex<BTreeMap<TaskId, (Instant, Option<String>)>>,
}

impl FollowUps {
    pub(crate) fn new(components: &Components, folders: &Arc<Folders>) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            peers: Arc::clone(&components.peers),
            repos: Arc::clone(&components.repos),
            folders: Arc::clone(folders),
            turns: Mutex::default(),
            looks: Mutex::default(),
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

    /// Waits until the shells in an attempt's folder have ended, or its files stop changing.
    pub(crate) async fn wait_for_shells(
        &self,
        steps: &Steps,
        attempt: &Attempt,
    ) -> Result<(), TaskError> {
        let wait = || async {
            let why = self.open_shell_text(&Visits::of(&attempt.folder));
            steps.show(&attempt.assignment, Some(why)).await;
            let quiet = self.wait_until_quiet(&attempt.assignment.task, &attempt.folder);
            steps.while_assigned(attempt, quiet).await
        };
        steps.run(attempt, wait).await
    }

    async fn wait_until_quiet(&self, task: &Task, folder: &Path) {
        let visits = Visits::of(folder);
        let mut known = None;
        let closed = || async {
            while visits.has_shell() {
                sleep(POLL_INTERVAL).await;
            }
        };
        loop {
            let edits = Some(self.edits(task, folder).await.unwrap_or_default());
            if edits == known || timeout(SHELL_QUIET, closed()).await.is_ok() {
                return;
            }
            known = edits;
        }
    }

    /// Waits until no agent is in a turn in a workspace. Returns whether the workspace has had a
    /// prompt that was not the worker's.
    pub(crate) async fn wait_until_idle(&self, folder: &Path) -> bool {
        let visits = Visits::of(folder);
        let is_in_turn =
            || lock(&self.turns).get(folder).is_some_and(|it| it.elapsed() < TURN_TIMEOUT);
        let mut had_prompt = false;
        loop {
            had_prompt |= visits.forget_prompt();
            if !is_in_turn() && !self.runs.is_active_in(folder) {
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
            lock(&self.looks).retain(|id, _| waiting.iter().any(|(task, _)| task.id == *id));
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
        let Some(work) = task.workflow.as_ref().filter(|it| it.phase().is_none()) else {
            return false;
        };
        work.started.as_ref().is_some_and(|started| started.node == self.context.cluster.node())
            && matches!(task.stage(), Stage::Review | Stage::Merging | Stage::Escalated)
            && work.repo().is_some()
    }

    async fn inspect_all(&self, waiting: &[(Task, String)]) {
        for (task, project) in waiting {
            if let Err(error) = Box::pin(self.inspect(task, self.folders.of(task, project))).await {
                tracing::debug!(task = task.id.0, %error, "cannot report a follow-up yet");
            }
        }
    }

    async fn inspect(&self, task: &Task, folder: PathBuf) -> Result<(), RepoError> {
        let Some(work) = &task.workflow else { return Ok(()) };
        let visits = Visits::of(&folder);
        let text = match visits.prompt() {
            Some(prompt) => prompt,
            None if visits.had_shell() => {
                let opened_at = visits.shell_opened_at();
                let was_open = visits.has_shell();
                if self.edits(task, &folder).await?.is_none() {
                    // A short command may have come and gone during the comparison.
                    if !was_open && visits.shell_opened_at() == opened_at {
                        visits.forget_shell();
                    }
                    return Ok(());
                }
                self.edited_text(&visits)
            }
            None if visits.was_opened() && self.has_late_edits(task, &folder).await? => {
                // The record tells the next attempt that it needs no agent.
                let opened = visits.open_shell(&visits.person().unwrap_or_default());
                opened.map_err(|source| GitError::File { path: folder, source })?;
                self.edited_text(&visits)
            }
            None => return Ok(()),
        };
        let report = Report::FollowedUp { text };
        let command = RepoCommand::Report {
            task: task.id,
            epoch: work.epoch,
            tokens: None,
            millis: None,
            report,
        };
        propose(&self.context.cluster, command).await
    }

    /// Returns the history's text for edits by hand. The actor of a report is always nexus, so the
    /// text names the person.
    fn edited_text(&self, visits: &Visits) -> String {
        let Some(name) = visits.person() else { return IN_SHELL.to_owned() };
        format!("{name}@{} changed files in the task's workspace", self.peers.own_name())
    }

    /// Returns the reason why edits by hand are not submitted yet.
    fn open_shell_text(&self, visits: &Visits) -> String {
        let Some(name) = visits.person() else { return SHELL_IS_OPEN.to_owned() };
        format!(
            "{name}@{} has changed its files in a shell of `nexus task open`: exit that shell to \
             submit the changes",
            self.peers.own_name()
        )
    }

    /// Returns whether an editor that has outlived its shell has finished some edits. After an
    /// approval, any edit counts, because the merge would leave it out.
    async fn has_late_edits(&self, task: &Task, folder: &Path) -> Result<bool, RepoError> {
        let is_approved = task.stage() == Stage::Merging;
        let (at, known) = lock(&self.looks).get(&task.id).cloned().unzip();
        if !is_approved && at.is_some_and(|at| at.elapsed() < EDITS_QUIET) {
            return Ok(false);
        }
        let edits = self.edits(task, folder).await?;
        lock(&self.looks).insert(task.id, (Instant::now(), edits.clone()));
        Ok(edits.is_some() && (is_approved || known == Some(edits)))
    }

    /// Returns an id of the work in a task's folder, if the task lacks some of it.
    async fn edits(&self, task: &Task, folder: &Path) -> Result<Option<String>, RepoError> {
        match task.workflow.as_ref().and_then(|work| work.code.as_ref()) {
            Some(code) => Ok(self.workspace_edits(code, folder).await?.map(String::from)),
            None => Ok(None),
        }
    }

    /// Returns a workspace's snapshot if its files, stashes or branches are not in its checkpoint.
    async fn workspace_edits(
        &self,
        code: &CodeChange,
        folder: &Path,
    ) -> Result<Option<CommitId>, RepoError> {
        let Some(base) = code.base.as_ref().map(|base| base.commit.clone()) else {
            return Ok(None);
        };
        let saved = code.checkpoint.as_ref().map_or(&base, |it| &it.files.commit).clone();
        let replicas = &self.repos.replicas;
        let replica = replicas.open(&code.repo).await?;
        let owner = replicas.owner_clone(&code.repo).await?;
        let folder = folder.to_owned();
        let compare = move || {
            let workspace = Workspace::new(folder, replica.clone(), owner);
            let now = workspace.snapshot(&base)?.commit;
            let has_edits = !replica.changes(&saved, &now, 0)?.files.is_empty()
                || (now != saved && !workspace.work_outside()?.is_empty());
            Ok(has_edits.then_some(now))
        };
        blocking(&self.context.jobs, compare).await
    }
}
