//! Import cycles inside a crate.
//!
//! A crate or a module opts in with a line in its header: `//! Layers: a → b, c → d.` A module
//! below it may then use only the modules in later layers, and only the methods that those define.
//! That also holds for paths through `super`, and for names that the declaring file re-exports.
//! A line `//! Shared by all layers: A, B.` exempts some of those names.

mod methods;
mod paths;

use std::collections::BTreeMap;

use self::methods::Methods;
use super::modules::declared_module;
use crate::{Finding, Tree};

/// A file that declares layers.
struct Root<'a> {
    path: &'a str,
    text: &'a str,
    /// The segments of its module's path, from `crate` on.
    module_path: Vec<&'a str>,
    /// The layer of each module below it; 0 is the highest.
    layers: BTreeMap<&'a str, usize>,
}

/// A file in one of the layers.
struct Source<'a> {
    path: &'a str,
    text: &'a str,
    /// The module that the root's `Layers:` line names.
    module: &'a str,
}

/// Finds modules that use one in their own layer or a higher one.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let counts = methods::count_functions(tree);
    let mut findings = Vec::new();
    for (path, text) in tree.rust() {
        let Some(layers) = layers(text) else { continue };
        let root = Root { path, text, module_path: paths::module_path(path), layers };
        let sources = root.sources(tree);
        let methods = Methods::of(&sources, &counts);

        findings.extend(root.modules_without_layer());
        for source in &sources {
            findings.extend(root.check_paths(source));
            findings.extend(methods.check_calls(&root, source));
        }
    }
    // A `use` of several items of one module is one finding.
    findings.sort();
    findings.dedup();
    findings
}

impl<'a> Root<'a> {
    /// Returns the files of the modules that have a layer.
    fn sources(&self, tree: &'a Tree) -> Vec<Source<'a>> {
        let folder = match self.path.strip_suffix("lib.rs") {
            Some(folder) => folder.to_owned(),
            None => format!("{}/", self.path.trim_end_matches(".rs")),
        };
        let source = |(path, text): (&'a str, &'a str)| {
            let module = path.strip_prefix(&folder)?.split('/').next()?.trim_end_matches(".rs");
            self.layers.contains_key(module).then_some(Source { path, text, module })
        };
        tree.rust().filter_map(source).collect()
    }

    fn modules_without_layer(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (line, text) in (1..).zip(self.text.lines()) {
            if let Some(module) = declared_module(text)
                && !self.layers.contains_key(module)
            {
                findings.push(Finding::new(
                    self.path,
                    line,
                    format!("the module {module} is in no layer"),
                    "name it in the line that begins with `//! Layers:`",
                ));
            }
        }
        findings
    }

    /// Returns whether `module` may use `other`.
    fn allows(&self, module: &str, other: &str) -> bool {
        other == module || self.layers.get(other) > self.layers.get(module)
    }

    /// Finds the paths in a file that lead to a forbidden module, or that may hide one.
    fn check_paths(&self, source: &Source<'_>) -> Vec<Finding> {
        let Source { path, text, module } = *source;
        let hidden = |line| {
            let what =
                format!("{module} uses a name that {} exports, which hides its layer", self.path);
            Finding::new(path, line, what, "import it from the module that defines it")
        };

        let mut findings = Vec::new();
        for used in paths::used(path, text) {
            let Some(inside) = used.segments.strip_prefix(self.module_path.as_slice()) else {
                continue;
            };
            match inside.first() {
                Some(other) if self.layers.contains_key(other) => {
                    if !self.allows(module, other) {
                        findings.push(Finding::new(
                            path,
                            used.line,
                            format!("{module} uses {other}, which is not in a lower layer"),
                            "move what both need to a lower layer",
                        ));
                    }
                }
                Some(name) if !self.hides(module, name, used.parents) => {}
                // An import of the root itself gives access to all of its names.
                Some(_) | None => findings.push(hidden(used.line)),
            }
        }
        for (line, text) in (1..).zip(text.lines()) {
            if self.is_named_in(text) {
                findings.push(hidden(line));
            }
        }
        findings
    }

    /// Returns whether a name of the root may stand for something that `module` must not use.
    /// `parents` is the number of `super`s with which the path begins.
    fn hides(&self, module: &str, name: &str, parents: usize) -> bool {
        if shared_names(self.text).any(|shared| shared == name) {
            return false;
        }
        let is_crate = self.module_path.len() == 1;
        if !is_crate && parents != 1 {
            return true;
        }

        let items = paths::top_level_items(self.text);
        let mut defining = items.iter().filter(|item| name == "*" || paths::may_define(item, name));
        defining.any(|item| {
            let mut named = self.layers.keys().filter(|layer| paths::has_segment(item, layer));
            named.any(|layer| !self.allows(module, layer))
        })
    }

    /// Returns whether a line has a path that begins with the name of a root that is a module.
    fn is_named_in(&self, line: &str) -> bool {
        let [_, .., name] = self.module_path.as_slice() else { return false };
        paths::starts_path(without_comment(line), name)
    }
}

fn without_comment(line: &str) -> &str {
    if line.trim_start().starts_with("//") { "" } else { line }
}

fn is_identifier_char(character: char) -> bool {
    character == '_' || character.is_alphanumeric()
}

/// Returns the identifier with which a text begins; empty if there is none.
fn identifier(text: &str) -> &str {
    text.split(|character| !is_identifier_char(character)).next().unwrap_or_default()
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

/// Returns the names that a file's header exempts from its layers.
fn shared_names(text: &str) -> impl Iterator<Item = &str> {
    let list = text.split_once("\n//! Shared by all layers: ").map_or("", |(_, rest)| rest);
    list.split('.').next().unwrap_or_default().split(',').map(trim_name)
}

/// Strips whitespace, backticks and comment markers: the list may continue on the next line.
fn trim_name(name: &str) -> &str {
    name.trim_matches(|character: char| character.is_whitespace() || "/!`".contains(character))
}
