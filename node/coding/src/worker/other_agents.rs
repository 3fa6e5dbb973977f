//! Tells the log which further agents this machine can start in each of its repositories.

use std::collections::BTreeMap;
use std::time::Duration;

use nexus_domain::command::repos::RepoCommand;
use nexus_domain::{Event, RepoId};
use nexus_node_core::Context;
use nexus_node_repos::propose;
use tokio::time::timeout;

use super::assignments::wait_for_event;
use super::settings::WorkerSettings;

/// The interval for noticing agents that were installed or removed.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Keeps the log's list of agents current. Never returns.
pub(crate) async fn keep_current(context: &Context, settings: &WorkerSettings) {
    let mut hints = context.cluster.background_hints();
    let mut reported = BTreeMap::<RepoId, Vec<String>>::new();
    loop {
        let offers = settings.own().offers;
        for offer in &offers {
            let agents = settings.other_agents_in(offer).await;
            // The log may shorten the list, which must not repeat the write.
            if agents == *reported.get(&offer.repo).unwrap_or(&offer.other_agents) {
                continue;
            }
            let repo = offer.repo.clone();
            let command = RepoCommand::SetAgents { repo, other_agents: agents.clone() };
            if Box::pin(propose(&context.cluster, command)).await.is_ok() {
                reported.insert(offer.repo.clone(), agents);
            }
        }

        let changed = wait_for_event(&mut hints, |event| *event == Event::Team);
        if offers.is_empty() {
            changed.await;
        } else {
            timeout(REFRESH_INTERVAL, changed).await.ok();
        }
    }
}
