//! Shows a task's result running, on the reviewer's loopback.
//!
//! ```text
//! browser ─TCP─▶ gateway ─a stream for each connection─▶ host ─▶ the sandbox's port
//! ```
//!
//! The `host` is on a worker, and the `gateway` on the reviewer's machine. A `link` joins them, and
//! `activity` notices that nobody looks. The log records nothing: a preview ends with either node.

mod activity;
mod gateway;
mod host;
mod link;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use activity::{Activity, IDLE_TIMEOUT};
use host::{Host, Phase};
use link::{Control, Link};
use nexus_contract::repos::{Preview, PreviewState};
use nexus_contract::{ApiError, Listing};
use nexus_domain::command::presence::NodeState;
use nexus_domain::{CommitId, Fault, Read, RepoId, TaskId, conversations, repos, tasks};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Context, errors};
use nexus_rt::{CancellationToken, boxed, lock};
use tokio::net::TcpListener;
use tokio::sync::{Mutex as AsyncMutex, watch};

use crate::checks::Checks;
use crate::error::RepoError;
use crate::replicas::{PreviewHandler, Replicas};

/// The time for which the address of a stopped preview still tells the reason.
const LINGER: Duration = Duration::from_secs(60 * 60);

/// The previews that this machine's people have opened.
#[derive(Debug)]
pub struct Previews {
    context: Context,
    host: Arc<Host>,
    opened: Mutex<BTreeMap<TaskId, Arc<Opened>>>,
    /// Held during a start, so that two clicks start one preview.
    starting: AsyncMutex<()>,
}

/// One preview, as the reviewer's machine knows it.
#[derive(Debug)]
struct Opened {
    task: TaskId,
    commit: CommitId,
    /// The host and port of its address. The random name gives the page its own origin and cookies,
    /// and keeps out other users of the machine.
    authority: String,
    link: Link,
    phase: watch::Sender<Phase>,
    activity: Activity,
    /// Closes the listener too.
    close: CancellationToken,
}

impl Previews {
    pub(crate) fn new(
        context: &Context,
        replicas: &Arc<Replicas>,
        checks: &Arc<Checks>,
    ) -> Arc<Self> {
        let host = Arc::new(Host::new(context, replicas, checks));
        replicas.previews.get_or_init(|| Arc::downgrade(&host) as Weak<dyn PreviewHandler>);
        let opened = Mutex::default();
        let starting = AsyncMutex::default();
        Arc::new(Self { context: context.clone(), host, opened, starting })
    }

    /// Returns a task's latest preview, unless it has stopped long ago.
    pub fn find(&self, task: TaskId) -> Option<Preview> {
        lock(&self.opened).get(&task).map(|it| it.view())
    }

    /// Stops a task's preview, and returns it.
    pub fn stop(&self, task: TaskId) -> Option<Preview> {
        let opened = lock(&self.opened).get(&task).cloned()?;
        opened.stop("it was stopped on request".to_owned());
        Some(opened.view())
    }

    /// Starts a preview of a task's latest result, unless there is one. It may still be starting.
    ///
    /// # Errors
    /// If the task has no result, or no machine can run it. The text says why.
    #[boxed]
    pub async fn start(self: &Arc<Self>, task: TaskId) -> Result<Preview, ApiError> {
        let _starting = self.starting.lock().await;
        let found = self.context.read(|view| tasks::task(view, task)).await?.value;
        let found = found
            .ok_or_else(|| errors::not_found("id", &format!("task {task}"), Listing::Tasks))?;
        let work = found.workflow.unwrap_or_default();
        let code = work.code.as_ref().and_then(|it| Some((&it.repo, &it.result.as_ref()?.commit)));
        let (repo, commit) = code.ok_or_else(|| {
            RepoError::Conflict(format!("task {task} has no result in a repository to preview"))
        })?;
        if let Some(current) = self.find(task).filter(|it| it.shows(commit.as_str())) {
            return Ok(current);
        }
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.map_err(ApiError::internal)?;
        let port = listener.local_addr().map_err(ApiError::internal)?.port();
        let (link, control) = self.place(repo, task, &work, commit).await?;
        let secret = u128::from_le_bytes(nexus_rt::unique_bytes()) >> 48;
        let opened = Arc::new(Opened {
            task,
            commit: commit.clone(),
            authority: format!("task-{task}-{secret:020x}.localhost:{port}"),
            link,
            phase: watch::Sender::new(Phase::Starting(None)),
            activity: Activity::new(),
            close: self.context.jobs.token().child_token(),
        });
        let view = opened.view();
        let previews = Arc::clone(self);
        let earlier = lock(&self.opened).insert(task, Arc::clone(&opened));
        earlier.iter().for_each(|earlier| earlier.close.cancel());
        self.context.jobs.spawn("preview", async move {
            opened.close.run_until_cancelled(Box::pin(opened.keep(listener, control))).await;
            lock(&previews.opened).retain(|_, it| !Arc::ptr_eq(it, &opened));
        });
        Ok(view)
    }

