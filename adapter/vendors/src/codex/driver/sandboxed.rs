//! Runs Codex in a task's sandbox, where nothing asks a person.
//!
//! Codex runs commands and edits in an *environment*. Its only one here is a `codex exec-server`
//! among the task's commands. The folder stays untrusted, because the agent can change its
//! settings, so the instructions and subagents come from the target branch.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nexus_contract::approvals::QUESTION_TOOL;
use serde_json::{Map, Value, json};
use toml::de::DeTable;

use super::approvals::Approvals;
use super::profile;
use crate::driver::events::text_at;
use crate::driver::task_sandbox::{ENV_MCP_TOKEN, SERVICE_PORT, WORKSPACE_LINK};
use crate::driver::{ApprovalRequest, Decision, Event, SandboxNeeds, TaskSandbox, UNATTENDED};
use crate::install::{hooks, toml_edit};
use crate::sessions::files::within;

/// The error for a Codex whose environments work differently.
pub(super) const UNSUPPORTED: &str = "this version of Codex cannot keep its commands in the task's \
                                      sandbox, so the prompt was not sent: update Codex and nexus";
/// The error for requirements that forbid the sandbox of nexus.
pub(super) const FORBIDDEN: &str = "allowed_sandbox_modes in Codex's managed requirements forbids \
                                    the sandbox of nexus: run `nexus repo add --sandbox=false`, or \
                                    have your administrator allow external-sandbox and \
                                    danger-full-access";
/// Codex would fetch its plugins at the start, and each task would report a refused host.
pub(super) const ARGUMENTS: [&str; 2] = ["--disable", "plugins"];
/// The id of the environment.
const ENVIRONMENT: &str = "task";
/// The name of the MCP server of nexus. The installed one needs the local environment, and an
/// override cannot change its transport.
const OWN_SERVER: &str = "n2n_nexus";
/// The user's instructions, in Codex's folder.
const PERSONAL_FILES: [&str; 7] =
    ["AGENTS.md", "AGENTS.override.md", "agents", "memories", "plugins", "prompts", "skills"];
/// The user's settings that add instructions or start a program.
const PERSONAL_KEYS: [&str; 6] = [
    "agents",
    "developer_instructions",
    "instructions",
    "model_instructions_file",
    "notify",
    "skills",
];

/// Returns the additions to the sandboxes.
pub(super) fn needs(sandbox: &TaskSandbox) -> io::Result<SandboxNeeds> {
    let own = |name: &str| sandbox.agent_home.join(name);
    let program = native_binary(&sandbox.program).unwrap_or_else(|| sandbox.program.clone());
    let options = format!(
        "exec-server --listen ws://127.0.0.1:{SERVICE_PORT} --ws-auth capability-token \
         --ws-token-sha256 {}",
        sandbox.service_token_hash
    );
    let options = options.split(' ').map(str::to_owned);
    let settings = ["config.toml", "hooks.json", "AGENTS.md", "agents", "rules"];
    let mut needs = SandboxNeeds {
        service: std::iter::once(program.display().to_string()).chain(options).collect(),
        // A resumed thread would otherwise regain the local environment.
        variables: vec![("CODEX_EXEC_SERVER_URL", "none".to_owned())],
        read_only: settings.map(own).into_iter().chain(configured_files(sandbox)).collect(),
        logins: vec![own("auth.json")],
        shared: vec![own("skills"), sandbox.user_home.join(".agents/skills")],
        ..SandboxNeeds::default()
    };
    if sandbox.is_for_other_person {
        needs.withhold(&sandbox.agent_home, &PERSONAL_FILES);
        if let Ok(text) = fs::read_to_string(own("config.toml")) {
            let why = "cannot remove the owner's instructions from Codex's config.toml: check \
                       its syntax";
            let kept = without_personal_settings(&text).ok_or_else(|| io::Error::other(why))?;
            needs.rewritten.push((own("config.toml"), kept));
        }
        if own("hooks.json").is_file() {
            let mut all = crate::login::read_json(&own("hooks.json")).unwrap_or_else(|| json!({}));
            disable_personal_hooks(&mut all);
            needs.rewritten.push((own("hooks.json"), all.to_string()));
        }
    }
    Ok(needs)
}

/// Returns `config.toml` without the user's instructions and hooks; `None` if it is invalid.
fn without_personal_settings(text: &str) -> Option<String> {
    let text = text.trim_start_matches('\u{feff}');
    let root = toml_edit::parse(text).ok()?;
    let events = toml_edit::value(&root, &["hooks"]).and_then(|it| it.as_table());
    let events =
        events.into_iter().flat_map(|table| table.keys()).map(|it| it.get_ref().to_string());
    let mut kept = text.to_owned();
    // The state records which hooks the user trusts.
    for event in events.filter(|event| event != "state") {
        kept = toml_edit::without(&kept, &["hooks", event.as_str()]).ok()?;
    }
    for key in PERSONAL_KEYS {
        kept = toml_edit::without(&kept, &[key]).ok()?;
    }
    Some(kept)
}

