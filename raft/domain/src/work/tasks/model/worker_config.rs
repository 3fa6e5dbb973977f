//! The configuration of a worker machine.

use alloc::string::String;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};
use nexus_ids::RepoId;

use crate::protocol::command::repos::Pause;
use crate::protocol::command::workers::{Hardware, Power};

/// A repository in which a machine starts agents for tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Offer {
    /// The repository's name.
    #[n(0)]
    pub project: String,
    /// The owner's clone.
    #[n(1)]
    pub folder: String,
    /// The coding agent to start.
    #[n(2)]
    pub agent: String,
    /// The maximum number of agents that work on the machine at once.
    #[n(3)]
    pub max_agents: u32,
    /// True if the agents run commands without asking for approval.
    #[n(4)]
    pub skips_approvals: bool,
    /// The repository's id.
    #[n(5)]
    pub repo: RepoId,
    /// The other coding agents that a task may name.
    #[n(6)]
    pub other_agents: Vec<String>,
}

impl Offer {
    /// Returns all agents that the machine can start, the default one first.
    pub fn agents(&self) -> impl Iterator<Item = &str> {
        [&self.agent].into_iter().chain(&self.other_agents).map(String::as_str)
    }
}

/// The configuration of a worker machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct WorkerConfig {
    /// The repositories in which the machine starts agents.
    #[n(0)]
    pub offers: Vec<Offer>,
    /// The person who last changed the configuration.
    #[n(1)]
    pub by: String,
    /// The daily token budget, after which the machine gets no more tasks.
    #[n(2)]
    pub tokens_a_day: Option<u64>,
    /// True if the daily budget is used up.
    #[n(3)]
    pub is_over_budget: bool,
    /// The agents that the machine does not start for now, if there are any.
    #[cbor(n(4), with = "crate::protocol::omitted", has_nil)]
    pub pauses: Vec<Pause>,
    /// The labels that the owner has added, if there are any.
    #[cbor(n(5), with = "crate::protocol::omitted", has_nil)]
    pub added_labels: Vec<String>,
    /// The hardware, as the machine last reported.
    #[n(6)]
    pub hardware: Option<Hardware>,
}

impl WorkerConfig {
    /// Returns whether there is nothing to keep: no repository, and no choice of the owner.
    pub(crate) fn is_empty(&self) -> bool {
        self.offers.is_empty() && self.tokens_a_day.is_none() && self.added_labels.is_empty()
    }

    /// Returns all labels.
    pub fn labels(&self) -> impl Iterator<Item = &String> {
        self.hardware.iter().flat_map(|it| &it.labels).chain(self.added_labels.iter())
    }

    /// Returns whether the machine has all of these labels.
    pub fn has_labels<'a>(&self, needs: impl IntoIterator<Item = &'a String>) -> bool {
        needs.into_iter().all(|needed| self.labels().any(|label| label == needed))
    }

    /// Returns the power source. A machine that has not reported one counts as stationary.
    #[must_use]
    pub fn power(&self) -> Power {
        self.hardware.as_ref().map(|it| it.power).unwrap_or_default()
    }

    /// Returns the offer for a project. A task without a project matches only if the machine has
    /// exactly one offer.
    #[must_use]
    pub fn offer_for(&self, project: &str) -> Option<&Offer> {
        match self.offers.as_slice() {
            [only] if project.is_empty() => Some(only),
            all => all.iter().find(|offer| offer.project == project),
        }
    }

    /// Returns the offer for an added repository, by the repository's id.
    #[must_use]
    pub fn offer_in(&self, repo: &RepoId) -> Option<&Offer> {
        self.offers.iter().find(|offer| offer.repo == *repo)
    }

    /// Returns the pause of an agent.
    #[must_use]
    pub fn pause_of(&self, agent: &str) -> Option<&Pause> {
        self.pauses.iter().find(|pause| pause.agent.eq_ignore_ascii_case(agent))
    }

    /// Removes and returns all pauses, except that of one agent, which ends.
    pub(crate) fn take_other_pauses(&mut self, agent: &str) -> Vec<Pause> {
        let mut pauses = core::mem::take(&mut self.pauses);
        pauses.retain(|pause| !pause.agent.eq_ignore_ascii_case(agent));
        pauses
    }
}
