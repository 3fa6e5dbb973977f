//! Enforces a [`Confinement`] in Codex, with a permission profile.
//!
//! While a profile denies reading any path, Codex keeps commands in its sandbox even if one of the
//! owner's exec rules allows them. Every profile therefore denies at least one path.

use std::path::{Path, PathBuf};

use nexus_contract::agents::PermissionMode;
use serde_json::{Map, Value, json};

use super::built_in_sandbox;
use crate::driver::Confinement;

/// The id of the profile.
pub(super) const PROFILE: &str = "nexus-run";
/// The names that Codex keeps read-only in each writable folder, unless they have a rule.
const PROTECTED_BY_CODEX: [&str; 4] = [".git", ".agents", ".codex", ".aws"];
/// The size limit of a worktree's `.git` file, which has one path.
const GIT_LINK_BYTES_MAX: u64 = 8 << 10;

/// Returns the configuration overrides of a thread; `current` is the result of `config/read`.
pub(super) fn overrides(
    confinement: &Confinement,
    permission_mode: PermissionMode,
    current: &Value,
) -> Value {
    let key = |path: &Path| path.to_string_lossy().into_owned();
    let folder = &confinement.folder;
    let temporary = confinement.temporary.path();
    let is_full = permission_mode == PermissionMode::Full;
    let mut files = Map::new();
    files.insert(":root".into(), json!(if is_full { "write" } else { "read" }));
    match permission_mode {
        PermissionMode::ReadOnly => drop(files.insert(key(folder), json!("read"))),
        PermissionMode::Edit => {
            files.extend([folder, temporary].map(|it| (key(it), json!("write"))));
        }
        PermissionMode::Full if confinement.enclosing_data().is_some() => {
            files.insert(key(folder), json!("write"));
            files.extend(git_folder(confinement).map(|it| (key(&it), json!("write"))));
        }
        PermissionMode::Full => {}
    }
    // A profile replaces the owner's settings for the usual sandbox.
    let owners = current.pointer("/config/sandbox_workspace_write");
    let setting = |name| if confinement.is_strict { None } else { owners?.get(name) };
    let roots = setting("writable_roots").and_then(Value::as_array).into_iter().flatten();
    files.extend(roots.filter_map(Value::as_str).map(|root| (root.to_owned(), json!("write"))));
    let has_network = is_full || setting("network_access") == Some(&Value::Bool(true));
    if permission_mode != PermissionMode::ReadOnly {
        let rules = borrowed_objects(confinement).into_iter().chain(read_only_paths(confinement));
        files.extend(rules.map(|(path, access)| (key(&path), json!(access))));
    }
    // An approved command keeps the denials, but loses the exceptions inside them. If its folder
    // were among those, it would run in the user's home instead.
    let mut denied = confinement.hidden_paths();
    denied.extend(denied.is_empty().then(|| temporary.to_owned()));
    files.extend(denied.iter().map(|path| (key(path), json!("deny"))));
    files.extend(confinement.enclosing_data().map(|data| (key(data), json!("read"))));
    if is_full {
        // Codex would create these to make them read-only, which only root can.
        files.extend(PROTECTED_BY_CODEX.map(|name| (format!("/{name}"), json!("write"))));
    }
    let permissions = json!({PROFILE: {"filesystem": files, "network": {"enabled": has_network}}});
    if is_full {
        return json!({"permissions": permissions});
    }
    let environment = json!({"set": {"TMPDIR": key(temporary)}});
    if !confinement.is_strict {
        return json!({"permissions": permissions, "shell_environment_policy": environment});
    }
    // MCP servers, plugins and the hooks of trusted folders all run outside the sandbox.
    let servers: Map<_, _> = names(current, "/config/mcp_servers")
        .filter(|name| *name != "n2n-nexus")
        .map(|name| (name.clone(), json!({"enabled": false})))
        .collect();
    let mut config = json!({
        "permissions": permissions, "mcp_servers": servers, "features": unconfined_features(),
        "projects": untrusted_projects(folder, current), "shell_environment_policy": environment,
    });
    if let Some(rules) = &confinement.built_in {
        built_in_sandbox::widen(&mut config, folder, rules);
    }
    config
}

/// Returns the setting that turns off the features which act outside any sandbox.
pub(super) fn unconfined_features() -> Value {
    json!({"apps": false, "plugins": false, "browser_use": false, "computer_use": false})
}

/// Returns the setting that distrusts a folder and all known ones. Codex would otherwise save its
/// trust in the owner's configuration.
pub(super) fn untrusted_projects(folder: &Path, current: &Value) -> Value {
    let known = names(current, "/config/projects").map(Path::new);
    let untrusted = |path: &Path| (path.display().to_string(), json!({"trust_level": "untrusted"}));
    known.chain(folder.ancestors()).map(untrusted).collect()
}

fn names<'a>(config: &'a Value, pointer: &str) -> impl Iterator<Item = &'a String> {
    config.pointer(pointer).and_then(Value::as_object).into_iter().flat_map(Map::keys)
}

