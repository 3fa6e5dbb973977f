//! The user and the variables of a dev container.
//!
//! Base images and features add to the file through the image's label `devcontainer.metadata`. Its
//! mounts, privileges and entry points are never read.

use std::collections::BTreeMap;

use nexus_agents::containers::is_variable_name;
use serde_json::{Map, Value};

use super::{Devcontainer, commands, variables};

/// The users and variables of the file, or of one entry of the label.
#[derive(Debug, Clone, Hash)]
pub(super) struct Settings {
    container_user: Option<String>,
    remote_user: Option<String>,
    pub(super) container_variables: BTreeMap<String, String>,
    /// The values of `remoteEnv`, which may refer to the container's variables.
    pub(super) remote_variables: BTreeMap<String, String>,
}

/// The result of merging the file with its image.
#[derive(Debug)]
pub(crate) struct Environment {
    /// The user of agents and commands.
    pub(crate) user: String,
    /// The variables, in addition to those of the image.
    pub(crate) variables: BTreeMap<String, String>,
}

impl Settings {
    pub(super) fn of(file: &Map<String, Value>, ignored: &mut Vec<String>) -> Self {
        let [container_user, remote_user] = ["containerUser", "remoteUser"].map(|key| {
            let user = file.get(key)?.as_str().filter(|user| is_user(user));
            ignored.extend(user.is_none().then(|| key.to_owned()));
            user.map(str::to_owned)
        });
        let container_variables =
            variables::literal(file.get("containerEnv"), "containerEnv", ignored);
        let mut remote_variables = BTreeMap::new();
        for (name, value) in file.get("remoteEnv").and_then(Value::as_object).into_iter().flatten()
        {
            // A list of paths is still useful without the host's entries.
            let is_usable = |text: &&str| {
                let rest = variables::with_container(text, &BTreeMap::new());
                (variables::host_variable(text).is_none() || text.contains("${containerEnv:"))
                    && !rest.contains("${")
                    && !text.contains('\0')
            };
            if is_variable_name(name)
                && let Some(text) = value.as_str().filter(is_usable)
            {
                remote_variables.insert(name.clone(), text.to_owned());
            } else {
                ignored.push(format!("remoteEnv.{name}"));
            }
        }
        Self { container_user, remote_user, container_variables, remote_variables }
    }
}

impl Devcontainer {
    /// Merges the file with the `Config` object of its image. The last value of a setting counts.
    pub(crate) fn environment(&self, config: &Value) -> Environment {
        let entries = self.metadata(config);
        let of_image = entries.iter().map(|entry| Settings::of(entry, &mut Vec::new()));
        let all: Vec<Settings> = of_image.chain([self.settings.clone()]).collect();
        let user = all.iter().rev().find_map(|it| it.remote_user.as_deref());
        let user = user.or_else(|| all.iter().rev().find_map(|it| it.container_user.as_deref()));
        let user = user.or_else(|| config.get("User")?.as_str().filter(|user| is_user(user)));

        let mut added: BTreeMap<String, String> =
            all.iter().flat_map(|it| it.container_variables.clone()).collect();
        let lines = config.get("Env").and_then(Value::as_array).into_iter().flatten();
        let pairs = lines.filter_map(|line| line.as_str()?.split_once('='));
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let container: BTreeMap<String, String> = pairs.chain(added.clone()).collect();
        for (name, text) in all.iter().flat_map(|it| &it.remote_variables) {
            added.insert(name.clone(), variables::with_container(text, &container));
        }
        if !self.features.is_empty() {
            added.insert(commands::FEATURES_VARIABLE.to_owned(), commands::of_features(&entries));
        }
        Environment { user: user.unwrap_or("root").to_owned(), variables: added }
    }

    /// Returns the users that the file names, for which features are installed.
    pub(crate) fn users(&self) -> [Option<&str>; 2] {
        [self.settings.container_user.as_deref(), self.settings.remote_user.as_deref()]
    }

    /// Returns the entries of the label, which is one object or a list of them.
    fn metadata(&self, config: &Value) -> Vec<Map<String, Value>> {
        let label = config.pointer("/Labels/devcontainer.metadata").and_then(Value::as_str);
        let label = label.unwrap_or_default();
        let mut entries: Vec<Map<String, Value>> = serde_json::from_str(label)
            .or_else(|_| serde_json::from_str(label).map(|entry| vec![entry]))
            .unwrap_or_default();
        for entry in &mut entries {
            self.workspace.substitute(entry);
        }
        entries
    }
}

/// Returns whether a text is a user's name or id, with an optional group.
fn is_user(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_')
        && text.chars().all(|letter| variables::is_plain(letter) || letter == ':')
}
