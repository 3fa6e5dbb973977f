//! Keeps the ids of newer agents out of the answers to nodes that cannot parse them.
//!
//! Since 0.8, a node skips unknown agents in overviews, session lists, searches and copies, and
//! since 0.11 also in the grants that it gets after deciding an access request. All other answers
//! have agent ids only as text, or only the one that the request named.

use std::collections::BTreeSet;

use nexus_contract::agents::AgentKind;
use nexus_contract::coding::AgentsView;
use nexus_contract::rights::{GrantList, Terms};

use crate::access::permissions::Permissions;

/// The first versions that skip unknown agents in lists, and in grants.
pub(super) const SKIPS_IN_LISTS: &str = "0.8.0";
pub(super) const SKIPS_IN_GRANTS: &str = "0.11.0";
/// The agents that every version knows.
const KNOWN: [AgentKind; 3] = [AgentKind::Claude, AgentKind::Codex, AgentKind::Cursor];

/// Limits permissions to the known agents, so that lists and searches find only their sessions.
pub(super) fn limit(permissions: Permissions) -> Permissions {
    let mut all = permissions.0;
    for terms in all.iter_mut().filter(|terms| terms.agents.is_empty()) {
        terms.agents = BTreeSet::from(KNOWN);
    }
    all.retain_mut(keep_known);
    Permissions(all)
}

pub(super) fn strip_overview(view: &mut AgentsView) {
    view.agents.retain(|agent| KNOWN.contains(&agent.id));
    view.runs.retain(|run| KNOWN.contains(&run.agent));
    view.may.retain_mut(keep_known);
}

pub(super) fn strip_grants(list: &mut GrantList) {
    list.grants.retain_mut(|grant| keep_known(&mut grant.terms));
}

/// Removes the newer agents from terms. Returns false if that leaves none, which would mean all.
fn keep_known(terms: &mut Terms) -> bool {
    let was_for_all = terms.agents.is_empty();
    terms.agents.retain(|agent| KNOWN.contains(agent));
    was_for_all || !terms.agents.is_empty()
}

#[cfg(test)]
mod tests {
    use AgentKind::{Claude, Codex, Gemini};
    use nexus_contract::rights::{Access, Grant};

    use super::*;

    fn read(agents: &[AgentKind]) -> Terms {
        Terms { agents: agents.iter().copied().collect(), ..Access::Read.into() }
    }

    #[test]
    fn older_node_sees_only_known_agents_and_gains_no_permission() {
        let covers = |granted: Terms, agent| {
            limit(Permissions(vec![granted])).covers(Access::Read, agent, "/shop")
        };
        assert!(covers(Access::Steer.into(), Claude) && !covers(Access::Steer.into(), Gemini));
        assert!(covers(read(&[Codex, Gemini]), Codex) && !covers(read(&[Gemini]), Claude));

        let all = [read(&[]), read(&[Gemini]), read(&[Codex, Gemini])];
        let mut view = AgentsView { may: all.to_vec(), ..AgentsView::default() };
        strip_overview(&mut view);
        assert_eq!(view.may, [read(&[]), read(&[Codex])]);
        let grants = all.into_iter().filter_map(|terms| Grant::new("desk".to_owned(), terms));
        let mut list = GrantList { grants: grants.collect(), requests: Vec::new() };
        strip_grants(&mut list);
        assert_eq!(list.grants.into_iter().map(|it| it.terms).collect::<Vec<_>>(), view.may);
    }
}
