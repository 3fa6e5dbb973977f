//! Tells whether a repository's work is confined: isolated, and without credentials.
//!
//! Such an agent may keep working without a lease, and such a preview may have any visitor.

use std::path::Path;

use nexus_agents::repos::Isolation;
use nexus_contract::agents::AgentKind;
use nexus_contract::repos::WorkerRules;
use nexus_domain::{RepoId, profiles, tasks};

use super::{Environments, Local};
use crate::error::RepoError;
use crate::log::repository;

/// The file that lists the ignored files, such as `.env`, which workspaces get from the clone.
const INCLUDE_FILE: &str = ".worktreeinclude";

impl Environments {
    /// Returns whether all of a repository's work runs in a sandbox or a container, and without
    /// credentials. Settings that cannot be read confine nothing.
    pub fn is_confined(&self, repo: &RepoId) -> bool {
        self.confines_all(repo).unwrap_or(false)
    }

    fn confines_all(&self, repo: &RepoId) -> Result<bool, RepoError> {
        let row = repository(&self.context.cluster, repo)?;
        let node = self.context.cluster.node();
        if row.holder(node).is_none_or(|it| Path::new(&it.folder).join(INCLUDE_FILE).exists()) {
            return Ok(false);
        }
        let configs = self.context.cluster.read_local(|view| tasks::worker_configs(view))?;
        let mut agents = Vec::new();
        if let Some(offer) = configs.get(&node).and_then(|config| config.offer_in(repo)) {
            agents.push(offer.agent.as_str());
            agents.extend(offer.other_agents.iter().map(String::as_str));
        }
        // Any task may name a profile, whose image replaces the sandbox.
        for profile in self.context.cluster.read_local(|view| profiles::all(view))? {
            let image = profile.settings.image.as_deref();
            let agent = &*profile.settings.agent;
            if image.is_some() && !self.confines(repo, image, &[agent])? {
                return Ok(false);
            }
        }
        self.confines(repo, None, &agents)
    }

    fn confines(
        &self,
        repo: &RepoId,
        image: Option<&str>,
        agents: &[&str],
    ) -> Result<bool, RepoError> {
        // A name that is no agent's belongs to an added model. A container gets its API key.
        let mut kinds = agents.iter().map(|name| name.parse::<AgentKind>().ok());
        Ok(match self.isolation(repo, image)? {
            Isolation::Host => false,
            Isolation::Sandbox => {
                kinds.flatten().all(nexus_vendors::takes_sandbox)
                    && sandbox_confines(&self.read(repo)?)
            }
            Isolation::Container { .. } => {
                kinds.all(|kind| kind.is_some()) && !self.containers.rules()?.exposes_credentials()
            }
        })
    }
}

/// Returns whether all commands stay in the sandbox, and get nothing that may be a credential.
fn sandbox_confines(local: &Local) -> bool {
    let WorkerRules { paths, variables, mcp_servers, hosts: _, commands: _ } = &local.allow;
    [paths, variables, mcp_servers].iter().all(|list| list.is_empty())
        && local.baseline.as_ref().is_none_or(|(_, it)| it.failed_in_sandbox.is_none())
}

#[cfg(test)]
mod tests {
    use nexus_contract::board::Check;
    use nexus_contract::repos::Baseline;

    use super::*;

    #[test]
    fn sandbox_with_credentials_or_a_check_on_the_host_is_not_confined() {
        let confines = |change: fn(&mut Local)| {
            let mut local = Local::default();
            change(&mut local);
            sandbox_confines(&local)
        };
        assert!(confines(|it| it.allow.hosts.push("example.com".into())));
        assert!(!confines(|it| it.allow.variables.push("NPM_TOKEN".into())));
        assert!(!confines(|it| it.allow.paths.push("/home/anna/.npmrc".into())));
        assert!(!confines(|it| it.allow.mcp_servers.push("github".into())));
        assert!(!confines(|it| {
            let failed_in_sandbox = Some(Check::default());
            it.baseline =
                Some(([None, None], Baseline { failed_in_sandbox, ..Baseline::default() }));
        }));
    }
}
