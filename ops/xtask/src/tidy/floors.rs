//! Modules of one crate stand on floors, and know only those below: no circles.
//!
//! A crate that wants this says so in its `lib.rs`: `//! Layers: a → b, c → d.` A method that a
//! module gives to a type from below would be a way around that: it is for its own module, and
//! those above.

use std::collections::{BTreeMap, BTreeSet};

use super::modules::declared_module;
use crate::{Finding, Tree};

/// Finds modules that know one on their own floor or above.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    tree.rust().flat_map(|(path, text)| of_crate(tree, path, text)).collect()
}

/// Checks the crate whose root this file is, if it is one that has floors.
fn of_crate(tree: &Tree, root: &str, text: &str) -> Vec<Finding> {
    let Some(sources) = root.strip_suffix("lib.rs") else { return Vec::new() };
    let Some(floors) = floors(text) else { return Vec::new() };
    let mut findings = Vec::new();
    for (line, module) in (1..).zip(text.lines().map(declared_module)) {
        if let Some(module) = module.filter(|module| !floors.contains_key(module)) {
            findings.push(Finding::new(
                root,
                line,
                format!("the module {module} stands on no floor"),
                "name it in the line that begins with `//! Floors:`",
            ));
        }
    }
    let modules = || {
        tree.rust().filter_map(|(path, text)| {
            let inside = path.strip_prefix(sources)?;
            let module = inside.split('/').next().unwrap_or_default().trim_end_matches(".rs");
            Some((path, text, module, floors.get(module)?))
        })
    };
    let mut defined: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (_, text, module, _) in modules() {
        for name in text.lines().filter_map(defined_function) {
            defined.entry(name).or_default().insert(module);
        }
    }
    for (path, text, module, floor) in modules() {
        for (line, text) in (1..).zip(text.lines()) {
            let is_above = |other: &&str| **other != *module && floors.get(*other) <= Some(floor);
            for name in called_on_self(text) {
                let Some(all) = defined.get(name).filter(|all| all.iter().all(&is_above)) else {
                    continue;
                };
                findings.push(Finding::new(
                    path,
                    line,
                    format!("{module} calls {name}, a method of {}", join(all)),
                    "move the method to this module, or to a lower floor",
                ));
            }
            for other in named(text).filter(|other| *other != module) {
                if floors.get(other).is_some_and(|other| other <= floor) {
                    findings.push(Finding::new(
                        path,
                        line,
                        format!("{module} knows {other}, which is not on a floor below"),
                        "move what both need to a lower floor",
                    ));
                }
            }
        }
    }
    findings
}

fn join(names: &BTreeSet<&str>) -> String {
    names.iter().copied().collect::<Vec<_>>().join(", ")
}

/// Returns the name of the function that a line of code defines.
fn defined_function(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let is_code = !before.trim_start().starts_with("//") && !before.ends_with(is_part);
    is_code.then(|| after.split(|letter| !is_part(letter)).next()).flatten()
}

/// Returns the methods that a line of code calls on its own value.
fn called_on_self(line: &str) -> impl Iterator<Item = &str> {
    let code = if line.trim_start().starts_with("//") { "" } else { line };
    code.split("self.").skip(1).filter_map(|rest| {
        let (name, _) = rest.split_once('(')?;
        name.chars().all(is_part).then_some(name)
    })
}

fn is_part(letter: char) -> bool {
    letter == '_' || letter.is_alphanumeric()
}

/// Returns how deep each module stands, as the crate's documentation says it.
fn floors(text: &str) -> Option<BTreeMap<&str, usize>> {
    let (_, floors) =
        text.split_once("//! Layers: ").or_else(|| text.split_once("//! Layers: "))?;
    let (floors, _) = floors.split_once('.')?;
    let floors = floors.split('→').enumerate();
    Some(
        floors
            .flat_map(|(depth, floor)| floor.split(',').map(move |name| (bare(name), depth)))
            .collect(),
    )
}

/// Returns a name without what is around it: the sentence may go on in the next line of the
/// comment.
fn bare(name: &str) -> &str {
    name.trim_matches(|letter: char| letter.is_whitespace() || "/!`".contains(letter))
}

/// Returns the modules of its own crate that a line of code names.
fn named(line: &str) -> impl Iterator<Item = &str> {
    let code = if line.trim_start().starts_with("//") { "" } else { line };
    code.split("crate::").skip(1).flat_map(|rest| {
        let listed = rest.strip_prefix('{').map(|list| list.split('}').next().unwrap_or(list));
        listed.unwrap_or(rest).split(',').take(if listed.is_some() { usize::MAX } else { 1 }).map(
            move |name| {
                let name = name.trim_start();
                name.split(|letter| !is_part(letter)).next().unwrap_or_default()
            },
        )
    })
}
