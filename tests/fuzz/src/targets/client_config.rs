//! Client configuration: the settings that `nexus install` edits, and `NEXUS_URL`.
//!
//! The parts are `url` and a URL, or an agent's id and the contents of its [`settings_files`].

#[path = "../../../../adapter/vendors/src/install/tests/homes.rs"]
mod homes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use nexus_contract::client_url::{ClientUrl, is_address};
use nexus_vendors::VendorRef;
use nexus_vendors::install::{Plan, Setup, install, uninstall};
use serde_json::Value;
use toml::de::{DeTable, DeValue};

use crate::input::{join, text};
use crate::sandbox::{Files, Sandbox};

/// The content that stands for a file that does not exist.
const MISSING: &[u8] = b"missing";
/// Words by which the installer may recognize an entry as its own: the name and the default port.
const OWN_WORDS: [&str; 2] = ["nexus", "5688"];

pub(crate) fn run(parts: &[&[u8]]) -> bool {
    match parts {
        [b"url", url] => check_url(&text(url)),
        [agent, contents @ ..] => nexus_vendors::all()
            .find(|vendor| vendor.id().as_bytes() == *agent)
            .is_some_and(|vendor| check_settings(vendor, contents)),
        [] => false,
    }
}

fn check_url(pasted: &str) -> bool {
    let Ok(url) = pasted.parse::<ClientUrl>() else { return false };
    assert!(url.addresses.is_empty() || url.authority.is_some(), "an address has no pin");
    // Both become part of an HTTP request.
    assert!(url.addresses.iter().all(|address| is_address(address)));
    assert!(url.expose().bytes().all(|byte| byte.is_ascii_graphic()));
    assert_eq!(url.expose().parse(), Ok(url));
    true
}

/// Asserts that an install keeps the user's settings and is idempotent, and that an uninstall
/// restores them.
fn check_settings(vendor: VendorRef, contents: &[&[u8]]) -> bool {
    let sandbox = Sandbox::new();
    for (file, content) in settings_files(vendor).iter().zip(contents) {
        if *content != MISSING {
            sandbox.write(file, content);
        }
    }
    let home = sandbox.root();
    let before = sandbox.files();
    let installer = vendor.installer();
    let folder = vendor.default_home(home);
    let setup = Setup {
        home: home.to_owned(),
        program: "/opt/bin/nexus".into(),
        environment: BTreeMap::new(),
        tools: None,
        uses_agent_token: false,
    };
    let apply = |plan: Plan| {
        for step in plan.steps {
            assert!(step.path.starts_with(home), "{step}");
            step.apply().expect("a planned step can be applied");
        }
    };
    installer.diagnose(&folder, home);
    drop(installer.user_servers(&folder, &setup));
    let Ok(plan) = install(vendor, &folder, &setup) else { return false };
    apply(plan);
    let again = install(vendor, &folder, &setup).expect("a second install succeeds");
    assert!(again.steps.is_empty(), "a second install changes files: {again:?}");
    apply(installer.allow_tools(&folder, &setup).unwrap_or_default());
    assert_foreign_settings_kept(&before, &sandbox.files());
    apply(uninstall(vendor, &folder, home).expect("an uninstall succeeds after an install"));
    let after = sandbox.files();
    assert_foreign_settings_kept(&before, &after);
    // An escape can spell any word.
    if !before.values().any(|file| is_own(&text(file)) || file.contains(&b'\\')) {
        let texts = |files: &Files| files.values().map(|file| text(file)).collect::<Vec<_>>();
        assert_eq!(texts(&before), texts(&after), "an uninstall restores every file");
    }
    true
}

/// Returns the files with an agent's MCP servers, hooks and instructions, relative to the home.
fn settings_files(vendor: VendorRef) -> Vec<PathBuf> {
    let layout = vendor.installer().layout();
    let hooks = layout.hook_files.iter().filter(|file| **file != layout.servers);
    let names = [&layout.servers].into_iter().chain(hooks).chain(layout.instruction_files);
    // Claude Code keeps `.claude.json` beside its folder.
    let folder = |name: &str| if name.starts_with('.') { "" } else { vendor.info().home };
    names.map(|name| Path::new(folder(name)).join(name)).collect()
}

