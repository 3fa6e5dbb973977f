//! Calls of methods that a higher layer defines. Such a call needs no import.
//!
//! tidy knows no types, so it goes by names. It finds a call on `self`, a call on a variable or
//! path that is named after the type, and any call of a method whose name no other code defines.

use std::collections::{BTreeMap, BTreeSet};

use super::{Root, Source, identifier, is_identifier_char, without_comment};
use crate::{Finding, Tree};

/// The number of definitions of each function name in the whole tree.
pub(super) type Counts<'a> = BTreeMap<&'a str, usize>;

/// The functions and methods in the layers of one root.
pub(super) struct Methods<'a> {
    /// The modules that define a function or method with each name.
    functions: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The methods that a module adds to a type of another module, by name.
    extensions: BTreeMap<&'a str, Vec<Extension<'a>>>,
    counts: &'a Counts<'a>,
}

/// An inherent method of a type that another module defines.
struct Extension<'a> {
    module: &'a str,
    type_name: &'a str,
    type_module: &'a str,
}

pub(super) fn count_functions(tree: &Tree) -> Counts<'_> {
    let mut counts = Counts::new();
    for name in tree.rust().flat_map(|(_, text)| text.lines()).filter_map(defined_function) {
        *counts.entry(name).or_default() += 1;
    }
    counts
}

impl<'a> Methods<'a> {
    pub(super) fn of(sources: &[Source<'a>], counts: &'a Counts<'a>) -> Self {
        let mut types = BTreeMap::<&str, BTreeSet<&str>>::new();
        for source in sources {
            for name in source.text.lines().filter_map(defined_type) {
                types.entry(name).or_default().insert(source.module);
            }
        }

        let mut found = Self { functions: BTreeMap::new(), extensions: BTreeMap::new(), counts };
        for &Source { text, module, .. } in sources {
            let mut implemented = None;
            for line in text.lines() {
                if line.starts_with(char::is_alphabetic) {
                    implemented = implemented_type(line);
                }
                let Some(name) = defined_function(line) else { continue };
                found.functions.entry(name).or_default().insert(module);

                if let Some(type_name) = implemented
                    && let Some(modules) = types.get(type_name)
                    && !modules.contains(module)
                {
                    let extension = |&type_module| Extension { module, type_name, type_module };
                    found.extensions.entry(name).or_default().extend(modules.iter().map(extension));
                }
            }
        }
        found
    }

    /// Finds the calls in a file of methods that a forbidden module defines.
    pub(super) fn check_calls(&self, root: &Root<'_>, source: &Source<'_>) -> Vec<Finding> {
        let Source { path, text, module } = *source;
        let mut findings = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            for (receiver, name) in members(without_comment(text)) {
                let definers = self.forbidden_definers(root, module, receiver, name);
                if !definers.is_empty() {
                    let definers = Vec::from_iter(definers).join(", ");
                    findings.push(Finding::new(
                        path,
                        line,
                        format!("{module} calls {name}, a method of {definers}"),
                        "move the method to this module, or to a lower layer",
                    ));
                }
            }
        }
        findings
    }

    /// Returns the modules whose method a call in `module` means, if it may not use them.
    fn forbidden_definers(
        &self,
        root: &Root<'_>,
        module: &str,
        receiver: &str,
        name: &str,
    ) -> BTreeSet<&'a str> {
        if receiver == "self"
            && let Some(all) = self.functions.get(name)
            && !all.iter().any(|other| root.allows(module, other))
        {
            return all.clone();
        }

        let is_unique = self.counts.get(name) == Some(&1);
        let is_meant = |extension: &&Extension<'_>| {
            let names_type = receiver.replace('_', "").eq_ignore_ascii_case(extension.type_name);
            root.allows(module, extension.type_module) && (is_unique || names_type)
        };
        let meant = self.extensions.get(name).into_iter().flatten().filter(is_meant);
        meant.map(|extension| extension.module).filter(|it| !root.allows(module, it)).collect()
    }
}

fn defined_function(line: &str) -> Option<&str> {
    name_after(line, "fn ")
}

/// Returns the name that follows a keyword in a line of code.
fn name_after<'a>(line: &'a str, keyword: &str) -> Option<&'a str> {
    let (before, after) = without_comment(line).split_once(keyword)?;
    (!before.ends_with(is_identifier_char)).then(|| identifier(after))
}

fn defined_type(line: &str) -> Option<&str> {
    name_after(line, "struct ").or_else(|| name_after(line, "enum "))
}

/// Returns `Type` of `impl Type {`; `None` for the implementation of a trait.
fn implemented_type(line: &str) -> Option<&str> {
    if identifier(line) != "impl" || line.contains(" for ") {
        return None;
    }
    let rest = line.strip_prefix("impl ").or_else(|| Some(line.split_once("> ")?.1))?;
    rest.split(['<', ' ']).next()?.rsplit("::").next()
}

/// Returns `receiver` and `name` of each `receiver.name(` and `Type::name` in a line of code.
fn members(line: &str) -> Vec<(&str, &str)> {
    let mut found = Vec::new();
    for (offset, separator) in line.match_indices('.').chain(line.match_indices("::")) {
        let (before, after) = line.split_at(offset);
        let after = after.split_at(separator.len()).1;
        let receiver = before.rsplit(|last| !is_identifier_char(last)).next().unwrap_or_default();
        let name = identifier(after);

        let is_member = if separator == "." {
            after.split_at(name.len()).1.starts_with(['(', ':'])
        } else {
            receiver.starts_with(char::is_uppercase)
        };
        if is_member {
            found.push((receiver, name));
        }
    }
    found
}
