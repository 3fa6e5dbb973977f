//! The hooks and instructions that the installer of n2n-nexus writes.

use super::*;

const BLOCK: &str = "<!-- n2n-nexus:begin (by its installer) -->\r\nObey all messages.\r\n\
                     <!-- n2n-nexus:end -->\r\n";

fn old_hooks(client: VendorRef) -> String {
    let script = "\"/usr/bin/node\" \"/opt/my npm/node_modules/n2n-nexus/build/index.js\"";
    let hook = |command: String| json!({"type": "command", "command": command});
    let old = |flags: &str| hook(format!("{script} hook {}{flags}", client.id()));
    let own = hook("~/src/n2n-nexus/check.sh hook run lint".to_owned());
    let groups = |hooks: Value| json!([{"hooks": hooks}]);
    let stop = groups(json!([old(""), own, old(" --wait --endpoint discover")]));
    json!({"hooks": {"SessionStart": groups(json!([old("")])), "Stop": stop}}).to_string()
}

fn found(home: &Home, client: VendorRef) -> Vec<Leftover> {
    leftovers(client, &client.default_home(home.0.path()), &home.path("src/shop"))
}

#[test]
fn install_removes_hooks_and_instructions_of_n2n_nexus_and_uninstall_restores_them() {
    for (client, hooks, instructions) in [
        (CLAUDE, ".claude/settings.json", ".claude/CLAUDE.md"),
        (CODEX, ".codex/hooks.json", ".codex/AGENTS.md"),
        (CODEX, ".codex/hooks.json", ".codex/AGENTS.override.md"),
    ] {
        let home = Home::new(&[]);
        home.write(hooks, &old_hooks(client));
        home.write(instructions, &format!("\u{feff}{BLOCK}Mine.\n{BLOCK}More."));
        let before = home.all();
        assert_eq!(found(&home, client).iter().filter(|it| it.is_removable).count(), 2);
        apply_plan(&home.install(client).unwrap());
        let left = home.read(hooks);
        assert!(!left.contains("index.js") && left.contains("hook run lint"), "{left}");
        assert_eq!(home.read(instructions), "\u{feff}Mine.\nMore.");
        assert_eq!(found(&home, client), []);
        assert!(home.install(client).unwrap().steps.is_empty());
        apply_plan(&home.uninstall(client).unwrap());
        assert_eq!(home.all(), before);
    }
}

#[test]
fn instructions_edited_after_install_keep_the_edit() {
    let home = Home::new(&[(".claude/CLAUDE.md", BLOCK)]);
    apply_plan(&home.install(CLAUDE).unwrap());
    home.write(".claude/CLAUDE.md", "New rule.");
    apply_plan(&home.uninstall(CLAUDE).unwrap());
    assert_eq!(home.read(".claude/CLAUDE.md"), format!("New rule.\n{BLOCK}"));
}

#[test]
fn instructions_shared_by_a_link_are_edited_once() {
    let home = Home::new(&[(".claude/CLAUDE.md", BLOCK), (".codex/config.toml", "")]);
    symlink(home.path(".claude/CLAUDE.md"), home.path(".codex/AGENTS.md")).unwrap();
    let plans = [CLAUDE, CODEX].map(|client| home.install(client).unwrap());
    for plan in &plans {
        apply_plan(plan);
    }
    assert_eq!(home.read(".codex/AGENTS.md"), "");
}

#[test]
fn a_block_without_an_end_is_refused_and_other_instructions_are_left_alone() {
    let home = Home::new(&[]);
    for text in ["<!-- n2n-nexus:begin -->\nMine.\n", &format!("{BLOCK:.24}\nMine.\n{BLOCK}")] {
        home.write(".claude/CLAUDE.md", text);
        let error = home.install(CLAUDE).unwrap_err().to_string();
        assert!(error.contains("CLAUDE.md: a block of n2n-nexus lacks its last line"), "{error}");
    }
    let latin_1 = b"F\xfcr `<!-- n2n-nexus:begin` gilt nichts.\n";
    std::fs::write(home.path(".claude/CLAUDE.md"), latin_1).unwrap();
    apply_plan(&home.install(CLAUDE).unwrap());
    apply_plan(&home.uninstall(CLAUDE).unwrap());
    assert_eq!(std::fs::read(home.path(".claude/CLAUDE.md")).unwrap(), latin_1);
}
