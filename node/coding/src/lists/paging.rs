//! Lists and searches of any length, fetched from a machine in pages that fit into a frame.

use std::sync::Arc;

use nexus_agents::sessions::Listing;
use nexus_contract::ApiError;
use nexus_contract::agents::Session;
use nexus_contract::coding::SessionList;
use nexus_contract::newer_agents::has_unknown_agent;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::components::Components;
use crate::peers::Peers;
use crate::protocol::{AgentRequest, PAGE_MAX, SessionFilter, decode};
use crate::router::Router;

/// Maximum number of unreadable sessions that a note names.
const UNREADABLE_NAMED_MAX: usize = 10;
/// Maximum number of entries of unknown agents that a list skips before it ends.
const SKIPPED_MAX: usize = 20 * PAGE_MAX;

/// Fetches one machine's lists and searches page by page.
#[derive(Debug)]
pub(crate) struct Pager {
    peers: Arc<Peers>,
    router: Arc<Router>,
}

impl Pager {
    pub(crate) fn new(components: &Components, router: &Arc<Router>) -> Self {
        Self { peers: Arc::clone(&components.peers), router: Arc::clone(router) }
    }

    /// Fetches one more entry than `limit`, if there is one, with notes about what may be missing.
    /// `request` builds the request from the number of entries to skip and to return.
    pub(crate) async fn fetch_pages<T: DeserializeOwned>(
        &self,
        (by, machine, requests_access): (&str, Option<&str>, bool),
        limit: usize,
        request: impl Fn(usize, usize) -> AgentRequest,
    ) -> Result<(Vec<T>, Vec<String>), ApiError> {
        let name = machine.map_or_else(|| self.peers.own_name(), str::to_owned);
        let mut found = Vec::new();
        let wanted = limit.saturating_add(1);
        let mut skipped: usize = 0;
        loop {
            // Pages grow with the number of skipped entries, to keep the number of requests low.
            let count = (wanted - found.len()).saturating_add(skipped).min(PAGE_MAX);
            let request = request(found.len() + skipped, count);
            let page: Listing<Value> =
                self.router.send_request(by, machine, request, requests_access).await?;
            let is_last = page.found.len() < count;
            skipped += add_known(&mut found, page.found)?;
            if is_last || found.len() >= wanted || skipped >= SKIPPED_MAX {
                found.truncate(wanted);
                let notes =
                    [unreadable_note(&name, &page.unreadable), unknown_agents_note(&name, skipped)];
                return Ok((found, notes.into_iter().flatten().collect()));
            }
        }
    }

    /// Lists the sessions of one machine; `None` is this one.
    pub(crate) async fn sessions_of(
        &self,
        requester: (&str, Option<&str>, bool),
        filter: &SessionFilter,
    ) -> Result<SessionList, ApiError> {
        let page =
            |skip, limit| AgentRequest::Sessions(SessionFilter { skip, limit, ..filter.clone() });
        let (mut sessions, left_out) =
            self.fetch_pages::<Session>(requester, filter.limit, page).await?;
        let more = sessions.len() > filter.limit;
        sessions.truncate(filter.limit);
        Ok(SessionList { sessions, machines: Vec::new(), more, left_out })
    }
}

/// Appends the entries whose agent this version knows. Returns the number of other entries.
fn add_known<T: DeserializeOwned>(found: &mut Vec<T>, page: Vec<Value>) -> Result<usize, ApiError> {
    let (unknown, known): (Vec<_>, Vec<_>) = page.into_iter().partition(has_unknown_agent);
    found.extend(decode::<Vec<T>>(Value::Array(known))?);
    Ok(unknown.len())
}

fn unknown_agents_note(machine: &str, skipped: usize) -> Option<String> {
    (skipped > 0).then(|| {
        format!(
            "{machine} has sessions of an agent that this version of nexus does not know: run \
             `nexus upgrade` here to see them"
        )
    })
}

fn unreadable_note(machine: &str, sessions: &[String]) -> Option<String> {
    let named = sessions
        .iter()
        .take(UNREADABLE_NAMED_MAX)
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    let others = match sessions.len().saturating_sub(UNREADABLE_NAMED_MAX) {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    (!sessions.is_empty()).then(|| {
        format!(
            "{machine} could not read all of {named}{others}: a file is missing or unreadable, or \
             has a line over 16 MiB. Open the files there to see the rest"
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn entries_of_unknown_agents_are_counted_and_skipped() {
        let page = ["newer", "codex", "newer"].map(|agent| json!({"agent": agent}));
        let mut found: Vec<Value> = Vec::new();
        assert_eq!(add_known(&mut found, page.into()).unwrap(), 2);
        assert_eq!(found, [json!({"agent": "codex"})]);
    }
}
