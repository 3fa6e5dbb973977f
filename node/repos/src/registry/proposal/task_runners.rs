//! Finds the `test` target of make, just or Task.

use std::collections::BTreeSet;

use super::documents::{at, items, strings, yaml};
use super::ecosystems::{Ecosystem, has_test_command};
use super::folder::Folder;
use super::shell::{is_refused, mentions};
use super::workflows::Workflows;

/// The programs, and their files.
const RUNNERS: [(&str, &[&str]); 3] = [
    ("make", &["GNUmakefile", "Makefile", "makefile"]),
    ("just", &["justfile", "Justfile", ".justfile"]),
    ("task", &["Taskfile.yml", "Taskfile.yaml", "taskfile.yml", "taskfile.yaml"]),
];
/// The number of targets that are read, starting with `test`.
const TARGETS_MAX: usize = 32;

/// A `test` target that can run in a sandbox.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) program: &'static str,
    /// The commands of the target and of its prerequisites.
    pub(super) recipe: String,
    is_in_workflow: bool,
}

impl Target {
    pub(super) fn find(folder: &Folder, workflows: &Workflows) -> Option<Self> {
        RUNNERS.into_iter().find_map(|(program, files)| {
            let text = folder.read(files.iter().find(|file| folder.has(file))?);
            let recipe = if program == "task" {
                let file = yaml(&text);
                full_recipe(&|name| task(at(&file, "/tasks").get(name)?))
            } else {
                full_recipe(&|name| rule(&text, name))
            };
            // Setup does not install tox or nox, and a watcher never ends.
            let is_usable = !is_refused(&recipe) && !mentions(&recipe, "tox nox watch");
            let is_in_workflow =
                workflows.jobs(folder).flatten().any(|it| it.essence() == [program, "test"]);
            let is_empty = recipe.lines().all(|it| it.is_empty() || it.starts_with("echo "));
            (is_usable && !is_empty).then_some(Self { program, recipe, is_in_workflow })
        })
    }

    /// Returns whether the target is a better check than an ecosystem's default.
    pub(super) fn replaces(&self, ecosystem: &Ecosystem) -> bool {
        if ecosystem.is_tested_by(&self.recipe) {
            // Most machines have make, but not the other runners.
            return self.is_in_workflow
                || (self.program == "make" && !mentions(&self.recipe, "cd"));
        }
        self.is_in_workflow && self.is_custom() && ecosystem.tool != "cmake"
    }

    /// Returns whether the target runs tests in a way that the table does not know.
    pub(super) fn is_custom(&self) -> bool {
        !has_test_command(&self.recipe) && !mentions(&self.recipe, "unittest")
    }
}

/// The prerequisites and the commands of a target.
type Rule = (Vec<String>, Vec<String>);

fn full_recipe(find: &dyn Fn(&str) -> Option<Rule>) -> String {
    let mut pending = vec!["test".to_owned()];
    let mut seen = BTreeSet::new();
    let mut recipe = Vec::new();
    while let Some(name) = pending.pop()
        && seen.len() < TARGETS_MAX
    {
        if let Some((needed, commands)) = seen.insert(name.clone()).then(|| find(&name)).flatten() {
            pending.extend(needed);
            recipe.extend(commands);
        }
    }
    recipe.join("\n")
}

/// Finds a rule in a Makefile or a justfile.
fn rule(text: &str, name: &str) -> Option<Rule> {
    let mut lines = text.lines();
    let header = lines.find_map(|line| {
        let (targets, rest) = line.split_once(':')?;
        if line.starts_with([' ', '\t']) {
            return None;
        }
        let mut words = targets.trim_start_matches('@').split_whitespace();
        // A recipe of just can be called alone only if its parameters are optional.
        let is_named =
            words.next() == Some(name) && words.all(|it| it.starts_with('*') || it.contains('='));
        let rest = rest.split('#').next()?;
        let is_variable = rest.split(';').next()?.contains('=');
        (is_named && !is_variable).then_some(rest)
    })?;
    let (needed, inline) = header.split_once(';').unwrap_or((header, ""));
    let body = lines.take_while(|line| line.is_empty() || line.starts_with([' ', '\t', '#']));
    let commands = [inline].into_iter().chain(body).map(|it| it.trim().trim_start_matches('@'));
    let commands = Vec::from_iter(commands.filter(|it| !it.starts_with('#')).map(str::to_owned));
    let calls = commands.iter().filter(|it| mentions(it, "make just")).map(String::as_str);
    let needed = [needed].into_iter().chain(calls).flat_map(str::split_whitespace);
    Some((needed.map(str::to_owned).collect(), commands))
}

/// Reads a task of a Taskfile, which is a command, a list of commands or a map.
fn task(task: &serde_json::Value) -> Option<Rule> {
    let lists = [task, at(task, "/cmds"), at(task, "/cmd")];
    let entries = || lists.into_iter().chain([at(task, "/deps")]).flat_map(items);
    let commands = lists.into_iter().chain(entries().map(|it| at(it, "/cmd"))).flat_map(strings);
    let needed = entries().map(|it| at(it, "/task")).chain([at(task, "/deps")]).flat_map(strings);
    let commands = commands.map(str::to_owned).collect();
    (!task.is_null()).then(|| (needed.map(str::to_owned).collect(), commands))
}
