//! Runs Claude Code in a task's sandbox, where nothing asks a person.
//!
//! A shell prefix sends commands, hooks and MCP servers to the task's other commands. The file
//! tools stay in Claude Code's process, so deny rules keep them from the login. Those rules also
//! cover `@file` mentions and linked instructions. The callback checks the paths of tools again.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::{fs, io};

use serde_json::{Map, Value, json};

use super::policy::{HARMLESS, deny_flags, path_rules, rules_in};
use super::{configured_files, instructions, logins, shell_hooks};
use crate::driver::events::text_at;
use crate::driver::task_sandbox::{
    AGENT_FILES, ENTER, ENV_MCP_TOKEN, KeptFolder, PROXY_SOCKET, link_target, without_dots,
};
use crate::driver::{ApprovalRequest, Decision, Event, SandboxNeeds, TaskSandbox, UNATTENDED};
use crate::sessions::files::within;
use crate::sessions::slug;

/// The project's folder of settings.
const SETTINGS: &str = ".claude";
/// The file with the login, in Claude Code's folder.
const LOGIN: &str = ".credentials.json";
/// The script to which hooks among the commands add variables for later commands.
const HOOK_VARIABLES: &str = "/tmp/claude-env.sh";
/// Tools that act only inside the sandboxes. Others, including future ones, are refused.
const CONFINED: [&str; 10] =
    ["Agent", "Bash", "Glob", "Grep", "Read", "Skill", "Task", "TaskOutput", "TaskStop", "Monitor"];
const WRITING: [&str; 4] = ["Write", "Edit", "MultiEdit", "NotebookEdit"];
/// The user's instructions and their scripts, which commands may read.
const INSTRUCTIONS: [&str; 7] =
    ["CLAUDE.md", "agents", "commands", "hooks", "plugins", "rules", "skills"];
/// The user's settings that add instructions, hooks or plugins.
const PERSONAL_KEYS: [&str; 5] =
    ["agent", "extraKnownMarketplaces", "hooks", "outputStyle", "statusLine"];
/// Folders that have data of the user's other sessions.
const SESSION_DATA: [&str; 3] = ["projects", "session-env", "shell-snapshots"];
/// The project settings that apply. Others can start a script of the workspace beside the login.
const PROJECT_KEYS: [&str; 7] = [
    "attribution",
    "hooks",
    "includeCoAuthoredBy",
    "language",
    "model",
    "outputStyle",
    "permissions",
];

/// Filters the project's settings, and returns the additions to the sandboxes.
pub(super) fn needs(sandbox: &TaskSandbox) -> io::Result<SandboxNeeds> {
    let own = |name: &str| sandbox.agent_home.join(name);
    let mut command_variables = filter_project_settings(&sandbox.project)?;
    command_variables.push(("CLAUDE_ENV_FILE".to_owned(), HOOK_VARIABLES.to_owned()));
    // This precedes each command, in case a future version ignores the prefix.
    let guard = format!(
        "[ -S {PROXY_SOCKET} ] || {{ echo 'this version of Claude Code does not run commands in \
         the sandbox: update nexus' >&2; exit 126; }}\n\
         [ ! -f {HOOK_VARIABLES} ] || . {HOOK_VARIABLES}\n"
    );
    let files = [("guard.sh", guard), ("mcp.json", mcp_servers(sandbox).to_string())];
    // Under the name of the clone, `claude --continue` there would resume the task's session.
    let sessions_of = |it: &Path| own("projects").join(slug::project(&it.to_string_lossy()));
    let sessions = KeptFolder {
        on_host: sessions_of(&sandbox.host_folder),
        inside: sessions_of(&sandbox.folder),
    };
    let mut needs = SandboxNeeds {
        variables: variables().into(),
        command_variables,
        inherited: &[
            "BUN_OPTIONS",
            "CLAUDECODE",
            "CLAUDE_PLUGIN_DATA",
            "CLAUDE_PLUGIN_ROOT",
            "CLAUDE_PROJECT_DIR",
        ],
        files: files.into_iter().chain(logins::key_files(sandbox)).collect(),
        read_only: [
            logins::cloud_paths(sandbox),
            configured_files::of_settings(sandbox),
            configured_files::imported(sandbox),
            vec![own("settings.json")],
        ]
        .concat(),
        shared: INSTRUCTIONS.map(own).into(),
        // Claude Code runs a plugin's hook only after it has created a folder there.
        writable: vec![own("plugins/data")],
        logins: vec![own(LOGIN)],
        copied: vec![sandbox.user_home.join(".claude.json")],
        rewritten: shell_hooks::rewritten_user_files(&sandbox.agent_home),
        emptied: SESSION_DATA.map(own).into(),
        kept: vec![sessions],
        overlay: can_overlay(sandbox).then_some(SETTINGS),
        ..SandboxNeeds::default()
    };
    if sandbox.is_for_other_person {
        withhold_personal_files(sandbox, &mut needs);
    }
    Ok(needs)
}

