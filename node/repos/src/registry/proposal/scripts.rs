//! Chooses among the named scripts of a `package.json`, and the tasks of pixi.

use serde_json::Value;

use super::documents::{at, fields, json, strings, toml};
use super::ecosystems::Ecosystem;
use super::folder::Folder;
use super::shell::{Commands, is_refused, quote};

/// The names of test scripts, best first.
const TEST_NAMES: [&str; 6] = ["test", "test:ci", "test:unit", "test:run", "tests", "test-unit"];

/// Returns the command for the best test script of a `package.json`.
pub(super) fn default_test(tool: &str, folder: &Folder) -> Option<String> {
    let package = json(&folder.read("package.json"));
    let script = TEST_NAMES.into_iter().find(|name| is_usable(&package, name));
    script.map(|name| run_script(tool, name)).or_else(|| {
        let is_test = |file: &String| [".test.", ".spec."].iter().any(|it| file.contains(it));
        let is_built_in = tool == "bun" && folder.listing().files.iter().any(is_test);
        is_built_in.then(|| "bun test".to_owned())
    })
}

/// Returns whether a `package.json` has a usable script named `test`.
pub(super) fn has_test(folder: &Folder) -> bool {
    is_usable(&json(&folder.read("package.json")), "test")
}

fn is_usable(package: &Value, name: &str) -> bool {
    at(package, "/scripts").get(name).and_then(Value::as_str).is_some_and(|script| {
        let is_watcher = |word| ["--watch", "--watchAll", "--ui", "nodemon"].contains(&word);
        // `npm init` writes a script that only prints an error.
        let is_placeholder = script.split(['&', ';']).all(|command| {
            command
                .split_whitespace()
                .next()
                .is_none_or(|it| ["echo", "exit", "true"].contains(&it))
        });
        !is_placeholder && !is_refused(script) && !script.split_whitespace().any(is_watcher)
    })
}

fn run_script(tool: &str, name: &str) -> String {
    // `bun test` is Bun's own runner, not the script.
    let run = if name == "test" && tool != "bun" { "" } else { "run " };
    format!("{tool} {run}{}", quote(name))
}

/// Returns the setup of a pixi project and its test task, and the prefix that runs a program in the
/// environment for tests.
pub(super) fn pixi(pixi: &Ecosystem, folder: &Folder) -> (Commands, String) {
    let own = toml(&folder.read("pixi.toml"));
    let shared = toml(&folder.read("pyproject.toml"));
    let manifest = if own.is_null() { at(&shared, "/tool/pixi") } else { &own };
    let mut environments = fields(at(manifest, "/environments"));
    let default = ("default", environments.remove("default").unwrap_or(&Value::Null));
    let environments = Vec::from_iter([default].into_iter().chain(environments));
    // Looks up a task or a dependency in an environment's features.
    let lookup = |environment: &Value, table: &str, name: &str| {
        let features = strings(environment).chain(strings(at(environment, "/features")));
        let features = features.filter_map(|it| at(manifest, "/feature").get(it));
        let base =
            if at(environment, "/no-default-feature") != true { Some(manifest) } else { None };
        features.chain(base).find_map(|it| it.get(table)?.get(name)).map(Value::to_string)
    };
    let has_task =
        |it: &Value, name: &str| lookup(it, "tasks", name).is_some_and(|it| !is_refused(&it));
    let found = TEST_NAMES
        .into_iter()
        .find_map(|task| Some((*environments.iter().find(|(_, it)| has_task(it, task))?, task)));
    let with_pytest = environments.iter().copied().find(|(_, it)| {
        ["dependencies", "pypi-dependencies"].iter().any(|key| lookup(it, key, "pytest").is_some())
    });
    let (name, environment) = found.map(|it| it.0).or(with_pytest).unwrap_or(default);
    let flag = if name == "default" { String::new() } else { format!(" -e {}", quote(name)) };
    let run = format!("{}{flag} ", pixi.fill(pixi.run, folder).trim_end());
    let mut setup = vec![pixi.fill(pixi.install, folder) + &flag];
    // By convention, this task installs the project itself.
    setup.extend(has_task(environment, "postinstall").then(|| format!("{run}postinstall")));
    let check = Vec::from_iter(found.map(|(_, task)| format!("{run}{}", quote(task))));
    (Commands { setup, check }, run)
}
