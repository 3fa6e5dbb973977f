//! Worker settings: the repositories in which this machine starts agents, and its daily token
//! limit.

use std::sync::Arc;
use std::time::Duration;

use nexus_contract::agents::AgentKind;
use nexus_contract::workers::{Offer, Pause, WorkerList, WorkerRequest, WorkerView};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::BoardCommand;
use nexus_domain::command::workers::Power;
use nexus_domain::{Command, Event, people, repos, tasks};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context};
use nexus_node_format::time;
use nexus_node_repos::Containers;
use nexus_rt::boxed;

use super::agent_trials::AgentTrials;
use super::assignments::{propose, wait_for_event};
use super::logins::Logins;
use crate::components::Components;
use crate::models::Models;
use crate::usage::Usage;

/// The interval for checking the daily limit. It is also checked whenever a task ends.
const LIMIT_CHECK_INTERVAL: Duration = Duration::from_secs(60);

/// Reads and changes this machine's worker settings, and applies its daily limit.
#[derive(Debug)]
pub struct WorkerSettings {
    context: Context,
    models: Arc<Models>,
    usage: Arc<Usage>,
    containers: Arc<Containers>,
    pub(crate) logins: Logins,
    pub(crate) trials: AgentTrials,
}

impl WorkerSettings {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            models: Arc::clone(&components.models),
            usage: Arc::clone(&components.usage),
            containers: Arc::clone(&components.repos.containers),
            logins: Logins::new(&components.programs, &components.context.data),
            trials: AgentTrials::new(components),
        })
    }

    /// Returns the worker settings of all machines.
    ///
    /// # Errors
    /// If the local state cannot be read.
    #[boxed]
    pub async fn list(&self) -> Result<WorkerList, ApiError> {
        let (all, machines, repos) = self
            .context
            .read(|view| {
                Ok((tasks::worker_configs(view)?, Machines::load(view)?, repos::all(view)?))
            })
            .await?
            .value;
        let offer = |it: tasks::Offer| Offer {
            folder: it.folder,
            agent: it.agent,
            most: it.max_agents,
            free: it.skips_approvals,
        };
        let problem = |repo: &repos::Repository, node| {
            Some(format!("{}: {}", repo.name, repo.holder(node)?.problem.as_ref()?.why))
        };
        let shown = all.into_iter().map(|(node, row)| WorkerView {
            machine: machines.name(node),
            labels: row.labels().cloned().collect(),
            on_battery: row.power() == Power::Battery,
            is_local: node == self.context.cluster.node(),
            offers: row.offers.into_iter().map(offer).collect(),
            tokens_a_day: row.tokens_a_day,
            is_over_budget: row.is_over_budget,
            problems: repos.iter().filter_map(|repo| problem(repo, node)).collect(),
            pauses: (row.pauses.into_iter())
                .map(|it| Pause { agent: it.agent, until: time::text(it.until), why: it.why })
                .collect(),
        });
        Ok(WorkerList { machines: shown.collect() })
    }

    /// Returns the reason why this worker could sleep during a task, if there is one.
    #[boxed]
    pub async fn sleep_risk(&self) -> Option<String> {
        self.own().offers.first()?;
        super::awake::sleep_risk(&self.context.jobs).await
    }

    /// Changes this machine's worker settings.
    ///
    /// # Errors
    /// If the settings are invalid, or the log refuses them.
    #[boxed]
    pub async fn update(&self, request: WorkerRequest) -> Result<WorkerList, ApiError> {
        if !people::is_person(&request.by) {
            return Err(ApiError::of_field(
                ErrorCode::InvalidArguments,
                "by",
                "must be a person: use person:NAME",
            ));
        }
        let call = Call::new("nexus task", CallerState::Known(person_caller(&request.by)));
        if let Some(tokens) = request.tokens_a_day {
            let limit = BoardCommand::SetTokenLimit(Some(tokens).filter(|tokens| *tokens > 0));
            self.context.propose(&call, Command::Board(limit)).await?;
            self.check_daily_limit().await;
        }
        if let Some(labels) = request.labels {
            self.context.propose(&call, Command::Board(BoardCommand::SetLabels(labels))).await?;
        }
        self.list().await
    }

    /// Withdraws the offers of a removed agent, whose tasks would all fail.
    ///
    /// # Errors
    /// If the log refuses the command, or no quorum answers.
    #[boxed]
    pub async fn withdraw_offers(&self, agent: &str) -> Result<(), ApiError> {
        let tasks::WorkerConfig { by, offers, .. } = self.own();
        let call = Call::new("nexus agents", CallerState::Known(person_caller(&by)));
        for offer in offers.into_iter().filter(|offer| offer.agent.eq_ignore_ascii_case(agent)) {
            let end = BoardCommand::Withdraw(offer.project);
            self.context.propose(&call, Command::Board(end)).await?;
        }
        Ok(())
    }

    /// Checks that this machine can start an agent for tasks, and returns the other agents that it
    /// can start with the same permissions. An agent that `is_in_image` need not be installed.
    ///
    /// # Errors
    /// If the agent is unknown or not installed, or needs full access and does not get it.
    pub fn check_agent(
        &self,
        agent: &str,
        skips_approvals: bool,
        is_in_image: bool,
    ) -> Result<Vec<String>, ApiError> {
        if is_in_image {
            return self.check_permitted(agent, skips_approvals).map(|()| Vec::new());
        }
        self.check_usable(agent, skips_approvals)?;
        Ok(self.other_agents(agent, skips_approvals))
    }

    /// Returns the further agents that this machine can start for the tasks of a repository.
    pub(crate) async fn other_agents_in(&self, offer: &tasks::Offer) -> Vec<String> {
        let Ok(Some(plan)) = self.containers.plan(&offer.repo, None) else {
            return self.other_agents(&offer.agent, offer.skips_approvals);
        };
        let in_image = Box::pin(self.containers.agents(&plan)).await.into_iter().map(AgentKind::id);
        in_image
            .filter(|name| !name.eq_ignore_ascii_case(&offer.agent))
            .filter(|name| self.check_permitted(name, offer.skips_approvals).is_ok())
            .map(str::to_owned)
            .collect()
    }

    /// Returns the agents and added models that this machine can start for tasks, except one.
    fn other_agents(&self, agent: &str, skips_approvals: bool) -> Vec<String> {
        let added = self.models.added_names();
        let mut all = AgentKind::ALL.map(|kind| kind.id().to_owned()).to_vec();
        all.retain(|id| !added.contains(id));
        all.into_iter()
            .chain(added)
            .filter(|name| !name.eq_ignore_ascii_case(agent))
            .filter(|name| self.check_usable(name, skips_approvals).is_ok())
            .collect()
    }

    /// Returns this machine's worker settings.
    pub(crate) fn own(&self) -> tasks::WorkerConfig {
        let mut all =
            self.context.cluster.read_local(|view| tasks::worker_configs(view)).unwrap_or_default();
        all.remove(&self.context.cluster.node()).unwrap_or_default()
    }

    /// Checks the daily token limit periodically while one is set.
    pub(crate) async fn watch_daily_limit(&self) {
        let mut hints = self.context.cluster.background_hints();
        loop {
            if self.own().tokens_a_day.is_some() {
                self.check_daily_limit().await;
                tokio::time::sleep(LIMIT_CHECK_INTERVAL).await;
            } else {
                wait_for_event(&mut hints, |event| *event == Event::Team).await;
            }
        }
    }

    /// Records in the log whether the daily limit is reached, if that has changed.
    pub(crate) async fn check_daily_limit(&self) {
        let tasks::WorkerConfig { tokens_a_day: Some(most), is_over_budget, .. } = self.own()
        else {
            return;
        };
        let is_used_up = self.usage.tokens_in_last_day().await >= most;
        if is_used_up != is_over_budget {
            // The next check retries a failed write.
            propose(&self.context.cluster, BoardCommand::SetOverBudget(is_used_up)).await.ok();
        }
    }

    /// Checks that this machine can start an agent for tasks.
    pub(crate) fn check_usable(&self, agent: &str, skips_approvals: bool) -> Result<(), ApiError> {
        self.check_permitted(agent, skips_approvals)?;
        self.models.check_installed(agent)
    }

    /// Checks that an agent is known, and needs no more permissions than it gets.
    fn check_permitted(&self, agent: &str, skips_approvals: bool) -> Result<(), ApiError> {
        let (kind, added) = self.models.resolve(agent)?;
        let is_unconfined = nexus_vendors::driver_of(kind).is_some_and(|it| !it.can_confine());
        if is_unconfined && !skips_approvals {
            let name = added.as_deref().unwrap_or(kind.name());
            return Err(ApiError::invalid(format!(
                "{name} cannot be restricted to a task's worktree: choose another agent, or give \
                 it full access (--full)"
            )));
        }
        Ok(())
    }
}
