//! The worker's side of previews: it decides who may run what, and reaches the servers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use nexus_agents::sandbox::ServerPort;
use nexus_domain::tasks::{self, Workflow};
use nexus_domain::{CommitId, NodeId, TaskId, consent};
use nexus_node_core::Context;
use nexus_node_core::machines::Machines;
use nexus_rt::lock;
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::checks::{Checks, PreviewJob, PreviewStep};
use crate::error::RepoError;
use crate::replicas::{Channel, PreviewHandler, PreviewRequest, Replicas};

/// The time between two reports to the reviewer's machine, and between two checks of consent.
const HEARTBEAT: Duration = Duration::from_secs(2);
/// The time after which a silent machine counts as gone.
pub(super) const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);

/// The state of a preview.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// The server does not listen yet. This command runs, if any has started.
    Starting(Option<String>),
    /// The server listens on this port of its sandbox.
    Ready(u16),
    /// It has ended for this reason.
    Stopped(String),
}

/// The servers that listen, by the reviewer's machine and its key.
type Servers = Mutex<BTreeMap<(NodeId, String), (ServerPort, u16)>>;

/// Runs previews for this machine and for others.
#[derive(Debug)]
pub(super) struct Host {
    context: Context,
    pub(super) replicas: Arc<Replicas>,
    checks: Arc<Checks>,
    servers: Servers,
}

/// Forgets a server when its preview ends.
struct Entry<'a>(&'a Servers, (NodeId, String));

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        lock(self.0).remove(&self.1);
    }
}

impl Host {
    pub(super) fn new(context: &Context, replicas: &Arc<Replicas>, checks: &Arc<Checks>) -> Self {
        let replicas = Arc::clone(replicas);
        let checks = Arc::clone(checks);
        Self { context: context.clone(), replicas, checks, servers: Mutex::default() }
    }

    pub(super) fn node(&self) -> NodeId {
        self.context.cluster.node()
    }

    pub(super) fn machine_name(&self, node: NodeId) -> Result<String, RepoError> {
        Ok(self.context.cluster.read_local(|view| Machines::load(view))?.name(node))
    }

    /// Accepts a preview. The commands come from this machine's log, never from the request.
    pub(super) async fn admit(
        &self,
        from: NodeId,
        task: TaskId,
        commit: &CommitId,
    ) -> Result<PreviewJob, RepoError> {
        let cluster = &self.context.cluster;
        // The reviewer may have applied an entry that this machine has not.
        cluster.read(|_| Ok(())).await?;
        let work = self.work_with(task, commit)?;
        let is_chosen =
            cluster.read_local(|view| tasks::preview_machines(view, &work))?.contains(&self.node());
        let code = if is_chosen { work.code.clone() } else { None };
        let Some((repo, result)) = code.and_then(|it| Some((it.repo, it.result?))) else {
            return Err(RepoError::Unavailable("it may not run this task now".to_owned()));
        };
        let job = self.checks.admit_preview(repo, work.branch(), task, result).boxed().await?;
        self.require_trust(from, &job).map(|()| job)
    }

