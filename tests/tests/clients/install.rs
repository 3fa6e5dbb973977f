//! `nexus install`: the real Claude Code and Codex get the tools and run the hooks, and broken
//! homes or settings get clear errors.
//!
//! The first two are skipped, with a line that says why, where the clients are not installed.

mod doctor;
mod homes;
mod setup;
mod tools;

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use nexus_contract::agents::AgentKind;
use nexus_tests::call::Caller;
use nexus_tests::command::{self, Output, Running};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::scripted::{Clients, Home, Model};
use nexus_tests::{skip, wait};
use serde_json::{Value, json};

/// The timeout for a client to run two steps of a script.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns `nexus` as the user of a home starts it.
fn nexus_command(home: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(command::binary());
    command.args(arguments).env_clear().env("HOME", home).env("PATH", "/usr/bin:/bin");
    command
}

async fn nexus(home: &Path, arguments: &[&str]) -> Output {
    command::run(nexus_command(home, arguments)).await
}

/// Sends a message to the conversation with this id prefix. It would extend an attended turn.
async fn write_to(node: &Node, id: &str) {
    let list = node.http().get("/api/peers").await.unwrap();
    let mut peers = list["peers"].as_array().unwrap().iter().map(|peer| &peer["id"]);
    let to = peers.find(|peer| peer.as_str().unwrap().starts_with(id));
    let args = json!({"to": to, "text": "one more thing"});
    let by = Caller::Codex("sender".to_owned());
    node.http().call_as(&by, "send", args, None).await.unwrap();
}

/// Installs `nexus` in an empty home, and has the client that `launch` starts call `peers`. Returns
/// the output of the install and of the client.
///
/// Claude Code's calls carry no session id, so a result proves that a hook ran. For both clients,
/// so does the conversation going offline at exit. Unread mail must not delay that exit: `claude
/// -p` and `codex exec` are unattended.
async fn calls_from_an_empty_home(
    client: &str,
    call: Value,
    launch: impl Fn(&Clients, &Home, &Model) -> Command,
) -> Option<(Output, Output)> {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => {
            skip("installing into the real clients", why);
            return None;
        }
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("beside").await;
    let home = Home::new(folder.path(), client);
    // Neither client passes the environment on as it is: the data folder must be in what it starts.
    let data = node.data().to_str().unwrap();
    let installed = nexus(home.path(), &["install", client, "--data", data]).await.success();

    let id = format!("{client}:");
    let [about_to_end, written] = ["about-to-end", "written"].map(|name| folder.path().join(name));
    let last = json!({
        "text": "all is seen", "expect": id, "touch": about_to_end, "wait_file": written,
    });
    let model = Model::start(folder.path(), client, &json!([call, last])).await;
    let mut running = Running::start(launch(&clients, &home, &model));
    wait::until("the end of its turn", CLIENT_TIMEOUT, async || {
        let shown = format!("{} {} {:?}", running.stdout(), running.stderr(), model.mismatch());
        assert!(running.is_running(), "{shown}");
        if about_to_end.exists() { Ok(()) } else { Err(shown) }
    })
    .await;
    write_to(&node, &id).await;
    std::fs::write(written, "").unwrap();
    let ended = running.wait(CLIENT_TIMEOUT).await;
    assert!(ended.status.success() && ended.stdout.contains("all is seen"), "{ended}");
    assert_eq!(model.mismatch(), None, "{:#}", json!(model.steps()));
    let answers = model.requests().into_iter().map(|request| request["answer"]["text"].clone());
    assert!(!answers.into_iter().any(|text| text == "the script is over"), "it was held: {ended}");
    wait::until("the end of the conversation", TIMEOUT, async || {
        let list = node.http().get("/api/peers?includeOffline=true").await;
        let list = list.map_err(|failed| failed.to_string())?;
        let peers = list["peers"].as_array().unwrap();
        let is_over = |peer: &Value| {
            peer["id"].as_str().unwrap().starts_with(&id) && peer["status"] == "offline"
        };
        if peers.iter().any(is_over) { Ok(()) } else { Err(list.to_string()) }
    })
    .await;

    assert_eq!(nexus(home.path(), &["uninstall", client]).await.code(), 0);
    let again = nexus(home.path(), &["uninstall", client]).await.success();
    assert!(again.stdout.contains("is not connected"), "{again}");
    Some((installed, ended))
}

