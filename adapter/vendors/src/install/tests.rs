//! Installing into, and uninstalling from, realistic home folders.

use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt as _, symlink};

use serde_json::{Value, json};

use super::*;
use homes::{Files, HOMES};

mod agent_token;
mod choices;
mod homes;
mod hooked_json;
mod leftovers;
mod older;
mod plugins;

const CLAUDE: VendorRef = &crate::claude::Claude;
const CODEX: VendorRef = &crate::codex::Codex;
const CURSOR: VendorRef = &crate::cursor::Cursor;

struct Home(tempfile::TempDir);

impl Home {
    fn new(files: Files) -> Self {
        let home = Self(tempfile::tempdir().unwrap());
        for (path, text) in files {
            home.write(path, text);
        }
        home
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.path(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.path(path)).unwrap()
    }

    fn setup(&self) -> Setup {
        Setup {
            home: self.0.path().to_owned(),
            program: "/opt/tools/bin/nexus".into(),
            environment: BTreeMap::new(),
            tools: None,
            uses_agent_token: false,
        }
    }

    fn install(&self, client: VendorRef) -> Result<Plan, InstallError> {
        install(client, &client.default_home(self.0.path()), &self.setup())
    }

    fn uninstall(&self, client: VendorRef) -> Result<Plan, InstallError> {
        uninstall(client, &client.default_home(self.0.path()), self.0.path())
    }

    /// Returns all files, with their content or link target, and their modes.
    fn all(&self) -> BTreeMap<PathBuf, (String, u32)> {
        let mut all = BTreeMap::new();
        let mut folders = vec![self.0.path().to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in folder.read_dir().unwrap() {
                let (path, kind) = entry.map(|e| (e.path(), e.file_type().unwrap())).unwrap();
                let mode = path.symlink_metadata().unwrap().permissions().mode();
                if kind.is_dir() {
                    folders.push(path);
                } else if kind.is_symlink() {
                    let target = path.read_link().unwrap();
                    all.insert(path, (target.display().to_string(), mode));
                } else {
                    let text = std::fs::read_to_string(&path).unwrap();
                    all.insert(path, (text, mode));
                }
            }
        }
        all
    }
}

/// Applies all steps, and returns their descriptions.
fn apply_plan(plan: &Plan) -> Vec<String> {
    let description = |step: &Step| {
        assert_eq!(step.apply().unwrap(), Outcome::Done, "{step:?}");
        step.to_string()
    };
    plan.steps.iter().map(description).collect()
}

#[test]
fn uninstall_restores_every_file() {
    for (what, files) in HOMES {
        let home = Home::new(files);
        let before = home.all();
        for client in crate::all() {
            apply_plan(&home.install(client).unwrap());
            let again = home.install(client).unwrap();
            assert!(again.steps.is_empty(), "{what}, {client:?}: {again:?}");
        }
        let hooks = home.read(".codex/hooks.json");
        assert!(hooks.contains("\"/opt/tools/bin/nexus hook codex\""), "{what}: {hooks}");
        for client in crate::all() {
            apply_plan(&home.uninstall(client).unwrap());
        }
        let after = home.all();
        assert!(before == after, "{what}:\n{before:#?}\n{after:#?}");
        for client in crate::all() {
            assert!(home.uninstall(client).unwrap().steps.is_empty(), "{what}, {client:?}");
        }
    }
}

#[test]
fn spaces_edited_after_install_survive_uninstall() {
    let home = Home::new(&[
        (".codex/config.toml", "notify = [\"rm -r /tmp/ x\"]\n"),
        (".claude/settings.json", "{\"apiKeyHelper\": \"rm -r /tmp/ x\"}"),
    ]);
    for (client, path) in [(CODEX, ".codex/config.toml"), (CLAUDE, ".claude/settings.json")] {
        apply_plan(&home.install(client).unwrap());
        home.write(path, &home.read(path).replace("/tmp/ x", "/tmp/x"));
        apply_plan(&home.uninstall(client).unwrap());
        let text = home.read(path);
        assert!(text.contains("\"rm -r /tmp/x\"") && !text.contains("nexus"), "{text}");
    }
}

