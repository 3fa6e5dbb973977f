//! The marks with which people dismiss the warnings of repositories.
//!
//! Some warnings have the same key each time that their problem occurs. A mark therefore also
//! covers the changes that can separate two occurrences. A landing is not among them.

use nexus_contract::inbox::RepositoryAlert;
use nexus_domain::{Fault, Read, events, repos};
use nexus_node_format::inbox;

/// The number of recent events of one action that are searched for a repository's latest one.
const EVENTS_MAX: usize = 100;

/// Returns the key that marks the current occurrence of a warning as dismissed.
pub(super) fn mark(state: &dyn Read, alert: &RepositoryAlert) -> Result<String, Fault> {
    Ok(inbox::dismissal_key(alert, &occurrence(state, alert)?))
}

/// Returns a text that changes when a warning's problem ends or comes back.
fn occurrence(state: &dyn Read, alert: &RepositoryAlert) -> Result<String, Fault> {
    let is_single_copy = alert.key.ends_with(":single-copy");
    if !is_single_copy && !alert.key.ends_with(":origins") {
        // The same head can be rescued again after its branch was deleted.
        let is_branch = |branch: &str| alert.key.contains(branch);
        let mut drops = events_of(state, "repo.drop_rescued", alert)?.into_iter();
        let last = drops.find(|event| event.detail.as_deref().is_some_and(is_branch));
        return Ok(last.map(|event| event.at.to_string()).unwrap_or_default());
    }
    // Both problems depend on the repository's machines, so one leaves between two occurrences.
    let removals =
        [events_of(state, "repo.remove", alert)?, events::list(state, Some("node.remove"), 1)?];
    let last = removals.iter().flatten().map(|event| event.at).max();
    let mut parts = vec![last.unwrap_or(0).to_string()];
    if is_single_copy && let Some(repo) = repos::by_name(state, &alert.repository)? {
        // A push to origin also ends the problem, and the next landing brings it back.
        let targets = repo.target.iter().chain(repo.branches.iter().flatten());
        parts.extend(targets.filter_map(|it| it.origin_tip.as_ref()).map(ToString::to_string));
    }
    Ok(parts.join(" "))
}

/// Returns the recent events of an action in a warning's repository, newest first.
fn events_of(
    state: &dyn Read,
    action: &str,
    alert: &RepositoryAlert,
) -> Result<Vec<events::EventRow>, Fault> {
    let mut found = events::list(state, Some(action), EVENTS_MAX)?;
    found.retain(|event| event.target.as_ref() == Some(&alert.repository));
    Ok(found)
}