/// Replaces each hook that is not from nexus. Codex trusts a hook by its position, so none moves.
fn disable_personal_hooks(file: &mut Value) {
    let events = file.get_mut("hooks").and_then(Value::as_object_mut);
    let groups = events.into_iter().flat_map(|it| it.values_mut()).filter_map(Value::as_array_mut);
    let lists = groups.flatten().filter_map(|group| group.get_mut("hooks")?.as_array_mut());
    for hook in lists.flatten() {
        if !hooks::is_of_nexus(hook) {
            *hook = json!({"type": "command", "command": "true"});
        }
    }
}

/// Returns the files that the user's settings name, such as `model_instructions_file`.
fn configured_files(sandbox: &TaskSandbox) -> Vec<PathBuf> {
    let text = fs::read_to_string(sandbox.agent_home.join("config.toml")).unwrap_or_default();
    let Ok(table) = DeTable::parse(text.trim_start_matches('\u{feff}')) else { return Vec::new() };
    let mut pending = Vec::from_iter(table.get_ref().values());
    let mut files = Vec::new();
    while let Some(value) = pending.pop() {
        let value = value.get_ref();
        pending.extend(value.as_table().into_iter().flat_map(|table| table.values()));
        pending.extend(value.as_array().into_iter().flat_map(|items| items.iter()));
        files.extend(value.as_str().and_then(|text| sandbox.named_file(text)));
    }
    files
}

/// Returns the binary behind npm's launcher, which an agent's `pkill node` would end.
fn native_binary(program: &Path) -> Option<PathBuf> {
    let launcher = program.canonicalize().ok()?;
    let package = launcher.ancestors().nth(2)?;
    if !launcher.ends_with("bin/codex.js") {
        return None;
    }
    let scopes = [package.join("node_modules/@openai"), package.parent()?.to_owned()];
    let targets = scopes.into_iter().flat_map(entries).flat_map(|it| entries(it.join("vendor")));
    targets.map(|target| target.join("bin/codex")).find(|binary| binary.is_file())
}

fn entries(folder: PathBuf) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// Returns the parameters of `environment/add`.
pub(super) fn environment(sandbox: &TaskSandbox) -> Value {
    json!({
        "environmentId": ENVIRONMENT, "authBearerToken": sandbox.service_token,
        "execServerUrl": format!("ws://127.0.0.1:{}", sandbox.service_port),
    })
}

/// Returns whether the result of `configRequirements/read` permits the mode of [`thread`].
pub(super) fn is_permitted(found: &Value) -> bool {
    let modes = found.pointer("/requirements/allowedSandboxModes").and_then(Value::as_array);
    modes.is_none_or(|modes| modes.iter().any(|mode| mode == "danger-full-access"))
}

/// Returns the environment with its working directory. Codex records that path, and if it were the
/// clone's, `codex exec resume --last` there would resume the task's session. A session in a user's
/// folder belongs there.
fn environments(sandbox: &TaskSandbox) -> Value {
    let is_own = sandbox.is_user_folder();
    let folder = if is_own { sandbox.folder.as_path() } else { Path::new(WORKSPACE_LINK) };
    json!([{"environmentId": ENVIRONMENT, "cwd": folder.to_string_lossy()}])
}

/// Returns the parameters that each turn needs.
pub(super) fn turn(sandbox: &TaskSandbox) -> Value {
    json!({
        "environments": environments(sandbox),
        "sandboxPolicy": {"type": "externalSandbox", "networkAccess": "enabled"},
    })
}

/// Returns the parameters of the thread; `current` is the result of `config/read`.
pub(super) fn thread(sandbox: &TaskSandbox, current: &Value) -> Value {
    let read = |name: &str| match &sandbox.instructions {
        Some(instructions) => instructions.text(name).map(str::to_owned),
        None => fs::read_to_string(sandbox.project.join(name)).ok(),
    };
    let project = read("AGENTS.override.md").or_else(|| read("AGENTS.md"));
    let project = project.map(|text| format!("\n\n# The project's AGENTS.md\n\n{text}"));
    let own = text_at(current, "/config/developer_instructions");
    let mut thread = json!({
        // With "never", Codex refuses commands such as `rm -rf build` by itself.
        "sandbox": "danger-full-access", "approvalPolicy": "on-request",
        "approvalsReviewer": "user",
        "environments": environments(sandbox),
        "developerInstructions": project.map(|project| format!("{own}{project}")),
        "config": {
            "projects": profile::untrusted_projects(&sandbox.host_folder, current),
            "features": profile::unconfined_features(),
            "mcp_servers": mcp_servers(sandbox, current),
            "agents": subagents(&sandbox.project),
            // The profile of a login shell would replace the task's PATH.
            "allow_login_shell": false,
        },
    });
    if sandbox.is_offline
        && let Some(Value::Object(config)) = thread.get_mut("config")
    {
        config.insert("web_search".to_owned(), json!("disabled"));
    }
    thread
}

