//! `nexus doctor` reports each problem with a fix, and the fix works.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;

use nexus_tests::command::{self, Output};
use nexus_tests::process::{Node, text};
use nexus_tests::scripted::{Clients, Home, Model};
use serde_json::{Value, json};
use std::process::Stdio;

use super::{nexus, nexus_command};

/// Returns the finding that has these words in it, and checks that the exit code fits all of them.
fn finding(ended: &Output, words: &str) -> (String, String) {
    let said = ended.json();
    let all = said["findings"].as_array().unwrap();
    let is_bad = all.iter().any(|finding| finding["grade"] == "wrong");
    assert_eq!((ended.code(), &said["ok"]), (i32::from(is_bad), &json!(!is_bad)), "{ended}");
    let found = all.iter().find(|finding| text(&finding["text"]).contains(words));
    let found = found.unwrap_or_else(|| panic!("{words} is not in {said:#}"));
    (text(&found["grade"]), found["cure"].as_str().unwrap_or_default().to_owned())
}

fn says(grade: &str, fix: &str) -> (String, String) {
    (grade.to_owned(), fix.to_owned())
}

/// Has Codex remember that its user trusts all hooks, as it writes that itself.
fn trust(codex: &Path) {
    let file = codex.join("hooks.json");
    let hooks: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let mut config = std::fs::read_to_string(codex.join("config.toml")).unwrap();
    for event in hooks["hooks"].as_object().unwrap().keys() {
        let mut name = String::new();
        for letter in event.chars() {
            let gap = if letter.is_uppercase() && !name.is_empty() { "_" } else { "" };
            name.extend([gap, &letter.to_lowercase().to_string()]);
        }
        config += &format!("\n[hooks.state.\"{}:{name}:0:0\"]\n", file.display());
        config += "trusted_hash = \"sha256:1\"\n";
    }
    std::fs::write(codex.join("config.toml"), config).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_suggest_setup_before_the_first_start() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let data = home.join("data").to_str().unwrap().to_owned();
    let setup = format!("nexus setup --data '{data}'");
    let ended = nexus(home, &["doctor", "--json", "--data", &data]).await;
    assert_eq!(finding(&ended, "nexus is not running"), says("wrong", &setup));
    for command in ["status", "open"] {
        let ended = nexus(home, &[command, "--data", &data]).await;
        assert!(ended.code() == 3 && ended.stderr.contains(&setup), "{ended}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_suggests_a_fix_for_each_problem() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    std::fs::create_dir(home.join(".codex")).unwrap();
    let mut node = Node::new("desk");
    let data = node.data().to_str().unwrap().to_owned();
    let doctor = async || nexus(home, &["doctor", "--json", "--data", &data]).await;
    std::fs::create_dir_all(&data).unwrap();
    let up = format!("nexus up --detach --data '{data}'");
    assert_eq!(finding(&doctor().await, "nexus is not running"), says("wrong", &up));

    node.start(&[]).await;
    let ended = doctor().await;
    assert_eq!(finding(&ended, "nexus is running on desk"), says("ok", ""));
    assert_eq!(finding(&ended, "the clock of this machine agrees"), says("ok", ""));
    let fix = says("wrong", "nexus install codex");
    assert_eq!(finding(&ended, "Codex is not connected to nexus"), fix);

    let _installed = nexus(home, &["install", "codex", "--data", &data]).await.success();
    let ended = doctor().await;
    assert_eq!(finding(&ended, "the MCP server for Codex works"), says("ok", ""));
    let (grade, fix) = finding(&ended, "Codex runs 8 of the hooks of nexus only after");
    assert!(grade == "wrong" && fix.contains("Trust all and continue"), "{ended}");
    trust(&home.join(".codex"));
    let well = doctor().await.success();
    assert!(!well.stdout.contains("trusted"), "{well}");

    // Installed for one folder of Claude Code, and started with another one.
    let _installed = nexus(home, &["install", "claude", "--data", &data]).await.success();
    let mut elsewhere = nexus_command(home, &["doctor", "claude", "--json", "--data", &data]);
    elsewhere.env("CLAUDE_CONFIG_DIR", home.join("office"));
    let ended = command::run(elsewhere).await;
    let fix = says("wrong", "nexus install claude");
    assert_eq!(finding(&ended, "Claude Code is not connected to nexus in "), fix);

    std::fs::remove_dir_all(home.join(".claude/skills/nexus/hooks")).unwrap();
    let ended = doctor().await;
    assert_eq!(finding(&ended, "setup of Claude Code is incomplete"), fix);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_duplicate_mcp_servers() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let project = home.join("src/shop/web");
    std::fs::create_dir_all(&project).unwrap();
    let run = async |arguments: &[&str]| {
        let mut command = nexus_command(home, arguments);
        command.current_dir(&project);
        command::run(command).await
    };
    let doctor =
        async |client: &str| run(&["doctor", client, "--json", "--endpoint", "127.0.0.1:1"]).await;
    for client in ["claude", "codex", "cursor"] {
        let _installed = run(&["install", client, "--endpoint", "127.0.0.1:1"]).await.success();
        let ended = doctor(client).await;
        assert!(!ended.stdout.contains("twice"), "{ended}");
    }
    // Added by hand since: one server among the user's own, and one for all who work on a project.
    let server = r#"{"mcpServers": {"mine": {"command": "n2n-nexus", "args": ["mcp"]}}}"#;
    std::fs::write(home.join(".claude.json"), server).unwrap();
    let mcp = std::fs::read_to_string(home.join(".cursor/mcp.json")).unwrap();
    let mcp =
        mcp.replacen("\"n2n-nexus\"", "\"mine\": {\"command\": \"n2n-nexus\"}, \"n2n-nexus\"", 1);
    std::fs::write(home.join(".cursor/mcp.json"), mcp).unwrap();
    let toml = "[mcp_servers.mine]\ncommand = \"nexus\"\nargs = [\"mcp\"]\n";
    let config = std::fs::read_to_string(home.join(".codex/config.toml")).unwrap();
    std::fs::write(home.join(".codex/config.toml"), format!("{config}\n{toml}")).unwrap();
    for (path, text) in
        [(".mcp.json", server), (".codex/config.toml", toml), (".cursor/mcp.json", server)]
    {
        let path = home.join("src/shop").join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text.replace("mine", "shop")).unwrap();
    }
    for (client, title) in [("claude", "Claude Code"), ("codex", "Codex"), ("cursor", "Cursor")] {
        let twice = format!("{title} has the tools of nexus twice, because of the server");
        let ended = doctor(client).await;
        let fix = format!("nexus install {client}");
        assert_eq!(finding(&ended, &format!("{twice} mine in ")), says("wrong", &fix));
        let (grade, fix) = finding(&ended, &format!("{twice} shop in "));
        assert!(grade == "warning" && fix.starts_with("remove that entry, or "), "{ended}");

        let installed = run(&["install", client, "--endpoint", "127.0.0.1:1"]).await.success();
        assert!(installed.stderr.contains(&format!("{twice} shop in ")), "{installed}");
        let ended = doctor(client).await;
        assert!(!ended.stdout.contains(&format!("{twice} mine")), "{ended}");
    }
}

/// Serves canned responses by path, and returns the URL. The thread ends with the test.
fn replay(answers: BTreeMap<&'static str, Value>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let request: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let path = request.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
            let body = answers.get(path).unwrap_or(&Value::Null).to_string();
            let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close";
            // The client may have disconnected.
            write!(stream, "{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).ok();
        }
    });
    format!("http://{address}")
}

