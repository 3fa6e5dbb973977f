//! Writes people's visits to their Inbox to the log, without making the Inbox wait for a quorum.

use std::collections::BTreeMap;
use std::sync::Mutex;

use nexus_domain::command::NotificationCommand;
use nexus_domain::command::notifications::WorkTotals;
use nexus_domain::limits::notifications::PEOPLE_MAX;
use nexus_domain::{Actor, Command, senders, visits};
use nexus_node_core::Context;
use nexus_raft::{Cluster, Request};
use tokio::sync::Notify;

/// The visits that have not been offered to the log.
#[derive(Debug, Default)]
pub(crate) struct NewVisits {
    by_person: Mutex<BTreeMap<String, WorkTotals>>,
    has_new: Notify,
}

impl NewVisits {
    /// Queues a visit, if the log needs it.
    pub(crate) fn add(&self, context: &Context, person: &str) {
        let seen = context.cluster.read_local(|view| {
            if senders::is_restricted(view, context.cluster.node())? {
                return Ok(None);
            }
            visits::to_record(view, person, context.clock.wall_millis())
        });
        let Ok(Some(seen)) = seen else { return };
        let mut by_person = nexus_rt::lock(&self.by_person);
        if by_person.len() < PEOPLE_MAX {
            by_person.insert(person.to_owned(), seen);
            self.has_new.notify_one();
        }
    }

    /// Writes the queued visits. If one is lost, the next summary covers a longer time.
    pub(crate) async fn replicate(&self, cluster: &Cluster) {
        loop {
            self.has_new.notified().await;
            let queued = nexus_rt::lock(&self.by_person).clone();
            for (person, seen) in queued {
                let visit = NotificationCommand::Visit { person: person.clone(), seen };
                let command = Command::Notification(visit);
                let request = Request { actor: Actor::Node, id: None, command };
                if let Err(error) = Box::pin(cluster.propose(request)).await {
                    tracing::debug!(%error, "a visit to the Inbox is not replicated");
                }
                // This also drops a reload that was queued during the write.
                nexus_rt::lock(&self.by_person).remove(&person);
            }
        }
    }
}
