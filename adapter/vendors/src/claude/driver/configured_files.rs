//! Finds the files outside Claude Code's folder to which the user's configuration leads.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::sandboxed::read_json;
use crate::driver::TaskSandbox;

/// The number of imports that are followed.
const IMPORTS_MAX: usize = 100;

/// Returns the files that values in `settings.json` name, such as a company's certificate and its
/// key. The model must not read them.
pub(super) fn of_settings(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let mut pending = vec![read_json(&sandbox.agent_home.join("settings.json"))];
    let mut files = Vec::new();
    while let Some(value) = pending.pop() {
        match value {
            // Hooks run among the commands.
            Value::Object(fields) => {
                pending.extend(fields.into_iter().filter(|(key, _)| key != "hooks").map(|it| it.1));
            }
            Value::Array(items) => pending.extend(items),
            Value::String(text) => files.extend(sandbox.named_file(&text)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    files
}

/// Returns the Markdown files that the user's `CLAUDE.md` imports with `@path`, and their imports.
pub(super) fn imported(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let mut pending = vec![sandbox.agent_home.join("CLAUDE.md")];
    let mut found = Vec::new();
    while let Some(file) = pending.pop()
        && found.len() < IMPORTS_MAX
    {
        let text = fs::read_to_string(&file).unwrap_or_default();
        let real = file.canonicalize().unwrap_or(file);
        let names = text.split_whitespace().filter_map(|word| word.strip_prefix('@'));
        for name in names.filter(|name| name.to_lowercase().ends_with(".md")) {
            let beside = real.with_file_name("").join(name);
            let path = if name.starts_with("~/") { Some(name) } else { beside.to_str() };
            let import =
                path.and_then(|it| sandbox.named_file(it)).filter(|it| !found.contains(it));
            pending.extend(import.clone());
            found.extend(import);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn settings_and_imports_lead_to_files_but_not_to_folders() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().canonicalize().unwrap();
        let sandbox = TaskSandbox {
            agent_home: home.join(".claude"),
            user_home: home.clone(),
            ..TaskSandbox::default()
        };
        let settings = json!({"env": {"NODE_EXTRA_CA_CERTS": home.join("ca.pem"), "A": "~/"}});
        fs::create_dir(&sandbox.agent_home).unwrap();
        for (name, text) in [
            (".claude/settings.json", &*settings.to_string()),
            (".claude/CLAUDE.md", "See @~/style.md, no: @~/style.md\r\n@~/ca.pem"),
            ("style.md", "@tone.md @style.md"),
            ("tone.md", ""),
            ("ca.pem", ""),
        ] {
            fs::write(home.join(name), text).unwrap();
        }
        assert_eq!(of_settings(&sandbox), [home.join("ca.pem")]);
        assert_eq!(imported(&sandbox), [home.join("style.md"), home.join("tone.md")]);
    }
}
