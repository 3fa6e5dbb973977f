//! Runs a repository's first reviewer on the submissions that the log gives to this machine.
//!
//! The profile works read-only in a checkout of its own, which is deleted afterwards. This machine
//! keeps nothing else, so a review that was cut off starts again, here or elsewhere.

mod history;
mod protocol;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use nexus_agents::GitError;
use nexus_agents::repos::{Changes, Workspace};
use nexus_agents::runs::Runs;
use nexus_contract::ErrorCode;
use nexus_contract::agents::{PermissionMode, Purpose, Run, RunStatus};
use nexus_contract::coding::SendRequest;
use nexus_domain::command::ProfileCommand;
use nexus_domain::command::profiles::FirstReview;
use nexus_domain::command::repos::{RepoCommand, Stored};
use nexus_domain::limits::team::{NOTE_CHARS_MAX, SCAN_MAX};
use nexus_domain::profiles::{self, Profile};
use nexus_domain::tasks::{self, Stage, Task};
use nexus_domain::{Command, CommitId, Epoch, Event, Fault, NodeId, Read, RepoId, TaskId};
use nexus_node_core::Context;
use nexus_node_repos::{RepoError, Repos, blocking, on_this_machine};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::assignments::{POLL_INTERVAL, RETRY_DELAY, wait_for_event};
use super::costs::Costs;
use super::folders::Folders;
use super::placeholders::Placeholders;
use super::settings::WorkerSettings;
use crate::authors::Author;
use crate::components::Components;
use crate::log_entries::propose_while;
use crate::outages;
use crate::profiles::apply;
use crate::router::Router;

/// The number of reviews that this machine makes at once.
const REVIEWS_MAX: usize = 2;
/// The retries of a review whose model is unavailable, which take about four minutes.
const RETRIES_MAX: u32 = 6;
/// The start of the name of a review's folder, which lies among the folders of tasks.
pub(super) const FOLDER_PREFIX: &str = "review-";

/// Runs the first reviews of this machine.
#[derive(Debug)]
pub(crate) struct FirstReviews {
    context: Context,
    runs: Runs,
    costs: Costs,
    placeholders: Arc<Placeholders>,
    repos: Arc<Repos>,
    router: Arc<Router>,
    settings: Arc<WorkerSettings>,
    slots: Semaphore,
}

/// A review, as the log assigned it.
#[derive(Debug)]
struct Job {
    task: TaskId,
    epoch: Epoch,
    title: String,
    description: Option<String>,
    criteria: Vec<String>,
    author: String,
    profile: Profile,
    project: String,
    repo: RepoId,
    base: CommitId,
    result: Stored,
}

impl Job {
    fn all_of(state: &dyn Read, node: NodeId) -> Result<Vec<Self>, Fault> {
        let mut jobs = Vec::new();
        if !profiles::all(state)?.is_empty() {
            for task in tasks::in_stage(state, Stage::Review).take(SCAN_MAX) {
                jobs.extend(Self::of(state, task?, node)?);
            }
        }
        Ok(jobs)
    }

    fn of(state: &dyn Read, task: Task, node: NodeId) -> Result<Option<Self>, Fault> {
        let title = super::prompt::title(&task);
        let Some(work) = task.workflow else { return Ok(None) };
        if tasks::first_review_machine(state, &work)? != Some(node) {
            return Ok(None);
        }
        let profile = profiles::profile(state, &work.first_reviewer.unwrap_or_default())?;
        let (Some(profile), Some(code)) = (profile, work.code) else { return Ok(None) };
        let (Some(base), Some(result)) = (code.base, code.result) else { return Ok(None) };
        Ok(Some(Self {
            task: task.id,
            epoch: work.epoch,
            title,
            description: tasks::text(state, task.id)?,
            criteria: work.criteria,
            author: task.created_by,
            profile,
            project: work.project,
            repo: code.repo,
            base: base.commit,
            result,
        }))
    }
}

impl FirstReviews {
    pub(crate) fn new(
        components: &Components,
        router: &Arc<Router>,
        settings: &Arc<WorkerSettings>,
        folders: &Folders,
    ) -> Self {
        Self {
            context: components.context.clone(),
            runs: components.runs.clone(),
            costs: Costs::new(components),
            placeholders: Arc::clone(&folders.placeholders),
            repos: Arc::clone(&components.repos),
            router: Arc::clone(router),
            settings: Arc::clone(settings),
            slots: Semaphore::new(REVIEWS_MAX),
        }
    }

