//! Pending and denied requests for access to this machine's agents.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_contract::rights::Access;
use nexus_domain::NodeId;
use nexus_domain::command::agents::Grantee;
use tokio::sync::watch;
use tokio::time::Instant;

/// The time for which a request stays pending after its last repeat.
const PENDING_TTL: Duration = Duration::from_secs(120);
/// The time for which a denial suppresses the same request.
const DENIAL_TTL: Duration = Duration::from_secs(600);
/// Maximum number of requests. Further callers are refused without raising one.
const REQUESTS_MAX: usize = 50;

/// Pending and denied access requests.
#[derive(Debug, Default)]
pub(crate) struct AccessRequests {
    states: Mutex<BTreeMap<AccessRequest, RequestState>>,
    changes: watch::Sender<()>,
}

/// A caller's request for one permission.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AccessRequest {
    pub(crate) node: NodeId,
    pub(crate) by: String,
    pub(crate) access: Access,
    /// The only folder that the request covers; `None` means all folders.
    pub(crate) folder: Option<String>,
}

impl AccessRequest {
    fn is_of(&self, who: &Grantee) -> bool {
        match who {
            Grantee::Everybody => true,
            Grantee::Member(node) => self.node == *node,
            Grantee::Person(_) | Grantee::PersonAt(..) => who.includes(self.node, Some(&self.by)),
        }
    }
}

/// The state of a request: pending or denied, and its expiry.
#[derive(Debug, Clone, Copy)]
struct RequestState {
    is_denied: bool,
    until: Instant,
}

impl AccessRequests {
    /// Returns whether a request was denied. If not, raises or renews it if `may_raise` is set.
    pub(crate) fn is_denied_or_raise(&self, request: &AccessRequest, may_raise: bool) -> bool {
        let mut requests = nexus_rt::lock(&self.states);
        let now = Instant::now();
        requests.retain(|_, state| state.until > now);
        if let Some(state) = requests.get_mut(request) {
            if !state.is_denied && may_raise {
                state.until = now + PENDING_TTL;
            }
            return state.is_denied;
        }
        if may_raise && requests.len() < REQUESTS_MAX {
            requests.insert(
                request.clone(),
                RequestState { is_denied: false, until: now + PENDING_TTL },
            );
            self.changes.send_replace(());
        }
        false
    }

    /// Returns a channel that signals when a request is raised, denied or granted.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    /// Returns the pending requests.
    pub(crate) fn pending(&self) -> Vec<AccessRequest> {
        let requests = nexus_rt::lock(&self.states);
        let now = Instant::now();
        let pending = requests.iter().filter(|(_, state)| !state.is_denied && state.until > now);
        pending.map(|(request, _)| request.clone()).collect()
    }

    /// Denies a request for a limited time.
    pub(crate) fn deny(&self, request: AccessRequest) {
        nexus_rt::lock(&self.states)
            .insert(request, RequestState { is_denied: true, until: Instant::now() + DENIAL_TTL });
        self.changes.send_replace(());
    }

    /// Removes the requests of a grantee whose permissions have changed.
    pub(crate) fn remove_for(&self, who: &Grantee) {
        nexus_rt::lock(&self.states).retain(|request, _| !request.is_of(who));
        self.changes.send_replace(());
    }

    /// Denies the pending requests of a grantee, which a waiting caller would raise again.
    pub(crate) fn deny_for(&self, who: &Grantee) {
        self.pending().into_iter().filter(|it| it.is_of(who)).for_each(|it| self.deny(it));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pending_request_expires_sooner_than_a_denial() {
        let requests = AccessRequests::default();
        let second = Duration::from_secs(1);
        let request = AccessRequest {
            node: NodeId(2),
            by: "person:anna".into(),
            access: Access::Read,
            folder: None,
        };
        assert!(!requests.is_denied_or_raise(&request, false) && requests.pending().is_empty());
        assert!(!requests.is_denied_or_raise(&request, true));
        advance(second * 119).await;
        assert_eq!(requests.pending(), std::slice::from_ref(&request));
        advance(second).await;
        assert!(requests.pending().is_empty());
        requests.deny(request.clone());
        advance(second * 599).await;
        assert!(requests.is_denied_or_raise(&request, true) && requests.pending().is_empty());
        advance(second).await;
        assert!(!requests.is_denied_or_raise(&request, true) && requests.pending().len() == 1);
    }
}
