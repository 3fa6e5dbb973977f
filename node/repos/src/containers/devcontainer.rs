//! Reads `devcontainer.json`: the image, features, user, variables and creation commands.
//!
//! The file is repository content, so nothing in it reaches the host: no mounts, options, host
//! commands or variables. For that reason the reference CLI never sees the file, only its features.
//! All keys that are not known to be harmless are reported as ignored.

mod commands;
mod environment;
#[cfg(test)]
mod tests;
mod variables;

use std::collections::BTreeMap;

use commands::Step;
use environment::Environment;
use jsonc_parser::ParseOptions;
use jsonc_parser::cst::CstRootNode;
use nexus_agents::GitError;
use nexus_agents::repos::Replica;
use nexus_domain::CommitId;
use nexus_domain::repos::is_image_name;
use serde_json::{Map, Value};
use variables::Workspace;

/// The folder with the file and its local features.
pub(super) const FOLDER: &str = ".devcontainer";
/// The place of a file that is meant only for nexus.
const OWN_PLACE: &str = ".devcontainer/nexus/devcontainer.json";
/// The places of the file, in the order of preference.
const PLACES: [&str; 3] = [OWN_PLACE, ".devcontainer/devcontainer.json", ".devcontainer.json"];
/// The size limit of the file, its lockfile, and the scripts that are searched for root steps.
pub(super) const FILE_BYTES_MAX: u64 = 64 * 1024;
/// The keys other than commands that are used, and those that concern only editors.
const KNOWN: [&str; 15] = [
    "image",
    "build",
    "dockerFile",
    "context",
    "features",
    "overrideFeatureInstallOrder",
    "containerEnv",
    "remoteEnv",
    "containerUser",
    "remoteUser",
    "workspaceFolder",
    "workspaceMount",
    "name",
    "customizations",
    "$schema",
];
const KNOWN_IN_BUILD: [&str; 4] = ["dockerfile", "context", "args", "target"];
/// The features that are useless without privileges or the engine's socket.
const PRIVILEGED_FEATURES: [&str; 3] =
    ["docker-in-docker", "docker-outside-of-docker", "docker-from-docker"];
/// The number of ignored keys that are reported, and the characters of each.
const IGNORED_MAX: usize = 20;
const KEY_CHARS_MAX: usize = 60;

/// A parsed `devcontainer.json`.
#[derive(Debug, Clone)]
pub(crate) struct Devcontainer {
    /// The file's path in the repository.
    pub(super) path: String,
    pub(super) source: ImageSource,
    /// The options of each feature, by its id.
    pub(super) features: Map<String, Value>,
    /// The ids of the features that are installed first.
    pub(super) feature_order: Vec<String>,
    workspace: Workspace,
    settings: environment::Settings,
    steps: Vec<Step>,
    /// The keys that have no effect.
    pub(crate) ignored: Vec<String>,
}

/// The origin of the base image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ImageSource {
    Name(String),
    Build(Dockerfile),
}

/// A build. Its paths are relative to the top of the repository.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Dockerfile {
    pub(super) path: String,
    pub(super) context: String,
    pub(super) arguments: BTreeMap<String, String>,
    pub(super) target: Option<String>,
}