#[test]
fn edits_after_install_survive_uninstall() {
    let home = Home::new(&[
        (".codex/config.toml", "model = \"a\" # mine\n"),
        (".codex/hooks.json", "{\"hooks\": {}}"),
    ]);
    for client in [CODEX, CURSOR] {
        apply_plan(&home.install(client).unwrap());
    }
    // Codex appends to its settings, for example when the user trusts the hooks.
    let hooks = home.path(".codex/hooks.json");
    let trusted = format!(
        "\n[tui]\ntheme = \"dark\"\n\n[hooks.state]\n\n[hooks.state.\"{0}:pre_tool_use:0:0\"]\n\
         trusted_hash = \"sha256:1\"\n\n[hooks.state.\"{0}:stop:7:0\"]\ntrusted_hash = \
         \"sha256:2\"\n",
        hooks.display()
    );
    let config = home.read(".codex/config.toml") + &trusted;
    home.write(".codex/config.toml", &config.replace("\"a\"", "\"b\""));
    let servers = home.read(".cursor/mcp.json");
    home.write(".cursor/mcp.json", &servers.replacen('{', "{\n  \"mine\": [1,2],", 1));
    for client in [CODEX, CURSOR] {
        apply_plan(&home.uninstall(client).unwrap());
    }
    assert_eq!(
        home.read(".codex/config.toml"),
        format!(
            "model = \"b\" # mine\n\n[tui]\ntheme = \"dark\"\n\n[hooks.state]\n\n\
             [hooks.state.\"{}:stop:7:0\"]\ntrusted_hash = \"sha256:2\"\n",
            hooks.display()
        )
    );
    assert_eq!(home.read(".cursor/mcp.json"), "{\n  \"mine\": [1,2]\n}\n");
    assert_eq!(home.read(".codex/hooks.json"), "{\"hooks\": {}}");
    let left: Vec<PathBuf> = home.all().into_keys().collect();
    assert_eq!(left.len(), 3, "copies are left: {left:?}");
}

#[test]
fn a_link_to_a_repository_of_settings_stays_a_link() {
    let home = Home::new(&[
        ("dotfiles/codex.toml", "# in git\n"),
        (
            "dotfiles/claude/settings.json",
            r#"{"hooks": {"Stop": [{"hooks": [{"command": "n2n-nexus hook claude"}]}]}}"#,
        ),
        (".codex/AGENTS.md", ""),
    ]);
    symlink("../dotfiles/codex.toml", home.path(".codex/config.toml")).unwrap();
    symlink("../dotfiles/hooks.json", home.path(".codex/hooks.json")).unwrap();
    symlink("dotfiles/claude", home.path(".claude")).unwrap();
    let before = home.all();
    for client in [CODEX, CLAUDE] {
        apply_plan(&home.install(client).unwrap());
    }
    assert!(home.read("dotfiles/codex.toml").starts_with("# in git\n\n[mcp_servers.n2n-nexus]"));
    assert!(home.read("dotfiles/hooks.json").contains("nexus hook codex"));
    assert!(!home.read("dotfiles/claude/settings.json").contains("n2n-nexus"));
    for link in [".codex/config.toml", ".codex/hooks.json", ".claude"] {
        assert!(home.path(link).is_symlink(), "{link}");
    }
    for client in [CODEX, CLAUDE] {
        apply_plan(&home.uninstall(client).unwrap());
    }
    let mut after = home.all();
    // The link was dangling before. It belongs to the user, so it stays and keeps its target.
    assert_eq!(after.remove(&home.path("dotfiles/hooks.json")).unwrap().0, "{}\n");
    assert_eq!(before, after);
}

#[test]
fn read_only_files_are_left_alone_with_instructions() {
    let home = Home::new(&[(".codex/config.toml", "model = \"a\"\n"), (".codex/hooks.json", "{}")]);
    for file in [".codex/config.toml", ".codex/hooks.json"] {
        std::fs::set_permissions(home.path(file), Permissions::from_mode(0o444)).unwrap();
    }
    let before = home.all();
    let plan = home.install(CODEX).unwrap();
    let manual_fix: Vec<&Step> = plan.steps.iter().filter(|step| step.is_read_only()).collect();
    for step in &manual_fix {
        assert_eq!(step.apply().unwrap(), Outcome::ReadOnly);
    }
    assert_eq!(home.all(), before);
    let [hooks, server] = manual_fix.as_slice() else { panic!("{manual_fix:?}") };
    assert!(hooks.manual_fix.contains("\"SessionStart\""), "{hooks:?}");
    let server = &server.manual_fix;
    assert!(
        server.ends_with(
            "[mcp_servers.n2n-nexus]\ncommand = \"/opt/tools/bin/nexus\"\nargs = [\"mcp\"]\n"
        ),
        "{server}"
    );
}

