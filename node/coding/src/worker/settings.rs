//! Worker settings: the repositories in which this machine starts agents, and its daily token
//! limit.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use nexus_contract::workers::{Offer, WorkerList, WorkerRequest, WorkerView};
use nexus_contract::{ApiError, ErrorCode};
use nexus_domain::command::{BoardCommand, board as command};
use nexus_domain::{Command, Event, people, tasks};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::machines::Machines;
use nexus_node_core::{Call, Context, names};

use super::assignments::{propose, wait_for_event};
use super::worktrees::run_git;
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
}

impl WorkerSettings {
    pub(crate) fn new(components: &Components) -> Arc<Self> {
        Arc::new(Self {
            context: components.context.clone(),
            models: Arc::clone(&components.models),
            usage: Arc::clone(&components.usage),
        })
    }

    /// Returns the worker settings of all machines.
    ///
    /// # Errors
    /// If the local state cannot be read.
    pub async fn list(&self) -> Result<WorkerList, ApiError> {
        let (all, machines) = self
            .context
            .read(|view| Ok((tasks::worker_configs(view)?, Machines::load(view)?)))
            .await?
            .value;
        let offer = |it: command::Offer| Offer {
            folder: it.folder,
            agent: it.agent,
            most: it.max_agents,
            free: it.skips_approvals,
        };
        let shown = all.into_iter().map(|(node, row)| WorkerView {
            machine: machines.name(node),
            offers: row.offers.into_iter().map(offer).collect(),
            tokens_a_day: row.tokens_a_day,
            is_over_budget: row.is_over_budget,
        });
        Ok(WorkerList { machines: shown.collect() })
    }

    /// Changes this machine's worker settings.
    ///
    /// # Errors
    /// If the settings are invalid, or the log refuses them.
    pub async fn update(&self, request: WorkerRequest) -> Result<WorkerList, ApiError> {
        if !people::is_person(&request.by) {
            return Err(ApiError::of_field(
                ErrorCode::InvalidArguments,
                "by",
                "must be a person: use person:NAME",
            ));
        }
        let call = Call::new("nexus task", CallerState::Known(person_caller(&request.by)));
        if let Some(offer) = request.offer {
            let offer = self.validate_offer(offer).await?;
            self.context.propose(&call, Command::Board(BoardCommand::Offer(offer))).await?;
        }
        if let Some(tokens) = request.tokens_a_day {
            let limit = BoardCommand::SetTokenLimit(Some(tokens).filter(|tokens| *tokens > 0));
            self.context.propose(&call, Command::Board(limit)).await?;
            self.check_daily_limit().await;
        }
        self.list().await
    }

    /// Withdraws the offers of a removed agent, whose tasks would all fail.
    ///
    /// # Errors
    /// If the log refuses the command, or no quorum answers.
    pub async fn withdraw_offers(&self, agent: &str) -> Result<(), ApiError> {
        let tasks::WorkerConfig { by, offers, .. } = self.own();
        let call = Call::new("nexus agents", CallerState::Known(person_caller(&by)));
        for offer in offers.into_iter().filter(|offer| offer.agent.eq_ignore_ascii_case(agent)) {
            let end = BoardCommand::Offer(command::Offer { max_agents: 0, ..offer });
            self.context.propose(&call, Command::Board(end)).await?;
        }
        Ok(())
    }

    /// Returns this machine's worker settings.
    pub(crate) fn own(&self) -> tasks::WorkerConfig {
        let mut all =
            self.context.cluster.read_local(|view| tasks::worker_configs(view)).unwrap_or_default();
        all.remove(&self.context.cluster.node()).unwrap_or_default()
    }

    /// Checks the daily token limit periodically while one is set.
    pub(crate) async fn watch_daily_limit(&self) {
        let mut hints = self.context.cluster.hints();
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
        let is_used_up = self.usage.tokens_today().await >= most;
        if is_used_up != is_over_budget {
            // The next check retries a failed write.
            propose(&self.context.cluster, BoardCommand::SetOverBudget(is_used_up)).await.ok();
        }
    }

    async fn validate_offer(&self, offer: Offer) -> Result<command::Offer, ApiError> {
        let Offer { folder, agent, most, free } = offer;
        let given = PathBuf::from(&folder);
        let found =
            run_git(&self.context.jobs, move || nexus_agents::worktrees::repository(&given)).await;
        let found = found.map_err(ApiError::invalid)?;
        let root = match found.filter(|_| Path::new(&folder).is_absolute()) {
            Some(root) => root,
            // An offer can be ended after its folder is gone.
            None if most == 0 => PathBuf::from(folder),
            None => {
                let text = format!(
                    "{folder} is not in a git repository that has a commit: choose another folder"
                );
                return Err(ApiError::invalid(text).with_field("folder"));
            }
        };
        if most > 0 {
            let (kind, _) = self.models.resolve(&agent)?;
            let is_unconfined =
                nexus_vendors::of(kind).is_some_and(|it| !it.driver().can_confine());
            if is_unconfined && !free {
                return Err(ApiError::invalid(format!(
                    "{kind} cannot be restricted to a task's worktree: choose another agent, or \
                     give it full access (--full)"
                )));
            }
            self.models.check_installed(&agent)?;
        }
        let project = names::composed(&root.file_name().unwrap_or_default().to_string_lossy());
        Ok(command::Offer {
            project,
            folder: root.display().to_string(),
            agent,
            max_agents: most,
            skips_approvals: free,
        })
    }
}