    /// Asks the machines that may run the result, until one accepts.
    async fn place(
        &self,
        repo: &RepoId,
        task: TaskId,
        work: &tasks::Workflow,
        commit: &CommitId,
    ) -> Result<(Link, Control), RepoError> {
        let cluster = &self.context.cluster;
        let mut refusals = Vec::new();
        let machines = cluster.read_local(|view| tasks::preview_machines(view, work))?;
        for node in machines {
            let link = Link::new(&self.host, repo, node)?;
            match Box::pin(link.start(task, commit)).await {
                Ok(control) => return Ok((link, control)),
                Err(error) => refusals.push((link.machine, error.to_string())),
            }
        }
        if refusals.is_empty() {
            refusals = cluster.read_local(|view| unable_workers(view, repo, work))?;
        }
        Err(RepoError::Conflict(match refusals.as_slice() {
            [] => "its repository has no worker: run `nexus repo add` in a clone".to_owned(),
            [(_, first), rest @ ..] if !rest.is_empty() && rest.iter().all(|it| it.1 == *first) => {
                format!("on each worker, {first}")
            }
            all => {
                Vec::from_iter(all.iter().map(|(name, why)| format!("on {name}, {why}"))).join("; ")
            }
        }))
    }
}

/// Returns each worker's name, with the reason why the log does not let it run a result.
fn unable_workers(
    state: &dyn Read,
    repo: &RepoId,
    work: &tasks::Workflow,
) -> Result<Vec<(String, String)>, Fault> {
    let machines = Machines::load(state)?;
    let row = repos::repository(state, repo)?;
    let needs = [work.needed_labels(), row.unwrap_or_default().needed_labels()].concat();
    let describe = |node| {
        let why = if !tasks::has_labels(state, node, &needs)? {
            format!("a label is missing: the task needs {}", needs.join(", "))
        } else if conversations::node_state(state, node)? != NodeState::Up {
            "the node is offline or asleep".to_owned()
        } else {
            "the task lacks consent, or the worker is paused: run `nexus inbox` there".to_owned()
        };
        Ok((machines.name(node), why))
    };
    repos::workers(state, repo)?.into_iter().map(describe).collect()
}

impl Opened {
    fn view(&self) -> Preview {
        let phase = self.phase.borrow().clone();
        let (state, detail, port) = match phase {
            Phase::Starting(command) => (PreviewState::Starting, command, None),
            Phase::Ready(port) => (PreviewState::Ready, None, Some(port)),
            Phase::Stopped(why) => (PreviewState::Stopped, Some(why), None),
        };
        Preview {
            task: self.task.to_string(),
            commit: self.commit.to_string(),
            machine: self.link.machine.clone(),
            url: format!("http://{}/", self.authority),
            state,
            detail,
            port,
        }
    }

    /// Records a phase, unless the preview has stopped. The first reason for that stays.
    fn advance(&self, next: Phase) {
        self.phase.send_if_modified(|phase| {
            let is_new = !matches!(phase, Phase::Stopped(_)) && *phase != next;
            if is_new {
                *phase = next;
            }
            is_new
        });
    }

    fn stop(&self, why: String) {
        self.advance(Phase::Stopped(why));
    }

    async fn reached(&self, is_wanted: fn(&Phase) -> bool) {
        // The sender is a field, so the channel stays open.
        self.phase.subscribe().wait_for(is_wanted).await.ok();
    }

    async fn stopped(&self) {
        self.reached(|phase| matches!(phase, Phase::Stopped(_))).await;
    }

    /// Serves the address until long after the preview has stopped.
    async fn keep(&self, listener: TcpListener, control: Control) {
        let idle = async {
            self.reached(|phase| matches!(phase, Phase::Ready(_))).await;
            self.activity.idle().await;
        };
        let running = async {
            let advance = |phase| self.advance(phase);
            tokio::select! {
                why = Box::pin(self.link.follow(control, &advance)) => self.stop(why),
                () = idle => {
                    self.stop(format!("it was idle for {} minutes", IDLE_TIMEOUT.as_secs() / 60));
                }
                () = self.stopped() => {}
            }
            tokio::time::sleep(LINGER).await;
        };
        tokio::select! {
            () = running => {}
            never = gateway::serve(self, listener) => match never {},
        }
    }
}