    /// Runs a preview, and returns the reason for its end. Dropping the future stops it.
    pub(super) async fn run(
        &self,
        from: NodeId,
        key: &str,
        job: &PreviewJob,
        report: &(dyn Fn(Phase) + Sync),
    ) -> String {
        let entry = Entry(&self.servers, (from, key.to_owned()));
        let on_step = |step: PreviewStep<'_>| match step {
            PreviewStep::Running(command) => report(Phase::Starting(Some(command.to_owned()))),
            PreviewStep::Listening(server, port) => {
                lock(&self.servers).insert(entry.1.clone(), (server, port));
                report(Phase::Ready(port));
            }
        };
        let withdrawn = async {
            loop {
                sleep(HEARTBEAT).await;
                let allowed = self.work_with(job.task, &job.result.commit).and_then(|_| {
                    self.checks.require_preview_consent(job)?;
                    self.require_trust(from, job)
                });
                if let Err(error) = allowed {
                    return error;
                }
            }
        };
        tokio::select! {
            error = self.checks.run_preview(job, &on_step).boxed() => error.to_string(),
            error = withdrawn => error.to_string(),
        }
    }

    /// Connects to the one port of a preview that the same machine has started.
    pub(super) async fn connect(&self, from: NodeId, key: &str) -> Result<UnixStream, RepoError> {
        let server = lock(&self.servers).get(&(from, key.to_owned())).cloned();
        let (server, port) =
            server.ok_or_else(|| RepoError::Unavailable("it is not running".to_owned()))?;
        let (stream, _) = server.connect(Some(port)).await.map_err(|_refused| {
            RepoError::Unavailable(format!("its server no longer listens on port {port}"))
        })?;
        Ok(stream)
    }

    /// Returns a task's workflow, if this is still its result.
    fn work_with(&self, task: TaskId, commit: &CommitId) -> Result<Workflow, RepoError> {
        let found = self.context.cluster.read_local(|view| tasks::task(view, task))?;
        let has_result = |work: &Workflow| {
            let result = work.code.as_ref().and_then(|code| code.result.as_ref());
            result.is_some_and(|result| result.commit == *commit)
        };
        found.and_then(|it| it.workflow).filter(has_result).ok_or_else(|| {
            RepoError::Conflict(format!("the result of task {task} has changed or was erased"))
        })
    }

    /// A server for development may run any code for its visitors, such as in a debugger.
    fn require_trust(&self, from: NodeId, job: &PreviewJob) -> Result<(), RepoError> {
        let cluster = &self.context.cluster;
        let own = self.node();
        if from == own
            || cluster.read_local(|view| consent::trusts(view, own, from))?
            || self.checks.is_confined(&job.repo)
        {
            return Ok(());
        }
        let own = self.machine_name(own)?;
        let other = self.machine_name(from)?;
        Err(RepoError::Conflict(format!(
            "the sandbox may hold credentials, so only trusted machines can use it: run `nexus \
             access trust {other}` on {own}"
        )))
    }

    /// Runs a preview for as long as the reviewer's machine answers its reports.
    async fn serve(
        &self,
        from: NodeId,
        key: &str,
        job: &PreviewJob,
        mut channel: Channel,
    ) -> Result<(), RepoError> {
        let (sender, mut phase) = watch::channel(Phase::Starting(None));
        let running = async {
            let why = self.run(from, key, job, &|next| drop(sender.send_replace(next))).await;
            sender.send_replace(Phase::Stopped(why));
            std::future::pending().await
        };
        let reporting = async {
            channel.send(&()).await?;
            loop {
                let current = phase.borrow_and_update().clone();
                channel.send(&current).await?;
                if matches!(current, Phase::Stopped(_)) {
                    return Ok(());
                }
                channel.receive::<()>(SILENCE_TIMEOUT).await?;
                tokio::select! {
                    _ = timeout(HEARTBEAT, phase.changed()) => {}
                    () = channel.closed() => return Ok(()),
                }
            }
        };
        tokio::select! {
            ended = running => ended,
            ended = reporting => ended,
        }
    }

    async fn answer_request(
        &self,
        from: NodeId,
        request: PreviewRequest,
        mut channel: Channel,
    ) -> Result<(), RepoError> {
        let refusal = match request {
            PreviewRequest::StartPreview { key, task, commit } => {
                match self.admit(from, task, &commit).boxed().await {
                    Ok(job) => return self.serve(from, &key, &job, channel).boxed().await,
                    Err(error) => error,
                }
            }
            PreviewRequest::ConnectToPreview { key } => match self.connect(from, &key).await {
                Ok(server) => {
                    channel.send(&()).await?;
                    // The browser notices a connection that breaks.
                    channel.splice(server).await.ok();
                    return Ok(());
                }
                Err(error) => error,
            },
        };
        channel.fail(&refusal).await;
        Err(refusal)
    }
}

impl PreviewHandler for Host {
    fn answer(
        &self,
        from: NodeId,
        request: PreviewRequest,
        channel: Channel,
    ) -> BoxFuture<'_, Result<(), RepoError>> {
        Box::pin(async move {
            let answering = self.answer_request(from, request, channel);
            self.context.jobs.token().run_until_cancelled(answering).await.unwrap_or(Ok(()))
        })
    }
}
