//! Wiring: builds the components of this crate, and runs their background jobs.
//! `purges` and `reverts` have the two commands that need several components.

mod attachments;
mod purges;
mod reverts;

use std::sync::Arc;

use nexus_contract::ApiError;
use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{Command, Reply};
use nexus_node_core::caller::{CallerState, person_caller};
use nexus_node_core::{Call, Context};
use nexus_rt::boxed;
use nexus_vendors::Homes;
use tokio_util::sync::CancellationToken;

use crate::consent_gate::ConsentGate;
use crate::consent_reports::ConsentReports;
use crate::registry::check_person;
use crate::reviews::ReviewChecks;
use crate::{
    Checks, Containers, Environments, MergeQueue, Origins, Previews, PullRequests, Registry,
    Replicas, WorkspaceFolders,
};

/// The command's name in errors.
const COMMAND: &str = "nexus task";

/// The components for repositories that other crates call.
#[derive(Debug)]
pub struct Repos {
    /// This machine's replicas, and transfers between machines.
    pub replicas: Arc<Replicas>,
    /// Describes the containers of agents and commands.
    pub containers: Arc<Containers>,
    /// Decides where commands run.
    pub environments: Arc<Environments>,
    /// Refuses work to which this machine's owner has not consented.
    pub gate: Arc<ConsentGate>,
    /// The parents of workspaces.
    pub folders: WorkspaceFolders,
    /// Runs a repository's setup and check commands.
    pub checks: Arc<Checks>,
    /// Shows results running.
    pub previews: Arc<Previews>,
    /// Follows each repository's origin, and pushes to it.
    pub origins: Arc<Origins>,
    /// Opens and follows pull requests, and reads issues.
    pub pull_requests: Arc<PullRequests>,
    /// Lands accepted tasks.
    pub queue: Arc<MergeQueue>,
    /// Adds, lists and removes repositories, and accepts pushes.
    pub registry: Arc<Registry>,
    context: Context,
}

impl Repos {
    /// Builds the components. No git runs until a repository needs it.
    pub fn new(context: &Context, homes: &Homes) -> Arc<Self> {
        let replicas = Replicas::new(context);
        let containers = Containers::new(context, &replicas, homes);
        let environments = Environments::new(context, &containers, &homes.user);
        let folders = WorkspaceFolders::prepare(&context.data, &homes.user);
        let gate = ConsentGate::new(&context.cluster, &environments);
        let checks = Checks::new(context, &replicas, &containers, &environments, &gate, &folders);
        let previews = Previews::new(context, &replicas, &checks);
        let origins = Origins::new(context, &replicas, &checks);
        let pull_requests = PullRequests::new(context, &replicas, &checks, &origins);
        let queue = MergeQueue::new(context, &replicas, &checks, &origins, &pull_requests);
        let registry =
            Registry::new(context, &replicas, &checks, &containers, &environments, &origins);
        Arc::new(Self {
            replicas,
            containers,
            environments,
            gate,
            folders,
            checks,
            previews,
            origins,
            pull_requests,
            queue,
            registry,
            context: context.clone(),
        })
    }

    async fn propose_as(&self, person: &str, command: RepoCommand) -> Result<Reply, ApiError> {
        check_person(person)?;
        let call = Call::new(COMMAND, CallerState::Known(person_caller(person)));
        Ok(self.context.propose(&call, Command::Repo(command.truncated())).await?.reply)
    }

    /// Runs the background jobs until the token is cancelled.
    #[boxed]
    pub async fn run(self: Arc<Self>, token: CancellationToken) {
        let reviews =
            ReviewChecks { context: &self.context, replicas: &self.replicas, checks: &self.checks };
        let jobs = futures::future::join5(
            Box::pin(reviews.run()),
            Box::pin(self.registry.update_launcher()),
            Box::pin(futures::future::join(
                self.replicas.run(),
                self.registry.delete_relay_copies(),
            )),
            Box::pin(self.origins.run()),
            Box::pin(self.queue.run()),
        );
        let consent = ConsentReports {
            context: &self.context,
            gate: &self.gate,
            containers: &self.containers,
            replicas: &self.replicas,
            origins: &self.origins,
        };
        let jobs = futures::future::join5(
            jobs,
            Box::pin(consent.run()),
            Box::pin(self.pull_requests.run()),
            Box::pin(futures::future::join4(
                self.checks.keep_baselines(),
                self.checks.keep_project_facts(),
                self.checks.end_pauses(),
                self.checks.retry_red_bases(),
            )),
            Box::pin(self.containers.remove_leftovers()),
        );
        token.run_until_cancelled(jobs).await;
    }
}