#[tokio::test(flavor = "multi_thread")]
async fn claude_code_has_the_tools_and_runs_the_hooks_in_an_empty_home() {
    let call = json!({"tool": "mcp__plugin_nexus_n2n-nexus__peers", "input": {}});
    let said = calls_from_an_empty_home("claude", call, Clients::installed_claude).await;
    if let Some((installed, _)) = said {
        assert!(installed.stdout.contains("skills/nexus: write the plugin"), "{installed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn codex_has_the_tools_and_runs_the_hooks_in_an_empty_home() {
    let call = json!({"tool": "peers", "namespace": "mcp__n2n_nexus", "input": {}});
    let said = calls_from_an_empty_home("codex", call, Clients::installed_codex).await;
    if let Some((installed, ended)) = said {
        assert!(installed.stderr.contains("Trust all and continue"), "{installed}");
        assert!(!ended.stdout.contains("clamping"), "Codex shortens a hook: {ended}");
    }
}

#[tokio::test]
async fn install_and_uninstall_detect_clients() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let none = nexus(home, &["install"]).await;
    assert_eq!(none.code(), 1, "{none}");
    assert!(none.stderr.contains("no agent was found") && none.stderr.contains("claude, codex"));

    std::fs::create_dir(home.join(".codex")).unwrap();
    std::fs::create_dir(home.join(".cursor")).unwrap();
    let dry = nexus(home, &["install", "--dry-run", "--json"]).await.success().json();
    let clients: Vec<&Value> =
        dry["clients"].as_array().unwrap().iter().map(|client| &client["client"]).collect();
    assert_eq!((clients, &dry["dryRun"]), (vec![&json!("codex"), &json!("cursor")], &json!(true)));
    assert!(home.join(".codex").read_dir().unwrap().next().is_none());

    assert_eq!(nexus(home, &["install"]).await.code(), 0);
    let again = nexus(home, &["install", "codex"]).await.success();
    assert!(again.stdout.contains("is already connected"), "{again}");
    assert_eq!(nexus(home, &["uninstall"]).await.code(), 0);
    let again = nexus(home, &["uninstall", "all"]).await.success();
    assert_eq!(again.stdout.matches("is not connected").count(), AgentKind::ALL.len(), "{again}");
    assert!(home.join(".cursor").read_dir().unwrap().next().is_none());
}

#[tokio::test]
async fn uninstall_without_agents_lists_the_files_that_stay() {
    let folder = tempfile::tempdir().unwrap();
    let ended = nexus(folder.path(), &["uninstall"]).await.success();
    for part in ["No agent was found", "These stay on this machine", "  binary "] {
        assert!(ended.stdout.contains(part), "{part}: {ended}");
    }
    let report = nexus(folder.path(), &["uninstall", "--json"]).await.success().json();
    assert_eq!(report["clients"], json!([]));
}

#[tokio::test]
async fn install_and_doctor_respect_an_earlier_tool_set() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let data = home.join("data");
    let run = async |words: &[&str]| {
        nexus(home, &[words, &["--json", "--data", data.to_str().unwrap()]].concat()).await
    };
    let _installed = run(&["install", "all", "--tools", "core"]).await.success();
    let before = written(all(home));
    for file in [".claude/skills/nexus/.mcp.json", ".codex/config.toml", ".cursor/mcp.json"] {
        assert!(before[Path::new(file)].1.contains("\"core\""), "{file}");
    }
    let _again = run(&["install", "all"]).await.success();
    assert_eq!(written(all(home)), before);
    let checked = run(&["doctor"]).await;
    assert!(!checked.stdout.contains("nexus install c"), "{checked}");
}

#[tokio::test]
async fn one_failing_client_does_not_block_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    for (file, text) in [(".codex/config.toml", "a = \n"), (".cursor/mcp.json", "{}")] {
        std::fs::create_dir_all(home.join(file).parent().unwrap()).unwrap();
        std::fs::write(home.join(file), text).unwrap();
    }
    let ended = nexus(home, &["install"]).await;
    assert_eq!(ended.code(), 1, "{ended}");
    assert!(ended.stderr.contains("config.toml:1:5: invalid TOML"), "{ended}");
    assert!(ended.stdout.contains("mcp.json: add the MCP server"), "{ended}");
    assert_eq!(std::fs::read_to_string(home.join(".codex/config.toml")).unwrap(), "a = \n");
    assert!(!home.join(".codex/hooks.json").exists());

    let gone = nexus(&home.join("gone"), &["install", "codex"]).await;
    assert_eq!(gone.code(), 1, "{gone}");
    assert!(gone.stderr.contains("gone does not exist; set HOME"), "{gone}");
    // Without a home, that of the account is not taken instead. A dry run, in case it is.
    let nowhere = nexus(Path::new(""), &["install", "codex", "--dry-run"]).await;
    assert_eq!(nowhere.code(), 1, "{nowhere}");
    assert!(nowhere.stderr.contains("HOME is not set to a folder"), "{nowhere}");
}