#[test]
fn invalid_files_are_left_alone_and_reported_by_line() {
    for (client, file, text, description) in [
        (CODEX, ".codex/config.toml", "a = 1\n[mcp_servers\n", "config.toml:2:13: invalid TOML"),
        (
            CODEX,
            ".codex/config.toml",
            "mcp_servers = []\n",
            "mcp_servers is not a table, so nothing was changed; fix it and try again",
        ),
        (CODEX, ".codex/hooks.json", "{\n  \"hooks\": {\n", "hooks.json:2:12: invalid JSON"),
        (CODEX, ".codex/hooks.json", "{\"hooks\": []}", "\"hooks\" is not an object"),
        (CODEX, ".codex/hooks.json", "{\"hooks\": {\"Stop\": 1}}", "hooks for Stop are not a list"),
        (CLAUDE, ".claude/settings.json", "{\"a\": }", "settings.json:1:"),
        (CLAUDE, ".claude.json", "{\"projects\": {", ".claude.json:1:"),
        (CURSOR, ".cursor/mcp.json", "[]", "the file is not a JSON object"),
        (CURSOR, ".cursor/mcp.json", "{\"mcpServers\": \"x\"}", "\"mcpServers\" is not an object"),
    ] {
        let home = Home::new(&[]);
        home.write(file, text);
        let error = home.install(client).unwrap_err().to_string();
        assert!(
            error.contains(description) && error.contains("nothing was changed"),
            "{text:?}: {error}"
        );
        assert_eq!(home.all().len(), 1, "{text:?}");
    }
    let home = Home::new(&[]);
    std::fs::create_dir(home.path(".cursor")).unwrap();
    std::fs::write(home.path(".cursor/mcp.json"), b"{\n\"a\": \"\xff\"}").unwrap();
    let error = home.install(CURSOR).unwrap_err().to_string();
    assert!(error.contains("mcp.json:2:1: this line is not UTF-8"), "{error}");
}

#[test]
fn an_inline_server_table_is_edited_and_restored() {
    for (text, whole) in [
        (
            "a = 1\nmcp_servers = { other = { command = \"db\", args = [\"}\"] } } # all\n",
            "a = 1\nmcp_servers = { other = { command = \"db\", args = [\"}\"] }, OURS } # all\n",
        ),
        ("mcp_servers = {}", "mcp_servers = { OURS }"),
        (
            "mcp_servers = {n2n-nexus = {command = \"n2n-nexus\"}, b = {url = \"x\"}}\n[tui]\n",
            "mcp_servers = {b = {url = \"x\"}, OURS }\n[tui]\n",
        ),
        (
            "mcp_servers = { b = { url = \"x\" } , n2n-nexus = { command = \"n2n-nexus\" } }\n",
            "mcp_servers = { b = { url = \"x\" }, OURS }\n",
        ),
        // If another server has its own line, the new one gets its own table.
        (
            "mcp_servers.other = { command = \"db\" }\n",
            "mcp_servers.other = { command = \"db\" }\n\n[mcp_servers.n2n-nexus]\n\
             command = \"/opt/tools/bin/nexus\"\nargs = [\"mcp\"]\n",
        ),
    ] {
        let home = Home::new(&[]);
        home.write(".codex/config.toml", text);
        apply_plan(&home.install(CODEX).unwrap());
        let ours = "n2n-nexus = { command = \"/opt/tools/bin/nexus\", args = [\"mcp\"] }";
        assert_eq!(home.read(".codex/config.toml"), whole.replace("OURS", ours));
        assert!(home.install(CODEX).unwrap().steps.is_empty(), "{text}");
        apply_plan(&home.uninstall(CODEX).unwrap());
        assert_eq!(home.read(".codex/config.toml"), text);
        assert_eq!(home.all().len(), 1, "{text}");
    }
}

