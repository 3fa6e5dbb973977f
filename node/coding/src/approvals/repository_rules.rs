//! Approves the commands that this machine's owner has allowed to the tasks of a repository.

use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Weak};

use nexus_agents::runs::{ApprovalHandler, ApprovalPrompt, Decision, command_rules};
use nexus_contract::ApiError;
use nexus_contract::repos::WorkerRules;
use nexus_domain::{RepoId, tasks};
use nexus_node_repos::Repos;
use nexus_raft::Cluster;
use nexus_vendors::install::quoted;
use serde_json::Value;

use super::pending::Approvals;
use super::prompts::PromptForwarder;

/// Answers the requests that a rule covers, and forwards the others to people.
#[derive(Debug)]
pub struct RepositoryRules {
    cluster: Cluster,
    repos: Arc<Repos>,
    approvals: Weak<Approvals>,
}

impl RepositoryRules {
    pub(crate) fn new(cluster: &Cluster, repos: &Arc<Repos>, approvals: &Arc<Approvals>) -> Self {
        Self {
            cluster: cluster.clone(),
            repos: Arc::clone(repos),
            approvals: Arc::downgrade(approvals),
        }
    }

    /// Returns whether an approval is for a command of this machine that a rule can cover.
    pub fn can_allow(&self, approval: &str) -> bool {
        self.rules_for(approval).is_some()
    }

    /// Adds the rules that cover the command of an approval.
    ///
    /// # Errors
    /// If no rule can cover it, or the rules cannot be saved.
    pub fn always_allow(&self, approval: &str) -> Result<(), ApiError> {
        let gone =
            || ApiError::invalid("this request has ended: use `nexus repo add --allow COMMAND`");
        let (repo, commands) = self.rules_for(approval).ok_or_else(gone)?;
        Ok(self
            .repos
            .environments
            .allow(&repo, WorkerRules { commands, ..WorkerRules::default() })?)
    }

    fn rules_for(&self, approval: &str) -> Option<(RepoId, Vec<String>)> {
        let call = self.approvals.upgrade()?.dialogs.call(approval)?;
        let line = command_rules::without_shell(command(&call.tool, &call.input)?);
        let rule =
            |words: &Vec<String>| words.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(" ");
        let rules = command_rules::simple_commands(&line)?.iter().map(rule).collect();
        Some((self.repository_of(call.cwd.as_ref(), &call.session_id)?, rules))
    }

    fn covers(&self, asked: &ApprovalPrompt) -> Option<bool> {
        let line = command(&asked.tool, &asked.input)?;
        let repo = self.repository_of(&asked.folder, &asked.session_id)?;
        Some(command_rules::is_allowed(line, &self.repos.environments.rules(&repo).ok()?.commands))
    }

    /// Returns the repository of a task's own session. The log may not know a new session yet, so
    /// the folder names the task.
    fn repository_of(&self, folder: &Path, session: &str) -> Option<RepoId> {
        let folder = folder.canonicalize().ok()?;
        let root = self.repos.folders.tasks.canonicalize().ok()?;
        let name = folder.strip_prefix(root).ok()?.iter().next()?.to_str()?;
        let id = name.strip_prefix("task-")?.split('-').next()?.parse().ok()?;
        let work = self.cluster.read_local(|view| tasks::task(view, id)).ok()??.workflow?;
        let is_own =
            work.owner.as_ref().is_none_or(|owner| owner.ends_with(&format!(":{session}")));
        if is_own { work.repo().cloned() } else { None }
    }
}

fn command<'a>(tool: &str, input: &'a Value) -> Option<&'a str> {
    if ["Bash", "shell"].contains(&tool) { input.get("command")?.as_str() } else { None }
}

impl ApprovalHandler for RepositoryRules {
    fn answer(&self, asked: ApprovalPrompt) -> Pin<Box<dyn Future<Output = Decision> + Send>> {
        if self.covers(&asked) == Some(true) {
            return Box::pin(std::future::ready(Decision::Allow(asked.input)));
        }
        PromptForwarder(Weak::clone(&self.approvals)).answer(asked)
    }
}
