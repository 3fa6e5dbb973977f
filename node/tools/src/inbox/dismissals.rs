//! The marks with which people dismiss the warnings of repositories.
//!
//! Some warnings have the same key each time that their problem occurs, and the log does not record
//! when a problem ends. A mark therefore also covers the changes that can separate two occurrences.
//! If it is unclear whether a change has ended the problem, the warning returns.

use nexus_contract::inbox::RepositoryAlert;
use nexus_domain::events::{self, EventRow};
use nexus_domain::repos::{self, Repository};
use nexus_domain::{Fault, NodeId, Read, TaskId, tasks};
use nexus_node_core::machines::Machines;
use nexus_node_format::inbox;

/// The number of recent events of one action that are searched for a repository's latest one.
const EVENTS_MAX: usize = 100;
/// The actions by which a machine gets or loses its copy of a repository.
const HOLDER_ACTIONS: [&str; 4] = ["repo.add", "board.offer", "repo.remove", "node.remove"];

/// Returns the keys that dismiss the current occurrence of a warning. A dismissal stores all of
/// them, and lasts as long as any of them stays the same.
pub(super) fn marks(state: &dyn Read, alert: &RepositoryAlert) -> Result<Vec<String>, Fault> {
    let occurrences = match repos::by_name(state, &alert.repository)? {
        Some(repo) if alert.key.ends_with(":single-copy") => single_copy(state, &repo)?,
        Some(repo) if alert.key.ends_with(":origins") => vec![different_origins(state, &repo)?],
        _ => vec![rescued_head(state, alert)?],
    };
    Ok(occurrences.iter().map(|occurrence| inbox::dismissal_key(alert, occurrence)).collect())
}

/// Identifies an occurrence of "single copy". A second copy ends it, and so does a push to origin.
fn single_copy(state: &dyn Read, repo: &Repository) -> Result<Vec<String>, Fault> {
    let holder = repo.holders.first().map(|holder| holder.node);
    let second_copy = latest(state, |event| suggests_second_copy(event, &repo.name, holder))?;
    let targets = repo.target.iter().chain(repo.branches.iter());
    let tips: Vec<String> =
        targets.filter_map(|it| it.origin_tip.as_ref()).map(ToString::to_string).collect();
    Ok(single_copy_occurrences(second_copy, &tips, last_landing(state, repo)?))
}

/// Returns one text that a landing leaves unchanged, and one that new commits on origin leave
/// unchanged. After a push, the problem comes back only with a landing, which changes both.
fn single_copy_occurrences(second_copy: u64, tips: &[String], landing: Option<u64>) -> Vec<String> {
    let mut parts = vec![second_copy.to_string()];
    parts.extend_from_slice(tips);
    let mut occurrences = vec![parts.join(" ")];
    occurrences.extend(landing.map(|at| format!("{second_copy} landed {at}")));
    occurrences
}

/// Returns whether an event suggests that a machine besides `holder` has had a copy.
///
/// A temporary machine gets a copy only by an action of its own, so its expiry need not be looked
/// up. A permanent one can become a witness without an event, so every removal counts.
fn suggests_second_copy(event: &EventRow, repository: &str, holder: Option<NodeId>) -> bool {
    let is_in_repository = event.target.as_deref() == Some(repository);
    match event.action.as_str() {
        "node.remove" => true,
        "repo.remove" => is_in_repository,
        _ => is_in_repository && Some(event.node) != holder,
    }
}

/// Returns the time of a repository's latest landing, if it is among the recent ones.
fn last_landing(state: &dyn Read, repo: &Repository) -> Result<Option<u64>, Fault> {
    for event in events::list(state, Some("task.land"), EVENTS_MAX)? {
        let Some(id) = event.target.and_then(|id| id.parse::<TaskId>().ok()) else { continue };
        let work = tasks::task(state, id)?.and_then(|task| task.workflow);
        if work.is_some_and(|work| work.repo() == Some(&repo.id)) {
            return Ok(Some(event.at));
        }
    }
    Ok(None)
}