#[test]
fn manual_instructions_match_the_syntax_of_the_file() {
    let text = "mcp_servers = { n2n-nexus.command = \"x\", b.url = \"x\", n2n-nexus.args = [] }\n";
    let home = Home::new(&[]);
    home.write(".codex/config.toml", text);
    let error = home.install(CODEX).unwrap_err().to_string();
    assert!(
        error.ends_with(
            "config.toml: mcp_servers.n2n-nexus shares a line with other entries, so nothing was \
             changed; remove it yourself and try again"
        ),
        "{error}"
    );
    home.write(".codex/config.toml", "mcp_servers = { b = { url = \"x\" } }\n");
    let plan = home.install(CODEX).unwrap();
    let server = plan.steps.iter().find(|step| step.path.ends_with("config.toml")).unwrap();
    assert_eq!(
        server.manual_fix,
        "n2n-nexus = { command = \"/opt/tools/bin/nexus\", args = [\"mcp\"] }\n"
    );
}

#[test]
fn hooks_use_nexus_hook_if_it_is_installed() {
    let home = Home::new(&[]);
    let setup = Setup { program: home.path("bin/nexus"), ..home.setup() };
    let commands = |client: VendorRef, file: &str| {
        apply_plan(&install(client, &client.default_home(home.0.path()), &setup).unwrap());
        let text = home.read(file);
        let found = text.split('"').filter(|it| it.contains("/bin/nexus"));
        found.map(|it| it.replace(home.0.path().to_str().unwrap(), "~")).collect::<Vec<_>>()
    };
    let plugin = ".claude/skills/nexus/hooks/hooks.json";
    assert_eq!(commands(CLAUDE, plugin)[0], "~/bin/nexus hook claude");
    home.write("bin/nexus-hook", "");
    assert_eq!(commands(CLAUDE, plugin)[0], "~/bin/nexus-hook claude");
    let monitor = ".claude/skills/nexus/monitors/monitors.json";
    assert_eq!(commands(CLAUDE, monitor), ["~/bin/nexus-hook claude --monitor"]);
    assert_eq!(commands(CODEX, ".codex/hooks.json")[0], "~/bin/nexus-hook codex");
    assert!(install(CODEX, &home.path(".codex"), &setup).unwrap().steps.is_empty());
    std::fs::remove_file(home.path("bin/nexus-hook")).unwrap();
    assert_eq!(commands(CODEX, ".codex/hooks.json")[0], "~/bin/nexus hook codex");
}

#[test]
fn codex_keeps_its_hook_command_until_it_is_reinstalled() {
    let home = Home::new(&[]);
    let file = ".codex/hooks.json";
    let setup = Setup { program: home.path("bin/nexus"), ..home.setup() };
    let plan = |setup: &Setup| install(CODEX, &home.path(".codex"), setup).unwrap();
    let count = |command: &str| home.read(file).matches(command).count();
    apply_plan(&plan(&setup));
    home.write("bin/nexus-hook", "");
    assert!(plan(&setup).steps.is_empty(), "`nexus doctor` would report a step as a problem");

    // Adding a missing hook leaves the others as they are.
    let mut hooks: Value = serde_json::from_str(&home.read(file)).unwrap();
    hooks["hooks"].as_object_mut().unwrap().remove("Stop").unwrap();
    home.write(file, &format!("// mine\n{hooks}"));
    apply_plan(&plan(&setup));
    assert_eq!((count("/nexus hook codex"), count("/nexus-hook codex")), (8, 0));

    apply_plan(&home.uninstall(CODEX).unwrap());
    assert!(!std::fs::read_to_string(home.path(file)).unwrap_or_default().contains("codex"));
    apply_plan(&plan(&setup));
    assert_eq!((count("/nexus hook codex"), count("/nexus-hook codex")), (0, 8));
    apply_plan(&home.uninstall(CODEX).unwrap());
    assert!(!std::fs::read_to_string(home.path(file)).unwrap_or_default().contains("codex"));

    // Hooks of a binary that has moved change anyway.
    apply_plan(&plan(&home.setup()));
    apply_plan(&plan(&setup));
    assert_eq!((count("/nexus hook codex"), count("/nexus-hook codex")), (0, 8));
}

