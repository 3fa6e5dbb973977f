//! Lists every tool, route, page and command of nexus, and compares them with the tables.
//!
//! Routes and commands come from the generated reference, which other tests keep current. Pages and
//! the routes for agent tokens have no reference, so they are read from their routers' source.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use nexus_contract::catalog;

use super::marks::files;
use super::table::{self, Kind};

/// Returns the entries of an interface that have no row, and the rows that have no entry.
pub(super) fn compare(kind: Kind) -> Vec<String> {
    let entries: BTreeSet<String> = match kind {
        Kind::Tool => catalog::all().iter().map(|tool| tool.name.to_owned()).collect(),
        Kind::Route => routes(),
        Kind::Page => pages(),
        Kind::Command => commands(),
    };

    let mut gaps = Vec::new();
    let mut uncalled = entries.clone();
    for row in table::rows(kind) {
        let entry = match kind {
            Kind::Tool => row.call.split(' ').next().and_then(|name| entries.get(name)),
            Kind::Route | Kind::Page => find_path(&entries, row.call),
            Kind::Command => find_command(&entries, row.call),
        };
        if let Some(entry) = entry {
            uncalled.remove(entry);
        } else {
            gaps.push(format!("{kind:?} `{}` does not exist: remove its row", row.call));
        }
    }
    gaps.extend(uncalled.iter().map(|entry| format!("{kind:?} `{entry}` has no row: add one")));
    gaps
}

/// Returns the command that a call runs.
fn find_command<'a>(commands: &'a BTreeSet<String>, call: &str) -> Option<&'a String> {
    let words = format!("{call} ");
    let matching = commands.iter().filter(|name| words.starts_with(&format!("{name} ")));
    let command = matching.max_by_key(|name| name.len())?;

    // The row of a removed subcommand must not count as a call of its parent.
    let prefix = format!("{command} ");
    let has_subcommands = commands.iter().any(|name| name.starts_with(&prefix));
    let has_further_word = words[prefix.len()..].starts_with(|it: char| it.is_ascii_lowercase());
    (!(has_subcommands && has_further_word)).then_some(command)
}

/// Returns the most specific `METHOD PATH[?view=NAME]` that matches a call.
fn find_path<'a>(entries: &'a BTreeSet<String>, call: &str) -> Option<&'a String> {
    let request = call.split(' ').take(2).collect::<Vec<_>>().join(" ");
    let (path, query) = request.split_once('?').unwrap_or((request.as_str(), ""));
    let matching = entries.iter().filter(|entry| {
        let (pattern, view) = entry.split_once('?').unwrap_or((entry.as_str(), ""));
        let mut segments = pattern.split('/').zip(path.split('/'));
        pattern.split('/').count() == path.split('/').count()
            && segments.all(|(wanted, given)| wanted == given || wanted.starts_with('{'))
            && (view.is_empty() || query.split('&').any(|pair| pair == view))
    });
    matching.max_by_key(|entry| entry.split(['/', '?']).filter(|it| !it.starts_with('{')).count())
}

fn commands() -> BTreeSet<String> {
    let reference = source("ops/docs/reference/commands.md");
    let headings = reference.lines().filter(|line| line.starts_with("##"));
    let names = headings.filter_map(|line| line.split_once("# nexus "));
    names.map(|(_, name)| name.to_owned()).collect()
}

fn routes() -> BTreeSet<String> {
    let mut routes = BTreeSet::new();
    for line in source("ops/docs/reference/routes.md").lines() {
        let cells: Vec<&str> = line.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
        if let ["", method, path, ..] = cells.as_slice()
            && path.starts_with('/')
        {
            routes.insert(format!("{method} {path}"));
        }
    }

    let contract = files(&root().join("adapter/contract/src"));
    let constants: String =
        contract.iter().map(|it| std::fs::read_to_string(it).unwrap()).collect();
    for router in ["node/http/src/agents.rs", "node/http/src/agents/task_code.rs"] {
        routes.extend(router_entries(&source(router), &constants));
    }
    routes
}

fn pages() -> BTreeSet<String> {
    let router = source("node/web/src/lib.rs");
    let mut pages: BTreeSet<String> = router_entries(&router, &router).into_iter().collect();
    // The router passes all paths of a section to the matches in `pages.rs`.
    pages.retain(|entry| !entry.contains("{section}"));
    for (method, function) in [("GET", "view"), ("POST", "submit")] {
        let paths = matched_paths("pages", function, &[]);
        pages.extend(paths.iter().map(|path| format!("{method} {path}")));
    }
    pages
}

/// Returns `METHOD PATH` for each call of `route` in a source file.
fn router_entries(router: &str, constants: &str) -> Vec<String> {
    let resolve = |segment: &str| {
        let name = segment.trim_matches(['{', '}']);
        match constants.split_once(&format!("const {name}: &str = \"")) {
            Some((_, rest)) => rest.split('"').next().unwrap().to_owned(),
            None => segment.replace("{{", "{").replace("}}", "}"),
        }
    };

    let mut entries = Vec::new();
    // A method of the server itself may have that name too.
    for call in router.replace("self.route(", "").split(".route(").skip(1) {
        let (path, handler) = call.split_once(',').unwrap();
        let path = path.trim().trim_start_matches("&format!(").trim_matches(['"', ')']);
        let path = path.split('/').map(resolve).collect::<Vec<_>>().join("/");
        let method = handler.trim().split('(').next().unwrap().replace("page", "get");
        entries.push(format!("{} {path}", method.to_uppercase()));
    }
    assert!(!entries.is_empty(), "a router has moved: correct {}", file!());
    entries
}

/// Returns the paths in the slice patterns of a function of the web UI, following `rest @ ..` into
/// the module of that section.
fn matched_paths(module: &str, function: &str, parent: &[&str]) -> Vec<String> {
    let text = source(&format!("node/web/src/{module}.rs"));
    let (_, rest) = text.split_once(&format!("async fn {function}(")).unwrap();
    let (body, _) = rest.split_once("\n}\n").unwrap();

    let mut paths = Vec::new();
    for (arm, _) in body.lines().filter_map(|line| line.split_once(" =>")) {
        let view = arm.split_once("Some(\"").and_then(|(_, rest)| rest.split('"').next());
        let query = view.map(|view| format!("?view={view}")).unwrap_or_default();
        for (pattern, _) in arm.split('[').skip(1).filter_map(|rest| rest.split_once(']')) {
            let mut segments = parent.to_vec();
            for part in pattern.split(", ").filter(|part| !part.is_empty()) {
                segments.push(if part.starts_with('"') { part.trim_matches('"') } else { "{id}" });
            }
            if pattern.ends_with("..") {
                segments.pop();
                paths.extend(matched_paths(&segments.join("/"), function, &segments));
            } else {
                paths.push(format!("/{}{query}", segments.join("/")));
            }
        }
    }
    assert!(!paths.is_empty(), "{module}::{function} matches no path: correct {}", file!());
    paths
}

fn source(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).expect(path)
}

/// Returns the root of the checkout.
fn root() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs this")).join("..")
}
