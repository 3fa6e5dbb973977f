//! Existing servers and hooks never run in addition to the installed ones, and are restored on
//! uninstall.

use super::*;

/// Entries that users have written, each with whether nexus can keep it.
const EXISTING: [(&str, &str, bool); 9] = [
    ("n2n-nexus", r#"{"command":"nexus","args":["mcp"]}"#, true),
    ("nexus", r#"{"type":"stdio","command":"nexus","args":["mcp"],"env":{}}"#, true),
    ("my nexus", r#"{"command":"/opt/tools/bin/nexus","args":["mcp","--tools","core"]}"#, true),
    ("team", r#"{"command":"/old/nexus","args":["mcp"]}"#, false),
    ("team", r#"{"command":"env","args":["NEXUS_ROOT=/x","nexus","mcp"]}"#, false),
    ("team", r#"{"command":"nexus","args":["mcp"],"env":{"NEXUS_ROOT":"/x"}}"#, false),
    ("team", r#"{"command":"npx","args":["-y","n2n-nexus@1","mcp"]}"#, false),
    ("nexus", r#"{"type":"http","url":"http://127.0.0.1:5688/mcp"}"#, false),
    ("n2n-nexus", r#"{"url":"http://desk:1/mcp"}"#, false),
];

fn parsed(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

/// The servers of an object, by name.
fn servers(place: &Value) -> Vec<(String, Value)> {
    let all = place["mcpServers"].as_object().into_iter().flatten();
    all.map(|(name, server)| (name.clone(), server.clone())).collect()
}

/// Returns the servers that Claude Code starts in a project, except `db`: all added ones, and the
/// plugin's unless one of those has the same command line.
fn started_by_claude(home: &Home, project: &str) -> Vec<String> {
    let state = parsed(&home.read(".claude.json"));
    let mut all: BTreeMap<String, Value> = servers(&state).into_iter().collect();
    all.extend(servers(&state["projects"][project]));
    let line = |server: &Value| (server["command"].clone(), server["args"].clone());
    for (name, server) in servers(&parsed(&home.read(".claude/skills/nexus/.mcp.json"))) {
        if !all.values().any(|other| line(other) == line(&server)) {
            all.insert(format!("plugin:{name}"), server);
        }
    }
    assert!(all.remove("db").is_some(), "that of another is gone: {state:#}");
    all.into_keys().collect()
}

#[test]
fn claude_code_has_every_tool_once_whatever_an_older_server_is_called() {
    for (name, entry, is_kept) in EXISTING {
        let added =
            format!("{{\"mcpServers\":{{\"db\":{{\"command\":\"db\"}},\"{name}\":{entry}}}}}");
        let db = r#""mcpServers":{"db":{"command":"db"}}"#;
        for (scope, state) in [
            ("user", added.clone()),
            ("local", format!("{{{db},\"projects\":{{\"/src/shop\":{added},\"/src/web\":{{}}}}}}")),
        ] {
            let what = format!("{name}: {entry} in the {scope} scope");
            let home = Home::new(&[]);
            home.write(".claude.json", &state);
            apply_plan(&home.install(CLAUDE).unwrap());
            let started = started_by_claude(&home, "/src/shop");
            let kept = if is_kept { name } else { "plugin:n2n-nexus" };
            assert_eq!(started, [kept], "{what}");
            assert_eq!(started_by_claude(&home, "/src/web").len(), 1, "{what}");
            assert!(home.install(CLAUDE).unwrap().steps.is_empty(), "{what}");
            apply_plan(&home.uninstall(CLAUDE).unwrap());
            assert_eq!(home.read(".claude.json"), state, "{what}");
            assert_eq!(home.all().len(), 1, "{what}");
        }
    }
}

#[test]
fn one_of_several_existing_servers_is_kept() {
    let home = Home::new(&[]);
    let same = r#"{"command":"nexus","args":["mcp"]}"#;
    let state = format!(
        "{{\"mcpServers\":{{\"a\":{same},\"db\":{{}},\"n2n-nexus\":{same}}},\
         \"projects\":{{\"/src/shop\":{{\"mcpServers\":{{\"b\":{same}}}}}}}}}"
    );
    home.write(".claude.json", &state);
    apply_plan(&home.install(CLAUDE).unwrap());
    assert_eq!(started_by_claude(&home, "/src/shop"), ["a"]);
    home.write(".cursor/mcp.json", &state);
    apply_plan(&home.install(CURSOR).unwrap());
    let left = servers(&parsed(&home.read(".cursor/mcp.json")));
    assert_eq!(left.into_iter().map(|(name, _)| name).collect::<Vec<_>>(), ["db", "n2n-nexus"]);
}

/// Converts an entry to Codex's format.
fn as_toml(name: &str, entry: &str) -> String {
    let entry = parsed(entry);
    let name = if name.contains(' ') { json!(name).to_string() } else { name.to_owned() };
    let mut lines = format!("[mcp_servers.{name}]\n");
    for (key, value) in entry.as_object().unwrap() {
        match value.as_object() {
            Some(table) => {
                let inner = table.iter().map(|(name, value)| format!("{name} = {value}"));
                let inner: Vec<String> = inner.collect();
                lines += &format!("{key} = {{ {} }}\n", inner.join(", "));
            }
            None => lines += &format!("{key} = {value}\n"),
        }
    }
    lines
}

#[test]
fn codex_and_cursor_have_every_tool_once_whatever_an_older_server_is_called() {
    for (name, entry, is_kept) in EXISTING {
        let what = format!("{name}: {entry}");
        let config = format!("model = \"a\"\n\n{}\n[tui]\n", as_toml(name, entry));
        let cursor = format!("{{\"mcpServers\": {{\"{name}\": {entry}}}}}\n");
        let home = Home::new(&[]);
        home.write(".codex/config.toml", &config);
        home.write(".cursor/mcp.json", &cursor);
        for client in [CODEX, CURSOR] {
            apply_plan(&home.install(client).unwrap());
            assert!(home.install(client).unwrap().steps.is_empty(), "{what}, {client:?}");
        }
        let codex = home.read(".codex/config.toml");
        let servers = home.read(".cursor/mcp.json");
        assert_eq!(codex.matches("[mcp_servers.").count(), 1, "{what}: {codex}");
        assert_eq!(codex == config, is_kept, "{what}: {codex}");
        assert_eq!(parsed(&servers)["mcpServers"].as_object().unwrap().len(), 1, "{what}");
        assert_eq!(servers == cursor, is_kept, "{what}: {servers}");
        for client in [CODEX, CURSOR] {
            apply_plan(&home.uninstall(client).unwrap());
        }
        assert_eq!(home.read(".codex/config.toml"), config, "{what}");
        assert_eq!(home.read(".cursor/mcp.json"), cursor, "{what}");
    }
}

#[test]
fn disabled_and_unrelated_servers_are_kept() {
    let config = "[mcp_servers.off]\ncommand = \"nexus\"\nargs = [\"mcp\"]\nenabled = false\n\n\
                  [mcp_servers.files]\ncommand = \"npx\"\nargs = [\"files\", \"/src/n2n-nexus\"]\n";
    let home = Home::new(&[]);
    home.write(".codex/config.toml", config);
    apply_plan(&home.install(CODEX).unwrap());
    let whole = home.read(".codex/config.toml");
    assert!(whole.starts_with(config) && whole.contains("[mcp_servers.n2n-nexus]"), "{whole}");
}

/// Rewrites JSON as an agent does: with its own order and white space, and with a new key.
fn rewrite(home: &Home, path: &str) -> Value {
    let mut all = parsed(&home.read(path));
    all["numStartups"] = json!(8);
    home.write(path, &format!("{all:#}"));
    all
}

#[test]
fn replaced_entries_are_restored_into_edited_files() {
    let hooks = r#"{"hooks": {
        "Stop": [{"matcher": "x", "hooks": [
            {"type": "command", "command": "n2n-nexus hook claude"},
            {"type": "command", "command": "beep"}
        ]}],
        "SessionStart": [{"hooks": [{"type": "command", "command": "n2n-nexus hook claude"}]}]
    }}"#;
    for (name, entry, _) in EXISTING.into_iter().filter(|(.., is_kept)| !is_kept) {
        let home = Home::new(&[]);
        let added = format!("\"mcpServers\": {{\"{name}\": {entry}, \"db\": {{}}}}");
        let state = format!("{{{added}, \"projects\": {{\"/src/shop\": {{{added}}}}}}}");
        for path in [".claude.json", ".cursor/mcp.json"] {
            home.write(path, &state);
        }
        for path in [".claude/settings.json", ".codex/hooks.json"] {
            home.write(path, hooks);
        }
        let config = format!("model = \"a\"\n\n{}", as_toml(name, entry));
        home.write(".codex/config.toml", &config);
        let before = home.all().len();
        for client in crate::all() {
            apply_plan(&home.install(client).unwrap());
        }
        for path in
            [".claude.json", ".claude/settings.json", ".codex/hooks.json", ".cursor/mcp.json"]
        {
            rewrite(&home, path);
        }
        let installed = home.read(".codex/config.toml").replace("\"a\"", "\"b\"");
        home.write(".codex/config.toml", &format!("{installed}\n[tui]\ntheme = \"dark\"\n"));
        let description: Vec<String> =
            crate::all().flat_map(|client| apply_plan(&home.uninstall(client).unwrap())).collect();
        let restored = description
            .iter()
            .filter(|description| description.ends_with("restore the entries that nexus replaced"));
        assert_eq!(restored.count(), 5, "{description:#?}");

        for (path, text) in [
            (".claude.json", state.as_str()),
            (".cursor/mcp.json", &state),
            (".claude/settings.json", hooks),
            (".codex/hooks.json", hooks),
        ] {
            let mut expected = parsed(text);
            expected["numStartups"] = json!(8);
            assert_eq!(parsed(&home.read(path)), expected, "{name}, {entry}, {path}");
        }
        let config = home.read(".codex/config.toml");
        let rest = "model = \"b\"\n\n[tui]\ntheme = \"dark\"\n";
        assert_eq!(config, format!("{rest}\n{}", as_toml(name, entry)));
        assert_eq!(home.all().len(), before, "copies are left");
    }
}

#[test]
fn nothing_is_lost_if_nexus_is_installed_again_after_more_was_added() {
    let home = Home::new(&[]);
    let old = |name: &str| format!("\"{name}\":{{\"command\":\"n2n-nexus\",\"args\":[]}}");
    let state = |servers: &str| format!("{{\"mcpServers\":{{{servers}}}}}");
    for path in [".claude.json", ".cursor/mcp.json"] {
        home.write(path, &state(&old("a")));
    }
    for client in [CLAUDE, CURSOR] {
        apply_plan(&home.install(client).unwrap());
    }
    home.write(".claude.json", &state(&old("b")));
    let servers = home.read(".cursor/mcp.json").replacen('{', "{\n  \"x\": 1,", 1);
    home.write(
        ".cursor/mcp.json",
        &servers.replace("\"n2n-nexus\":", &format!("{},\n \"n2n-nexus\":", old("b"))),
    );
    for client in [CLAUDE, CURSOR] {
        apply_plan(&home.install(client).unwrap());
        apply_plan(&home.uninstall(client).unwrap());
    }
    for path in [".claude.json", ".cursor/mcp.json"] {
        let all = parsed(&home.read(path));
        let names: Vec<&String> = all["mcpServers"].as_object().unwrap().keys().collect();
        assert_eq!(names, ["a", "b"], "{path}: {all:#}");
    }
}

#[test]
fn a_project_server_is_reported_only_if_it_duplicates_tools() {
    let ours = r#"{"command":"nexus","args":["mcp"]}"#;
    let theirs = r#"{"command":"n2n-nexus"}"#;
    let one = |name: &str, server: &str| format!("{{\"mcpServers\":{{\"{name}\":{server}}}}}");
    for (user, project, fix) in [
        (
            one("db", "{}"),
            one("nexus", ours),
            "or change its command to `/opt/tools/bin/nexus mcp`",
        ),
        (one("db", "{}"), one("nexus", &ours.replace("nexus", "/opt/tools/bin/nexus")), ""),
        (one("nexus", ours), one("nexus", ours), ""),
        (one("nexus", ours), one("team", ours), "or rename it to nexus"),
        (one("nexus", ours), one("nexus", theirs), "or change its command to `nexus mcp`"),
        (one("nexus", ours), one("db", "{}"), ""),
        (one("nexus", ours), "broken".to_owned(), ""),
    ] {
        let home = Home::new(&[]);
        home.write(".claude.json", &user);
        home.write("src/shop/.mcp.json", &project);
        apply_plan(&home.install(CLAUDE).unwrap());
        let folder = CLAUDE.default_home(home.0.path());
        let below = home.path("src/shop/web");
        let found = duplicates(CLAUDE, &folder, &home.setup(), &below).unwrap();
        let fixes: Vec<&str> = found.iter().map(|found| found.fix.as_str()).collect();
        let expected = format!("remove that entry, {fix}");
        let expected = if fix.is_empty() { vec![] } else { vec![expected.as_str()] };
        assert_eq!(fixes, expected, "{user}, {project}");
    }
}
