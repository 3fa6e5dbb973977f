//! Enforces a [`Confinement`] in Claude Code.
//!
//! Claude Code calls nexus before each use of a tool, and the answer overrides the owner's allow
//! rules. Tools that are not known to be safe need a person's approval.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nexus_contract::agents::PermissionMode;
use serde_json::{Value, json};

use super::{built_in_sandbox, instructions};
use crate::driver::events::text_at;
use crate::driver::{Confinement, resolve};
use crate::sessions::files::within;

/// The id of the request that registers the callback.
pub(super) const REGISTRATION: &str = "policy";
/// Tools that touch no file and run no command.
pub(super) const HARMLESS: [&str; 9] = [
    super::ending::TOOL,
    "AskUserQuestion",
    "ToolSearch",
    "TodoWrite",
    "TaskCreate",
    "TaskGet",
    "TaskList",
    "TaskUpdate",
    "WebSearch",
];
/// Prefixes of the tools of nexus, which checks permissions itself.
const NEXUS_TOOLS: [&str; 2] = ["mcp__plugin_nexus_n2n-nexus__", "mcp__n2n-nexus__"];
const AVOID_COMMANDS: &str =
    "Prefer the Read, Grep and Glob tools: shell commands wait for approval.\n\n";

/// The rules of one run.
#[derive(Debug)]
pub(super) struct Policy {
    pub(super) confinement: Arc<Confinement>,
    pub(super) permission_mode: PermissionMode,
}

impl Policy {
    /// Returns the additional command-line arguments.
    pub(super) fn arguments(&self) -> Vec<OsString> {
        let mut env = serde_json::Map::new();
        if let Some(shell) = &self.confinement.shell {
            env.insert("CLAUDE_CODE_SHELL".into(), shell.to_string_lossy().into());
        }
        let mut settings = serde_json::Map::new();
        let mut prompt = instructions::system_prompt(&self.confinement.instructions);
        let subagents = instructions::subagents(&self.confinement.instructions);
        if let Some(rules) = &self.confinement.built_in {
            env.insert("CLAUDE_ENV_FILE".into(), json!(built_in_sandbox::probe(&self.confinement)));
            settings.insert("sandbox".into(), built_in_sandbox::settings(&self.confinement, rules));
        } else if self.permission_mode != PermissionMode::ReadOnly || !self.confinement.has_sandbox
        {
            prompt.insert_str(0, AVOID_COMMANDS);
        }
        let mut deny = self.data_rules();
        let mut ask = Vec::new();
        let mut all = Vec::new();
        if self.confinement.is_strict {
            // A background task could outlive the turn, and with it the callback.
            env.insert("CLAUDE_CODE_DISABLE_BACKGROUND_TASKS".into(), "1".into());
            deny.extend(self.folder_rules("deny"));
            ask.extend(self.folder_rules("ask"));
            all.extend(["--setting-sources", "user", "--disable-slash-commands"]);
            all.extend(["--allowedTools", "Grep,Glob"]);
            if !prompt.is_empty() {
                all.extend(["--append-system-prompt", prompt.trim()]);
            }
            all.extend(subagents.iter().flat_map(|agents| ["--agents", agents]));
        }
        settings.insert("permissions".into(), json!({"deny": deny, "ask": ask}));
        settings.insert("env".into(), env.into());
        let settings = Value::from(settings).to_string();
        let all = all.into_iter().chain(["--settings", &settings]).map(OsString::from);
        deny_flags(&self.data_rules()).chain(all).collect()
    }

    /// Returns deny rules for the data folder. They also cover searches and `@file` mentions.
    fn data_rules(&self) -> Vec<String> {
        let mut paths = self.confinement.hidden_paths();
        let processes = if paths.is_empty() { None } else { nexus_rt::platform::PROCESS_FOLDER };
        paths.splice(..0, processes.map(PathBuf::from));
        paths.extend(self.confinement.built_in.iter().flat_map(|rules| rules.secrets.clone()));
        paths.iter().flat_map(|path| path_rules("Read", path)).collect()
    }

    /// Returns restricting rules from the folder's settings, which are otherwise ignored.
    fn folder_rules(&self, kind: &str) -> Vec<String> {
        rules_in(&self.confinement.folder, kind, !self.confinement.is_in_container)
    }

