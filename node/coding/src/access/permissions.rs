//! A caller's permissions, and the agents and folders that they cover.

use std::fmt;
use std::path::{Path, PathBuf};

use nexus_contract::agents::{AgentKind, PermissionMode, Run};
use nexus_contract::rights::{Access, Terms};
use nexus_domain::command::agents as logged;
use nexus_domain::command::agents::Right;

use crate::protocol::Requester;

/// All grants that apply to a caller: to its machine, to the person, and to everybody.
#[derive(Debug, Clone, Default)]
pub(crate) struct Permissions(pub(crate) Vec<Terms>);

impl Permissions {
    /// Returns the permissions of callers on this machine.
    pub(crate) fn all() -> Self {
        Self(vec![Access::Steer.into()])
    }

    /// Returns whether any grant includes a permission, regardless of its scope.
    pub(crate) fn has(&self, access: Access) -> bool {
        self.0.iter().any(|terms| terms.has(access))
    }

    /// Returns whether a permission covers all agents and all folders.
    pub(crate) fn has_unscoped(&self, access: Access) -> bool {
        self.0.iter().any(|terms| terms.has(access) && !terms.is_limited())
    }

    /// Returns whether a permission covers an agent in a folder, after resolving symlinks.
    pub(crate) fn covers(&self, access: Access, agent: AgentKind, folder: &str) -> bool {
        if self.has_unscoped(access) {
            return true;
        }
        let absolute = Some(Path::new(folder)).filter(|folder| folder.is_absolute());
        let real = absolute.and_then(|folder| folder.canonicalize().ok());
        self.matching(access, agent).any(|terms| terms.is_in(real.as_deref()))
    }

    /// Returns whether a permission covers a run. `send` covers following and stopping one's own
    /// runs.
    pub(crate) fn covers_run(&self, requester: Requester<'_>, access: Access, run: &Run) -> bool {
        let is_own = run.from_node == Some(requester.node.0) && run.by == requester.by;
        (is_own && self.has(Access::Send)) || self.covers(access, run.agent, &run.workspace)
    }

    /// Returns the folders to which a permission is limited for an agent; empty if unlimited.
    pub(crate) fn allowed_folders(&self, access: Access, agent: AgentKind) -> Vec<PathBuf> {
        if self.matching(access, agent).any(|terms| terms.folders.is_empty()) {
            return Vec::new();
        }
        self.matching(access, agent).flat_map(|terms| &terms.folders).map(PathBuf::from).collect()
    }

    /// Returns whether any grant differs from plain, unscoped read access.
    pub(crate) fn are_customized(&self) -> bool {
        self.0.iter().any(|terms| *terms != Terms::from(Access::Read))
    }

    fn matching(&self, access: Access, agent: AgentKind) -> impl Iterator<Item = &Terms> {
        self.0.iter().filter(move |terms| terms.has(access) && terms.is_for(agent))
    }
}

impl fmt::Display for Permissions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<_> = self.0.iter().map(Terms::to_string).collect();
        formatter.write_str(&all.join("; "))
    }
}

/// Returns the permission that a run in this permission mode needs.
pub(crate) fn required_for(permission_mode: PermissionMode) -> Access {
    match permission_mode {
        PermissionMode::ReadOnly | PermissionMode::Edit => Access::Send,
        PermissionMode::Full => Access::Full,
    }
}

/// The grantee name that matches everybody.
pub(crate) const EVERYBODY: &str = "all";

/// Maps each permission to its representation in the log.
pub(crate) const LOG_RIGHTS: [(Access, Right); 6] = [
    (Access::Read, Right::Read),
    (Access::Send, Right::Send),
    (Access::Stop, Right::Stop),
    (Access::Full, Right::Full),
    (Access::Approve, Right::Approve),
    (Access::Steer, Right::Steer),
];

/// Converts terms from their representation in the log.
pub(crate) fn terms_from_log(terms: &logged::Terms) -> Terms {
    let rights = LOG_RIGHTS.into_iter().filter(|(_, right)| terms.rights.contains(right));
    let agents = terms.agents.iter().filter_map(|agent| agent.parse().ok()).collect();
    let read = Terms {
        rights: rights.map(|(access, _)| access).collect(),
        agents,
        folders: terms.folders.clone(),
    };
    // A grant limited to agents unknown to this version must not widen to all agents.
    if read.agents.is_empty() == terms.agents.is_empty() { read } else { Terms::default() }
}

#[cfg(test)]
mod tests {
    use AgentKind::{Claude, Codex};

    use super::*;

    #[test]
    fn permissions_keep_their_scope_and_symlinks_do_not_widen_it() {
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
        let permissions = Permissions(vec![in_shop, of_codex]);
        let sends = |name| permissions.covers(Access::Send, Claude, &path(name));
        assert!(sends("shop/cart") && sends("in/cart"));
        assert!(!sends("private") && !sends("shop/out") && !sends("shop/../private"));
        assert!(!sends("shop/gone") && !permissions.covers(Access::Send, Claude, ""));
        assert!(permissions.covers(Access::Read, Codex, "gone"));
        assert!(!permissions.covers(Access::Read, Claude, &path("shop")));
        assert!(!permissions.covers(Access::Stop, Codex, &path("shop")));
        assert_eq!(permissions.allowed_folders(Access::Send, Codex), [top.join("shop")]);
        assert!(
            permissions.allowed_folders(Access::Read, Codex).is_empty()
                && permissions.are_customized()
        );
        assert!(
            !permissions.has_unscoped(Access::Read)
                && Permissions::all().has_unscoped(Access::Full)
        );
    }
}