fn mcp_servers(sandbox: &TaskSandbox, current: &Value) -> Map<String, Value> {
    let known = current.pointer("/config/mcp_servers").and_then(Value::as_object);
    let setting = |(name, server): (&String, &Value)| {
        let value = if !sandbox.mcp_servers.contains(name) {
            json!({"enabled": false})
        } else if text_at(server, "/command").is_empty() {
            json!({})
        } else {
            json!({"environment_id": ENVIRONMENT, "cwd": sandbox.folder})
        };
        (name.clone(), value)
    };
    let own = json!({"url": sandbox.mcp_url, "bearer_token_env_var": ENV_MCP_TOKEN});
    known.into_iter().flatten().map(setting).chain([(OWN_SERVER.to_owned(), own)]).collect()
}

/// Returns warnings about the allowed MCP servers that the result of `config/read` lacks.
pub(super) fn unknown_servers(sandbox: &TaskSandbox, current: &Value) -> Vec<Event> {
    let known = current.pointer("/config/mcp_servers");
    sandbox.missing_servers(|name| known.is_some_and(|known| known.get(name).is_some()))
}

/// Returns a warning if a server's new status is the failure of an allowed one.
pub(super) fn failed_servers(sandbox: &TaskSandbox, status: &Value) -> Vec<Event> {
    sandbox.missing_servers(|name| {
        [text_at(status, "/name"), text_at(status, "/status")] != [name, "failed"]
    })
}

fn subagents(project: &Path) -> Map<String, Value> {
    let describe = |file: PathBuf| {
        let text = fs::read_to_string(within(project, &file)?).ok()?;
        let table = DeTable::parse(text.trim_start_matches('\u{feff}')).ok()?;
        let field = |name: &str| table.get_ref().get(name)?.get_ref().as_str();
        let name = field("name").or_else(|| file.file_stem()?.to_str())?.to_owned();
        Some((name, json!({"description": field("description")?, "config_file": file})))
    };
    entries(project.join(".codex/agents")).filter_map(describe).collect()
}

/// Answers a request that would otherwise wait for a person. An approved command stays confined.
pub(super) fn answer(
    approvals: &mut Approvals,
    request: &ApprovalRequest,
) -> impl Iterator<Item = String> {
    let (reason, decision) = if request.tool == QUESTION_TOOL {
        (approvals.explain(&request.id, UNATTENDED), Decision::Deny(String::new()))
    } else {
        (None, Decision::Allow(request.input.clone()))
    };
    reason.into_iter().chain(approvals.answer(&request.id, &decision))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_persons_run_gets_no_personal_instructions_hooks_or_search() {
        let home = tempfile::tempdir().unwrap();
        let handlers = json!([{"command": "private.sh"}, {"command": "nexus hook codex"}]);
        for (name, text) in [
            ("AGENTS.md", "private"),
            ("config.toml", "developer_instructions = 'private'\nmodel = 'kept'\n"),
            ("hooks.json", &*json!({"hooks": {"Stop": [{"hooks": handlers}]}}).to_string()),
        ] {
            fs::write(home.path().join(name), text).unwrap();
        }
        let own = TaskSandbox { agent_home: home.path().to_owned(), ..TaskSandbox::default() };
        assert!(needs(&own).unwrap().rewritten.is_empty());
        assert!(thread(&own, &json!({})).pointer("/config/web_search").is_none());

        let other = TaskSandbox { is_for_other_person: true, is_offline: true, ..own };
        let found = needs(&other).unwrap();
        assert!(found.shared.is_empty() && found.rewritten.len() == 3);
        let texts = String::from_iter(found.rewritten.into_iter().map(|(_, text)| text));
        assert!(!texts.contains("private"), "{texts}");
        assert!(texts.contains("kept") && texts.contains("nexus hook codex"), "{texts}");
        assert_eq!(thread(&other, &json!({}))["config"]["web_search"], "disabled");
    }
}