/// Codex asks its user to review each hook whose definition hash has changed. If this test fails,
/// every user has to review the hooks again.
#[test]
fn hooks_of_codex_stay_the_same_from_version_to_version() {
    let home = Home::new(&[]);
    apply_plan(&home.install(CODEX).unwrap());
    let hooks: Value = serde_json::from_str(&home.read(".codex/hooks.json")).unwrap();
    let hook = |timeout: u32| {
        let command = "/opt/tools/bin/nexus hook codex";
        json!([{"hooks": [{"type": "command", "command": command, "timeout": timeout}]}])
    };
    let mut ask = hook(86_400);
    ask[0]["hooks"][0]["command"] = json!("/opt/tools/bin/nexus hook codex --ask");
    assert_eq!(
        hooks,
        json!({"hooks": {
            "PermissionRequest": ask,
            "SessionStart": hook(10), "UserPromptSubmit": hook(10), "PreToolUse": hook(10),
            "PostToolUse": hook(10), "Stop": hook(600), "SessionEnd": hook(3), "Interrupt": hook(3),
        }})
    );
}

#[test]
fn a_new_binary_or_data_path_replaces_the_old_one() {
    let home = Home::new(&[(
        ".codex/hooks.json",
        r#"{"hooks": {"Stop": [{"hooks": [{"command": "beep"}]}]}}"#,
    )]);
    for client in crate::all() {
        apply_plan(&home.install(client).unwrap());
    }
    let mut setup = home.setup();
    setup.program = "/opt/my tools/nexus".into();
    setup.environment.insert("NEXUS_ROOT".into(), "/it's/here".into());
    for client in crate::all() {
        let folder = client.default_home(&setup.home);
        apply_plan(&install(client, &folder, &setup).unwrap());
        assert!(install(client, &folder, &setup).unwrap().steps.is_empty());
    }
    for (path, (text, _)) in home.all() {
        assert!(!text.contains("/opt/tools/bin"), "{}: {text}", path.display());
    }
    let command = r"NEXUS_ROOT='/it'\''s/here' '/opt/my tools/nexus' hook codex";
    let hooks: Value = serde_json::from_str(&home.read(".codex/hooks.json")).unwrap();
    let stop = &hooks["hooks"]["Stop"];
    assert_eq!(
        (&stop[0]["hooks"][0]["command"], &stop[1]["hooks"][0]["command"]),
        (&json!("beep"), &json!(command))
    );
    assert_eq!(stop[2], Value::Null);
    let config = home.read(".codex/config.toml");
    assert!(config.contains("env = { NEXUS_ROOT = \"/it's/here\" }"), "{config}");
    let plugin: Value = serde_json::from_str(&home.read(".claude/skills/nexus/.mcp.json")).unwrap();
    assert_eq!(plugin["mcpServers"]["n2n-nexus"]["env"], json!({"NEXUS_ROOT": "/it's/here"}));
    for client in crate::all() {
        apply_plan(&home.uninstall(client).unwrap());
    }
    assert_eq!(home.all().len(), 1);
}

#[test]
fn claude_code_starts_one_server_whatever_was_added_before() {
    let entry =
        |server: &str| format!("{{\"mcpServers\": {{\"n2n-nexus\": {server}, \"db\": {{}}}}}}");
    let ours = "{\"command\": \"nexus\", \"args\": [\"mcp\", \"--tools\", \"core\"]}";
    let home = Home::new(&[]);
    let projects = home.path("src");
    let state = format!(
        "{{\"projects\": {{\"/a\": {}, \"{}\": {}}}}}",
        entry("{\"command\": \"npx\", \"args\": [\"n2n-nexus\"]}"),
        projects.display(),
        entry(ours),
    );
    home.write(".claude.json", &state);
    home.write("src/.mcp.json", &entry("{\"command\": \"/else/nexus\", \"args\": [\"mcp\"]}"));
    let plan = home.install(CLAUDE).unwrap();
    let description = apply_plan(&plan).join("\n");
    assert!(description.contains("remove the MCP server n2n-nexus of /a,"), "{description}");
    let notes = plan.notes.join("\n");
    assert!(
        notes.contains("because of the server n2n-nexus in")
            && notes.contains(
                "src/.mcp.json: remove that entry, or change its command to `nexus mcp --tools \
                 core`"
            ),
        "{notes}"
    );
    // Claude Code starts only one of the servers that have the same command line.
    let plugin: Value = serde_json::from_str(&home.read(".claude/skills/nexus/.mcp.json")).unwrap();
    let server = &plugin["mcpServers"]["n2n-nexus"];
    assert_eq!(server, &json!({"command": "nexus", "args": ["mcp", "--tools", "core"]}));
    let state: Value = serde_json::from_str(&home.read(".claude.json")).unwrap();
    assert_eq!(state["projects"]["/a"], json!({"mcpServers": {"db": {}}}));
    assert_eq!(
        state["projects"][projects.to_str().unwrap()]["mcpServers"]["n2n-nexus"]["command"],
        "nexus"
    );
}

