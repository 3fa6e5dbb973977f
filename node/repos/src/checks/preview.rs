//! Runs a task's result as a server, in a workspace and a sandbox like those of a check.

use std::time::Duration;

use futures::FutureExt as _;
use nexus_agents::Executor;
use nexus_agents::repos::{CommandOutput, Isolation, ProjectFile, run_server};
use nexus_agents::sandbox::{Sandbox, ServerPort};
use nexus_domain::command::repos::Stored;
use nexus_domain::repos::Target;
use nexus_domain::{RepoId, TaskId};
use nexus_rt::CancellationToken;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::pool::{PREVIEW_SLOTS, Slot};
use super::workspace::CheckWorkspace;
use super::{Checks, Commands, refused_hosts_note};
use crate::error::RepoError;
use crate::log::target_of;

/// The default time in which the server has to listen.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(120);
/// The time between two tries of its port.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The length of the output that an error quotes.
const OUTPUT_CHARS_MAX: usize = 2_000;

/// A preview that has consent and a workspace.
#[derive(Debug)]
pub(crate) struct PreviewJob {
    pub(crate) repo: RepoId,
    pub(crate) task: TaskId,
    pub(crate) result: Stored,
    target: Target,
    commands: Commands,
    command: String,
    slot: Slot,
    evicted: watch::Receiver<()>,
}

/// The progress of a preview.
#[derive(Debug)]
pub(crate) enum PreviewStep<'a> {
    /// This command runs, and the server does not listen yet.
    Running(&'a str),
    /// The server listens on this port.
    Listening(ServerPort, u16),
}

impl Checks {
    /// Checks that this machine can run a result, and reserves a workspace.
    pub(crate) async fn admit_preview(
        &self,
        repo: RepoId,
        branch: Option<&str>,
        task: TaskId,
        result: Stored,
    ) -> Result<PreviewJob, RepoError> {
        let target = target_of(&self.context.cluster, &repo, branch)?;
        self.gate.admit(&repo, &target)?;
        let commands = self.commands_at(&repo, &target).await?;
        let command = commands.preview.command.clone().ok_or_else(|| {
            RepoError::Invalid(format!(
                "the project has no preview command: add a line such as `preview = \"npm run \
                 dev\"` to {} on branch {}",
                ProjectFile::NAME,
                target.branch
            ))
        })?;
        if self.environments.isolation(&repo, None)? != Isolation::Sandbox {
            return Err(no_sandbox());
        }
        let (slot, evicted) = self.pool(&repo).for_preview().ok_or_else(|| {
            RepoError::Conflict(format!(
                "{PREVIEW_SLOTS} previews of this repository are running: stop one with `nexus \
                 task preview ID --stop`"
            ))
        })?;
        let job = PreviewJob { repo, task, result, target, commands, command, slot, evicted };
        self.require_preview_consent(&job).map(|()| job)
    }

    /// Returns whether a repository's previews hold no credentials, and so may have any visitor.
    pub(crate) fn is_confined(&self, repo: &RepoId) -> bool {
        self.environments.is_confined(repo)
    }

    /// Requires the consent that a check of the result would need.
    pub(crate) fn require_preview_consent(&self, job: &PreviewJob) -> Result<(), RepoError> {
        let sandbox = Executor::Sandbox(Box::default());
        self.gate.admit(&job.repo, &job.target)?.require(&[job.task], &sandbox)
    }