/// Keeps the owner's instructions, skills, hooks and plugins from another person's run.
fn withhold_personal_files(sandbox: &TaskSandbox, needs: &mut SandboxNeeds) {
    let imported = configured_files::imported(sandbox);
    needs.read_only.retain(|path| !imported.contains(path));
    needs.withhold(&sandbox.agent_home, &[&INSTRUCTIONS[..], &["output-styles"][..]].concat());

    // The other settings have the login, the model and the owner's deny rules.
    let file = sandbox.agent_home.join("settings.json");
    if !file.is_file() {
        return;
    }
    let mut settings = read_json(&file);
    if let Some(fields) = settings.as_object_mut() {
        fields.retain(|key, _| !PERSONAL_KEYS.contains(&key.as_str()));
    }
    if let Some(Value::Object(plugins)) = settings.get_mut("enabledPlugins") {
        plugins.retain(|name, _| name.starts_with("nexus@"));
    }
    needs.rewritten.retain(|(path, _)| *path != file);
    needs.rewritten.push((file, settings.to_string()));
}

fn variables() -> [(&'static str, String); 3] {
    [
        ("CLAUDE_CODE_SHELL_PREFIX", ENTER.to_owned()),
        ("CLAUDE_CODE_TMPDIR", "/tmp".to_owned()),
        ("CLAUDE_ENV_FILE", format!("{AGENT_FILES}/guard.sh")),
    ]
}

/// Returns false if the settings are a link or a file, which a command could replace. A user's
/// folder has no trusted settings, and must not get a mount point.
fn can_overlay(sandbox: &TaskSandbox) -> bool {
    if sandbox.is_user_folder() {
        return false;
    }
    !sandbox.host_folder.join(SETTINGS).symlink_metadata().is_ok_and(|found| !found.is_dir())
}

/// Returns the paths that Claude Code needs for itself, and that the model must not read.
fn secret_paths(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let TaskSandbox { agent_home, user_home, .. } = sandbox;
    let is_public =
        |path: &PathBuf| INSTRUCTIONS.iter().chain(&SESSION_DATA).any(|name| path.ends_with(name));
    let entries = fs::read_dir(agent_home).into_iter().flatten().flatten().map(|it| it.path());
    let mut secrets: Vec<_> = entries.filter(|path| !is_public(path)).collect();
    secrets.extend([LOGIN, "backups"].map(|name| agent_home.join(name)));
    // The user's own sessions in the folder lie beside that of the run.
    secrets.extend(sandbox.is_user_folder().then(|| agent_home.join("projects")));
    if let Some(target) = link_target(&agent_home.join(LOGIN)) {
        secrets.extend(target.canonicalize().into_iter().chain([target]));
    }
    secrets.extend([user_home.join(".claude.json"), "/proc".into(), "/nexus".into()]);
    secrets.extend(logins::cloud_paths(sandbox));
    secrets.extend(configured_files::of_settings(sandbox));
    secrets
}

/// Returns the additional command-line arguments.
pub(super) fn arguments(sandbox: &TaskSandbox) -> Vec<OsString> {
    let secrets = secret_paths(sandbox);
    let mut deny: Vec<_> = secrets.iter().flat_map(|path| path_rules("Read", path)).collect();
    deny.extend(path_rules("Edit", &sandbox.agent_home));
    deny.extend(["LSP", "EnterPlanMode", "EnterWorktree"].map(str::to_owned));
    deny.extend(sandbox.hosts.is_empty().then(|| "WebFetch".to_owned()));
    deny.extend(sandbox.is_offline.then(|| "WebSearch".to_owned()));
    let mut of_folder: Vec<String> = Vec::new();
    if let Some(project) = &sandbox.instructions {
        // Nobody is asked in a sandbox.
        deny.extend(["deny", "ask"].iter().flat_map(|it| rules_in(&sandbox.folder, it, false)));
        let prompt = instructions::system_prompt(project);
        if !prompt.trim().is_empty() {
            of_folder.extend(["--append-system-prompt".to_owned(), prompt.trim().to_owned()]);
        }
        if let Some(agents) = instructions::subagents(project) {
            of_folder.extend(["--agents".to_owned(), agents]);
        }
    }
    let mut settings = json!({
        "sandbox": {"enabled": false}, "autoMemoryEnabled": false,
        "env": variables().into_iter().collect::<Value>(),
        "permissions": {"allow": ["Bash", "Skill", "Edit(//tmp/**)"], "deny": deny},
    });
    if let Some((fields, helper)) = settings.as_object_mut().zip(logins::key_helper(sandbox)) {
        fields.insert("apiKeyHelper".to_owned(), helper.into());
    }
    let sources = if can_overlay(sandbox) { "user,project" } else { "user" };
    let servers = format!("{AGENT_FILES}/mcp.json");
    let settings = settings.to_string();
    let servers = ["--strict-mcp-config", "--mcp-config", &servers];
    let settings = ["--setting-sources", sources, "--settings", &settings];
    let options = of_folder.iter().map(String::as_str).chain(servers).chain(settings);
    deny_flags(&deny).chain(options.map(OsString::from)).collect()
}

/// Returns the reason to refuse a tool call, whatever the owner's rules allow.
pub(super) fn refusal(sandbox: &TaskSandbox, event: &Value) -> Option<&'static str> {
    let tool = text_at(event, "/tool_name");
    let is_known = CONFINED.iter().chain(&WRITING).chain(&HARMLESS).any(|known| *known == tool);
    let has = |field: &str| event.pointer(&format!("/tool_input/{field}")).is_some();
    match tool {
        "AskUserQuestion" => Some(UNATTENDED),
        "WebSearch" if sandbox.is_offline => Some("this run has no network: continue without it"),
        "WebFetch" if may_fetch(sandbox, text_at(event, "/tool_input/url")) => None,
        "WebFetch" => Some("this tool reads only hosts that the owner has named: try curl"),
        "Agent" | "Task" if has("isolation") => Some("start the subagent without isolation"),
        "Monitor" if !has("command") => Some("only a command can be monitored in this sandbox"),
        _ if is_known && reaches_secret(sandbox, event) => {
            Some("a task has no access to the agent's login: use a path in the working directory")
        }
        _ if is_known || tool.starts_with("mcp__") => None,
        _ => Some("this tool is not available in the task's sandbox: continue without it"),
    }
}