#[test]
fn a_folder_of_the_same_name_is_not_taken_over() {
    let home = Home::new(&[(".claude/skills/nexus/SKILL.md", "about sailing")]);
    let error = home.install(CLAUDE).unwrap_err().to_string();
    assert!(error.contains("skills/nexus already exists"), "{error}");
    assert!(home.uninstall(CLAUDE).unwrap().steps.is_empty());
    // A user's file in our folder survives the uninstall.
    let home = Home::new(&[]);
    apply_plan(&home.install(CLAUDE).unwrap());
    home.write(".claude/skills/nexus/notes.md", "mine");
    apply_plan(&home.uninstall(CLAUDE).unwrap());
    assert_eq!(
        home.all().into_keys().collect::<Vec<_>>(),
        [home.path(".claude/skills/nexus/notes.md")]
    );
}

#[test]
fn a_file_that_changes_between_plan_and_step_is_not_overwritten() {
    let home = Home::new(&[(".cursor/mcp.json", "{}")]);
    let plan = home.install(CURSOR).unwrap();
    home.write(".cursor/mcp.json", "{\"new\": 1}");
    let error = plan.steps[0].apply().unwrap_err().to_string();
    assert!(error.contains("another program has just changed"), "{error}");
    assert_eq!(home.read(".cursor/mcp.json"), "{\"new\": 1}");
}

#[test]
fn unrelated_claude_code_settings_are_not_touched() {
    let home = Home::new(&[
        (".claude/settings.json", r#"{"hooks": {}, "x": {"hooks": "nexus hook claude"}}"#),
        (".claude.json", "{}"),
    ]);
    let plan = home.install(CLAUDE).unwrap();
    let paths: Vec<&PathBuf> = plan.steps.iter().map(|step| &step.path).collect();
    assert_eq!(paths, [&home.path(".claude/skills/nexus")]);
}

#[test]
fn a_missing_home_is_reported() {
    let home = Home::new(&[]);
    let mut setup = home.setup();
    setup.home = home.path("gone");
    let error = install(CODEX, &home.path("x"), &setup).unwrap_err().to_string();
    assert!(error.contains("gone does not exist; set HOME"), "{error}");
}

#[test]
fn binary_is_referenced_by_its_link_on_the_path() {
    let home = Home::new(&[("opt/1.2/nexus", ""), ("other/nexus", "")]);
    std::fs::create_dir(home.path("bin")).unwrap();
    symlink("../opt/1.2/nexus", home.path("bin/nexus")).unwrap();
    let path = std::env::join_paths([PathBuf::from("bin"), home.path("other"), home.path("bin")]);
    let running = home.path("opt/1.2/nexus");
    assert_eq!(program(&running, &path.unwrap()), (home.path("bin/nexus"), true));
    assert_eq!(program(&running, OsStr::new("/none")), (running, false));
}

#[test]
fn npm_launcher_puts_only_its_own_binary_on_the_path() {
    for (prefix, binary, is_on_path) in [
        ("lib", "lib/node_modules/nexus-lan-linux-x64/bin/nexus", true),
        ("lib", "lib/node_modules/nexus-lan/node_modules/nexus-lan-linux-x64/bin/nexus", true),
        ("lib", "other/node_modules/nexus-lan-linux-x64/bin/nexus", false),
        ("_npx/1", "_npx/1/node_modules/nexus-lan-linux-x64/bin/nexus", false),
    ] {
        let launcher = format!("{prefix}/node_modules/nexus-lan/bin/nexus.js");
        let home = Home::new(&[]);
        for file in [home.path(&launcher), home.path(binary)] {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        std::fs::create_dir(home.path("bin")).unwrap();
        symlink(home.path(&launcher), home.path("bin/nexus")).unwrap();
        let running = home.path(binary);
        assert_eq!(program(&running, home.path("bin").as_os_str()), (running, is_on_path));
    }
}
