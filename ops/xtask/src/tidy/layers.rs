//! Import cycles inside a crate.
//!
//! A crate or a module opts in with a line in its header: `//! Layers: a → b, c → d.` A module
//! below it may then use only the modules in later layers, and only the methods that those define.

use std::collections::{BTreeMap, BTreeSet};

use super::modules::declared_module;
use crate::{Finding, Tree};

/// Finds modules that use one in their own layer or a higher one.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    tree.rust().flat_map(|(path, text)| check_root(tree, path, text)).collect()
}

/// Checks the modules below a file, if it declares layers.
fn check_root(tree: &Tree, root: &str, text: &str) -> Vec<Finding> {
    let Some(layers) = layers(text) else { return Vec::new() };
    let (sources, prefix) = folder_and_prefix(root);
    let is_crate = prefix == "crate::";
    let mut findings = Vec::new();
    for (line, module) in (1..).zip(text.lines().map(declared_module)) {
        if let Some(module) = module.filter(|module| !layers.contains_key(module)) {
            findings.push(Finding::new(
                root,
                line,
                format!("the module {module} is in no layer"),
                "name it in the line that begins with `//! Layers:`",
            ));
        }
    }
    let modules = || {
        tree.rust().filter_map(|(path, text)| {
            let inside = path.strip_prefix(&sources)?;
            let module = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs");
            Some((path, text, module, layers.get(module)?))
        })
    };
    let mut defined: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (_, text, module, _) in modules() {
        for name in text.lines().filter_map(defined_function) {
            defined.entry(name).or_default().insert(module);
        }
    }
    for (path, text, module, layer) in modules() {
        for (line, text) in (1..).zip(text.lines()) {
            let is_above = |other: &&str| **other != *module && layers.get(*other) <= Some(layer);
            for name in called_on_self(text) {
                let Some(all) = defined.get(name).filter(|all| all.iter().all(&is_above)) else {
                    continue;
                };
                findings.push(Finding::new(
                    path,
                    line,
                    format!("{module} calls {name}, a method of {}", join(all)),
                    "move the method to this module, or to a lower layer",
                ));
            }
            if !is_crate && goes_through_root(text, &prefix, &layers) {
                findings.push(Finding::new(
                    path,
                    line,
                    format!("{module} uses a name that {root} exports, which hides its layer"),
                    "import it from the module that defines it",
                ));
            }
            for other in used_modules(text, &prefix).filter(|other| *other != module) {
                if layers.get(other).is_some_and(|other| other <= layer) {
                    findings.push(Finding::new(
                        path,
                        line,
                        format!("{module} uses {other}, which is not in a lower layer"),
                        "move what both need to a lower layer",
                    ));
                }
            }
        }
    }
    findings
}

/// Returns the folder of a file's modules, and the start of their paths in code.
fn folder_and_prefix(root: &str) -> (String, String) {
    if let Some(folder) = root.strip_suffix("lib.rs") {
        return (folder.to_owned(), "crate::".to_owned());
    }
    let module = root.trim_end_matches(".rs");
    let inside = module.rsplit_once("src/").map_or(module, |(_, inside)| inside);
    (format!("{module}/"), format!("crate::{}::", inside.replace('/', "::")))
}

/// Returns whether a line of code reaches an item through the module that declares the layers.
fn goes_through_root(line: &str, prefix: &str, layers: &BTreeMap<&str, usize>) -> bool {
    let code = without_comment(line);
    let relative = prefix.trim_start_matches("crate::");
    let is_relative = code.match_indices(relative).any(|(at, _)| {
        !code.split_at(at).0.ends_with(|last| last == ':' || is_identifier_char(last))
    });
    is_relative
        || code.contains("super::super::")
        || used_modules(code, prefix).any(|name| !name.is_empty() && !layers.contains_key(name))
}

fn without_comment(line: &str) -> &str {
    if line.trim_start().starts_with("//") { "" } else { line }
}

fn join(names: &BTreeSet<&str>) -> String {
    names.iter().copied().collect::<Vec<_>>().join(", ")
}

/// Returns the name of the function that a line of code defines.
fn defined_function(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let is_code = !before.trim_start().starts_with("//") && !before.ends_with(is_identifier_char);
    is_code.then(|| after.split(|character| !is_identifier_char(character)).next()).flatten()
}

/// Returns the methods that a line of code calls on `self`.
fn called_on_self(line: &str) -> impl Iterator<Item = &str> {
    without_comment(line).split("self.").skip(1).filter_map(|rest| {
        let (name, _) = rest.split_once('(')?;
        name.chars().all(is_identifier_char).then_some(name)
    })
}

fn is_identifier_char(character: char) -> bool {
    character == '_' || character.is_alphanumeric()
}

/// Returns the layer of each module, from a file's header.
fn layers(text: &str) -> Option<BTreeMap<&str, usize>> {
    let (_, layers) = text.split_once("\n//! Layers: ")?;
    let (layers, _) = layers.split_once('.')?;
    let layers = layers.split('→').enumerate();
    Some(
        layers
            .flat_map(|(depth, layer)| layer.split(',').map(move |name| (trim_name(name), depth)))
            .collect(),
    )
}

/// Strips whitespace, backticks and comment markers: the list may continue on the next line.
fn trim_name(name: &str) -> &str {
    name.trim_matches(|character: char| character.is_whitespace() || "/!`".contains(character))
}

/// Returns the names that follow `prefix` in a line of code.
fn used_modules<'a>(line: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    without_comment(line).split(prefix).skip(1).flat_map(|rest| {
        let listed = rest.strip_prefix('{').map(|list| list.split('}').next().unwrap_or(list));
        listed.unwrap_or(rest).split(',').take(if listed.is_some() { usize::MAX } else { 1 }).map(
            move |name| {
                let name = name.trim_start();
                name.split(|character| !is_identifier_char(character)).next().unwrap_or_default()
            },
        )
    })
}