/// Returns a task's git directory, which Codex would keep read-only even with full access. An agent
/// can redirect `.git`, so a directory that full access does not cover is left out.
fn git_folder(confinement: &Confinement) -> Option<PathBuf> {
    let own = confinement.folder.join(".git");
    let file = own.symlink_metadata().ok()?;
    if !file.is_file() || file.len() > GIT_LINK_BYTES_MAX {
        return file.is_dir().then_some(own);
    }
    let link = std::fs::read_to_string(own).ok()?;
    let linked =
        confinement.folder.join(link.strip_prefix("gitdir:")?.trim()).canonicalize().ok()?;
    // A link in the data folder hides its target too.
    let hidden = confinement.hidden_paths().into_iter().filter_map(|it| it.canonicalize().ok());
    let mut protected = hidden.chain([confinement.enclosing_data()?.to_owned()]);
    protected.all(|it| !linked.starts_with(&it) && !it.starts_with(&linked)).then_some(linked)
}

/// Returns the rules that let git work in a workspace.
fn borrowed_objects(confinement: &Confinement) -> Vec<(PathBuf, &'static str)> {
    let Some(borrowed) = &confinement.borrowed else { return Vec::new() };
    let mut rules = vec![(borrowed.clone(), "read")];
    // Codex keeps `.git` read-only, but Git LFS writes there even during `git status`.
    let lfs = confinement.folder.join(".git/lfs");
    if lfs.canonicalize().is_ok_and(|real| real == lfs) {
        rules.push((lfs, "write"));
    }
    rules
}

/// Returns the rules that protect [`Confinement::read_only`]. Later ones override earlier ones.
fn read_only_paths(confinement: &Confinement) -> Vec<(PathBuf, &'static str)> {
    let folder = &confinement.folder;
    let mut rules = Vec::new();
    for path in &confinement.read_only {
        if folder.starts_with(path) {
            return vec![(folder.clone(), "read")];
        }
        if path.starts_with(folder) {
            // A folder with a rule is a mount point, so it cannot be renamed and replaced.
            let parents = path.ancestors().skip(1).take_while(|parent| parent != folder);
            rules.extend(parents.map(|parent| (parent.to_owned(), "write")));
            rules.push((path.clone(), "read"));
        }
    }
    rules
}

#[cfg(test)]
mod tests {
    use super::*;

    fn confinement(
        data: &str,
        folder: &str,
        borrowed: Option<&str>,
        read_only: &[&str],
    ) -> Confinement {
        Confinement {
            folder: folder.into(),
            hidden: Some(data.into()),
            borrowed: borrowed.map(PathBuf::from),
            read_only: read_only.iter().map(PathBuf::from).collect(),
            agent_home: "/home/.codex".into(),
            temporary: tempfile::tempdir().unwrap(),
            shell: None,
            has_sandbox: true,
            is_strict: true,
            is_in_container: false,
            built_in: None,
            instructions: crate::driver::ProjectInstructions::default(),
        }
    }

    fn rules(data: &str, folder: &str, borrowed: Option<&str>, read_only: &[&str]) -> Value {
        let confinement = confinement(data, folder, borrowed, read_only);
        let mut all = overrides(&confinement, PermissionMode::Edit, &Value::Null);
        all["permissions"][PROFILE]["filesystem"].take()
    }

    #[test]
    fn redirected_git_link_does_not_open_the_data_folder() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap().display().to_string();
        let names = ["data", "data/task", "data/keys", "clone", "disk/state/current"];
        let [data, task, keys, clone, moved] = names.map(|name| format!("{root}/{name}"));
        for path in [&task, &keys, &clone, &moved] {
            std::fs::create_dir_all(path).unwrap();
        }
        std::os::unix::fs::symlink("../disk/state", format!("{data}/state")).unwrap();
        for target in [clone.as_str(), &keys, "../keys", &root, &moved, "../../disk"] {
            std::fs::write(format!("{task}/.git"), format!("gitdir: {target}\n")).unwrap();
            let expected = (target == clone).then(|| PathBuf::from(target));
            assert_eq!(git_folder(&confinement(&data, &task, None, &[])), expected);
        }
    }

    #[test]
    fn no_denied_folder_contains_the_workspace() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().canonicalize().unwrap().display().to_string();
        let path = |name: &str| format!("{data}/{name}");
        let expected = [
            ("tasks/1/shop", "write"),
            ("repos/a.git/shared", "read"),
            ("tasks/1/.shop.nexus", "deny"),
            ("tasks/2", "deny"),
            ("repos/a.git/refs", "deny"),
            ("keys", "deny"),
        ];
        for (name, _) in expected {
            std::fs::create_dir_all(path(name)).unwrap();
        }
        let rules = rules(&data, &path(expected[0].0), Some(&path(expected[1].0)), &[]);
        for (name, access) in expected {
            assert_eq!(rules[path(name)], access, "{name}");
        }
        assert!(rules[&data] == "read" && rules[path("tasks")].is_null(), "{rules}");
    }

    #[test]
    fn codex_cannot_write_the_config_of_an_added_clone() {
        let protected = ["/src/team/shop/.git", "/other/.git"];
        let above = rules("/data", "/src", None, &protected);
        assert_eq!(above["/src/team/shop/.git"], "read");
        assert!(above["/src/team"] == "write" && above["/other/.git"].is_null(), "{above}");
        let hooks = "/src/team/shop/.git/hooks";
        assert_eq!(rules("/data", hooks, None, &protected)[hooks], "read");
    }
}
