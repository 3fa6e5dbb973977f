//! The user's choices: the tool set, and the permission to use the tools without asking.

use nexus_contract::catalog::ToolSet;

use super::*;

const SETTINGS: &str = ".claude/settings.json";
const SEND: &str = "mcp__plugin_nexus_n2n-nexus__send";

fn allow(home: &Home, client: VendorRef) -> Result<Plan, InstallError> {
    client.installer().allow_tools(&client.default_home(home.0.path()), &home.setup())
}

#[test]
fn a_tool_set_stays_until_another_is_chosen() {
    for (client, file) in [
        (CLAUDE, ".claude/skills/nexus/.mcp.json"),
        (CODEX, ".codex/config.toml"),
        (CURSOR, ".cursor/mcp.json"),
    ] {
        let home = Home::new(&[]);
        let run = |setup: Setup| {
            apply_plan(&install(client, &client.default_home(&setup.home), &setup).unwrap());
            home.read(file).split_whitespace().collect::<String>()
        };
        assert!(run(home.setup()).contains(r#"["mcp"]"#));
        let core = r#"["mcp","--tools","core"]"#;
        assert!(run(Setup { tools: Some(ToolSet::Core), ..home.setup() }).contains(core));
        assert!(home.install(client).unwrap().steps.is_empty(), "{file}");
        let moved = run(Setup { program: "/moved/nexus".into(), ..home.setup() });
        assert!(moved.contains(core) && moved.contains("/moved/nexus"), "{moved}");
        let all = run(Setup { tools: Some(ToolSet::All), ..home.setup() });
        assert!(all.contains(r#"["mcp","--tools","all"]"#), "{all}");
        apply_plan(&home.uninstall(client).unwrap());
        assert_eq!(home.all(), BTreeMap::new());
    }
}

#[test]
fn a_new_tool_set_keeps_the_other_settings_of_the_codex_entry() {
    let home = Home::new(&[]);
    let file = ".codex/config.toml";
    apply_plan(&home.install(CODEX).unwrap());
    let before = home.read(file) + "tool_timeout_sec = 90 # mine\n";
    home.write(file, &before);
    let setup = Setup { tools: Some(ToolSet::Core), ..home.setup() };
    apply_plan(&install(CODEX, &home.path(".codex"), &setup).unwrap());
    assert_eq!(home.read(file), before.replace(r#"["mcp"]"#, r#"["mcp", "--tools", "core"]"#));
}

#[test]
fn allowed_tools_are_added_once_and_uninstall_restores_the_file() {
    for before in [
        None,
        Some("{}"),
        Some("{\"permissions\": {\"allow\": []}}\n"),
        Some("{\"permissions\": {\"allow\": [\"mcp__plugin_nexus_n2n-nexus__send\"]}}"),
        Some("\u{feff}{\r\n  // mine\r\n  \"model\": \"opus\"\r\n}\r\n"),
    ] {
        let home = Home::new(&[]);
        if let Some(text) = before {
            home.write(SETTINGS, text);
        }
        let files = home.all();
        apply_plan(&home.install(CLAUDE).unwrap());
        apply_plan(&allow(&home, CLAUDE).unwrap());
        let text = home.read(SETTINGS);
        assert_eq!(text.matches(&format!("\"{SEND}\"")).count(), 1, "{text}");
        assert!(text.contains("__listen\"") && !text.contains("coding_agents"), "{text}");
        assert!(text.contains("__stance\"") && !text.contains("end_meeting"), "{text}");
        if text.contains("// mine") {
            assert!(text.starts_with('\u{feff}') && !text.replace("\r\n", "").contains('\n'));
        }
        assert!(allow(&home, CLAUDE).unwrap().steps.is_empty(), "{text}");
        assert!(home.install(CLAUDE).unwrap().steps.is_empty(), "{text}");
        apply_plan(&home.uninstall(CLAUDE).unwrap());
        assert_eq!(home.all(), files, "{before:?}");
    }
}

#[test]
fn uninstall_keeps_the_rules_of_the_user_in_an_edited_file() {
    let home = Home::new(&[]);
    home.write(SETTINGS, &json!({"permissions": {"allow": [SEND]}}).to_string());
    apply_plan(&home.install(CLAUDE).unwrap());
    apply_plan(&allow(&home, CLAUDE).unwrap());
    home.write(SETTINGS, &home.read(SETTINGS).replacen('[', "[\"Bash(ls)\",", 1));
    apply_plan(&home.uninstall(CLAUDE).unwrap());
    let left: Value = serde_json::from_str(&home.read(SETTINGS)).unwrap();
    assert_eq!(left, json!({"permissions": {"allow": ["Bash(ls)", SEND]}}));
}

#[test]
fn no_rule_is_added_where_none_is_needed_or_the_file_is_invalid() {
    let home = Home::new(&[]);
    assert!(allow(&home, CODEX).unwrap().steps.is_empty());
    home.write(SETTINGS, r#"{"permissions": {"allow": ["mcp__plugin_nexus_n2n-nexus__*"]}}"#);
    assert!(allow(&home, CLAUDE).unwrap().steps.is_empty());
    for text in ["{\"a\": }", "{\"permissions\": []}", "{\"permissions\": {\"allow\": 1}}"] {
        home.write(SETTINGS, text);
        let error = allow(&home, CLAUDE).unwrap_err().to_string();
        assert!(error.contains("nothing was changed"), "{text}: {error}");
    }
}
