//! Chooses the smallest step that lets one side of a conflict write again.

use std::collections::BTreeSet;

use nexus_contract::http::MemberState::{Down, Up};
use nexus_contract::http::{ClusterView, ConflictView, MemberView, Role};
use nexus_node_config::rejoins::Machine;
use serde::Serialize;

/// The way to keep this machine's side.
#[derive(Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The step on this machine.
    pub step: Step,
    /// The machines that have to join again.
    pub(super) machines: Vec<Machine>,
    /// A machine that has writes which this one lacks, if this one has none of its own.
    pub(super) behind: Option<String>,
    /// True if a machine is removed for an outdated folder, which a copy of it also has.
    #[serde(skip)]
    pub(super) may_remove_original: bool,
    /// The newest changes in this machine's data.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) newest_writes: Vec<String>,
}

/// The step that this machine takes before it invites the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    /// None: writes work here, and no name has to become free.
    Invite,
    /// It removes the machines of the other side. Those of this side stay.
    Remove,
    /// It creates a new cluster from its data.
    NewCluster,
}

impl Plan {
    /// Returns the plan for the node that has this view; `None` without a conflict.
    pub(super) fn of(view: &ClusterView) -> Option<Self> {
        if view.conflicts.is_empty() {
            return None;
        }
        let opposite: BTreeSet<&str> =
            view.conflicts.iter().filter_map(|it| opposite_of(it, &view.node)).collect();
        let (step, names) = if view.stale.is_none() {
            let refused: BTreeSet<&str> = view.conflicts.iter().map(|it| &*it.machine).collect();
            // A machine that is online and refused runs twice, and its original stays.
            let is_gone = |name: &&str| member(view, name).is_some_and(|it| it.state == Down);
            let is_removable = refused.iter().all(is_gone) && can_remove(view, &refused);
            (if is_removable { Step::Remove } else { Step::Invite }, refused)
        } else if view.conflicts.iter().all(|it| it.is_fork) && can_remove(view, &opposite) {
            (Step::Remove, opposite)
        } else {
            let members = view.members.iter().map(|member| member.name.as_str());
            (Step::NewCluster, members.filter(|name| *name != view.node).chain(opposite).collect())
        };
        let outdated = view.conflicts.iter().find(|it| !it.is_fork && it.machine == view.node);
        Some(Self {
            step,
            may_remove_original: step == Step::Remove && view.stale.is_none(),
            newest_writes: view.newest_writes.clone(),
            machines: names.into_iter().map(|name| machine(view, name)).collect(),
            behind: if view.stale.is_some() { outdated.map(|it| it.other.clone()) } else { None },
        })
    }
}

fn member<'a>(view: &'a ClusterView, name: &str) -> Option<&'a MemberView> {
    view.members.iter().find(|member| member.name == name)
}

/// Returns the terms on which a machine joins again.
fn machine(view: &ClusterView, name: &str) -> Machine {
    let found = member(view, name);
    let owner = found.and_then(|it| it.owner.clone());
    let role = found.and_then(|it| {
        let may_vote = it.role == Role::Voter || view.signers.contains(&it.name);
        it.never_votes.then_some(Role::Learner).or(may_vote.then_some(Role::Voter))
    });
    Machine {
        name: name.to_owned(),
        role,
        is_mine: owner.is_some() && member(view, &view.node).is_some_and(|it| it.owner == owner),
        owner,
        is_temporary: found.is_some_and(|it| it.temporary),
    }
}

/// Returns the other machine of a conflict that `own` is a part of.
fn opposite_of<'a>(conflict: &'a ConflictView, own: &str) -> Option<&'a str> {
    if conflict.machine == own {
        Some(&conflict.other)
    } else {
        (conflict.other == own).then_some(&conflict.machine)
    }
}

/// Returns whether this side can remove the other one, and then admit machines.
fn can_remove(view: &ClusterView, opposite: &BTreeSet<&str>) -> bool {
    let staying: Vec<_> = view
        .members
        .iter()
        .filter(|member| member.state == Up && !opposite.contains(&*member.name))
        .collect();
    let votes = staying.iter().filter(|member| member.role == Role::Voter).count();
    !opposite.is_empty()
        && opposite.iter().all(|name| member(view, name).is_some())
        && u32::try_from(votes).is_ok_and(|votes| votes >= view.quorum)
        && staying.iter().any(|member| view.signers.contains(&member.name))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the view of `desk`, whose writes are blocked. `mini` is a colleague's.
    fn view(voters: &[&str], conflict: (&str, &str, bool)) -> ClusterView {
        let members = ["desk", "lap", "mini"].map(|name| {
            json!({
                "id": 1, "name": name, "state": "up", "addresses": [], "version": "",
                "role": if voters.contains(&name) { "voter" } else { "learner" },
                "owner": if name == "mini" { "ben" } else { "ann" },
            })
        });
        serde_json::from_value(json!({
            "cluster": "c", "node": "desk", "term": 1, "applied": 1, "tolerance": 0, "stale": true,
            "quorum": voters.len() / 2 + 1, "members": members, "signers": voters,
            "conflicts": [{"machine": conflict.0, "other": conflict.1, "isFork": conflict.2}],
        }))
        .unwrap()
    }

    fn summary(view: &ClusterView) -> String {
        let plan = Plan::of(view).unwrap();
        let name = |it: &Machine| format!(" {}{}", it.name, if it.is_mine { "*" } else { "" });
        format!("{:?}{}", plan.step, plan.machines.iter().map(name).collect::<String>())
    }

    #[test]
    fn a_side_removes_the_other_only_with_a_majority_and_the_key() {
        let all = ["desk", "lap", "mini"];
        let fork = ("desk", "lap", true);
        assert_eq!(summary(&view(&["desk"], fork)), "Remove lap*");
        assert_eq!(summary(&view(&all, fork)), "Remove lap*");
        assert_eq!(summary(&view(&["lap"], fork)), "NewCluster lap* mini");
        let without_key = ClusterView { signers: vec!["lap".into()], ..view(&all, fork) };
        assert_eq!(summary(&without_key), "NewCluster lap* mini");
        let mut without_majority = view(&all, fork);
        without_majority.members[2].state = Down;
        assert_eq!(summary(&without_majority), "NewCluster lap* mini");
    }

    #[test]
    fn an_outdated_folder_or_an_unknown_machine_needs_a_new_cluster() {
        assert_eq!(summary(&view(&["desk"], ("desk", "lap", false))), "NewCluster lap* mini");
        let unknown = view(&["desk"], ("desk", "node 9", true));
        assert_eq!(summary(&unknown), "NewCluster lap* mini node 9");
    }

    #[test]
    fn a_side_that_writes_removes_only_a_machine_that_does_not_run_twice() {
        let writing = |conflict| ClusterView { stale: None, ..view(&["desk"], conflict) };
        assert_eq!(summary(&writing(("mini", "desk", false))), "Invite mini");
        assert_eq!(summary(&writing(("desk", "lap", false))), "Invite desk*");
        let mut rolled_back = writing(("mini", "desk", false));
        rolled_back.members[2].state = Down;
        assert_eq!(summary(&rolled_back), "Remove mini");
        let warnings = crate::conflict::warnings(&Plan::of(&rolled_back).unwrap());
        assert!(warnings.concat().contains("the original is removed too"), "{warnings:?}");
        let healthy = ClusterView { conflicts: Vec::new(), ..writing(("desk", "lap", false)) };
        assert_eq!(Plan::of(&healthy), None);
    }
}
