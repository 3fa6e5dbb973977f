//! Installs for the agents that get a JavaScript plugin.

use super::*;

const OPENCODE: VendorRef = &crate::opencode::Opencode;
const PI: VendorRef = &crate::pi::Pi;

#[test]
fn opencode_gets_a_plugin_that_keeps_its_tool_set() {
    const SETTINGS: &str = "// mine\n{\"model\": \"a/b\",}\n";
    let home = Home::new(&[(".config/opencode/opencode.jsonc", SETTINGS)]);
    let before = home.all();
    let mut setup = home.setup();
    setup.tools = ToolSet::from_name("core");
    apply_plan(&install(OPENCODE, &OPENCODE.default_home(&setup.home), &setup).unwrap());
    assert!(home.install(OPENCODE).unwrap().steps.is_empty());

    let plugin = |name: &str| home.read(&format!(".config/opencode/plugins/nexus/{name}"));
    let commands: Value = serde_json::from_str(&plugin("settings.json")).unwrap();
    assert_eq!(commands["hook"]["args"], json!(["hook", "opencode"]));
    assert_eq!(commands["mcpServers"]["n2n-nexus"]["args"], json!(["mcp", "--tools", "core"]));
    for script in ["plugin.js", "tui.js"] {
        assert!(plugin(script).contains("from \"./conversation.js\""), "{script}");
    }
    assert_eq!(home.read(".config/opencode/opencode.jsonc"), SETTINGS);
    apply_plan(&home.uninstall(OPENCODE).unwrap());
    assert_eq!(home.all(), before);
}

#[test]
fn a_users_own_plugin_named_nexus_is_left_alone() {
    for (agent, path) in [
        (OPENCODE, ".config/opencode/plugins/nexus.js"),
        (OPENCODE, ".config/opencode/plugins/nexus/tui.js"),
        (PI, ".pi/agent/extensions/nexus/index.js"),
    ] {
        let home = Home::new(&[]);
        home.write(path, "// mine");
        assert!(matches!(home.install(agent), Err(InstallError::Taken(_))), "{path}");
        assert!(home.uninstall(agent).unwrap().steps.is_empty(), "{path}");
    }
}

#[test]
fn pi_calls_the_tools_directly_unless_its_user_chose_otherwise() {
    const SERVERS: &str = ".pi/agent/mcp.json";
    let theirs = r#"{"mcpServers": {"db": {"command": "db"}}, "autoEnableCodemode": false}"#;
    let home = Home::new(&[]);
    home.write(SERVERS, theirs);
    apply_plan(&home.install(PI).unwrap());
    let servers: Value = serde_json::from_str(&home.read(SERVERS)).unwrap();
    assert_eq!(servers["mcpServers"]["n2n-nexus"]["exposure"], "direct");
    assert_eq!(servers["mcpServers"]["db"], json!({"command": "db"}));

    home.write(SERVERS, &home.read(SERVERS).replace("\"direct\"", "\"deferred\""));
    assert!(home.install(PI).unwrap().steps.is_empty());
    apply_plan(&home.uninstall(PI).unwrap());
    assert_eq!((home.read(SERVERS).as_str(), home.all().len()), (theirs, 1));
}
