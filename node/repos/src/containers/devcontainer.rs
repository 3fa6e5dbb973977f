//! The part of `devcontainer.json` that nexus supports: the image, variables and setup commands.
//!
//! The file is repository content, so nothing in it reaches the host: no mounts, options, host
//! commands or variables. All keys that are not known to be harmless are reported as ignored.

use std::collections::BTreeMap;

use jsonc_parser::ParseOptions;
use jsonc_parser::cst::CstRootNode;
use nexus_agents::GitError;
use nexus_agents::containers::is_variable_name;
use nexus_agents::repos::Replica;
use nexus_domain::CommitId;
use nexus_vendors::install::quoted;
use serde_json::{Map, Value};

/// The places of the file, in the order of preference, each after its folder.
const PLACES: [(&str, &str); 2] =
    [(".devcontainer", ".devcontainer/devcontainer.json"), ("", ".devcontainer.json")];
const FILE_BYTES_MAX: u64 = 64 * 1024;
/// The commands that prepare a workspace, in their order.
const COMMANDS: [&str; 3] = ["onCreateCommand", "updateContentCommand", "postCreateCommand"];
/// The other keys that are used, and those that concern only editors.
const KNOWN: [&str; 8] = [
    "image",
    "build",
    "dockerFile",
    "context",
    "containerEnv",
    "name",
    "customizations",
    "$schema",
];
const KNOWN_IN_BUILD: [&str; 4] = ["dockerfile", "context", "args", "target"];
/// The number of ignored keys that are reported, and the characters of each.
const IGNORED_MAX: usize = 20;
const KEY_CHARS_MAX: usize = 60;

/// A parsed `devcontainer.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Devcontainer {
    pub(super) source: ImageSource,
    pub(super) variables: BTreeMap<String, String>,
    /// The shell commands that prepare a workspace.
    commands: Vec<String>,
    /// The keys that have no effect.
    pub(crate) ignored: Vec<String>,
}

/// The origin of the image.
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

impl Devcontainer {
    /// Reads the file of a commit. The inner error describes a missing or invalid one.
    pub(super) fn read(
        replica: &Replica,
        commit: &CommitId,
    ) -> Result<Result<Self, String>, GitError> {
        for (folder, path) in PLACES {
            if let Some(bytes) = replica.read_file(commit, path, FILE_BYTES_MAX)? {
                let parsed = Self::parse(&String::from_utf8_lossy(&bytes), folder);
                return Ok(parsed.map_err(|why| format!("{path}: {why}")));
            }
        }
        Ok(Err("the repository has no .devcontainer/devcontainer.json".to_owned()))
    }

    /// Parses the file, which lies in `folder`.
    fn parse(text: &str, folder: &str) -> Result<Self, String> {
        let text = text.trim_start_matches('\u{feff}');
        let root = CstRootNode::parse(text, &ParseOptions::default());
        let value = root.map_err(|error| error.to_string())?.value();
        let Some(Value::Object(file)) = value.and_then(|value| value.to_serde_value()) else {
            return Err("the file must contain a JSON object".to_owned());
        };
        if file.contains_key("dockerComposeFile") {
            return Err("dockerComposeFile is not supported: use image or build".to_owned());
        }
        let is_known = |key: &&String| KNOWN.iter().chain(&COMMANDS).any(|it| *it == key.as_str());
        let mut ignored: Vec<String> = file.keys().filter(|key| !is_known(key)).cloned().collect();
        let source = source(&file, folder, &mut ignored)?;
        let variables = variables(file.get("containerEnv"), "containerEnv", &mut ignored);
        let mut commands = Vec::new();
        for (key, value) in COMMANDS.into_iter().filter_map(|key| Some((key, file.get(key)?))) {
            let all = value.as_object().map_or_else(|| vec![value], |it| it.values().collect());
            let invalid = || format!("{key} must be a string, or a list or an object of strings");
            for value in all {
                commands.push(command(value).ok_or_else(invalid)?);
            }
        }
        commands.retain(|command| !command.trim().is_empty());
        let shown =
            |key: &String| format!("{:.KEY_CHARS_MAX$}", key.replace(char::is_control, "?"));
        ignored.sort();
        let ignored = ignored.iter().take(IGNORED_MAX).map(shown).collect();
        Ok(Self { source, variables, commands, ignored })
    }

