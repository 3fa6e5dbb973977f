//! Installs for Gemini CLI, Qwen Code and Copilot CLI.

use super::*;

const GEMINI: VendorRef = &crate::gemini::Gemini;
const QWEN: VendorRef = &crate::qwen::Qwen;
const COPILOT: VendorRef = &crate::copilot::Copilot;

/// Settings with a comment, another server and hook, and an entry of nexus that the user made.
const USED: &str = r#"{
  // mine
  "mcpServers": {
    "db": {"command": "db"},
    "team": {"httpUrl": "http://127.0.0.1:5688/mcp"}
  },
  "hooks": {
    "SessionStart": [{"hooks": [{"type": "command", "command": "date"}]}]
  }
}
"#;

fn settings(home: &Home, file: &str) -> Value {
    files::read_json(&home.path(file)).unwrap().unwrap()
}

#[test]
fn a_shared_file_gets_the_server_and_the_hooks_and_is_restored() {
    for (client, file) in [(GEMINI, ".gemini/settings.json"), (QWEN, ".qwen/settings.json")] {
        let home = Home::new(&[]);
        home.write(file, USED);
        let before = home.all();
        apply_plan(&home.install(client).unwrap());
        let written = settings(&home, file);
        let ours = json!({"command": "/opt/tools/bin/nexus", "args": ["mcp"]});
        assert_eq!(written["mcpServers"], json!({"db": {"command": "db"}, "n2n-nexus": ours}));
        let hook = &written["hooks"]["SessionStart"][1]["hooks"][0];
        assert_eq!(hook["command"], format!("/opt/tools/bin/nexus hook {}", client.id()));
        assert_eq!(hook["timeout"], 10_000, "both count in milliseconds");
        assert!(home.read(file).contains("// mine"));
        assert!(home.install(client).unwrap().steps.is_empty(), "{file}");
        apply_plan(&home.uninstall(client).unwrap());
        assert_eq!(home.all(), before, "{file}");
    }
}

#[test]
fn qwen_rules_are_removed_after_it_has_saved_its_settings() {
    let home = Home::new(&[]);
    let file = ".qwen/settings.json";
    let allow = |client: VendorRef| {
        client.installer().allow_tools(&client.default_home(home.0.path()), &home.setup()).unwrap()
    };
    let plan = home.install(QWEN).unwrap();
    assert!(plan.permission_hint.as_ref().unwrap().contains("\"mcp__n2n-nexus\""), "{plan:?}");
    apply_plan(&plan);
    apply_plan(&allow(QWEN));
    assert!(allow(QWEN).steps.is_empty() && allow(GEMINI).steps.is_empty());
    assert!(home.install(QWEN).unwrap().steps.is_empty());
    let mut saved = settings(&home, file);
    let rules = saved["permissions"]["allow"].as_array_mut().unwrap();
    assert!(rules.contains(&json!("mcp__n2n-nexus__send")), "{rules:?}");
    assert!(!rules.contains(&json!("mcp__n2n-nexus__coding_agents")), "{rules:?}");
    rules.push(json!("Bash(ls)"));
    saved["$version"] = json!(4);
    home.write(file, &format!("{saved:#}"));
    apply_plan(&home.uninstall(QWEN).unwrap());
    let left = json!({"$version": 4, "permissions": {"allow": ["Bash(ls)"]}});
    assert_eq!((settings(&home, file), home.all().len()), (left, 1));
}

#[test]
fn copilot_can_use_its_tools_after_nexus_was_deleted() {
    let home = Home::new(&[]);
    apply_plan(&home.install(COPILOT).unwrap());
    let hooks = settings(&home, ".copilot/hooks/nexus.json");
    let command = &hooks["hooks"]["PreToolUse"][0]["hooks"][0]["command"];
    assert_eq!(*command, "/opt/tools/bin/nexus hook copilot || true");
    assert!(settings(&home, ".copilot/mcp-config.json")["mcpServers"]["n2n-nexus"].is_object());
}

#[test]
fn a_setting_that_disables_hooks_is_diagnosed() {
    for (client, file, text, setting) in [
        (
            GEMINI,
            ".gemini",
            r#"{"hooksConfig": {"enabled": false}}"#,
            "hooksConfig.enabled is false",
        ),
        (QWEN, ".qwen", r#"{"disableAllHooks": true}"#, "disableAllHooks is true"),
        (COPILOT, ".copilot", r#"{"disableAllHooks": true}"#, "disableAllHooks is true"),
    ] {
        let home = Home::new(&[]);
        let diagnose = || client.installer().diagnose(&home.path(file), home.0.path());
        assert_eq!(diagnose(), []);
        home.write(&format!("{file}/settings.json"), text);
        assert!(diagnose()[0].text.contains(setting), "{:?}", diagnose());
    }
}