    /// Runs the setup and the server, and returns the reason why they have ended. Dropping the
    /// future kills them.
    pub(crate) async fn run_preview(
        &self,
        job: &PreviewJob,
        report: &(dyn Fn(PreviewStep<'_>) + Sync),
    ) -> RepoError {
        let mut evicted = job.evicted.clone();
        let running = async {
            let (workspace, sandbox) = self.set_up_preview(job, report).boxed().await?;
            serve(job, &workspace, sandbox, report).boxed().await
        };
        tokio::select! {
            ended = running => ended.map_or_else(|error| error, RepoError::Conflict),
            _ = evicted.changed() => {
                RepoError::Conflict("the repository's workspaces had to be deleted".to_owned())
            }
        }
    }

    /// It uses the downloads of colleagues, because they may run code in a preview. Those of checks
    /// must not outlast a turn.
    async fn set_up_preview(
        &self,
        job: &PreviewJob,
        report: &(dyn Fn(PreviewStep<'_>) + Sync),
    ) -> Result<(CheckWorkspace, Sandbox), RepoError> {
        let repo = &job.repo;
        let commit = &job.result.commit;
        self.replicas.fetch_stored(repo, &job.result).await?;
        let executor @ Executor::Sandbox(_) = self.executor(repo, None, false).await? else {
            return Err(no_sandbox());
        };
        let executor = executor.for_colleagues();
        let workspace = self.workspace(repo, job.slot.clone()).await?.with_executor(executor);
        let setup = Commands { check: None, ..job.commands.clone() };
        let checkout = workspace.check_out(commit, &setup).await?;
        self.require_preview_consent(job)?;
        setup.setup.iter().for_each(|command| report(PreviewStep::Running(command)));
        let ran = workspace.check(commit, &checkout, &setup, None).boxed().await?;
        if !ran.passed() {
            let start = format!("the setup command `{:.200}` has failed", ran.command);
            return Err(RepoError::Conflict(with_output(&start, &ran.output, &workspace)));
        }
        let mounted = workspace.mounted(&job.commands).await?;
        match mounted {
            Executor::Sandbox(sandbox) => Ok((workspace, *sandbox)),
            Executor::Host { .. } | Executor::Container(_) => Err(no_sandbox()),
        }
    }
}

/// Runs the server, and describes its end.
async fn serve(
    job: &PreviewJob,
    workspace: &CheckWorkspace,
    sandbox: Sandbox,
    report: &(dyn Fn(PreviewStep<'_>) + Sync),
) -> Result<String, RepoError> {
    let command = &job.command;
    let settings = &job.commands.preview;
    let stop = CancellationToken::new();
    let limit = settings.timeout.unwrap_or(LISTEN_TIMEOUT);
    let started = watch::Sender::new(None);
    let listening = async {
        loop {
            let server: Option<ServerPort> = started.borrow().clone();
            if let Some(server) = server
                && let Ok((_, port)) = server.connect(settings.port).await
            {
                return report(PreviewStep::Listening(server, port));
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let watching = async {
        if timeout(limit, listening).await.is_err() {
            stop.cancel();
        }
        std::future::pending::<std::convert::Infallible>().await
    };
    report(PreviewStep::Running(command));
    let folder = workspace.real_folder();
    let on_start = |it| drop(started.send_replace(Some(it)));
    let ran = tokio::select! {
        ran = run_server(command, &folder, sandbox, OUTPUT_CHARS_MAX, &on_start, &stop) => ran,
        never = watching => match never {},
    };
    let CommandOutput { exit_code, timed_out, output, .. } =
        ran.map_err(|error| RepoError::Unavailable(format!("cannot start `{command}`: {error}")))?;
    let what = match (timed_out, exit_code) {
        (true, _) => format!(
            "did not listen on {} within {} s: check preview, preview_port and preview_timeout in \
             {}",
            settings.port.map_or("any port".to_owned(), |port| format!("port {port}")),
            limit.as_secs(),
            ProjectFile::NAME
        ),
        (false, Some(0)) => "has exited: a preview command must stay in the foreground".to_owned(),
        (false, Some(code)) => format!("has exited with code {code}"),
        (false, None) => "was killed".to_owned(),
    };
    Ok(with_output(&format!("`{command:.200}` {what}"), &output, workspace))
}

fn with_output(start: &str, output: &str, workspace: &CheckWorkspace) -> String {
    let end = nexus_text::shorten(output, OUTPUT_CHARS_MAX, "");
    let refused = refused_hosts_note(&workspace.network_log()).unwrap_or_default();
    match end.trim() {
        "" => format!("{start}. It has printed nothing.\n{refused}"),
        end => format!("{start}. Its output ends with:\n{end}\n{refused}"),
    }
    .trim_end()
    .to_owned()
}

fn no_sandbox() -> RepoError {
    RepoError::Conflict(
        "a preview needs the Linux sandbox, which this repository does not use there: run the \
         result yourself with `nexus task open`"
            .to_owned(),
    )
}
