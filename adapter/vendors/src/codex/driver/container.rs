//! The permissions of a thread in a container.
//!
//! Codex's sandbox needs user namespaces, which a container lacks. So the sandbox is off, and
//! without full access Codex asks before each command instead.

use nexus_contract::agents::PermissionMode;
use serde_json::{Map, Value, json};

use super::{sandbox, with_agents_file};
use crate::driver::Confinement;

/// Returns the parameters that open the thread.
pub(super) fn permissions(confinement: &Confinement, permission_mode: PermissionMode) -> Value {
    let folder = &confinement.folder;
    let sandbox = sandbox(PermissionMode::Full);
    if permission_mode == PermissionMode::Full {
        return json!({"sandbox": sandbox, "approvalPolicy": "never", "cwd": folder});
    }
    // The rules and hooks of a trusted folder would run commands without approval.
    let projects: Map<String, Value> = folder
        .ancestors()
        .map(|project| (project.display().to_string(), json!({"trust_level": "untrusted"})))
        .collect();
    json!({
        "sandbox": sandbox, "approvalPolicy": "untrusted", "approvalsReviewer": "user",
        "cwd": folder, "config": {"projects": projects},
        "developerInstructions": with_agents_file("", &confinement.instructions),
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::AppServerTurn;
    use super::*;
    use crate::driver::{Event, Protocol as _, Turn};

    /// Returns the parameters with which a turn in a container opens its thread.
    fn opened(permission_mode: PermissionMode) -> Value {
        let confinement = Arc::new(Confinement {
            folder: "/shop".into(),
            hidden: None,
            borrowed: None,
            read_only: Vec::new(),
            agent_home: "/nexus/home/.codex".into(),
            temporary: tempfile::tempdir().unwrap(),
            shell: None,
            has_sandbox: false,
            is_strict: permission_mode != PermissionMode::Full,
            is_in_container: true,
            built_in: None,
            instructions: crate::driver::ProjectInstructions::default(),
        });
        let mut turn = AppServerTurn::new(&Turn {
            session: None,
            is_fork: false,
            folder: &confinement.folder,
            permission_mode,
            text: "add a cart",
            model: None,
            is_shared: false,
            confinement: Some(&confinement),
            gate: None,
            sandbox: None,
            is_task: false,
            schema: None,
            context: None,
        });
        turn.start();
        turn.on_line(&json!({"id": 1, "result": {}}));
        let hook = |source: &str| json!({"source": source, "key": source, "currentHash": "h"});
        let hooks = json!({"data": [{"hooks": [hook("user"), hook("project")]}]});
        let events = turn.on_line(&json!({"id": 2, "result": hooks}));
        let [Event::Send(line)] = events.as_slice() else { panic!("{events:?}") };
        serde_json::from_str::<Value>(line).unwrap()["params"].take()
    }

    #[test]
    fn codex_in_a_container_asks_for_approval_instead_of_using_its_sandbox() {
        let edit = opened(PermissionMode::Edit);
        let full = opened(PermissionMode::Full);
        assert_eq!(edit["sandbox"], "danger-full-access");
        assert_eq!(edit["approvalPolicy"], "untrusted");
        assert_eq!(edit["config"]["projects"]["/shop"]["trust_level"], "untrusted");
        assert_eq!(full["approvalPolicy"], "never");
        let trusted = json!({"user": {"trusted_hash": "h", "enabled": true}});
        assert_eq!(full["config"]["hooks.state"], trusted);
    }
}