#[tokio::test]
async fn install_accepts_the_flags_of_n2n_nexus() {
    let folder = tempfile::tempdir().unwrap();
    let one = folder.path().join("work");
    let other = folder.path().join("own");
    let endpoint = "http://127.0.0.1:5688";
    let old = ["install", "claude", "--endpoint", endpoint, "--node", "/usr/bin/node"];
    let folders = ["--claude-dir", one.to_str().unwrap(), "--claude-dir", other.to_str().unwrap()];
    let said = nexus(folder.path(), &[&old[..], &folders].concat()).await.success();
    assert!(said.stderr.contains("nexus runs without Node.js"), "{said}");
    for folder in [one, other] {
        let server = std::fs::read_to_string(folder.join("skills/nexus/.mcp.json")).unwrap();
        assert!(server.contains(endpoint), "{server}");
    }
    assert!(!folder.path().join(".claude").exists());
}

/// n2n-nexus needed `--endpoint discover` to find the node, which nexus always does.
#[tokio::test]
async fn discover_means_the_default() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    let _installed = nexus(home, &["install", "all"]).await.success();
    let plain = written(all(home));
    let told = nexus(home, &["install", "all", "--endpoint", "discover"]).await.success();
    assert_eq!(told.stdout.matches("is already connected").count(), AgentKind::ALL.len(), "{told}");
    assert_eq!(written(all(home)), plain);
}

#[tokio::test]
async fn installs_in_custom_folders_are_remembered() {
    let folder = tempfile::tempdir().unwrap();
    let home = folder.path();
    std::fs::create_dir(home.join(".claude")).unwrap();
    let before = written(all(home));
    let [one, other, codex] =
        ["one", "other", "codex"].map(|name| home.join(name).display().to_string());
    let folders = ["--claude-dir", &one, "--claude-dir", &other, "--codex-dir", &codex];
    let install = [&["install"], &folders[..]].concat();
    let _installed = nexus(home, &install).await.success();
    std::fs::remove_dir_all(home.join("one/skills/nexus/hooks")).unwrap();
    let sick = nexus(home, &["doctor", "--endpoint", "127.0.0.1:1"]).await;
    let fix = format!("-> nexus install claude --claude-dir {one}\n");
    assert!(sick.stdout.contains(&fix) && !sick.stdout.contains("is not connected"), "{sick}");
    let dry = nexus(home, &["uninstall", "--dry-run"]).await.success();
    for folder in [&one, &other, &codex] {
        assert!(dry.stdout.contains(&format!("{folder}/skills/nexus: remove the files")), "{dry}");
    }
    // Naming a folder uninstalls only that one, and mentions the others.
    let named = nexus(home, &["uninstall", "claude", "--claude-dir", &one]).await.success();
    let left = format!("nexus uninstall claude --claude-dir {other}");
    assert!(named.stderr.contains(&left) && !named.stderr.contains("codex"), "{named}");
    let _rest = nexus(home, &["uninstall"]).await.success();
    for folder in [one, other, codex] {
        std::fs::remove_dir(folder).unwrap();
    }
    assert_eq!(written(all(home)), before);
}

/// A file's mode, its content or link target, and its modification time.
type Entry = (u32, Vec<u8>, SystemTime);

/// Returns all files, links and folders below a home.
fn all(home: &Path) -> BTreeMap<PathBuf, Entry> {
    let mut all = BTreeMap::new();
    let mut folders = vec![home.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().unwrap() {
            let path = entry.unwrap().path();
            let about = path.symlink_metadata().unwrap();
            let inside = if about.is_dir() {
                folders.push(path.clone());
                Vec::new()
            } else if about.is_symlink() {
                path.read_link().unwrap().into_os_string().into_encoded_bytes()
            } else {
                std::fs::read(&path).unwrap()
            };
            let kept = (about.permissions().mode(), inside, about.modified().unwrap());
            all.insert(path.strip_prefix(home).unwrap().to_owned(), kept);
        }
    }
    all
}

