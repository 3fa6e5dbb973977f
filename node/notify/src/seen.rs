//! The Inbox items that people have seen on this machine, and their replication to the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use nexus_domain::command::NotificationCommand;
use nexus_domain::limits::notifications::KEYS_MAX;
use nexus_domain::{Actor, Command, Fault, Read, cluster, notifications, senders};
use nexus_raft::{Cluster, Request};
use tokio::sync::Notify;
use tokio::time::Instant;

/// The number of marks in memory. Beyond it, the older half is dropped.
const MARKS_MAX: usize = 8_192;
/// The time for which an access request counts as seen.
const REQUEST_SEEN_FOR: Duration = Duration::from_secs(60);

/// The marks that were made on this machine.
#[derive(Debug, Default)]
pub(crate) struct SeenItems {
    marks: Mutex<Marks>,
    has_new: Notify,
}

#[derive(Debug, Default)]
struct Marks {
    /// The time at which each item was last shown, by person and key.
    shown_at: BTreeMap<(String, String), Instant>,
    /// The new keys of each person, which have not been offered to the log.
    new: BTreeMap<String, BTreeSet<String>>,
}

impl SeenItems {
    /// Records that a person sees items.
    pub(crate) fn mark(&self, person: &str, keys: Vec<String>) {
        let mut marks = nexus_rt::lock(&self.marks);
        let now = Instant::now();
        if marks.shown_at.len() > MARKS_MAX {
            let mut times: Vec<Instant> = marks.shown_at.values().copied().collect();
            let (_, median, _) = times.select_nth_unstable(MARKS_MAX / 2);
            marks.shown_at.retain(|_, at| *at > *median);
        }
        for key in keys.into_iter().filter(|key| notifications::is_key(key)) {
            if marks.shown_at.insert((person.to_owned(), key.clone()), now).is_none()
                && !is_request_key(&key)
            {
                let new = marks.new.entry(person.to_owned()).or_default();
                if new.len() < MARKS_MAX {
                    new.insert(key);
                }
                self.has_new.notify_one();
            }
        }
    }

    /// Returns whether a person has seen an item on this machine.
    pub(crate) fn includes(&self, person: &str, key: &str) -> bool {
        let id = (person.to_owned(), key.to_owned());
        let age = nexus_rt::lock(&self.marks).shown_at.get(&id).map(Instant::elapsed);
        age.is_some_and(|age| age < REQUEST_SEEN_FOR || !is_request_key(key))
    }

    /// Writes new marks to the log. One that is lost costs a needless notification at most.
    pub(crate) async fn replicate(&self, cluster: &Cluster) {
        loop {
            self.has_new.notified().await;
            let new = std::mem::take(&mut nexus_rt::lock(&self.marks).new);
            let node = cluster.node();
            let is_restricted = cluster.read_local(|it| senders::is_restricted(it, node)).ok();
            if is_restricted == Some(true) {
                // A temporary machine must not suppress the notifications of others.
                continue;
            }
            for (person, keys) in new {
                let keys = cluster.read_local(|view| needed_in_log(view, &person, keys));
                for keys in keys.unwrap_or_default().chunks(KEYS_MAX) {
                    let person = person.clone();
                    let keys = keys.to_vec();
                    let command = Command::Notification(NotificationCommand::Seen { person, keys });
                    let request = Request { actor: Actor::Node, id: None, command };
                    if let Err(error) = cluster.propose(request).await {
                        tracing::debug!(%error, "seen Inbox items are not replicated");
                        break;
                    }
                }
            }
        }
    }
}

/// Returns whether a key is that of an access request. It exists on one machine only, and a later
/// request for the same access has the same key.
fn is_request_key(key: &str) -> bool {
    key.starts_with("access-")
}

/// Returns the keys that the log lacks, if another machine or a webhook could need them.
fn needed_in_log(
    state: &dyn Read,
    person: &str,
    keys: BTreeSet<String>,
) -> Result<Vec<String>, Fault> {
    let is_needed = cluster::members(state)?.len() > 1
        || notifications::targets(state)?.iter().any(|target| target.person == person);
    if !is_needed {
        return Ok(Vec::new());
    }
    let known = notifications::seen(state, person)?;
    Ok(keys.into_iter().filter(|key| !known.includes(key, None)).collect())
}

#[cfg(test)]
mod tests {
    use nexus_contract::inbox::Pending;
    use nexus_contract::rights::{Access, AccessRequestView};
    use nexus_node_format::inbox::entries;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn marks_are_bounded_and_the_newest_stay() {
        let seen = SeenItems::default();
        for number in 0..3 * MARKS_MAX {
            seen.mark("person:ann", vec![format!("item-{number}"), "shown".to_owned()]);
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        assert!(nexus_rt::lock(&seen.marks).shown_at.len() <= MARKS_MAX + 2);
        assert!(seen.includes("person:ann", "shown"));
        assert!(!seen.includes("person:ann", "item-0") && !seen.includes("person:bob", "shown"));
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_access_request_is_new_again() {
        let machine = "sofa".to_owned();
        let by = "person:bob".to_owned();
        let access_requests =
            vec![AccessRequestView { machine, by, access: Access::Read, folder: None }];
        let pending = Pending { access_requests, ..Pending::default() };
        let key = entries(&pending, "person:ann").remove(0).0.key;
        let seen = SeenItems::default();
        seen.mark("person:ann", vec![key.clone()]);
        assert!(seen.includes("person:ann", &key) && nexus_rt::lock(&seen.marks).new.is_empty());
        tokio::time::advance(REQUEST_SEEN_FOR).await;
        assert!(!seen.includes("person:ann", &key));
    }
}
