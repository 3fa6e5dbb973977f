//! Enforces a [`Confinement`] in Codex, with a permission profile.
//!
//! While a profile denies reading any path, Codex keeps commands in its sandbox even if one of the
//! owner's exec rules allows them. Every profile therefore denies at least one path.

use std::path::{Path, PathBuf};

use nexus_contract::agents::PermissionMode;
use serde_json::{Map, Value, json};

use crate::driver::Confinement;

/// The id of the profile.
pub(super) const PROFILE: &str = "nexus-run";

/// Returns the configuration overrides of a thread; `current` is the result of `config/read`.
pub(super) fn overrides(
    confinement: &Confinement,
    freedom: PermissionMode,
    current: &Value,
) -> Value {
    let key = |path: &Path| path.to_string_lossy().into_owned();
    let (folder, temporary) = (&confinement.folder, confinement.temporary.path());
    let is_full = freedom == PermissionMode::Full;
    let mut files = Map::new();
    files.insert(":root".into(), json!(if is_full { "write" } else { "read" }));
    match freedom {
        PermissionMode::ReadOnly => drop(files.insert(key(folder), json!("read"))),
        PermissionMode::Edit => {
            files.extend([folder, temporary].map(|it| (key(it), json!("write"))));
        }
        PermissionMode::Full if confinement.enclosing_data().is_some() => {
            files.insert(key(folder), json!("write"));
        }
        PermissionMode::Full => {}
    }
    // A profile replaces the owner's settings for the usual sandbox.
    let owners = current.pointer("/config/sandbox_workspace_write");
    let setting = |name| owners.filter(|_| !confinement.is_strict)?.get(name);
    let roots = setting("writable_roots").and_then(Value::as_array).into_iter().flatten();
    files.extend(roots.filter_map(Value::as_str).map(|root| (root.to_owned(), json!("write"))));
    let has_network = is_full || setting("network_access") == Some(&Value::Bool(true));
    files.insert(key(confinement.hidden.as_deref().unwrap_or(temporary)), json!("deny"));
    let permissions = json!({PROFILE: {"filesystem": files, "network": {"enabled": has_network}}});
    if is_full {
        return json!({"permissions": permissions});
    }
    let environment = json!({"set": {"TMPDIR": key(temporary)}});
    if !confinement.is_strict {
        return json!({"permissions": permissions, "shell_environment_policy": environment});
    }
    // MCP servers, plugins and the hooks of trusted folders all run outside the sandbox.
    let names = |pointer| current.pointer(pointer).and_then(Value::as_object).into_iter().flatten();
    let servers: Map<_, _> = names("/config/mcp_servers")
        .filter(|(name, _)| *name != "n2n-nexus")
        .map(|(name, _)| (name.clone(), json!({"enabled": false})))
        .collect();
    let projects: Map<_, _> = names("/config/projects")
        .map(|(name, _)| PathBuf::from(name))
        .chain(folder.ancestors().map(Path::to_owned))
        .map(|project| (key(&project), json!({"trust_level": "untrusted"})))
        .collect();
    json!({
        "permissions": permissions, "mcp_servers": servers, "projects": projects,
        "features": {"apps": false, "plugins": false, "browser_use": false, "computer_use": false},
        "shell_environment_policy": environment,
    })
}