/// Returns the same without the times.
fn written(all: BTreeMap<PathBuf, Entry>) -> BTreeMap<PathBuf, (u32, String)> {
    let shown = |(mode, inside, _): Entry| (mode, String::from_utf8(inside).unwrap());
    all.into_iter().map(|(path, kept)| (path, shown(kept))).collect()
}

impl homes::Home {
    /// Makes it in a folder.
    fn make(&self, home: &Path) {
        for (path, text) in self.files {
            let path = home.join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            let text = if self.is_from_windows {
                format!("\u{feff}{}", text.replace('\n', "\r\n"))
            } else {
                (*text).to_owned()
            };
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
        }
        for (link, target) in self.links {
            symlink(target, home.join(link)).unwrap();
        }
    }

    /// Runs a `nexus` command with this home's arguments and environment.
    async fn run(&self, home: &Path, verb: &str) -> Output {
        let mut command = nexus_command(home, &[verb]);
        command.args(self.arguments.iter().map(|word| match word.strip_prefix("~/") {
            Some(below) => home.join(below).into_os_string(),
            None => word.into(),
        }));
        command.envs(self.environment.iter().map(|(name, below)| (name, home.join(below))));
        command::run(command).await.success()
    }
}

/// Asserts that a file that nexus changed still has every original line, apart from trailing
/// punctuation.
fn assert_keeps_lines(what: &str, before: &str, after: &str) {
    let end = [',', '{', '}', '[', ']', ' ', '\r'];
    for line in before.lines().map(|line| line.trim_end_matches(end)) {
        assert!(after.contains(line), "{what}: {line:?} is gone from\n{after}");
    }
}

#[tokio::test]
async fn uninstall_restores_ten_sample_homes_byte_for_byte() {
    for sample in homes::HOMES {
        let name = sample.name;
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path();
        sample.make(home);
        let before = written(all(home));
        let said = sample.run(home, "install").await;
        let installed = all(home);
        let again = sample.run(home, "install").await;
        assert!(all(home) == installed, "{name}: the second time changes something: {again}");
        assert!(again.stdout.lines().all(|line| line.ends_with("is already connected.")));

        let installed = written(installed);
        let changed = before.iter().filter(|(path, kept)| installed[*path] != **kept);
        let mut number = 0;
        for (path, (_, text)) in changed {
            number += 1;
            if !text.contains("n2n-nexus") && text.lines().count() > 1 {
                assert_keeps_lines(
                    &format!("{name}, {}", path.display()),
                    text,
                    &installed[path].1,
                );
            }
        }
        assert!(number > 0 || installed.len() > before.len(), "{name}: nothing is done: {said}");

        let said = sample.run(home, "uninstall").await;
        let after = written(all(home));
        assert!(after == before, "{name}: {said}\n{before:#?}\n{after:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_codex_can_reuse_its_name() {
    let clients = match Clients::find() {
        Ok(clients) => clients,
        Err(why) => return skip("Codex that starts again", why),
    };
    let folder = tempfile::tempdir_in(command::scratch()).unwrap();
    let node = Node::bootstrap("beside").await;
    let home = Home::new(folder.path(), "codex");
    let data = node.data().to_str().unwrap();
    let _installed = nexus(home.path(), &["install", "codex", "--data", data]).await.success();
    let mut names = json!({"name": "one"});
    for round in ["first", "second"] {
        let at = folder.path().join(round);
        std::fs::create_dir(&at).unwrap();
        let named = json!({"tool": "set_profile", "namespace": "mcp__n2n_nexus", "input": names});
        let script = json!([named, {"text": "all is seen", "expect": "\"one\""}]);
        let model = Model::start(&at, "codex", &script).await;
        let ended =
            Running::start(clients.installed_codex(&home, &model)).wait(CLIENT_TIMEOUT).await;
        assert!(ended.stdout.contains("all is seen"), "{round}: {ended}");
        assert_eq!(model.mismatch(), None, "{round}: {:#}", json!(model.steps()));
        names["note"] = "again".into();
    }
}