    /// Runs this machine's reviews. Never returns.
    pub(crate) async fn run(&self) {
        let cluster = &self.context.cluster;
        let mut hints = cluster.background_hints();
        self.delete_folders(FOLDER_PREFIX.to_owned()).await;
        let mut known = BTreeSet::new();
        let mut running = FuturesUnordered::new();
        loop {
            let jobs = cluster.read_local(|view| Job::all_of(view, cluster.node()));
            for job in jobs.unwrap_or_default() {
                let key = (job.task, job.epoch);
                if known.insert(key) {
                    running.push(async move {
                        Box::pin(self.run_job(&job)).await;
                        sleep(POLL_INTERVAL).await;
                        key
                    });
                }
            }
            // A machine's state, offers and problems decide which one reviews.
            let is_relevant = |event: &Event| {
                matches!(
                    event,
                    Event::Task { .. } | Event::Repo { .. } | Event::Members { .. } | Event::Team
                )
            };
            tokio::select! {
                Some(key) = running.next() => drop(known.remove(&key)),
                () = wait_for_event(&mut hints, is_relevant) => {}
            }
        }
    }

    async fn run_job(&self, job: &Job) {
        let _slot = self.slots.acquire().await;
        // After a restart or a sleep, this node may not know yet that the review is over.
        let cluster = &self.context.cluster;
        let fresh = self.context.read(|view| is_current(view, job, cluster.node())).await;
        if !fresh.is_ok_and(|fresh| fresh.value && fresh.stale.is_none()) {
            return sleep(RETRY_DELAY).await;
        }
        let name = format!("{FOLDER_PREFIX}{}-{}-", job.task, job.epoch);
        let folder = self.root().join(format!("{name}{:.7}", job.result.commit)).join(&job.project);
        let result = Box::pin(self.review(job, &folder)).await;
        let mut review =
            result.unwrap_or_else(|why| protocol::failure(&on_this_machine(cluster, &why)));
        self.delete_folders(name).await;
        let comments = review.comments.iter_mut().map(|comment| &mut comment.text);
        let texts = comments.chain([&mut review.text]);
        let parts = Vec::from_iter(
            texts.flat_map(|text| tasks::split_text(job.task, text, NOTE_CHARS_MAX)),
        );
        for part in parts {
            let command = Command::Repo(RepoCommand::KeepText(part));
            propose_while(cluster, command, || self.is_current(job)).await;
        }
        let command = ProfileCommand::Reviewed { task: job.task, epoch: job.epoch, review };
        propose_while(cluster, Command::Profile(command), || self.is_current(job)).await;
        self.settings.check_daily_limit().await;
    }

    /// Returns the profile's review, or the reason why there is none.
    async fn review(&self, job: &Job, folder: &Path) -> Result<FirstReview, String> {
        let changes = loop {
            match Box::pin(self.check_out(job, folder)).await {
                Ok(changes) => break changes,
                Err(error) if error.is_transient() && self.is_current(job) => {
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error.to_string()),
            }
        };
        let history = self.context.cluster.read_local(|view| history::paragraph(view, job.task));
        let text = protocol::prompt(job, &changes, &history.map_err(|error| error.to_string())?);
        let first = Box::pin(self.ask(job, folder, text, None)).await?;
        if let Some(review) = protocol::read(&first) {
            return Ok(review);
        }
        let session = Some(first.session_id);
        let second = Box::pin(self.ask(job, folder, protocol::reminder(job), session)).await?;
        protocol::read(&second)
            .ok_or_else(|| format!("its answer has no verdict: {}", second.answer().trim()))
    }

    /// Runs the profile to the end of a turn. An outage of its model is waited out.
    async fn ask(
        &self,
        job: &Job,
        folder: &Path,
        text: String,
        session_id: Option<String>,
    ) -> Result<Run, String> {
        let request = SendRequest {
            text,
            session_id,
            workspace: Some(folder.display().to_string()),
            permission_mode: PermissionMode::ReadOnly,
            ..SendRequest::default()
        };
        let request = apply(&job.profile, request);
        let mut failures = 0;
        loop {
            let start = Box::pin(self.start(job, request.clone()));
            let started = Box::pin(self.costs.start_review(job.task, start)).await?;
            let run = self.follow(job, &started.id).await?;
            Box::pin(self.costs.report_review(job.task, &run)).await;
            if run.status == RunStatus::Done {
                return Ok(run);
            }
            // The approver waits meanwhile, so the error is reported before the review's deadline.
            let delay =
                if failures < RETRIES_MAX { outages::retry_delay(&run, failures) } else { None };
            sleep(delay.ok_or_else(|| format!("its agent did not finish: {}", run.error))?).await;
            failures += 1;
        }
    }