    /// Returns the request that registers the callback.
    pub(super) fn registration() -> String {
        let hooks = json!({"PreToolUse": [{"hookCallbackIds": [REGISTRATION]}]});
        let request = json!({"subtype": "initialize", "hooks": hooks});
        json!({"type": "control_request", "request_id": REGISTRATION, "request": request})
            .to_string()
    }

    /// Returns the answer to a callback.
    pub(super) fn answer(line: &Value, decision: Option<(&str, &str)>) -> String {
        let output = decision.map_or_else(
            || json!({}),
            |(decision, reason)| {
                json!({"hookSpecificOutput": {"hookEventName": "PreToolUse",
                    "permissionDecision": decision, "permissionDecisionReason": reason}})
            },
        );
        let id = text_at(line, "/request_id");
        let response = json!({"subtype": "success", "request_id": id, "response": output});
        json!({"type": "control_response", "response": response}).to_string()
    }

    /// Returns a decision and its reason, or nothing if Claude Code's own rules apply.
    pub(super) fn decide(&self, event: &Value) -> Option<(&'static str, &'static str)> {
        let Confinement { folder, hidden, read_only, .. } = &*self.confinement;
        let tool = text_at(event, "/tool_name");
        let input = event.get("tool_input");
        let field = |name: &str| input?.get(name)?.as_str();
        let named = ["file_path", "notebook_path", "path"].into_iter().find_map(field);
        let path = resolve(Path::new(text_at(event, "/cwd")), named.unwrap_or_default());
        let is_in = |root: &Path| path.as_ref().is_some_and(|path| path.starts_with(root));
        let reads = ["Read", "Grep", "Glob"].contains(&tool);
        let writes = ["Write", "Edit", "MultiEdit", "NotebookEdit"].contains(&tool);
        let is_in_worktree = self.confinement.enclosing_data().is_some() && is_in(folder);
        if (reads || writes) && hidden.as_deref().is_some_and(is_in) && !is_in_worktree {
            return Some(("deny", "this run has no access to the data folder of nexus"));
        }
        if writes && self.permission_mode == PermissionMode::ReadOnly {
            return Some(("deny", "this run is read-only: give your answer as the final message"));
        }
        if tool == "Bash" && self.confinement.built_in.is_some() {
            return Some(("allow", "commands run in the sandbox"));
        }
        let is_writable = is_in(folder) && !read_only.iter().any(|path| is_in(path));
        let is_safe = !self.confinement.is_strict
            || HARMLESS.contains(&tool)
            || NEXUS_TOOLS.iter().any(|prefix| tool.starts_with(prefix))
            || (["Agent", "Task"].contains(&tool) && field("isolation").is_none())
            || (reads && path.is_some())
            || (writes && self.permission_mode == PermissionMode::Edit && is_writable);
        (!is_safe).then_some(("ask", "this run needs approval for this tool"))
    }
}

/// Returns the permission rules of one kind in a folder's settings.
pub(super) fn rules_in(folder: &Path, kind: &str, may_leave_folder: bool) -> Vec<String> {
    let rules = |name: &str| {
        let file = folder.join(".claude").join(name);
        let file = if may_leave_folder { file } else { within(folder, &file)? };
        let text = std::fs::read(Some(file).filter(|file| file.is_file())?).ok()?;
        let settings: Value = serde_json::from_slice(&text).ok()?;
        serde_json::from_value::<Vec<String>>(settings.get("permissions")?.get(kind)?.clone()).ok()
    };
    ["settings.json", "settings.local.json"].into_iter().filter_map(rules).flatten().collect()
}

/// Returns the permission rules of a tool that cover a file or a folder.
pub(super) fn path_rules(tool: &str, path: &Path) -> [String; 2] {
    let mut pattern = String::new();
    for letter in path.to_string_lossy().chars() {
        pattern.extend("\\*?[]".contains(letter).then_some('\\').into_iter().chain([letter]));
    }
    [format!("{tool}(/{pattern})"), format!("{tool}(/{pattern}/**)")]
}

/// Repeats deny rules as flags. Under the managed setting `allowManagedPermissionRulesOnly`, Claude
/// Code ignores the rules in `--settings`, but still obeys these.
pub(super) fn deny_flags(rules: &[String]) -> impl Iterator<Item = OsString> {
    rules.iter().map(|rule| {
        let rule = match rule.strip_suffix(')').and_then(|rule| rule.split_once('(')) {
            // In this flag, a parenthesis would end the path, so a wildcard stands for it.
            Some((tool, path)) => format!("{tool}({})", path.replace(['(', ')'], "*")),
            None => rule.clone(),
        };
        format!("--disallowedTools={rule}").into()
    })
}

