//! The `${…}` variables of `devcontainer.json`, and the workspace's paths that they name.
//!
//! Every variable of the host counts as unset, so `${localEnv:NAME:default}` is its default.

use std::collections::BTreeMap;
use std::path::Path;

use nexus_agents::containers::is_variable_name;
use serde_json::{Map, Value};

/// The folders that the workspace may neither hide nor lie in.
const SYSTEM_FOLDERS: [&str; 12] = [
    "/bin", "/dev", "/etc", "/lib", "/lib64", "/nexus", "/proc", "/run", "/sbin", "/sys",
    "/usr/bin", "/usr/lib",
];

/// The paths at which the file expects the workspace. They need no quotes in a shell.
#[derive(Debug, Clone, Hash)]
pub(super) struct Workspace {
    name: String,
    /// The top of the workspace.
    pub(super) mount: String,
    /// The folder of the creation commands: `mount`, or a folder below it.
    pub(super) folder: String,
}

impl Workspace {
    /// Reads `workspaceFolder`, and the target of `workspaceMount`. `name` is the repository's.
    pub(super) fn of(file: &Map<String, Value>, name: &str, ignored: &mut Vec<String>) -> Self {
        let name = name.replace(|letter| !is_plain(letter), "-");
        let mount = format!("/workspaces/{}", name.trim_start_matches('.'));
        let default = Self { name, folder: mount.clone(), mount };
        let mut read = |key: &str, path_in: fn(&str) -> Option<&str>| {
            let text = default.replace(file.get(key)?.as_str()?);
            let path = path_in(&text).map(|it| it.trim_end_matches('/')).filter(|it| is_free(it));
            ignored.extend(path.is_none().then(|| key.to_owned()));
            path.map(str::to_owned)
        };
        let mount = read("workspaceMount", mount_target).unwrap_or_else(|| default.mount.clone());
        let folder = read("workspaceFolder", |path| Some(path)).unwrap_or_else(|| mount.clone());
        // Some files mount the parent of the clone.
        let is_below =
            Path::new(&folder).starts_with(&mount) && folder != format!("{mount}/{}", default.name);
        Self { mount: if is_below { mount } else { folder.clone() }, folder, name: default.name }
    }

    /// Returns `folder` relative to the top of the workspace.
    pub(super) fn subfolder(&self) -> &str {
        self.folder.strip_prefix(&self.mount).unwrap_or_default().trim_start_matches('/')
    }

    /// Replaces the variables that depend neither on the host nor on the image.
    pub(super) fn substitute(&self, object: &mut Map<String, Value>) {
        let mut open: Vec<&mut Value> = object.values_mut().collect();
        while let Some(value) = open.pop() {
            match value {
                Value::String(text) => *text = self.replace(text),
                Value::Array(items) => open.extend(items.iter_mut()),
                Value::Object(fields) => open.extend(fields.values_mut()),
                Value::Null | Value::Bool(_) | Value::Number(_) => {}
            }
        }
    }

    fn replace(&self, text: &str) -> String {
        replace(text, |parts| match *parts {
            ["env" | "localEnv", _, default, ..] => Some(default.to_owned()),
            ["localWorkspaceFolder", ..] => Some(self.mount.clone()),
            ["localWorkspaceFolderBasename" | "devcontainerId", ..] => Some(self.name.clone()),
            ["containerWorkspaceFolder", ..] => Some(self.folder.clone()),
            ["containerWorkspaceFolderBasename", ..] => {
                self.folder.rsplit('/').next().map(str::to_owned)
            }
            _ => None,
        })
    }
}

/// Returns whether a letter needs no quotes in a shell or a Dockerfile.
pub(super) fn is_plain(letter: char) -> bool {
    letter.is_alphanumeric() || "._-+@".contains(letter)
}

fn mount_target(option: &str) -> Option<&str> {
    let mut fields = option.split(',').filter_map(|field| field.trim().split_once('='));
    fields.find(|(key, _)| ["target", "dst", "destination"].contains(key)).map(|(_, path)| path)
}

/// Returns whether the workspace can be mounted at a path.
fn is_free(path: &str) -> bool {
    let is_name = |part: &str| !["", ".", ".."].contains(&part) && part.chars().all(is_plain);
    let overlaps = |it: &str| Path::new(path).starts_with(it) || Path::new(it).starts_with(path);
    path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name))
        && !SYSTEM_FOLDERS.into_iter().any(overlaps)
}

/// Replaces each `${a:b:c}` for whose parts `value_of` has a value.
fn replace(text: &str, value_of: impl Fn(&[&str]) -> Option<String>) -> String {
    let mut replaced = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${")
        && let Some((variable, after)) = after.split_once('}')
    {
        let parts: Vec<&str> = variable.split(':').collect();
        replaced.push_str(before);
        replaced.push_str(&value_of(&parts).unwrap_or_else(|| format!("${{{variable}}}")));
        rest = after;
    }
    replaced + rest
}

/// Replaces the container's variables, and removes those of the host.
pub(super) fn with_container(text: &str, container: &BTreeMap<String, String>) -> String {
    replace(text, |parts| match parts {
        ["env" | "localEnv", ..] => Some(String::new()),
        ["containerEnv", name, default @ ..] => {
            let value = container.get(*name).map(String::as_str).or(default.first().copied());
            Some(value.unwrap_or_default().to_owned())
        }
        _ => None,
    })
}

/// Turns the container's variables into those of a shell, which replaces them when it runs.
pub(super) fn for_shell(text: &str, quotes: (&str, &str)) -> String {
    replace(text, |parts| match parts {
        ["containerEnv", name, default @ ..] if is_variable_name(name) => {
            let default = default.first().copied().unwrap_or_default();
            Some(format!("{}${{{name}-{default}}}{}", quotes.0, quotes.1))
        }
        _ => None,
    })
}

/// Returns the name of a variable of the host that a text uses.
pub(super) fn host_variable(text: &str) -> Option<&str> {
    let (_, rest) = text.split_once("${localEnv:").or_else(|| text.split_once("${env:"))?;
    rest.split('}').next()
}

/// Refuses a value that would mean something else without a variable of the host.
pub(super) fn refuse_host_variable(key: &str, text: &str) -> Result<(), String> {
    host_variable(text).map_or(Ok(()), |name| {
        Err(format!(
            "{key} uses the host's variable {name:?}, which nexus does not read: add a default, as \
             in ${{localEnv:NAME:default}}"
        ))
    })
}

/// Returns the variables of an object whose values are complete, and reports the others.
pub(super) fn literal(
    object: Option<&Value>,
    key: &str,
    ignored: &mut Vec<String>,
) -> BTreeMap<String, String> {
    let mut literal = BTreeMap::new();
    for (name, value) in object.and_then(Value::as_object).into_iter().flatten() {
        let is_literal = |text: &&str| !text.contains("${") && !text.contains('\0');
        if is_variable_name(name)
            && let Some(text) = value.as_str().filter(is_literal)
        {
            literal.insert(name.clone(), text.to_owned());
        } else {
            ignored.push(format!("{key}.{name}"));
        }
    }
    literal
}
