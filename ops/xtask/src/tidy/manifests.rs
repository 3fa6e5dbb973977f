//! Rules about Cargo manifests: the allowed dependencies, and where their versions are set.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::{Finding, Tree};

/// The allowed dependencies between our crates. A crate in `node/` may also use everything that
/// the `node/` crates in its row may use.
const ARROWS: &[(&str, &[&str])] = &[
    ("nexus-ids", &[]),
    ("nexus-text", &[]),
    ("nexus-domain", &["nexus-domain", "nexus-ids", "nexus-text", "nexus-script"]),
    ("bindgen", &[]),
    ("nexus-macros", &[]),
    ("nexus-rt", &["nexus-macros"]),
    ("nexus-transport", &["nexus-transport", "nexus-ids", "nexus-rt"]),
    ("nexus-raft", &["nexus-transport", "nexus-domain", "nexus-rt"]),
    ("nexus-discovery", &["nexus-rt"]),
    ("nexus-contract", &["nexus-contract", "nexus-domain", "nexus-ids"]),
    ("nexus-vendors", &["nexus-contract", "nexus-rt"]),
    ("nexus-git", &["nexus-rt"]),
    ("nexus-syscalls", &[]),
    (
        "nexus-agents",
        &[
            "nexus-git",
            "nexus-ids",
            "nexus-text",
            "nexus-syscalls",
            "nexus-vendors",
            "nexus-contract",
            "nexus-rt",
        ],
    ),
    ("nexus-adapter", &["nexus-vendors", "nexus-contract", "nexus-rt"]),
    (
        "nexus-client",
        &["nexus-adapter", "nexus-vendors", "nexus-contract", "nexus-git", "nexus-rt"],
    ),
    ("nexus-ops", &["nexus-rt"]),
    ("nexus-node-format", &["nexus-contract", "nexus-domain", "nexus-text", "nexus-rt"]),
    (
        "nexus-node-config",
        &[
            "nexus-node-format",
            "nexus-transport",
            "nexus-discovery",
            "nexus-vendors",
            "nexus-adapter",
            "nexus-agents",
        ],
    ),
    ("nexus-node-cli", &["nexus-node-config", "nexus-client"]),
    ("nexus-node-core", &["nexus-node-config", "nexus-raft"]),
    ("nexus-node-repos", &["nexus-node-core", "nexus-git"]),
    ("nexus-node-search", &["nexus-node-core"]),
    ("nexus-node-coding", &["nexus-node-repos", "nexus-node-search"]),
    ("nexus-node-tools", &["nexus-node-coding"]),
    ("nexus-node-notify", &["nexus-node-tools"]),
    ("nexus-node-admin", &["nexus-node-notify"]),
    ("nexus-node-http", &["nexus-node-admin"]),
    ("nexus-node-web", &["nexus-node-http"]),
    ("nexus-node", &["nexus-node-web", "nexus-node-cli", "nexus-ops", "nexus-sleep"]),
    ("nexus-sleep", &[]),
    ("nexus-bench", &["nexus-ops", "nexus-rt"]),
    ("nexus-xtask", &["nexus-contract"]),
    (
        "nexus-fuzz",
        &[
            "nexus-adapter",
            "nexus-agents",
            "nexus-vendors",
            "nexus-contract",
            "nexus-raft",
            "nexus-transport",
            "nexus-domain",
        ],
    ),
    ("nexus-libfuzzer", &["nexus-fuzz"]),
    ("nexus-history", &[]),
    ("nexus-script", &["nexus-domain"]),
    (
        "nexus-simulation",
        &[
            "nexus-history",
            "nexus-node-repos",
            "nexus-node-core",
            "nexus-raft",
            "nexus-contract",
            "nexus-domain",
            "nexus-rt",
        ],
    ),
    (
        "nexus-tests",
        &["nexus-history", "nexus-discovery", "nexus-contract", "nexus-domain", "nexus-rt"],
    ),
    (
        "nexus-handler-tests",
        &[
            "nexus-node",
            "nexus-node-format",
            "nexus-node-repos",
            "nexus-node-tools",
            "nexus-raft",
            "nexus-tests",
            "nexus-fuzz",
            "nexus-script",
            "nexus-contract",
            "nexus-transport",
            "nexus-domain",
            "nexus-rt",
        ],
    ),
];

/// The crates with `unsafe` code, which the workspace lints forbid.
const UNSAFE: [&str; 3] = ["nexus-sleep", "nexus-syscalls", "nexus-simulation"];

