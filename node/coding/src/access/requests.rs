//! Pending and denied requests for access to this machine's agents.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use nexus_contract::rights::Access;
use nexus_domain::NodeId;
use nexus_domain::command::agents::Who;
use tokio::time::Instant;

/// The time for which a request stays pending after its last repeat.
const ASKS: Duration = Duration::from_secs(120);
/// The time for which a denial suppresses the same request.
const NO: Duration = Duration::from_secs(600);
/// Maximum number of requests. Further callers are refused without raising one.
const QUESTIONS_MAX: usize = 50;

/// Pending and denied access requests.
#[derive(Debug, Default)]
pub(crate) struct AccessRequests(Mutex<BTreeMap<AccessRequest, Word>>);

/// A caller's request for one permission.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AccessRequest {
    pub(crate) node: NodeId,
    pub(crate) by: String,
    pub(crate) access: Access,
}

/// The state of a request: pending or denied, and its expiry.
#[derive(Debug, Clone, Copy)]
struct Word {
    is_no: bool,
    until: Instant,
}

impl AccessRequests {
    /// Returns whether a request was denied. If not, and `insists` is set, raises or renews it.
    pub(crate) fn is_refused(&self, request: &AccessRequest, insists: bool) -> bool {
        let mut asked = nexus_rt::lock(&self.0);
        let now = Instant::now();
        asked.retain(|_, word| word.until > now);
        if let Some(word) = asked.get_mut(request) {
            if !word.is_no && insists {
                word.until = now + ASKS;
            }
            return word.is_no;
        }
        if insists && asked.len() < QUESTIONS_MAX {
            asked.insert(request.clone(), Word { is_no: false, until: now + ASKS });
        }
        false
    }

    /// Returns the pending requests.
    pub(crate) fn open(&self) -> Vec<AccessRequest> {
        let (asked, now) = (nexus_rt::lock(&self.0), Instant::now());
        let open = asked.iter().filter(|(_, word)| !word.is_no && word.until > now);
        open.map(|(request, _)| request.clone()).collect()
    }

    /// Denies a request for a limited time.
    pub(crate) fn refuse(&self, request: AccessRequest) {
        nexus_rt::lock(&self.0).insert(request, Word { is_no: true, until: Instant::now() + NO });
    }

    /// Removes the requests of a grantee whose permissions have changed.
    pub(crate) fn forget(&self, who: &Who) {
        let concerns = |request: &AccessRequest| match who {
            Who::Everybody => true,
            Who::Member(node) => request.node == *node,
            Who::Person(_) | Who::PersonAt(..) => who.includes(request.node, Some(&request.by)),
        };
        nexus_rt::lock(&self.0).retain(|request, _| !concerns(request));
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_question_without_an_answer_goes_and_a_no_lasts_longer() {
        let (requests, second) = (AccessRequests::default(), Duration::from_secs(1));
        let request = AccessRequest { node: 2, by: "person:anna".into(), access: Access::Read };
        assert!(!requests.is_refused(&request, false) && requests.open().is_empty());
        assert!(!requests.is_refused(&request, true));
        advance(second * 119).await;
        assert_eq!(requests.open(), std::slice::from_ref(&request));
        advance(second).await;
        assert!(requests.open().is_empty());
        requests.refuse(request.clone());
        advance(second * 599).await;
        assert!(requests.is_refused(&request, true) && requests.open().is_empty());
        advance(second).await;
        assert!(!requests.is_refused(&request, true) && requests.open().len() == 1);
    }
}