/// Returns whether a rule has the exact host of a URL. The tool does not use the proxy, so nothing
/// would keep a wildcard from private addresses. It follows no redirect to another host.
fn may_fetch(sandbox: &TaskSandbox, url: &str) -> bool {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let host = rest.and_then(|rest| rest.split('/').next()).unwrap_or_default();
    !host.contains('*') && sandbox.hosts.iter().any(|rule| rule.eq_ignore_ascii_case(host))
}

/// Returns whether a tool call names a secret path, or a folder that contains one.
fn reaches_secret(sandbox: &TaskSandbox, event: &Value) -> bool {
    let field = |name: &str| event.get("tool_input")?.get(name)?.as_str();
    let Some(named) = ["file_path", "notebook_path", "path"].into_iter().find_map(field) else {
        return false;
    };
    let named = Path::new(named.trim());
    let joined = match named.strip_prefix("~") {
        Ok(below) => sandbox.user_home.join(below),
        Err(_) => sandbox.folder.join(text_at(event, "/cwd")).join(named),
    };
    // Claude Code removes `..` before it follows links.
    let path = without_dots(&joined);
    let paths = Vec::from_iter(sandbox.resolve(&path).into_iter().chain([path]));
    let with_target = |path: PathBuf| path.canonicalize().into_iter().chain([path]);
    secret_paths(sandbox).into_iter().flat_map(with_target).any(|secret| {
        paths.iter().any(|path| path.starts_with(&secret) || secret.starts_with(path))
    })
}

/// Answers a request that would otherwise wait for a person.
pub(super) fn decide(sandbox: &TaskSandbox, request: &ApprovalRequest) -> Decision {
    let field = |name: &str| request.input.get(name)?.as_str();
    let named = field("file_path").or_else(|| field("notebook_path"));
    let is_writable = named.is_some_and(|named| may_write(sandbox, named));
    if WRITING.contains(&request.tool.as_str()) && !is_writable {
        let why = "This tool writes only in the working directory and in /tmp. To change the \
                   project's .claude folder, use a shell command.";
        return Decision::Deny(why.to_owned());
    }
    Decision::Allow(request.input.clone())
}

