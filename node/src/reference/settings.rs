//! The reference of settings, from the comments in the list of keys, and of environment variables.

use std::collections::BTreeSet;

use nexus_node_config::{AgentRules, Config, Flags, Folder};

use super::{markdown_table, source, source_paths};

/// The file that lists the keys.
const KEYS_PATH: &str = "node/config/src/settings/keys.rs";

/// The environment variables for users.
const VARIABLES: [(&str, &str); 14] = [
    ("NEXUS_ROOT", "The [data folder](data-folder.md), unless `--data` is given"),
    ("NEXUS_ENDPOINT", "The URL of another node to use, unless `--endpoint` is given"),
    ("NEXUS_TOKEN", "The token of that node"),
    ("NEXUS_JOIN", "The invite code of `nexus up`, unless `--join` is given"),
    ("NEXUS_JOIN_FILE", "A file with that code, unless `--join-file` is given"),
    ("NEXUS_SEEDS", "Comma-separated addresses of other machines, unless `--seed` is given"),
    ("NEXUS_URL", "An agent token and its cluster, to use in place of a node on this machine"),
    ("NEXUS_NO_MDNS", "With `1`, a client with an agent token never searches the local network"),
    ("NEXUS_INSTANCE_ID", "The id under which a client calls tools"),
    ("NEXUS_LOG", "The log filter, such as `info` or `nexus_raft=debug`"),
    ("NEXUS_DESKTOP", "With `off`, the node never connects to a desktop for notifications"),
    ("NEXUS_CODEX_COMMAND", "The Codex binary that hooks run to wake Codex"),
    ("CLAUDE_CONFIG_DIR", "The configuration folder of Claude Code"),
    ("CODEX_HOME", "The configuration folder of Codex"),
];

/// The variables that only nexus itself or its tests set.
const INTERNAL_VARIABLES: [&str; 15] = [
    "NEXUS_CONVERSATION_FILE",
    "NEXUS_CXX",
    "NEXUS_FEATURE_COMMANDS",
    "NEXUS_GATE",
    "NEXUS_HOOK_PROBE",
    "NEXUS_NOTIFY_FROM",
    "NEXUS_NOTIFY_KIND",
    "NEXUS_NOTIFY_LINK",
    "NEXUS_NOTIFY_TEXT",
    "NEXUS_NOTIFY_TITLE",
    "NEXUS_AGENTS_HOME",
    "NEXUS_RELAY_TOKEN",
    "NEXUS_RUN",
    "NEXUS_RUN_TOKEN",
    "NEXUS_WORKSPACE",
];

struct Setting {
    key: String,
    default: String,
    meaning: String,
}

pub(super) fn page() -> String {
    let rows = documented_settings()
        .into_iter()
        .map(|Setting { key, default, meaning }| [format!("`{key}`"), default, meaning]);
    let settings = markdown_table(["Key", "Default", "Meaning"], rows);
    let rows = VARIABLES.map(|(name, meaning)| [format!("`{name}`"), meaning.to_owned()]);
    let variables = markdown_table(["Variable", "Meaning"], rows);
    format!(
        "# Settings

A node reads `settings.json` in the [data folder](data-folder.md) when it starts.
Flags override settings. Comments and trailing commas are allowed; unknown and duplicate keys are
errors.

{settings}

## Environment

An empty variable counts as unset.

{variables}
"
    )
}

/// Reads each key with the comment above it.
fn documented_settings() -> Vec<Setting> {
    let text = source(KEYS_PATH);
    let (_, list) = text.split_once("= &[\n").expect("the file has a list of keys");
    let mut settings = Vec::new();
    let mut comment = Vec::new();
    for line in list.lines().map(str::trim).take_while(|line| *line != "];") {
        if let Some(words) = line.strip_prefix("// ") {
            comment.push(words);
            continue;
        }
        let key = line.trim_matches(['"', ',']).to_owned();
        let description = std::mem::take(&mut comment).join(" ");
        let (meaning, default) = description.split_once(" Default: ").unwrap_or_else(|| {
            panic!("{KEYS_PATH}: add `// MEANING. Default: VALUE.` above {line}")
        });
        let default = default.trim_end_matches('.').to_owned();
        settings.push(Setting { key, default, meaning: meaning.to_owned() });
    }
    settings
}

#[test]
fn documented_defaults_change_nothing() {
    let data = tempfile::tempdir().unwrap();
    let load = |json: &str| {
        let folder = Folder::find(Some(data.path())).unwrap();
        std::fs::write(folder.settings(), json).unwrap();
        let mut config = Config::load(folder, Flags::default()).expect(json);
        // The rules tell a limit that is set from one that is not, so their effect is compared.
        let rules: AgentRules = std::mem::take(&mut config.agents);
        format!("{config:?} {:?} {:?} {}", rules.limits(), rules.rights, rules.confirms_runs)
    };
    let expected = load("{}");
    for Setting { key, default, .. } in documented_settings() {
        if let Some(value) = default.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
            let json = format!("{{\"{key}\": {value}}}");
            assert_eq!(load(&json), expected, "{KEYS_PATH}: {value} is not the default of {key}");
        }
    }
}

#[test]
fn every_variable_in_the_code_is_documented() {
    let known: BTreeSet<&str> =
        VARIABLES.into_iter().map(|(name, _)| name).chain(INTERNAL_VARIABLES).collect();
    let is_variable = |text: &&str| {
        let is_upper = |name: &str| name.chars().all(|it| it.is_ascii_uppercase() || it == '_');
        text.strip_prefix("NEXUS_").is_some_and(|name| !name.is_empty() && is_upper(name))
    };
    for path in ["node", "adapter"].into_iter().flat_map(source_paths) {
        let text = source(&path);
        for name in text.split('"').filter(is_variable) {
            assert!(known.contains(name), "{path} uses {name}: list it in {}", file!());
        }
    }
}
