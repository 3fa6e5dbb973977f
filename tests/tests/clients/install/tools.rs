//! The real Claude Code and the real Codex offer their model each tool of nexus once, although
//! their user had added nexus before, under another name; and Claude Code runs them without a
//! question once its user has allowed what `nexus install` says.

use std::os::unix::fs::symlink;
use std::process::Command;

use nexus_tests::command::{self, Running};
use nexus_tests::process::Node;
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::skip;
use serde_json::{Value, json};

use super::{CLIENT_TIMEOUT, nexus};

/// Returns the names of all tools that the client offers, after `nexus install` in a home with this
/// file.
async fn offered(
    client: &str,
    (file, text): (&str, &str),
    launch: impl Fn(&Clients, &Home, &Model) -> Command,
) -> Option<Vec<String>> {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => {
            skip("the tools that real clients offer", why);
            return None;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("beside").await;
    let home = Home::new(folder.path(), client);
    let data = node.data().to_str().unwrap();
    let file = home.path().join(file);
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(&file, text.replace("DATA", data)).unwrap();
    let _installed = nexus(home.path(), &["install", client, "--data", data]).await.success();

    let on_path = folder.path().join("bin");
    std::fs::create_dir(&on_path).unwrap();
    symlink(command::binary(), on_path.join("nexus")).unwrap();
    let model = Model::start(folder.path(), client, &json!([{"text": "all is seen"}])).await;
    let mut started = launch(&clients, &home, &model);
    started.env("PATH", format!("{}:/usr/bin:/bin", on_path.display()));
    let ended = Running::start(started).wait(CLIENT_TIMEOUT).await;
    assert!(ended.status.success() && ended.stdout.contains("all is seen"), "{ended}");
    let requests = model.requests();
    let step = requests.iter().find(|request| !request["step"].is_null()).unwrap();
    let names = step["tools"].as_array().unwrap().iter().filter_map(Value::as_str);
    Some(names.map(str::to_owned).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_offers_each_tool_once() {
    let server = r#"{"command": "nexus", "args": ["mcp"], "env": {"NEXUS_ROOT": "DATA"}}"#;
    let state = format!("{{\"mcpServers\": {{\"nexus\": {server}}}}}");
    let names = offered("claude", (".claude.json", &state), Clients::installed_claude).await;
    if let Some(names) = names {
        let peers: Vec<&String> = names.iter().filter(|name| name.ends_with("__peers")).collect();
        assert_eq!(peers, ["mcp__nexus__peers"], "{names:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_offers_each_tool_once() {
    let server = "[mcp_servers.nexus]\ncommand = \"nexus\"\nargs = [\"mcp\"]\n\
                  env = { NEXUS_ROOT = \"DATA\" }\n";
    let names = offered("codex", (".codex/config.toml", server), Clients::installed_codex).await;
    if let Some(names) = names {
        let ours: Vec<&String> = names.iter().filter(|name| name.contains("nexus")).collect();
        assert_eq!(ours, ["mcp__nexus"], "{names:?}");
    }
}

/// Returns Claude Code as it asks its user before each tool that the settings do not allow.
fn asking(clients: &Clients, home: &Home, model: &Model) -> Command {
    let usual = clients.installed_claude(home, model);
    let mut asking = Command::new(usual.get_program());
    let arguments: Vec<_> = usual.get_args().collect();
    let allowed = arguments.iter().position(|word| *word == "--allowedTools").unwrap();
    asking.args(&arguments[..allowed]).args(&arguments[allowed + 2..]);
    asking.args(["--permission-mode", "default"]).env_clear();
    asking.envs(usual.get_envs().filter_map(|(name, value)| Some((name, value?))));
    asking.current_dir(usual.get_current_dir().unwrap());
    asking
}

#[tokio::test(flavor = "multi_thread")]
async fn suggested_allow_rule_stops_claude_code_prompts() {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => return skip("a rule of the real Claude Code", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("beside").await;
    let home = Home::new(folder.path(), "claude");
    let install = ["install", "claude", "--data", node.data().to_str().unwrap()];
    let told = nexus(home.path(), &install).await.success();
    let rule = told.stderr.split('"').find(|word| word.starts_with("mcp__")).unwrap();

    let call = json!({"tool": "mcp__plugin_nexus_n2n-nexus__peers", "input": {}});
    for (name, allow, answer) in
        [("asked", json!([]), "permission"), ("allowed", json!([rule]), "claude:")]
    {
        let settings = json!({"permissions": {"allow": allow}}).to_string();
        std::fs::write(home.path().join(".claude/settings.json"), settings).unwrap();
        let script = json!([call, {"text": "all is seen", "expect": answer}]);
        let model = Model::start(folder.path(), name, &script).await;
        let ended = Running::start(asking(&clients, &home, &model)).wait(CLIENT_TIMEOUT).await;
        assert_eq!(model.mismatch(), None, "{name}: {ended}");
    }
    let again = nexus(home.path(), &["uninstall", "claude"]).await.success();
    let told = nexus(home.path(), &install).await.success();
    assert!(!told.stderr.contains("mcp__"), "it is allowed already: {again} {told}");
}