/// The section of the root manifest that has the build settings of our crates.
const PROFILES: &str = "[profile.dev.package]";

const KINDS: [&str; 3] = ["dependencies", "dev-dependencies", "build-dependencies"];

/// Checks all manifests.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.iter() {
        if path.ends_with("/Cargo.toml") {
            manifest(tree, path, text, &mut findings);
        }
    }
    findings
}

fn manifest(tree: &Tree, path: &str, text: &str, findings: &mut Vec<Finding>) {
    let table = match DeTable::parse(text) {
        Ok(table) => table.into_inner(),
        Err(error) => {
            let line = error.span().map_or(1, |span| line_at(text, span.start));
            findings.push(Finding::new(path, line, error.message(), "write valid TOML"));
            return;
        }
    };
    let Some(name) = text_at(&table, &["package", "name"]) else { return };
    if !UNSAFE.contains(&name) && !is_true(&table, &["lints", "workspace"]) {
        findings.push(Finding::new(
            path,
            1,
            "the crate does not use the workspace lints",
            "add `[lints]` with `workspace = true`",
        ));
    }
    let profile = tree.get("Cargo.toml").and_then(|root| root.split_once(PROFILES));
    if name.starts_with("nexus-")
        && profile.is_some_and(|(_, lines)| !lines.contains(&format!("\n{name} = ")))
    {
        findings.push(Finding::new(
            path,
            1,
            "the crate is built like a foreign one, without checks",
            format!("add a line to {PROFILES} in the root"),
        ));
    }
    let has_row = ARROWS.iter().any(|(from, _)| *from == name);
    if !has_row {
        findings.push(Finding::new(
            path,
            1,
            format!("{name} has no row in the table of arrows"),
            "add one in ops/xtask/src/tidy/manifests.rs",
        ));
    }
    for (dependency, value) in dependencies(&table) {
        let line = line_at(text, dependency.span().start);
        let dependency = dependency.get_ref().as_ref();
        if !value.as_table().is_some_and(|table| is_true(table, &["workspace"])) {
            findings.push(Finding::new(
                path,
                line,
                format!("{dependency} has a version of its own"),
                format!(
                    "put it under [workspace.dependencies] in the root and write \
                     `{dependency}.workspace = true`"
                ),
            ));
        }
        let forbidden =
            dependency.starts_with("nexus-") && has_row && !may_depend(name, dependency);
        if forbidden {
            findings.push(Finding::new(
                path,
                line,
                format!("the arrow {name} -> {dependency} is not in the design"),
                "move the code to where it may be known, or write down the decision, and a row",
            ));
        }
    }
}

fn may_depend(name: &str, dependency: &str) -> bool {
    let mut allowed = ARROWS.iter().filter(|(from, _)| *from == name).flat_map(|(_, to)| *to);
    allowed.any(|to| {
        *to == dependency || (to.starts_with("nexus-node-") && may_depend(to, dependency))
    })
}

type Key<'i> = Spanned<toml::de::DeString<'i>>;

/// All dependencies of a manifest, of every kind and platform.
fn dependencies<'t, 'i>(table: &'t DeTable<'i>) -> Vec<(&'t Key<'i>, &'t DeValue<'i>)> {
    let platforms = value_at(table, &["target"]).and_then(DeValue::as_table);
    let platforms = platforms.into_iter().flat_map(|table| table.values());
    let tables = platforms.filter_map(|value| value.get_ref().as_table());
    std::iter::once(table)
        .chain(tables)
        .flat_map(|table| KINDS.iter().filter_map(|kind| value_at(table, &[kind])?.as_table()))
        .flat_map(|table| table.iter().map(|(key, value)| (key, value.get_ref())))
        .collect()
}

fn value_at<'t, 'i>(table: &'t DeTable<'i>, keys: &[&str]) -> Option<&'t DeValue<'i>> {
    let (first, rest) = keys.split_first()?;
    let (_, value) = table.iter().find(|(key, _)| key.get_ref().as_ref() == *first)?;
    let value = value.get_ref();
    if rest.is_empty() { Some(value) } else { value_at(value.as_table()?, rest) }
}

fn text_at<'t>(table: &'t DeTable<'_>, keys: &[&str]) -> Option<&'t str> {
    value_at(table, keys)?.as_str()
}

fn is_true(table: &DeTable<'_>, keys: &[&str]) -> bool {
    value_at(table, keys).and_then(DeValue::as_bool).unwrap_or(false)
}

fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}