    async fn follow(&self, job: &Job, id: &str) -> Result<Run, String> {
        loop {
            let run = self.runs.get(id).ok_or("its run was lost")?;
            if run.ended_at.is_some() {
                return Ok(run);
            } else if !self.is_current(job) {
                self.runs.stop_with_reason(&run.id, Some("the review is not needed any more"));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks the result out, and writes the whole diff where the agent can read it.
    async fn check_out(&self, job: &Job, folder: &Path) -> Result<Changes, RepoError> {
        let replicas = &self.repos.replicas;
        replicas.fetch_stored(&job.repo, &job.result).await?;
        let replica = replicas.open(&job.repo).await?;
        let owner = replicas.owner_clone(&job.repo).await?;
        // The run gets the same container or sandbox, because it starts in this workspace.
        let image = job.profile.settings.image.as_deref();
        let isolation = self.repos.environments.isolation(&job.repo, image)?;
        let workspace =
            Workspace::new(folder.to_owned(), replica.clone(), owner).with_isolation(isolation);
        let base = job.base.clone();
        let commit = job.result.commit.clone();
        let branch = format!("task/{}", job.task);
        let path = folder.join(protocol::DIFF_FILE);
        let check_out = move || {
            workspace.create(&branch, &commit)?;
            let mut file = File::create(&path).map_err(|source| GitError::File { path, source })?;
            replica.write_diff(&base, &commit, &mut file)?;
            replica.changes(&base, &commit, protocol::DIFF_BYTES_MAX)
        };
        blocking(&self.context.jobs, check_out).await
    }

    /// Starts the agent with the permissions of this worker's owner, like that of a task.
    async fn start(&self, job: &Job, request: SendRequest) -> Result<Run, String> {
        let by = self.settings.own().by;
        let purpose = Purpose::FirstReview { task: job.task.0 };
        let author = Author::of_task(&self.context.cluster, job.task, &job.author);
        while self.is_current(job) {
            self.require_consent(job).map_err(|error| error.to_string())?;
            let start = self.router.start_for_task(&by, &purpose, &author, request.clone());
            match Box::pin(start).await {
                Err(error) if error.code == ErrorCode::Busy => sleep(RETRY_DELAY).await,
                result => return result.map_err(|error| error.to_string()),
            }
        }
        Err("it was not started in time".to_owned())
    }

    fn require_consent(&self, job: &Job) -> Result<(), RepoError> {
        self.repos.gate.require_task(Some(&job.repo), job.task)
    }

    fn is_current(&self, job: &Job) -> bool {
        let cluster = &self.context.cluster;
        cluster.read_local(|view| is_current(view, job, cluster.node())).unwrap_or(false)
    }

    fn root(&self) -> PathBuf {
        self.repos.folders.tasks.clone()
    }

    /// Deletes the checkouts whose names have a prefix. No agent could write there.
    async fn delete_folders(&self, prefix: String) {
        let root = self.root();
        let placeholders = Arc::clone(&self.placeholders);
        let delete = move || {
            for entry in fs::read_dir(root).into_iter().flatten().flatten() {
                if !entry.file_name().to_string_lossy().starts_with(&prefix) {
                    continue;
                }
                match fs::remove_dir_all(entry.path()) {
                    Ok(()) => placeholders.release(&entry.path()),
                    Err(error) => {
                        tracing::warn!(%error, "cannot delete {}", entry.path().display());
                    }
                }
            }
        };
        self.context.jobs.blocking("delete review folders", delete).await.ok();
    }
}

/// Returns whether a machine still has to make this review.
fn is_current(state: &dyn Read, job: &Job, node: NodeId) -> Result<bool, Fault> {
    let work = tasks::task(state, job.task)?.and_then(|task| task.workflow);
    let Some(work) = work.filter(|work| work.epoch == job.epoch) else { return Ok(false) };
    Ok(tasks::first_review_machine(state, &work)? == Some(node))
}