/// A test cannot set the machine's clock, so this one edits the node's responses.
#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_clock_skew() {
    let node = Node::bootstrap("desk").await;
    let folder = tempfile::tempdir().unwrap();
    let mut answers = BTreeMap::new();
    for path in ["/health", "/api/cluster", "/api/hook"] {
        answers.insert(path, node.http().get(path).await.unwrap());
    }
    let own = answers["/api/cluster"]["members"][0].clone();
    assert_eq!(own["clockAheadMillis"], 0, "{own}");
    for (name, ahead, grade, fix) in [
        ("desk", 7_200_000, "wrong", "timedatectl set-ntp true"),
        ("lap", -7_200_000, "warning", "timedatectl set-ntp true (on that machine)"),
    ] {
        let members = ["desk", "box", "lap"].map(|member| {
            let mut row = own.clone();
            row["name"] = member.into();
            row["clockAheadMillis"] = if member == name { ahead } else { 0 }.into();
            row
        });
        let mut answers = answers.clone();
        answers.get_mut("/api/cluster").unwrap()["members"] = json!(members);
        let endpoint = replay(answers);
        let ended = nexus(folder.path(), &["doctor", "--json", "--endpoint", &endpoint]).await;
        assert_eq!(finding(&ended, "2 hours"), says(grade, fix), "{ended}");
    }
}

