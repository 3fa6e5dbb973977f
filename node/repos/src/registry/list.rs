//! Describes repositories, with the problems that this machine can see.

use std::collections::BTreeSet;

use nexus_agents::repos::remote::Remote;
use nexus_contract::ApiError;
use nexus_contract::repos::{self as contract, Problem, RepoList, RepoMachine, RepoView};
use nexus_domain::command::repos::LandMode;
use nexus_domain::repos::{self, Holder, Target};
use nexus_domain::tasks::{self, Stage, Workflow};
use nexus_domain::{Fault, NodeId, Read, RepoId, TaskId, consent};
use nexus_node_core::caller::CallerState;
use nexus_node_core::machines::{Machines, temporary_members};
use nexus_node_core::{Call, errors};
use nexus_rt::boxed;

use super::{COMMAND, Entry, Registry, approvers, container};
use crate::checks::Commands;
use crate::error::{RepoError, blocking};

impl Registry {
    /// Returns the cluster's repositories.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn list(&self) -> Result<RepoList, ApiError> {
        let fresh = self.context.read(|view| Entry::all(view)).await?;
        let marks = self.context.marks(&Call::new(COMMAND, CallerState::Anonymous), &fresh);
        let mut repositories = Vec::new();
        for entry in fresh.value {
            repositories.push(Box::pin(self.view(entry)).await?);
        }
        Ok(RepoList { repositories, marks })
    }

    /// Returns the repository with a name, in any case, from the local state.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn find(&self, name: &str) -> Result<Option<RepoView>, ApiError> {
        let all = self.context.cluster.read_local(|view| Entry::all(view));
        let found = all.map_err(errors::read_failed)?.into_iter().find(|it| it.is_named(name));
        let Some(entry) = found else { return Ok(None) };
        Box::pin(self.view(entry)).await.map(Some)
    }

    /// Returns a repository's target branch, if this machine's clone has commits on it that a new
    /// task would lack.
    #[boxed]
    pub async fn unshared_branch(&self, name: &str) -> Option<String> {
        let all = self.context.cluster.read_local(|view| Entry::all(view)).ok()?;
        let entry = all.into_iter().find(|it| it.is_named(name))?;
        let clone = self.replicas.owner_clone(&entry.id).await.ok()?;
        let Target { branch, head, settings, .. } = entry.target;
        let compare = move || {
            let found = clone.divergence(&branch, &head.commit)?;
            let follows_origin = crate::origins::origin_decides(settings.land);
            let is_unshared = found.is_some_and(|it| it.has_unshared_commits(follows_origin));
            Ok::<_, nexus_git::GitError>(is_unshared.then_some(branch))
        };
        blocking(&self.context.jobs, compare).await.ok()?
    }

    pub(super) async fn view(&self, entry: Entry) -> Result<RepoView, ApiError> {
        let node = self.context.cluster.node();
        let view = self.context.cluster.read_local(|state| logged_view(state, &entry, node));
        let mut view = view.map_err(errors::read_failed)?;
        if entry.holder_on(node).is_none() {
            return Ok(view);
        }
        if let Some(problem) = self.clone_problem(&entry).await {
            // The log may have the same error, without the fix.
            view.problems.retain(|logged| !logged.text.ends_with(&problem.text));
            view.problems.push(problem);
        }
        if let Some(problem) = self.landing_problem(&entry).await {
            view.problems.retain(|logged| logged.text != problem.text);
            view.problems.push(problem);
        }
        for other in &mut view.branches {
            if let Some(target) = entry.targets.iter().find(|it| it.branch == other.branch)
                && let Ok(Some(commands)) = self.local_commands(&entry.id, target).await
            {
                other.check = commands.check;
                other.commands_incomplete = false;
            }
        }
        match self.local_commands(&entry.id, &entry.target).await {
            Ok(Some(Commands { setup, check, timeout, caches, is_serial, .. })) => {
                view.setup = setup;
                view.check = check;
                view.commands_incomplete = false;
                view.check_timeout_seconds = Some(timeout.as_secs());
                view.caches = caches;
                view.serial_checks = is_serial;
                if let Some(container) = view.container.as_mut().filter(|it| it.image.is_none()) {
                    let file = Box::pin(self.containers.devcontainer(&entry.id, &entry.target));
                    container.ignored = file.await.map(|file| file.ignored).unwrap_or_default();
                }
            }
            Ok(None) => {}
            Err(error) => view.problems.push(Problem { text: error.to_string(), fix: None }),
        }
        // The worker reports the cause of an error as its problem.
        view.environment = self.describe_environment(&view).await.ok();
        let named = self.file_on_head(&entry).await.and_then(|file| file.branch);
        let named = named.filter(|named| *named != entry.target.branch);
        if let Some((environment, named)) = view.environment.as_mut().zip(named) {
            environment.warnings.push(format!(
                "tasks land on {}, but .nexus.toml names {named}: run `nexus repo add --branch {}`",
                entry.target.branch,
                nexus_vendors::install::quoted(&named)
            ));
        }
        // This comes last, because the environment finds its trial by the exact command.
        if view.setup.is_some()
            && view.container.as_ref().is_some_and(|it| it.image.is_none())
            && let Some(setup) = Box::pin(self.devcontainer_setup(&entry)).await
        {
            view.setup = Some(setup);
        }
        Ok(view)
    }

    /// Describes the setup of a repository with a dev container, if the head has been fetched.
    async fn devcontainer_setup(&self, entry: &Entry) -> Option<String> {
        let replica = self.replicas.open(&entry.id).await.ok()?;
        let target = entry.target.clone();
        let read = move || {
            let has_head = replica.has(&target.head.commit)?;
            Ok(if has_head { Commands::read(&replica, &target)?.ok() } else { None })
        };
        let own = blocking(&self.context.jobs, read).await.ok()??;
        let file = Box::pin(self.containers.devcontainer(&entry.id, &entry.target)).await.ok()?;
        Some(file.describe_setup(own.setup))
    }

    /// Returns the commands, unless the head has yet to be fetched, which may take long.
    async fn local_commands(
        &self,
        repo: &RepoId,
        target: &Target,
    ) -> Result<Option<Commands>, RepoError> {
        let replica = self.replicas.open(repo).await?;
        let head = target.head.clone();
        if !blocking(&self.context.jobs, move || replica.has(&head.commit)).await? {
            return Ok(None);
        }
        self.checks.commands_at(repo, target).await.map(Some)
    }

    /// Returns the reason why this machine cannot land tasks on origin, if it may have to.
    async fn landing_problem(&self, entry: &Entry) -> Option<Problem> {
        let cluster = &self.context.cluster;
        let land = entry.target.settings.land;
        if let Ok(Some(text)) = self.origins.compare_address(&entry.id).await {
            return Some(Problem { text, fix: None });
        }
        let followers = cluster.read_local(|view| repos::origin_followers(view, &entry.id)).ok()?;
        if !matches!(land, LandMode::Push | LandMode::PullRequest)
            || !followers.contains(&cluster.node())
        {
            return None;
        }
        if let Ok(Some(text)) = self.origins.compare_push_urls(&entry.id).await {
            return Some(Problem { text, fix: None });
        }
        let clone = self.replicas.owner_clone(&entry.id).await.ok()?;
        let has_origin = blocking(&self.context.jobs, move || clone.has_origin()).await.ok()?;
        (!has_origin).then(|| Problem {
            text: "this machine cannot push to origin, because its clone has no such remote".into(),
            fix: Some("run `git remote add origin URL` in the clone".into()),
        })
    }

    async fn clone_problem(&self, entry: &Entry) -> Option<Problem> {
        let inspect = async {
            let clone = self.replicas.owner_clone(&entry.id).await?;
            let replica = self.replicas.open(&entry.id).await?;
            let find_unconnected = move || {
                let is_connected =
                    clone.remote_url()? == Some(Remote::new(replica.folder())?.url());
                Ok((!is_connected).then(|| clone.root().display().to_string()))
            };
            blocking(&self.context.jobs, find_unconnected).await
        };
        let (text, fix) = match inspect.await {
            Ok(folder) => (
                format!("the remote `nexus` of {} is missing or points elsewhere", folder?),
                "run `nexus repo add` in that folder".to_owned(),
            ),
            Err(RepoError::Git(error)) if error.is_disk_full() => (
                format!("the disk is full: {}", RepoError::Git(error)),
                "free space on this machine's disk".to_owned(),
            ),
            // The error has its own fix.
            Err(error @ RepoError::Git(nexus_git::GitError::Protected(_))) => {
                return Some(Problem { text: error.to_string(), fix: None });
            }
            Err(error) => (
                error.to_string(),
                format!("run `nexus repo add` in a clone, or `nexus repo clone {}`", entry.name),
            ),
        };
        Some(Problem { text, fix: Some(fix) })
    }
}