/// Writes a script that starts bash with an empty data folder. The user namespace also blocks
/// access to the files and the environment of other processes through `/proc`. The commands of a
/// read-only run cannot change its folder, and get neither the network nor the agent's variables.
pub(super) fn write_shell(
    confinement: &Confinement,
    data: &Path,
    permission_mode: PermissionMode,
) -> io::Result<PathBuf> {
    let temporary = confinement.temporary.path();
    let folder = &confinement.folder;
    let quoted = |path: &Path| format!("'{}'", path.to_string_lossy().replace('\'', r"'\''"));
    let mut worktree = match folder.starts_with(data) {
        true => format!("--bind {0} {0}", quoted(folder)),
        false => String::new(),
    };
    if let Some(borrowed) = &confinement.borrowed {
        worktree.push_str(&format!(" --ro-bind {0} {0}", quoted(borrowed)));
    }
    let mut launcher = "bwrap".to_owned();
    let mut read_only = String::new();
    if permission_mode == PermissionMode::ReadOnly {
        launcher.insert_str(0, r#"env -i PATH="$PATH" HOME="$HOME" LANG="${LANG-C.UTF-8}" "#);
        read_only = format!("--unshare-net --ro-bind {0} {0}", quoted(folder));
        worktree = worktree.replacen("--bind", "--ro-bind", 1);
    }
    let own = quoted(temporary);
    let data = quoted(data);
    let text = format!(
        "#!/bin/sh\nexec {launcher} --unshare-user --cap-drop ALL --dev-bind / / {read_only} \
         --ro-bind {own} {own} --tmpfs {data} {worktree} --remount-ro {data} -- bash \"$@\"\n"
    );
    // Claude Code only accepts a shell with this name.
    let script = temporary.join("bash");
    nexus_rt::platform::write_script(&script, &text)?;
    Ok(script)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn policy(root: &Path, folder: &str) -> Policy {
        let confinement = Confinement {
            folder: root.join(folder),
            hidden: Some(root.join("data")),
            borrowed: Some(root.join("data/repos/a.git/shared")),
            read_only: vec![root.join("shop/.git")],
            agent_home: root.join(".claude"),
            temporary: tempfile::tempdir().unwrap(),
            shell: None,
            has_sandbox: true,
            is_strict: true,
            is_in_container: false,
            built_in: None,
            instructions: crate::driver::ProjectInstructions::default(),
        };
        Policy { confinement: Arc::new(confinement), permission_mode: PermissionMode::Edit }
    }

    #[test]
    fn claude_code_needs_approval_to_write_the_config_of_an_added_clone() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        let policy = policy(&root, "shop");
        let write = |file: &str| {
            let input = json!({"file_path": file});
            let event =
                json!({"tool_name": "Write", "cwd": root.join("shop"), "tool_input": input});
            policy.decide(&event).map(|(decision, _)| decision)
        };
        assert_eq!((write("cart.txt"), write(".git/hooks/pre-commit")), (None, Some("ask")));
    }

    #[test]
    fn data_folder_is_also_denied_by_flags() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("ann (work), 2");
        fs::create_dir_all(root.join("data/secrets")).unwrap();
        let arguments = policy(&root, "shop").arguments();
        let rule = format!("Read(/{}/ann *work*, 2/data/secrets/**)", folder.path().display());
        assert!(arguments.contains(&format!("--disallowedTools={rule}").into()), "{arguments:?}");
    }

    #[test]
    fn only_the_borrowed_objects_of_a_replica_are_visible() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().canonicalize().unwrap();
        for name in
            ["tasks/1/shop", "repos/a.git/shared/objects", "repos/a.git/refs", "repos/b.git"]
        {
            fs::create_dir_all(root.join("data").join(name)).unwrap();
        }
        let policy = policy(&root, "data/tasks/1/shop");
        let rules = policy.data_rules().join(" ");
        assert!(rules.contains("/a.git/refs/**") && rules.contains("/b.git/**"), "{rules}");
        assert!(!rules.contains("shared") && !rules.contains("/repos/**"), "{rules}");
        let shell =
            write_shell(&policy.confinement, &root.join("data"), policy.permission_mode).unwrap();
        let shared = root.join("data/repos/a.git/shared");
        let mount = format!("--ro-bind '{0}' '{0}'", shared.display());
        assert!(fs::read_to_string(shell).unwrap().contains(&mount));
    }
}
