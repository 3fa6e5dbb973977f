//! The settings about containers.

use std::path::{Component, Path, PathBuf};

use nexus_agents::containers::{ResourceLimits, Rules, is_variable_name};
use nexus_domain::limits::repos::{MEMORY_MIB_MIN, MILLICORES_MIN, PROCESSES_MIN};
use serde_json::Value;

use super::{Keys, SettingsError};
use crate::value;

impl Keys<'_> {
    pub(super) fn containers(&self) -> Result<Rules, SettingsError> {
        let at_least = |key, least: u32| {
            self.number(key, least..=u32::MAX, &format!("a whole number from {least}"))
        };
        let is_below = |name: &&str| {
            !name.is_empty()
                && Path::new(name).components().all(|part| matches!(part, Component::Normal(_)))
        };
        Ok(Rules {
            engine: self.container_engine()?,
            network: self.trimmed("containerNetwork")?,
            limits: ResourceLimits {
                millicores: self.container_cpus()?,
                memory_mib: at_least("containerMemoryMib", MEMORY_MIB_MIN)?,
                processes: at_least("containerProcesses", PROCESSES_MIN)?,
            },
            allows_builds: self.switch("containerBuilds")?.unwrap_or(false),
            logins: self.each("containerLogins", "agents, such as [\"claude\"]", |name| {
                name.parse().ok()
            })?,
            variables: self.each("containerEnv", "names of variables, without values", |name| {
                is_variable_name(name).then(|| name.to_owned())
            })?,
            files: self.each(
                "containerFiles",
                "files relative to your home, without ..",
                |name| {
                    Some(name.strip_prefix("~/").unwrap_or(name))
                        .filter(is_below)
                        .map(PathBuf::from)
                },
            )?,
        })
    }

    fn container_engine(&self) -> Result<Option<PathBuf>, SettingsError> {
        const KEY: &str = "containerEngine";
        match self.trimmed(KEY)? {
            Some(name) if name.contains('/') && !name.starts_with('/') => {
                Err(self.invalid(KEY, &name.into(), "\"podman\", \"docker\" or an absolute path"))
            }
            name => Ok(name.map(PathBuf::from)),
        }
    }

    fn container_cpus(&self) -> Result<Option<u32>, SettingsError> {
        const KEY: &str = "containerCpus";
        let Some(given) = self.get(KEY) else { return Ok(None) };
        let text = given.as_str().map_or_else(|| given.to_string(), str::to_owned);
        let millicores = value::millicores(text.trim()).ok().filter(|it| *it >= MILLICORES_MIN);
        millicores.map(Some).ok_or_else(|| self.invalid(KEY, given, "a number, such as 2 or 0.5"))
    }

    /// Reads a list of texts. The error omits an invalid one, which may be a secret.
    fn each<T>(
        &self,
        key: &str,
        items: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Vec<T>, SettingsError> {
        let expected = format!("a list of {items}");
        let read = |(at, text): (usize, &String)| {
            let invalid = || self.invalid(&format!("{key}[{at}]"), &Value::from("…"), &expected);
            parse(text).ok_or_else(invalid)
        };
        self.texts(key, &expected)?.iter().enumerate().map(read).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(settings: &Value) -> Result<Rules, SettingsError> {
        Keys { path: Path::new("settings.json"), object: settings.as_object().unwrap() }
            .containers()
    }

    #[test]
    fn containers_get_nothing_by_default() {
        assert_eq!(read(&json!({})).unwrap(), Rules::default());
    }

    #[test]
    fn container_settings_are_validated() {
        let given = json!({"containerCpus": 1.5, "containerFiles": ["~/.codex/config.toml"]});
        let rules = read(&given).unwrap();
        assert_eq!(rules.limits.millicores, Some(1_500));
        assert_eq!(rules.files, [PathBuf::from(".codex/config.toml")]);
        for invalid in [
            json!({"containerCpus": 0}),
            json!({"containerEngine": "bin/podman"}),
            json!({"containerLogins": ["nobody"]}),
            json!({"containerEnv": ["KEY=secret"]}),
            json!({"containerFiles": ["../other/.ssh/id"]}),
            json!({"containerFiles": ["/etc/shadow"]}),
        ] {
            assert!(!read(&invalid).unwrap_err().to_string().contains("secret"));
        }
    }
}
