//! One attempt at a task by a started agent, and the ways in which it can end early.

use std::path::PathBuf;

use nexus_contract::CallerId as _;
use nexus_contract::agents::{PermissionMode, Run};
use nexus_domain::RepoId;
use nexus_domain::command::board::Placement;
use nexus_domain::profiles::Profile;
use nexus_domain::tasks::Offer;
use nexus_node_repos::{ConsentGate, RepoError};
use nexus_raft::ReadError;

use super::assignments::Assignment;

/// An assignment, with the settings under which this machine runs it.
#[derive(Clone)]
pub(crate) struct Attempt {
    pub(crate) assignment: Assignment,
    pub(crate) offer: Offer,
    /// The person with whose permissions the agent runs.
    pub(crate) by: String,
    /// The task's workspace on this machine.
    pub(crate) folder: PathBuf,
    /// The task's profile, as it was at the start of the attempt.
    pub(crate) profile: Option<Profile>,
}

impl Attempt {
    /// Returns the name of the agent to start. It may be that of an added model.
    pub(crate) fn agent(&self) -> &str {
        self.placement().and_then(|it| it.agent.as_deref()).unwrap_or(&self.offer.agent)
    }

    /// Returns the model that the task names, or else its profile.
    pub(crate) fn model(&self) -> Option<String> {
        let named = self.placement().and_then(|placement| placement.model.clone());
        named.or_else(|| self.profile.as_ref()?.settings.model.clone())
    }

    /// Returns the image of the task's profile.
    pub(crate) fn image(&self) -> Option<&str> {
        self.profile.as_ref()?.settings.image.as_deref()
    }

    /// Returns the permission mode. A plan or a profile can only lower that of the worker.
    pub(crate) fn permission_mode(&self) -> PermissionMode {
        let is_parent = self.assignment.workflow.phase().is_some();
        if is_parent || self.profile.as_ref().is_some_and(|it| it.settings.is_read_only) {
            PermissionMode::ReadOnly
        } else if self.offer.skips_approvals {
            PermissionMode::Full
        } else {
            PermissionMode::Edit
        }
    }

    /// Fails unless this machine's owner lets the task's agent and its commit hooks run.
    pub(crate) fn require_consent(&self, gate: &ConsentGate) -> Result<(), TaskError> {
        let Assignment { task, workflow: work } = &self.assignment;
        Ok(gate.require_task(work.repo(), task.id)?)
    }

    /// Returns the added repository of the task.
    pub(crate) fn repo(&self) -> Result<&RepoId, TaskError> {
        self.assignment.workflow.repo().ok_or(TaskError::Abandoned)
    }

    /// Returns the task's target branch, unless that is the repository's own.
    pub(crate) fn branch(&self) -> Option<&str> {
        self.assignment.workflow.branch()
    }

    pub(crate) fn placement(&self) -> Option<&Placement> {
        self.assignment.workflow.placement.as_ref()
    }

    /// Returns the agent and the id of the session that last worked on the task.
    pub(crate) fn session(&self) -> Option<(&str, &str)> {
        self.assignment.workflow.owner.as_ref()?.caller_kind().conversation()
    }

    pub(crate) fn title(&self) -> &str {
        self.assignment.task.title.as_deref().unwrap_or_default()
    }
}

/// The reason why an attempt, or one of its steps, did not finish.
#[derive(Debug)]
pub(crate) enum TaskError {
    /// There is nothing to report: the assignment is over, or must be started again.
    Abandoned,
    /// A retry may succeed.
    Transient(String),
    /// Only a person can fix the problem.
    Permanent(String),
    /// The agent cannot be started on this machine.
    NotStarted(String),
    /// The task lacks the consent of this machine's owner, and has to wait for a worker again.
    NeedsConsent(String),
    /// The agent failed, or was stopped.
    Run(Box<Run>),
}

impl TaskError {
    /// Says what failed, before the cause.
    pub(crate) fn context(mut self, what: &str) -> Self {
        if let Self::Transient(why) | Self::Permanent(why) = &mut self {
            *why = format!("{what}: {why}");
        }
        self
    }
}

impl From<RepoError> for TaskError {
    fn from(error: RepoError) -> Self {
        if let RepoError::NeedsConsent { text, is_for_task: true } = error {
            return Self::NeedsConsent(text);
        }
        // After a conflict, a retry reads the new state, or finds that the assignment is over.
        if error.is_transient() || matches!(error, RepoError::Conflict(_)) {
            Self::Transient(error.to_string())
        } else {
            Self::Permanent(error.to_string())
        }
    }
}

impl From<ReadError> for TaskError {
    fn from(error: ReadError) -> Self {
        RepoError::from(error).into()
    }
}