/// Returns the path of the Dockerfile that a commit's dev container is built from, if it has one.
pub(crate) fn dockerfile_at(
    replica: &Replica,
    commit: &CommitId,
) -> Result<Option<String>, GitError> {
    match Devcontainer::read(replica, commit, "project") {
        Ok(Ok(Devcontainer { source: ImageSource::Build(file), .. })) => Ok(Some(file.path)),
        Ok(_) | Err(GitError::Rejected(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Devcontainer {
    /// Reads the file of a commit in the repository `name`. The inner error describes a missing or
    /// invalid file.
    pub(super) fn read(
        replica: &Replica,
        commit: &CommitId,
        name: &str,
    ) -> Result<Result<Self, String>, GitError> {
        let paths = replica.files_in(commit, &[FOLDER, ".devcontainer.json"])?;
        let path = match choose(&paths) {
            Ok(path) => path,
            Err(why) => return Ok(Err(why)),
        };
        let bytes = replica.read_file(commit, path, FILE_BYTES_MAX)?.unwrap_or_default();
        let mut file = match Self::parse(&String::from_utf8_lossy(&bytes), path, name) {
            Ok(file) => file,
            Err(why) => return Ok(Err(format!("{path}: {why}"))),
        };
        let list = |paths: &[&str]| replica.files_in(commit, paths);
        file.read_named_files(list, |path| {
            match replica.read_file(commit, path, FILE_BYTES_MAX) {
                // The file is too large for a script.
                Err(GitError::Rejected(_)) => Ok(None),
                read => read,
            }
        })?;
        Ok(Ok(file))
    }

    fn parse(text: &str, path: &str, name: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let root = CstRootNode::parse(text, &ParseOptions::default());
        let value = root.map_err(|error| error.to_string())?.value();
        let Some(Value::Object(mut file)) = value.and_then(|value| value.to_serde_value()) else {
            return Err("the file must contain a JSON object".to_owned());
        };
        if file.contains_key("dockerComposeFile") {
            return Err(format!(
                "dockerComposeFile is not supported: use image or build, here or in {OWN_PLACE}"
            ));
        }
        let is_known = |key: &str| KNOWN.contains(&key) || commands::KEYS.contains(&key);
        let mut ignored: Vec<String> = file.keys().filter(|key| !is_known(key)).cloned().collect();
        let workspace = Workspace::of(&file, name, &mut ignored);
        workspace.substitute(&mut file);
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let source = source(&file, folder, &mut ignored)?;
        let features = features(&file, folder, &mut ignored)?;
        let order = file.get("overrideFeatureInstallOrder").and_then(Value::as_array);
        let order = order.into_iter().flatten().filter_map(Value::as_str);
        let order = order.filter(|id| features.keys().any(|known| known.starts_with(*id)));
        let feature_order = order.map(str::to_owned).collect();
        let settings = environment::Settings::of(&file, &mut ignored);
        let steps = commands::steps(&file)?;
        let shown =
            |key: &String| format!("{:.KEY_CHARS_MAX$}", key.replace(char::is_control, "?"));
        ignored.sort();
        let ignored = ignored.iter().take(IGNORED_MAX).map(shown).collect();
        let path = path.to_owned();
        Ok(Self { path, source, features, feature_order, workspace, settings, steps, ignored })
    }

    /// Returns the path at which the file expects the top of the workspace.
    pub(super) fn workspace_mount(&self) -> &str {
        &self.workspace.mount
    }
}

/// Chooses the file among a commit's paths.
fn choose(paths: &[String]) -> Result<&str, String> {
    if let Some(place) = PLACES.into_iter().find(|place| paths.iter().any(|it| it == place)) {
        return Ok(place);
    }
    let is_named = |it: &&str| it.ends_with("/devcontainer.json") && it.split('/').count() == 3;
    let named: Vec<&str> = paths.iter().map(String::as_str).filter(is_named).collect();
    match *named.as_slice() {
        [] => Err("the repository has no .devcontainer/devcontainer.json".to_owned()),
        [only] => Ok(only),
        [first, second, ..] => Err(format!(
            "the repository has several dev containers, such as {first:?} and {second:?}: copy \
             one to {OWN_PLACE}"
        )),
    }
}

fn source(
    file: &Map<String, Value>,
    folder: &str,
    ignored: &mut Vec<String>,
) -> Result<ImageSource, String> {
    let build = file.get("build").and_then(Value::as_object);
    let in_build = |key: &str| build.and_then(|build| build.get(key));
    let Some(path) = in_build("dockerfile").or(file.get("dockerFile")).and_then(Value::as_str)
    else {
        let name = file.get("image").and_then(Value::as_str);
        let name = name.ok_or("give image, or build.dockerfile")?;
        variables::refuse_host_variable("image", name)?;
        check_image_name(name)?;
        return Ok(ImageSource::Name(name.to_owned()));
    };
    let others = build.into_iter().flat_map(Map::keys);
    let others = others.filter(|key| !KNOWN_IN_BUILD.contains(&key.as_str()));
    ignored.extend(others.map(|key| format!("build.{key}")));
    let context = in_build("context").or(file.get("context")).and_then(Value::as_str);
    Ok(ImageSource::Build(Dockerfile {
        path: resolve(folder, path)?,
        context: resolve(folder, context.unwrap_or("."))?,
        arguments: variables::literal(in_build("args"), "build.args", ignored),
        target: in_build("target").and_then(Value::as_str).map(str::to_owned),
    }))
}

pub(super) fn check_image_name(name: &str) -> Result<(), String> {
    if is_image_name(name) {
        return Ok(());
    }
    Err(format!("invalid image {name:.100?}: use a name such as registry.example.com/shop/dev:1"))
}

/// Returns the features that can be installed, without options that need the host's variables.
fn features(
    file: &Map<String, Value>,
    folder: &str,
    ignored: &mut Vec<String>,
) -> Result<Map<String, Value>, String> {
    let mut usable = Map::new();
    for (id, options) in file.get("features").and_then(Value::as_object).into_iter().flatten() {
        variables::refuse_host_variable("features", id)?;
        if id.starts_with(['.', '/']) && !resolve(folder, id)?.starts_with(".devcontainer/") {
            return Err(format!("the feature {id:?} must be in a folder below {FOLDER}"));
        }
        let name = id.rsplit('/').next().and_then(|it| it.split([':', '@']).next());
        let name = name.unwrap_or_default();
        let mut options = options.clone();
        let needs_host = |value: &Value| variables::host_variable(&value.to_string()).is_some();
        if let Some(options) = options.as_object_mut() {
            let dropped = options.iter().filter(|(_, value)| needs_host(value));
            ignored.extend(dropped.map(|(option, _)| format!("features.{name}.{option}")));
            options.retain(|_, value| !needs_host(value));
        }
        if PRIVILEGED_FEATURES.contains(&name) || needs_host(&options) {
            ignored.push(format!("features.{name}"));
        } else {
            usable.insert(id.clone(), options);
        }
    }
    Ok(usable)
}

/// Resolves a path against a folder of the repository, which it must not leave.
fn resolve(folder: &str, path: &str) -> Result<String, String> {
    let outside = || format!("{path:.100?} is not a path inside the repository");
    if path.starts_with('/') || path.contains(char::is_control) {
        return Err(outside());
    }
    let mut parts = Vec::new();
    for part in folder.split('/').chain(path.split('/')) {
        if part == ".." {
            parts.pop().ok_or_else(outside)?;
        } else if !["", "."].contains(&part) {
            parts.push(part);
        }
    }
    Ok(parts.join("/"))
}