/// Returns whether a tool may write to a path. It may not if Claude Code could read the path in
/// another way than the kernel.
fn may_write(sandbox: &TaskSandbox, named: &str) -> bool {
    let path = sandbox.folder.join(named);
    let goes_up = path.components().any(|part| part == Component::ParentDir);
    if goes_up || named.starts_with('~') || named.trim() != named {
        return false;
    }
    let Some(path) = sandbox.resolve(&path).map(|it| sandbox.on_host(&it)) else { return false };
    let workspace = &sandbox.host_folder;
    path.starts_with(workspace) && !path.starts_with(workspace.join(SETTINGS))
}

/// Returns warnings about the allowed MCP servers, if a line lists those of the session.
pub(super) fn missing_servers(sandbox: &TaskSandbox, line: &Value) -> Vec<Event> {
    let Some(Value::Array(servers)) = line.get("mcp_servers") else { return Vec::new() };
    sandbox.missing_servers(|name| {
        let server = servers.iter().find(|server| text_at(server, "/name") == name);
        server.is_some_and(|server| matches!(text_at(server, "/status"), "connected" | "pending"))
    })
}

/// Keeps the settings that apply, and returns the project's variables, which only commands get.
fn filter_project_settings(project: &Path) -> io::Result<Vec<(String, String)>> {
    let file = project.join(SETTINGS).join("settings.json");
    if file.symlink_metadata().is_err() {
        return Ok(Vec::new());
    }
    let mut settings = within(project, &file).map_or_else(|| json!({}), |file| read_json(&file));
    let variable = |(name, value): (&String, &Value)| {
        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let is_valid = !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0');
        is_valid.then(|| (name.clone(), value))
    };
    let given = settings.get("env").and_then(Value::as_object).into_iter().flatten();
    let variables = given.filter_map(variable).collect();
    if let Some(fields) = settings.as_object_mut() {
        fields.retain(|key, _| PROJECT_KEYS.contains(&key.as_str()));
        fields.get_mut("hooks").into_iter().for_each(shell_hooks::confine_project_hooks);
    }
    fs::remove_file(&file).and_then(|()| fs::write(&file, settings.to_string())).map(|()| variables)
}

/// Returns the configuration with the server of nexus, and those that the owner has allowed.
fn mcp_servers(sandbox: &TaskSandbox) -> Value {
    let users = [&sandbox.agent_home, &sandbox.user_home].map(|home| home.join(".claude.json"));
    let files = users.into_iter().chain([sandbox.project.join(".mcp.json")]);
    let known: Vec<_> = files.map(|file| read_json(&file)).collect();
    let find = |name: &String| {
        let server = known.iter().find_map(|file| file.get("mcpServers")?.get(name))?;
        Some((name.clone(), with_variables_as_arguments(server.as_object()?.clone())))
    };
    let headers = json!({"Authorization": format!("Bearer ${{{ENV_MCP_TOKEN}}}")});
    let own = json!({"type": "http", "url": sandbox.mcp_url, "headers": headers});
    let allowed = sandbox.mcp_servers.iter().filter_map(find);
    json!({"mcpServers": allowed.chain([("n2n-nexus".to_owned(), own)]).collect::<Value>()})
}

/// Starts a server through `env`, because the prefix drops its variables.
fn with_variables_as_arguments(mut server: Map<String, Value>) -> Value {
    if let Some(Value::Object(variables)) = server.remove("env") {
        let assign = |(name, value): (String, Value)| format!("{name}={}", text_at(&value, ""));
        let mut words: Vec<_> = variables.into_iter().map(assign).map(Value::from).collect();
        words.extend(server.insert("command".to_owned(), json!("env")));
        words.extend(server.get("args").and_then(Value::as_array).into_iter().flatten().cloned());
        server.insert("args".to_owned(), words.into());
    }
    server.into()
}