fn is_own(entry: &str) -> bool {
    let entry = entry.to_ascii_lowercase();
    OWN_WORDS.iter().any(|word| entry.contains(word))
}

fn assert_foreign_settings_kept(before: &Files, after: &Files) {
    for (path, content) in before {
        let Some(old) = parse(path, content) else { continue };
        let mut foreign = BTreeSet::new();
        let mut kept = BTreeSet::new();
        collect_settings(&[], &old, &is_own, &mut foreign);
        let new = after.get(path).map_or(Some(Value::Null), |content| parse(path, content));
        collect_settings(&[], &new.expect("the file stays valid"), &|_| false, &mut kept);
        let lost: Vec<_> = foreign.difference(&kept).collect();
        assert!(lost.is_empty(), "{} lost {lost:?}", path.display());
    }
}

/// Parses TOML, or JSON without comments.
fn parse(path: &Path, content: &[u8]) -> Option<Value> {
    match path.extension()?.to_str()? {
        "json" => serde_json::from_slice(content).ok(),
        "toml" => {
            let table = DeTable::parse(str::from_utf8(content).ok()?).ok()?;
            Some(from_toml(&DeValue::Table(table.into_inner())))
        }
        _ => None,
    }
}

fn from_toml(value: &DeValue<'_>) -> Value {
    if let Some(table) = value.as_table() {
        table.iter().map(|(key, it)| (key.get_ref().as_ref(), from_toml(it.get_ref()))).collect()
    } else if let Some(array) = value.as_array() {
        array.iter().map(|it| from_toml(it.get_ref())).collect()
    } else {
        format!("{value:?}").into()
    }
}

/// Collects each scalar with its keys. Servers and hooks are entries on the second level, and are
/// left out if `is_skipped` holds for their text.
fn collect_settings(
    keys: &[&str],
    value: &Value,
    is_skipped: &dyn Fn(&str) -> bool,
    settings: &mut BTreeSet<String>,
) {
    if let Some(array) = value.as_array() {
        return array.iter().for_each(|item| collect_settings(keys, item, is_skipped, settings));
    }
    if keys.len() >= 2 && is_skipped(&format!("{keys:?} {value}")) {
        return;
    }
    if let Some(object) = value.as_object() {
        for (key, item) in object {
            collect_settings(&[keys, &[key]].concat(), item, is_skipped, settings);
        }
    } else {
        settings.insert(format!("{keys:?} = {value}"));
    }
}

pub(crate) fn seeds(_root: &Path) -> Vec<Vec<u8>> {
    let pin = "ab".repeat(32);
    let url = format!("'nexus://nxa_mfrg@desk:5689,[fd00::1]:5689?ca={pin}&socket=/My%20Run/a'");
    let mut seeds = BTreeSet::from([join(&[b"url", url.as_bytes()])]);
    for (_, files) in homes::HOMES {
        let content = |path: &PathBuf| {
            // Agents without a sample of their own get that of a file in the same format.
            let similar = match path.extension().and_then(|it| it.to_str()) {
                Some("json") if path.to_string_lossy().contains("mcp") => ".cursor/mcp.json",
                Some("json") => ".claude/settings.json",
                _ => "",
            };
            let find = |path: &Path| files.iter().find(|(name, _)| Path::new(name) == path);
            let found = find(path).or_else(|| find(Path::new(similar)));
            found.map_or(MISSING, |(_, content)| content.as_bytes())
        };
        for vendor in nexus_vendors::all() {
            let contents: Vec<_> = settings_files(vendor).iter().map(content).collect();
            seeds.insert(join(&[vendor.id().as_bytes(), &join(&contents)]));
        }
    }
    seeds.into_iter().collect()
}
