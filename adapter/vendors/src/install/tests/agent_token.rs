//! Installs for a client with an agent token.

use super::*;

#[test]
fn small_client_installs_itself_and_uninstalls_completely() {
    let home = Home::new(&[]);
    home.write("bin/nexus-hook", "");
    let program = home.path("bin/nexus-client");
    let setup = Setup { program: program.clone(), uses_agent_token: true, ..home.setup() };
    let before = home.all();
    for client in crate::all() {
        let plan = || install(client, &client.default_home(home.0.path()), &setup).unwrap();
        apply_plan(&plan());
        assert!(plan().steps.is_empty(), "{client:?}");
    }
    let hook = |agent: &str| format!("\"{} hook {agent}\"", program.display());
    assert!(home.read(".claude/skills/nexus/hooks/hooks.json").contains(&hook("claude")));
    assert!(home.read(".codex/hooks.json").contains(&hook("codex")));
    assert!(home.read(".codex/config.toml").contains("env_vars = [\"NEXUS_URL\", "));
    for client in crate::all() {
        apply_plan(&home.uninstall(client).unwrap());
    }
    assert_eq!(home.all(), before);
}

#[test]
fn codex_entry_is_replaced_only_if_it_lacks_the_token() {
    let install_with_token = |home: &Home| {
        let setup = Setup { uses_agent_token: true, ..home.setup() };
        apply_plan(&install(CODEX, &home.path(".codex"), &setup).unwrap());
        home.read(".codex/config.toml")
    };
    let home = Home::new(&[]);
    apply_plan(&home.install(CODEX).unwrap());
    assert!(!home.read(".codex/config.toml").contains("NEXUS_URL"));
    assert_eq!(install_with_token(&home).matches("NEXUS_URL").count(), 1);
    assert!(home.install(CODEX).unwrap().steps.is_empty(), "a plain install keeps the entry");

    let own = "[mcp_servers.mine]\ncommand = \"nexus\"\nargs = [\"mcp\"]\n\
               env = { NEXUS_URL = \"nexus://nxa_a@?socket=/a\" }\n";
    home.write(".codex/config.toml", own);
    assert_eq!(install_with_token(&home), own);
}