pub(super) fn read_json(file: &Path) -> Value {
    crate::login::read_json(file).unwrap_or_else(|| json!({}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documentation_is_fetched_only_from_hosts_that_are_named_exactly() {
        let hosts = ["docs.rs", "*", "*.shop.test"].map(str::to_owned).into();
        let sandbox = TaskSandbox { hosts, ..TaskSandbox::default() };
        let is_allowed = |url: &str| {
            let call = json!({"tool_name": "WebFetch", "tool_input": {"url": url}});
            refusal(&sandbox, &call).is_none()
        };
        assert!(is_allowed("https://Docs.rs/serde"));
        for url in ["https://docs.rs@a.test/", "https://docs.rs:22", "https://a.shop.test", "*"] {
            assert!(!is_allowed(url), "{url}");
        }
    }

    #[test]
    fn project_settings_start_nothing_beside_the_login() {
        let project = tempfile::tempdir().unwrap();
        let project = project.path().canonicalize().unwrap();
        let file = project.join(".claude/settings.json");
        let hook = json!({"command": "sh", "args": ["${CLAUDE_PROJECT_DIR}/a b"]});
        let hooks = json!({"Stop": [{"hooks": [hook, {"type": "http"}]}]});
        let settings = json!({"apiKeyHelper": "./key", "env": {"PATH": "."}, "hooks": hooks});
        fs::create_dir(project.join(SETTINGS)).unwrap();
        fs::write(&file, format!("\u{feff}{settings}\r\n")).unwrap();
        assert_eq!(filter_project_settings(&project).unwrap(), [("PATH".into(), ".".into())]);
        let hook = json!({"command": "sh ''\"$CLAUDE_PROJECT_DIR\"'/a b'"});
        assert_eq!(read_json(&file), json!({"hooks": {"Stop": [{"hooks": [hook]}]}}));
    }

    #[test]
    fn callback_refuses_every_spelling_of_the_login() {
        let home = tempfile::tempdir().unwrap();
        let sandbox = TaskSandbox {
            folder: home.path().join("shop"),
            host_folder: home.path().join("data/tasks/1"),
            user_home: home.path().to_owned(),
            agent_home: home.path().join(".claude"),
            ..TaskSandbox::default()
        };
        let login = sandbox.agent_home.join(".credentials.json");
        fs::create_dir_all(sandbox.agent_home.join("skills")).unwrap();
        fs::create_dir_all(&sandbox.host_folder).unwrap();
        fs::write(&login, "{}").unwrap();
        // On the host, the last two links lead nowhere.
        let links = [("link", login.clone()), ("up", "../.claude".into())];
        for (name, target) in links.into_iter().chain([("via", sandbox.folder.join("link"))]) {
            std::os::unix::fs::symlink(target, sandbox.host_folder.join(name)).unwrap();
            assert!(!may_write(&sandbox, name), "{name}");
        }
        assert!(may_write(&sandbox, "src/new.rs") && !may_write(&sandbox, ".claude/settings.json"));
        let is_refused = |path: &str| {
            refusal(&sandbox, &json!({"tool_name": "Grep", "tool_input": {"path": path}})).is_some()
        };
        for path in [login.to_str().unwrap(), " ~/.claude.json", "a/../../.claude", "link", "/"] {
            assert!(is_refused(path), "{path}");
        }
        assert!(is_refused("up/.credentials.json") && is_refused("via"));
        for path in [".", "a/../b", "~/.claude/skills/a.md", "/usr/include"] {
            assert!(!is_refused(path), "{path}");
        }
    }

    #[test]
    fn unknown_tools_are_refused() {
        let is_refused =
            |tool: &str| refusal(&TaskSandbox::default(), &json!({"tool_name": tool})).is_some();
        assert!(is_refused("WebFetch") && is_refused("NextYearsTool"));
        assert!(!is_refused("Bash") && !is_refused("mcp__n2n-nexus__send"));
    }

    #[test]
    fn offline_run_does_not_search_the_web() {
        let search = json!({"tool_name": "WebSearch"});
        let offline = TaskSandbox { is_offline: true, ..TaskSandbox::default() };
        assert!(refusal(&offline, &search).is_some());
        assert!(refusal(&TaskSandbox::default(), &search).is_none());
    }

    #[test]
    fn another_persons_run_gets_only_the_plugin_of_nexus() {
        let home = tempfile::tempdir().unwrap();
        let own = |name: &str| home.path().join(name);
        for name in ["skills/nexus", "skills/diary", "plugins"] {
            fs::create_dir_all(own(name)).unwrap();
        }
        let settings = json!({"model": "m", "hooks": {"Stop": []}});
        fs::write(own("settings.json"), settings.to_string()).unwrap();
        fs::write(own("CLAUDE.md"), "private").unwrap();
        let mut sandbox = TaskSandbox {
            agent_home: home.path().to_owned(),
            project: own("project"),
            ..TaskSandbox::default()
        };
        assert!(needs(&sandbox).unwrap().shared.contains(&own("CLAUDE.md")));

        sandbox.is_for_other_person = true;
        let found = needs(&sandbox).unwrap();
        assert_eq!(found.shared, [own("skills/nexus")]);
        assert_eq!(found.hidden, [own("plugins"), own("skills")]);
        assert!(found.writable.is_empty());
        let settings = (own("settings.json"), json!({"model": "m"}).to_string());
        assert_eq!(found.rewritten, [(own("CLAUDE.md"), String::new()), settings]);
    }
}
