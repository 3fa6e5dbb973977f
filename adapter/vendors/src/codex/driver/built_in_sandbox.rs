//! Widens Codex's own sandbox, for a task on a system that has no task sandbox.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::extend;
use super::profile::PROFILE;
use crate::driver::BuiltInSandbox;
use crate::driver::events::text_at;

/// The feature without which a profile with a network reaches every host.
const PROXY: &str = "network_proxy";
/// The error for a Codex that lacks that feature.
pub(super) const UNSUPPORTED: &str = "this version of Codex cannot limit the hosts that commands \
    reach, so the prompt was not sent: update Codex and nexus, or run `nexus repo add \
    --sandbox=false`";

/// Returns whether the result of `experimentalFeature/list` has the proxy.
pub(super) fn is_supported(features: &Value) -> bool {
    let mut all = features.get("data").and_then(Value::as_array).into_iter().flatten();
    all.any(|feature| text_at(feature, "/name") == PROXY && text_at(feature, "/stage") != "removed")
}

/// Adds the rules to the configuration of a strictly confined thread.
pub(super) fn widen(config: &mut Value, folder: &Path, rules: &BuiltInSandbox) {
    let git = folder.join(".git");
    // Codex runs git outside its sandbox.
    let trusted = ["config", "hooks"].map(|name| git.join(name));
    let groups: [(&[PathBuf], _); 4] = [
        (&rules.writable, "write"),
        (&[git], "write"),
        (&trusted, "read"),
        (&rules.secrets, "deny"),
    ];
    let files = groups.iter().flat_map(|(paths, access)| {
        paths.iter().map(move |path| (path.to_string_lossy(), *access))
    });
    let domains: Value = rules.hosts.iter().map(|host| (host, "allow")).collect();
    let network = json!({"enabled": true, "allow_local_binding": true, "domains": domains});
    let additions = [
        (format!("/permissions/{PROFILE}/filesystem"), files.collect()),
        (format!("/permissions/{PROFILE}/network"), network),
        ("/features".to_owned(), json!({PROXY: true})),
        // This withholds the variables that look like secrets.
        ("/shell_environment_policy".to_owned(), json!({"ignore_default_excludes": false})),
    ];
    for (pointer, more) in additions {
        if let Some(table) = config.pointer_mut(&pointer) {
            extend(table, more);
        }
    }
}
