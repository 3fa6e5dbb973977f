//! What somebody may do with the agents of this machine, and with which sessions and runs.

use std::fmt;
use std::path::{Path, PathBuf};

use nexus_contract::agents::{AgentKind, Freedom};
use nexus_contract::rights::{Access, Terms};
use nexus_domain::command::agents as logged;
use nexus_domain::command::agents::Right;

/// All that applies to somebody: as a machine, as a person, and as anybody.
#[derive(Debug, Clone, Default)]
pub struct Rights(pub(crate) Vec<Terms>);

impl Rights {
    /// Returns those of this machine's own callers.
    pub fn all() -> Self {
        Self(vec![Access::Steer.into()])
    }

    /// Returns whether they have a right anywhere.
    pub(crate) fn has(&self, access: Access) -> bool {
        self.0.iter().any(|terms| terms.has(access))
    }

    /// Returns whether they have it with all agents, in all folders.
    pub(crate) fn has_everywhere(&self, access: Access) -> bool {
        self.0.iter().any(|terms| terms.has(access) && !terms.is_limited())
    }

    /// Returns whether they have it with an agent in a folder, wherever its links lead now.
    pub fn covers(&self, access: Access, agent: AgentKind, folder: &str) -> bool {
        if self.has_everywhere(access) {
            return true;
        }
        let whole = Some(Path::new(folder)).filter(|folder| folder.is_absolute());
        let real = whole.and_then(|folder| folder.canonicalize().ok());
        self.of(access, agent).any(|terms| terms.is_in(real.as_deref()))
    }

    /// Returns the folders to which a right with an agent is limited; none if it is not.
    pub(crate) fn roots(&self, access: Access, agent: AgentKind) -> Vec<PathBuf> {
        if self.of(access, agent).any(|terms| terms.folders.is_empty()) {
            return Vec::new();
        }
        self.of(access, agent).flat_map(|terms| &terms.folders).map(PathBuf::from).collect()
    }

    /// Returns whether somebody has chosen them one by one.
    pub(crate) fn are_chosen(&self) -> bool {
        self.0.iter().any(|terms| *terms != Terms::from(Access::Read))
    }

    fn of(&self, access: Access, agent: AgentKind) -> impl Iterator<Item = &Terms> {
        self.0.iter().filter(move |terms| terms.has(access) && terms.is_for(agent))
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<_> = self.0.iter().map(Terms::to_string).collect();
        formatter.write_str(&all.join("; "))
    }
}

/// Returns the right that a run with this freedom needs.
pub(crate) fn needed_for(freedom: Freedom) -> Access {
    match freedom {
        Freedom::ReadOnly | Freedom::Edit => Access::Send,
        Freedom::Full => Access::Full,
    }
}

/// Means everybody.
pub(crate) const ALL: &str = "all";

/// Each right, and what the log calls it.
pub(crate) const RIGHTS: [(Access, Right); 6] = [
    (Access::Read, Right::Read),
    (Access::Send, Right::Send),
    (Access::Stop, Right::Stop),
    (Access::Full, Right::Full),
    (Access::Approve, Right::Approve),
    (Access::Steer, Right::Steer),
];

/// Returns terms as the log has them.
pub(crate) fn of_log(terms: &logged::Terms) -> Terms {
    let rights = RIGHTS.into_iter().filter(|(_, right)| terms.rights.contains(right));
    let agents = terms.agents.iter().filter_map(|agent| agent.parse().ok()).collect();
    let read = Terms {
        rights: rights.map(|(access, _)| access).collect(),
        agents,
        folders: terms.folders.clone(),
    };
    // Rights to agents that only a newer program knows are none to all the others.
    if read.agents.is_empty() == terms.agents.is_empty() { read } else { Terms::default() }
}

#[cfg(test)]
mod tests {
    use AgentKind::{Claude, Codex};

    use super::*;

    #[test]
    fn a_right_holds_where_its_own_terms_say_and_links_do_not_widen_it() {
        let place = tempfile::tempdir().unwrap();
        let top = place.path().canonicalize().unwrap();
        let path = |name: &str| top.join(name).display().to_string();
        for name in ["shop/cart", "private"] {
            std::fs::create_dir_all(path(name)).unwrap();
        }
        std::os::unix::fs::symlink(path("private"), path("shop/out")).unwrap();
        std::os::unix::fs::symlink(path("shop"), path("in")).unwrap();
        let in_shop = Terms { folders: vec![path("shop")], ..Access::Send.into() };
        let of_codex = Terms { agents: [Codex].into(), ..Access::Read.into() };
        let rights = Rights(vec![in_shop, of_codex]);
        let sends = |name| rights.covers(Access::Send, Claude, &path(name));
        assert!(sends("shop/cart") && sends("in/cart"));
        assert!(!sends("private") && !sends("shop/out") && !sends("shop/../private"));
        assert!(!sends("shop/gone") && !rights.covers(Access::Send, Claude, ""));
        assert!(rights.covers(Access::Read, Codex, "gone"));
        assert!(!rights.covers(Access::Read, Claude, &path("shop")));
        assert!(!rights.covers(Access::Stop, Codex, &path("shop")));
        assert_eq!(rights.roots(Access::Send, Codex), [top.join("shop")]);
        assert!(rights.roots(Access::Read, Codex).is_empty() && rights.are_chosen());
        assert!(!rights.has_everywhere(Access::Read) && Rights::all().has_everywhere(Access::Full));
    }
}