/// Returns the problem of a repository that no permanent machine has.
fn holders_problem(holders: &[Holder], temporary: &BTreeSet<NodeId>) -> Option<Problem> {
    let (text, fix) = if holders.is_empty() {
        (
            "no machine has added this repository",
            "run `nexus repo add` in a clone of it, or `nexus repo clone` on the machine that \
             restored its commits",
        )
    } else if holders.iter().all(|holder| temporary.contains(&holder.node)) {
        (
            "only temporary machines have this repository, so its commits leave with them",
            "run `nexus repo clone` or `nexus repo add` on a permanent machine",
        )
    } else {
        return None;
    };
    Some(Problem { text: text.to_owned(), fix: Some(fix.to_owned()) })
}

/// Returns the errors and delays that hold tasks up.
fn blocked_tasks(state: &dyn Read, repo: &RepoId) -> Result<Vec<Problem>, Fault> {
    let mut problems = Vec::new();
    for task in repos::unfinished_tasks_of(state, repo) {
        let task = task?;
        let is_active = |work: &Workflow| matches!(work.stage, Stage::InProgress | Stage::Merging);
        if let Some(why) = task.workflow.filter(is_active).and_then(|work| work.code?.blocked) {
            let text = format!("task {} is waiting: {why}", task.id);
            problems.push(Problem { text, fix: None });
        }
    }
    Ok(problems)
}