/// Identifies an occurrence of "different origins". Its text lists the clones, so the same text
/// comes back only after one of those has left and returned.
fn different_origins(state: &dyn Read, repo: &Repository) -> Result<String, Fault> {
    let machines = Machines::load(state)?;
    let listed = repo.holders.iter().filter(|it| !it.origin.as_deref().unwrap_or("").is_empty());
    let clones: Vec<_> = listed.map(|it| (it.node, machines.name(it.node))).collect();
    Ok(latest(state, |event| removes_clone(event, &repo.name, &clones))?.to_string())
}

/// Returns whether an event has removed one of these clones. A machine that joins again keeps its
/// name, but not its id.
fn removes_clone(event: &EventRow, repository: &str, clones: &[(NodeId, String)]) -> bool {
    let target = event.target.as_deref().unwrap_or_default();
    clones.iter().any(|(node, name)| match event.action.as_str() {
        "repo.remove" => target == repository && event.node == *node,
        "node.remove" => target == name.as_str(),
        _ => false,
    })
}

/// Identifies an occurrence of a rescued head, which can be rescued again after its branch was
/// deleted.
fn rescued_head(state: &dyn Read, alert: &RepositoryAlert) -> Result<String, Fault> {
    let drops = events::list(state, Some("repo.drop_rescued"), EVENTS_MAX)?;
    let last = drops.iter().find(|event| {
        event.target.as_ref() == Some(&alert.repository)
            && event.detail.as_deref().is_some_and(|branch| alert.key.contains(branch))
    });
    Ok(last.map(|event| event.at.to_string()).unwrap_or_default())
}

/// Returns the time of the latest matching event among [`HOLDER_ACTIONS`], or 0.
fn latest(state: &dyn Read, is_match: impl Fn(&EventRow) -> bool) -> Result<u64, Fault> {
    let mut at = 0;
    for action in HOLDER_ACTIONS {
        let found = events::list(state, Some(action), EVENTS_MAX)?.into_iter().find(&is_match);
        at = found.map_or(at, |event| event.at.max(at));
    }
    Ok(at)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESK: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);

    fn event(action: &str, target: &str, node: NodeId) -> EventRow {
        let action = action.to_owned();
        let target = Some(target.to_owned());
        EventRow { at: 1, tick: 1, actor: String::new(), action, target, detail: None, node }
    }

    #[test]
    fn copy_on_a_machine_that_has_expired_separates_two_occurrences() {
        let suggests = |action: &str, target: &str, node: NodeId| {
            suggests_second_copy(&event(action, target, node), "shop", Some(DESK))
        };
        // The expiry leaves the event with which the machine got its copy.
        assert!(suggests("repo.add", "shop", OTHER) && suggests("board.offer", "shop", OTHER));
        assert!(suggests("repo.remove", "shop", OTHER) && suggests("node.remove", "lap", DESK));
        assert!(!suggests("repo.add", "shop", DESK));
        assert!(!suggests("repo.add", "blog", OTHER) && !suggests("repo.remove", "blog", OTHER));
    }

    #[test]
    fn single_copy_stays_dismissed_if_only_origin_moves_or_only_a_task_lands() {
        let of = |second_copy: u64, tip: &str, landing: Option<u64>| {
            single_copy_occurrences(second_copy, &[tip.to_owned()], landing)
        };
        let stays = |old: &[String], new: &[String]| new.iter().any(|it| old.contains(it));
        let dismissed = of(0, "abc", Some(5));
        assert!(stays(&dismissed, &of(0, "def", Some(5))));
        assert!(stays(&dismissed, &of(0, "abc", Some(6))));
        assert!(!stays(&dismissed, &of(0, "def", Some(6))));
        assert!(!stays(&dismissed, &of(7, "abc", Some(5))));
        assert!(!stays(&of(0, "abc", None), &of(0, "def", None)));
    }

    #[test]
    fn different_origins_stay_dismissed_if_another_machine_leaves() {
        let clones = [(DESK, "desk".to_owned())];
        let removes = |action: &str, target: &str, node: NodeId| {
            removes_clone(&event(action, target, node), "shop", &clones)
        };
        assert!(removes("repo.remove", "shop", DESK) && removes("node.remove", "desk", OTHER));
        assert!(!removes("repo.remove", "shop", OTHER) && !removes("node.remove", "lap", DESK));
        assert!(!removes("repo.remove", "blog", DESK) && !removes("repo.add", "shop", DESK));
    }
}