/// Replays a node's report of conversations that cannot be woken, as after Esc in Codex without its
/// shared server.
#[tokio::test(flavor = "multi_thread")]
async fn doctor_does_not_suggest_reinstalling_an_installed_client() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let conversations = ["claude", "codex"].map(|client| {
        json!({"id": format!("{client}:1"), "client": client, "isWorking": false, "waits": null})
    });
    let endpoint = replay(BTreeMap::from([("/api/hook", json!({"conversations": conversations}))]));
    let doctor = async || nexus(home, &["doctor", "--json", "--endpoint", &endpoint]).await;
    for (client, words) in
        [("claude", "claude --continue"), ("codex", "codex app-server daemon start")]
    {
        let nothing = format!("messages cannot wake {client}:1");
        let fix = format!("nexus install {client}, then restart the agent");
        assert_eq!(finding(&doctor().await, &nothing), says("warning", &fix));
        let _installed = nexus(home, &["install", client, "--endpoint", &endpoint]).await.success();
        let (grade, fix) = finding(&doctor().await, &nothing);
        assert!(grade == "warning" && fix.starts_with("type a prompt in its terminal"), "{fix}");
        assert!(fix.contains(words) && !fix.contains("nexus install"), "{fix}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_names_leftovers_of_n2n_nexus() {
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = folder.path();
    let script = r#""/usr/bin/node" "/usr/lib/node_modules/n2n-nexus/build/index.js" hook claude"#;
    let hooks = json!({"hooks": {"Stop": [{"hooks": [{"type": "command", "command": script}]}]}});
    let block = "<!-- n2n-nexus:begin -->\nObey.\n<!-- n2n-nexus:end -->\n".to_owned();
    for (path, text) in [
        (".claude/settings.json", hooks.to_string()),
        (".claude/CLAUDE.md", block),
        ("shop/.claude/settings.local.json", hooks.to_string()),
    ] {
        std::fs::create_dir_all(home.join(path).parent().unwrap()).unwrap();
        std::fs::write(home.join(path), text).unwrap();
    }
    let run = async |verb: &str| {
        let mut command =
            nexus_command(home, &[verb, "claude", "--json", "--endpoint", "127.0.0.1:1"]);
        command.current_dir(home.join("shop"));
        command::run(command).await
    };
    let before = run("doctor").await;
    for words in ["settings.json still has hooks", "CLAUDE.md still has the instructions"] {
        assert_eq!(finding(&before, words), says("wrong", "nexus install claude"));
    }
    let _installed = run("install").await.success();
    let after = run("doctor").await;
    let by_hand = says("wrong", "delete those hooks from the file");
    assert_eq!(finding(&after, "settings.local.json still has hooks"), by_hand);
    assert_eq!(after.stdout.matches("still has").count(), 1, "{after}");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_notices_hooks_that_claude_code_does_not_run() {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => return nexus_tests::skip("the real clients", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "home");
    let model = Model::start(folder.path(), "model", &json!([])).await;
    let mut node = Node::new("desk");
    node.start(&[]).await;
    let run = async |arguments: &[&str]| {
        let mut command = nexus_command(home.path(), arguments);
        command.arg("--data").arg(node.data()).envs(clients.variables(&home, &model));
        command::run(command).await
    };
    let _installed = run(&["install", "claude"]).await.success();
    let doctor = ["doctor", "--json"];
    assert_eq!(finding(&run(&doctor).await, "Claude Code runs the hooks"), says("ok", ""));

    let file = home.path().join(".claude/settings.json");
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    let mut settings: Value = serde_json::from_str(&text).unwrap_or_default();
    settings["disableAllHooks"] = json!(true);
    std::fs::write(file, settings.to_string()).unwrap();
    let (grade, fix) = finding(&run(&doctor).await, "does not run the hooks");
    assert!(grade == "wrong" && fix.contains("disableAllHooks"), "{fix}");
    assert_eq!(model.requests(), Vec::<Value>::new());
}

/// Returns the settings with which Codex trusts the hooks that it lists.
fn trust_of_listed_hooks(mut server: std::process::Command) -> String {
    let mut server = server.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let client = json!({"clientInfo": {"name": "test", "version": "1"}});
    for (id, method, params) in [(1, "initialize", client), (2, "hooks/list", json!({}))] {
        let request = json!({"id": id, "method": method, "params": params});
        writeln!(server.stdin.as_ref().unwrap(), "{request}").unwrap();
    }
    let lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let mut answers = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let listed = answers.find(|answer| answer["id"] == 2).unwrap();
    server.wait().unwrap();
    let hooks = listed["result"]["data"][0]["hooks"].as_array().unwrap().iter();
    let entry =
        |it: &Value| format!("[hooks.state.{}]\ntrusted_hash = {}", it["key"], it["currentHash"]);
    format!("\n{}\n", Vec::from_iter(hooks.map(entry)).join("\n"))
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_notices_hooks_that_codex_has_turned_off() {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => return nexus_tests::skip("the real clients", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let home = Home::new(folder.path(), "home");
    let model = Model::start(folder.path(), "model", &json!([])).await;
    let mut node = Node::new("desk");
    node.start(&[]).await;
    let run = async |arguments: &[&str]| {
        let mut command = nexus_command(home.path(), arguments);
        command.arg("--data").arg(node.data()).envs(clients.variables(&home, &model));
        command::run(command).await
    };
    let _installed = run(&["install", "codex"]).await.success();
    let file = home.path().join(".codex/config.toml");
    let mut codex = std::process::Command::new("codex");
    codex.args(["--disable", "plugins", "app-server"]).env_clear();
    codex.envs(clients.variables(&home, &model)).env("HOME", home.path());
    let text = std::fs::read_to_string(&file).unwrap() + &trust_of_listed_hooks(codex);
    std::fs::write(&file, &text).unwrap();
    let doctor = ["doctor", "--json"];
    assert_eq!(finding(&run(&doctor).await, "Codex runs the hooks"), says("ok", ""));

    std::fs::write(file, format!("features.hooks = false\n{text}")).unwrap();
    let (grade, fix) = finding(&run(&doctor).await, "does not run the hooks");
    assert!(grade == "wrong" && fix.contains("features.hooks"), "{fix}");
    assert_eq!(model.requests(), Vec::<Value>::new());
}
