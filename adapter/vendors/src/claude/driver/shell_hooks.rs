//! Sends Claude Code's hooks into the task's sandbox.
//!
//! A hook with `args` starts without a shell, and so without the shell prefix. It would run beside
//! the login, where a formatter, for one, executes the configuration that the agent has written.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::sandboxed::read_json;
use crate::driver::events::text_at;
use crate::install::quoted;

/// The variables that Claude Code expands in a hook's arguments.
const PLACEHOLDERS: [&str; 3] = ["CLAUDE_PLUGIN_DATA", "CLAUDE_PLUGIN_ROOT", "CLAUDE_PROJECT_DIR"];
/// The folders of plugins, each with the depth at which a plugin lies in it.
const PLUGINS: [(&str, usize); 3] =
    [("skills", 1), ("plugins/cache", 3), ("plugins/marketplaces", 3)];
/// The files of a plugin that define hooks.
const PLUGIN_FILES: [&str; 2] = ["hooks/hooks.json", ".claude-plugin/plugin.json"];

/// Rewrites a project's hooks, and drops those that Claude Code would send over the host's network.
pub(super) fn confine_project_hooks(hooks: &mut Value) {
    for list in lists(hooks) {
        list.retain(|hook| text_at(hook, "/type") != "http");
        list.iter_mut().for_each(use_shell);
    }
}

/// Returns the user's settings and plugin files that have hooks to rewrite, with their new content.
pub(super) fn rewritten_user_files(home: &Path) -> Vec<(PathBuf, String)> {
    let plugins = PLUGINS.iter().flat_map(|(name, depth)| folders(home.join(name), *depth));
    let files = plugins.flat_map(|plugin| PLUGIN_FILES.map(|name| plugin.join(name)));
    let rewrite = |file: PathBuf| {
        let old = read_json(&file);
        let mut new = old.clone();
        lists(new.get_mut("hooks")?).flatten().for_each(use_shell);
        (new != old).then(|| (file, new.to_string()))
    };
    files.chain([home.join("settings.json")]).filter_map(rewrite).collect()
}

/// Returns a folder and those in it, down to a depth.
fn folders(top: PathBuf, depth: usize) -> Vec<PathBuf> {
    let Some(depth) = depth.checked_sub(1) else { return vec![top] };
    let inside = fs::read_dir(&top).into_iter().flatten().flatten().map(|entry| entry.path());
    inside.filter(|path| path.is_dir()).flat_map(|path| folders(path, depth)).chain([top]).collect()
}

/// Returns the hooks of each matcher of each event.
fn lists(hooks: &mut Value) -> impl Iterator<Item = &mut Vec<Value>> {
    let events = hooks.as_object_mut().into_iter().flat_map(|events| events.values_mut());
    let matchers = events.filter_map(Value::as_array_mut).flatten();
    matchers.filter_map(|matcher| matcher.get_mut("hooks")?.as_array_mut())
}

fn use_shell(hook: &mut Value) {
    let Some(fields) = hook.as_object_mut() else { return };
    let Some(Value::Array(arguments)) = fields.remove("args") else { return };
    let expand = |word: String, name: &&str| {
        word.replace(&format!("${{{name}}}"), &format!("'\"${name}\"'"))
    };
    let words = fields.get("command").into_iter().chain(&arguments).filter_map(Value::as_str);
    let line: Vec<_> = words.map(|word| PLACEHOLDERS.iter().fold(quoted(word), expand)).collect();
    fields.insert("command".to_owned(), line.join(" ").into());
}