fn branch_view(target: &Target) -> contract::BranchView {
    contract::BranchView {
        branch: target.branch.clone(),
        head: target.head.commit.to_string(),
        queue: target.queue.iter().map(TaskId::to_string).collect(),
        check: target.settings.check.clone().filter(|check| !check.is_empty()),
        commands_incomplete: true,
    }
}

/// Describes a repository from the log alone.
fn logged_view(state: &dyn Read, entry: &Entry, own: NodeId) -> Result<RepoView, Fault> {
    let names = Machines::load(state)?;
    let configs = tasks::worker_configs(state)?;
    let machine = |holder: &Holder| {
        let offer = configs.get(&holder.node).and_then(|config| config.offer_in(&entry.id));
        RepoMachine {
            name: names.name(holder.node),
            folder: holder.folder.clone(),
            agent: offer.map(|offer| offer.agent.clone()),
            max_agents: offer.map_or(0, |offer| offer.max_agents),
            full: offer.is_some_and(|offer| offer.skips_approvals),
            is_local: holder.node == own,
        }
    };
    let Target { branch, head, settings, queue, reviewer, .. } = entry.target.clone();
    let is_worker = |holder: &&Holder| machine(holder).max_agents > 0;
    let broken = entry.holders.iter().filter(is_worker).filter_map(|holder| {
        let name = names.name(holder.node);
        let why = &holder.problem.as_ref()?.why;
        Some(Problem { text: format!("worker {name} cannot start tasks: {why}"), fix: None })
    });
    let alerts = repos::alerts(state)?.into_iter().filter(|it| it.repo == entry.id);
    let others = entry.targets.iter().filter(|other| other.branch != entry.target.branch);
    let is_command = |command: &String| !command.trim().is_empty();
    let pending = consent::pending_settings(state, &entry.id)?;
    Ok(RepoView {
        name: entry.name.clone(),
        id: entry.id.to_string(),
        branch,
        head: head.commit.0,
        machines: entry.holders.iter().map(machine).collect(),
        land: nexus_node_format::tasks::land_view(settings.land),
        commands_incomplete: true,
        setup: settings.setup.filter(is_command),
        check: settings.check.filter(is_command),
        check_timeout_seconds: settings.check_timeout_seconds.map(u64::from),
        caches: settings.caches,
        serial_checks: settings.has_serial_checks.unwrap_or(false),
        reviewer,
        approvers: approvers::names(&settings.approvers.unwrap_or_default(), &names),
        pending_settings: pending.map(|pending| contract::PendingSettings {
            from: names.name(pending.from),
            waiting_for: names.names(&pending.waiting_for),
            change: pending.change,
        }),
        container: entry.container.as_ref().map(container::view),
        environment: None,
        queue: queue.iter().map(TaskId::to_string).collect(),
        branches: others.map(branch_view).collect(),
        problems: alerts
            .map(|alert| Problem { text: alert.text, fix: None })
            .chain(holders_problem(&entry.holders, &temporary_members(state)?))
            .chain(broken)
            .chain(blocked_tasks(state, &entry.id)?)
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repository_needs_a_permanent_machine() {
        let problem = |nodes: &[NodeId]| {
            let holders: Vec<_> =
                nodes.iter().map(|node| Holder { node: *node, ..Holder::default() }).collect();
            holders_problem(&holders, &BTreeSet::from([NodeId(7), NodeId(8)]))
                .map(|problem| problem.text)
        };
        assert!(problem(&[]).unwrap().starts_with("no machine"));
        assert!(problem(&[NodeId(7), NodeId(8)]).unwrap().starts_with("only temporary machines"));
        assert_eq!(problem(&[NodeId(1), NodeId(7)]), None);
    }
}