    /// Returns the command that runs the file's commands, and then the repository's own setup.
    pub(crate) fn before(self, setup: Option<String>) -> Option<String> {
        let mut all = self.commands;
        all.extend(setup);
        if all.len() <= 1 {
            return all.pop();
        }
        // Inside another shell, only the last line of a command would count.
        let lines = all.pop_if(|last| last.trim().contains('\n'));
        let separate: Vec<_> = all.iter().map(|it| format!("/bin/sh -c {}", quoted(it))).collect();
        let first = separate.join(" && ");
        Some(lines.map(|lines| format!("{first}\n{lines}")).unwrap_or(first))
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
        return Ok(ImageSource::Name(name.ok_or("give image, or build.dockerfile")?.to_owned()));
    };
    let others = build.into_iter().flat_map(Map::keys);
    let others = others.filter(|key| !KNOWN_IN_BUILD.contains(&key.as_str()));
    ignored.extend(others.map(|key| format!("build.{key}")));
    let context = in_build("context").or(file.get("context")).and_then(Value::as_str);
    Ok(ImageSource::Build(Dockerfile {
        path: resolve(folder, path)?,
        context: resolve(folder, context.unwrap_or("."))?,
        arguments: variables(in_build("args"), "build.args", ignored),
        target: in_build("target").and_then(Value::as_str).map(str::to_owned),
    }))
}

/// Returns the literal variables of an object. `${…}` would need the host's environment or paths.
fn variables(
    object: Option<&Value>,
    key: &str,
    ignored: &mut Vec<String>,
) -> BTreeMap<String, String> {
    let mut literal = BTreeMap::new();
    for (name, value) in object.and_then(Value::as_object).into_iter().flatten() {
        let is_literal = |text: &&str| !text.contains("${") && !text.contains('\0');
        match value.as_str().filter(is_literal).filter(|_| is_variable_name(name)) {
            Some(text) => drop(literal.insert(name.clone(), text.to_owned())),
            None => ignored.push(format!("{key}.{name}")),
        }
    }
    literal
}

/// Returns a string as it is, and a list as the words of one command.
fn command(value: &Value) -> Option<String> {
    let Some(words) = value.as_array() else { return value.as_str().map(str::to_owned) };
    let words: Option<Vec<_>> = words.iter().map(|word| word.as_str().map(quoted)).collect();
    Some(words?.join(" "))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Devcontainer, String> {
        Devcontainer::parse(text, ".devcontainer")
    }

    #[test]
    fn devcontainer_cannot_reach_the_host() {
        let file = parse(
            r#"{
                // A comment, and trailing commas.
                "name": "Shop", "image": "shop/dev:1", "privileged": true, "features": {},
                "mounts": ["source=/,target=/host,type=bind"], "runArgs": ["--pid=host"],
                "initializeCommand": "touch /tmp/ran",
                "containerEnv": {"MODE": "test", "KEY": "${localEnv:API_KEY}", "A B": "c",},
            }"#,
        )
        .unwrap();
        assert_eq!(file.source, ImageSource::Name("shop/dev:1".into()));
        assert_eq!(file.variables, BTreeMap::from([("MODE".to_owned(), "test".to_owned())]));
        let ignored = "containerEnv.A B, containerEnv.KEY, features, initializeCommand, mounts, \
                       privileged, runArgs";
        assert_eq!(file.ignored.join(", "), ignored);
        assert_eq!(file.before(None), None);
    }

    #[test]
    fn build_paths_are_relative_to_the_file() {
        let text = r#"{"build": {"dockerfile": "./Dockerfile", "context": "..", "target": "dev",
            "args": {"NODE": "22"}, "options": ["--volume=/:/host"]}}"#;
        let file = parse(text).unwrap();
        let ImageSource::Build(build) = &file.source else { panic!("{file:?}") };
        assert_eq!((build.path.as_str(), build.context.as_str()), (".devcontainer/Dockerfile", ""));
        assert_eq!((build.arguments.len(), build.target.as_deref()), (1, Some("dev")));
        assert_eq!(file.ignored, ["build.options"]);
    }

    #[test]
    fn commands_run_in_order_before_the_setup() {
        let text = r#"{"image": "dev", "postCreateCommand": {"a": ["npm", "ci"]},
            "onCreateCommand": "make # all"}"#;
        let expected = "/bin/sh -c 'make # all' && /bin/sh -c 'npm ci' && /bin/sh -c true";
        assert_eq!(parse(text).unwrap().before(Some("true".into())).unwrap(), expected);
    }

    #[test]
    fn unusable_files_are_refused_with_the_reason() {
        for (text, reason) in [
            (r#"{"dockerComposeFile": "compose.yml", "image": "dev"}"#, "not supported"),
            (r#"{"name": "Shop"}"#, "give image"),
            (r#"{"build": {"dockerfile": "../../Dockerfile"}}"#, "not a path inside"),
            (r#"{"dockerFile": "Dockerfile", "context": "/home"}"#, "not a path inside"),
            (r#"{"image": "dev", "postCreateCommand": 1}"#, "must be a string"),
        ] {
            assert!(parse(text).unwrap_err().contains(reason), "{text}");
        }
        parse("[").unwrap_err();
    }
}
