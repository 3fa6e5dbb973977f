//! The part of adding and listing a repository that concerns this machine's sandbox.

use nexus_agents::containers::unset_variables;
use nexus_agents::repos::{Isolation, OwnerClone};
use nexus_agents::sandbox;
use nexus_contract::ApiError;
use nexus_contract::repos::{AddRequest, Baseline, EnvironmentView, RepoView, WorkerRules};
use nexus_domain::RepoId;
use nexus_node_format::tasks::check_text;
use nexus_rt::boxed;
use nexus_rt::platform::HAS_BUILT_IN_SANDBOX;

use super::Registry;
use crate::checks::Commands;
use crate::environments::{Fallback, Local};
use crate::error::{RepoError, blocking};

impl Registry {
    /// Runs a repository's setup and check on its target branch. Returns its id too.
    ///
    /// # Errors
    /// If this machine lacks the repository, or cannot start the commands.
    #[boxed]
    pub async fn try_commands(
        &self,
        name: &str,
        may_reuse: bool,
    ) -> Result<(RepoId, Baseline), ApiError> {
        let entry = self.current_entry(name).await?;
        self.replicas.owner_clone(&entry.id).await?;
        self.environments.forget_unreachable(&entry.id);
        self.checks.forget_results(&entry.id);
        self.containers.forget_lookup().await;
        let found = Box::pin(self.checks.requested_baseline(&entry.id, may_reuse)).await?;
        Ok((entry.id, found))
    }

    /// Adds to this machine's rules for a repository.
    ///
    /// # Errors
    /// If this machine lacks the repository, or a rule is invalid.
    #[boxed]
    pub async fn allow(&self, name: &str, rules: WorkerRules) -> Result<(), ApiError> {
        let entry = self.current_entry(name).await?;
        self.replicas.owner_clone(&entry.id).await?;
        Ok(self.environments.allow(&entry.id, rules)?)
    }

    /// Returns this machine's settings after a request. A repository that is new here gets the
    /// sandbox if that works.
    pub(super) async fn choose_environment(
        &self,
        request: &AddRequest,
        (repo, clone): (&RepoId, &OwnerClone),
        is_new: bool,
    ) -> Result<Local, RepoError> {
        let mut asked = request.environment.clone().unwrap_or_default();
        if let Some(names) = request.container.as_ref().and_then(|it| it.variables.as_ref()) {
            asked.allow.variables.extend(names.is_empty().then(String::new));
            asked.allow.variables.extend_from_slice(names);
        }
        let known = if is_new { None } else { self.environments.read(repo).ok() };
        let mut fallback =
            if asked.sandbox.is_none() { known.as_ref().and_then(|it| it.fallback) } else { None };
        if asked.sandbox.unwrap_or(known.is_none()) {
            fallback = match self.sandbox_obstacle(clone.clone()).await? {
                Some(why) if asked.sandbox.is_some() => return Err(RepoError::Invalid(why)),
                Some(_) => Some(Fallback::Approvals),
                None => HAS_BUILT_IN_SANDBOX.then_some(Fallback::BuiltIn),
            };
            asked.sandbox = Some(fallback.is_none());
        }
        self.environments.apply(Local { fallback, ..known.unwrap_or_default() }, &asked)
    }

    async fn sandbox_obstacle(&self, clone: OwnerClone) -> Result<Option<String>, RepoError> {
        let find = move || {
            if HAS_BUILT_IN_SANDBOX {
                return Ok(sandbox::built_in::probe().err());
            }
            let filter = clone.used_custom_filters()?.into_iter().next().map(|name| {
                format!(
                    "the git filter {name} would run outside the sandbox: stop using that filter"
                )
            });
            Ok(sandbox::probe().err().or(filter))
        };
        blocking(&self.context.jobs, find).await
    }

    pub(super) async fn describe_environment(
        &self,
        view: &RepoView,
    ) -> Result<EnvironmentView, RepoError> {
        let repo = RepoId(view.id.clone());
        let local = self.environments.read(&repo)?;
        let mut warnings = Vec::new();
        let isolation = self.environments.isolation(&repo, None)?;
        let is_worker = view.machines.iter().any(|it| it.is_local && it.agent.is_some());
        if is_worker && isolation == Isolation::Host {
            let clone = self.replicas.owner_clone(&repo).await?;
            let obstacle = self.sandbox_obstacle(clone).await?;
            warnings.extend(obstacle.map(|why| format!("no sandbox is available, because {why}")));
        }
        let setup = view.setup.clone();
        let check = view.check.clone();
        let baseline = Commands { setup, check, ..Commands::default() }.baseline_in(&local);
        let sandbox = isolation == Isolation::Sandbox;
        let agent_sandbox = self.environments.fallback(&repo)? == Some(Fallback::BuiltIn);
        warnings.extend(unset_variables(&local.allow.variables));
        warnings.extend(self.checks.undeletable_warning(&repo));
        if sandbox || agent_sandbox {
            warnings.extend(self.environments.warnings(&local.allow));
        }
        match baseline.filter(|baseline| baseline.missing_tool.is_none()) {
            Some(Baseline { failed_in_sandbox: Some(failed), .. }) if sandbox => {
                warnings.push(format!(
                    "`{}` passes only outside the sandbox, so it runs there, with the code of \
                     agents: `nexus repo check` shows what it needs",
                    failed.command
                ));
            }
            Some(Baseline { result: Some(failed), .. })
                if !failed.passed && failed.commit == view.head =>
            {
                let command = &failed.command;
                let text = check_text(failed);
                warnings.push(format!("`{command}` {text}: `nexus repo check` shows its output"));
            }
            Some(_) | None => {}
        }
        if baseline.is_some_and(|it| it.fails_on_broken_sources == Some(false)) {
            warnings.push("the check also passes on broken sources: see `nexus repo check`".into());
        }
        let needs_host_checks = self.environments.needs_host_checks(&repo)?
            && (view.setup.is_some() || view.check.is_some());
        let host_checks = local.allows_host();
        Ok(EnvironmentView {
            sandbox,
            agent_sandbox,
            host_checks,
            needs_host_checks,
            allow: local.allow,
            warnings,
        })
    }
}
