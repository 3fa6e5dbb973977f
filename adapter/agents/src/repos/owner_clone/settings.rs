//! The owner's git settings, resolved in the owner's clone and copied into other repositories.
//!
//! Including the owner's config file would not do: `includeIf` depends on the git directory, and
//! some settings describe only the clone.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use nexus_git::{Git, GitError};

/// Prefixes of the settings that describe the clone itself, and not its owner or its content.
const NOT_COPIED: [&str; 11] = [
    "branch.",
    "core.bare",
    "core.repositoryformatversion",
    "core.worktree",
    "extensions.",
    "include.",
    "includeif.",
    "init.",
    "maintenance.",
    "remote.",
    "safe.",
];

/// All settings of a clone, from every scope, in the order in which git reads them.
#[derive(Debug)]
pub(crate) struct Settings(Vec<Setting>);

#[derive(Debug)]
struct Setting {
    name: String,
    value: String,
    file: PathBuf,
}

impl Settings {
    pub(super) fn read(git: &Git, root: &Path) -> Result<Self, GitError> {
        let list = git.run(&["config", "--list", "-z", "--show-origin"])?;
        let list = String::from_utf8_lossy(&list);
        let fields: Vec<_> = list.split('\0').collect();
        let setting = |fields: &[&str]| {
            let [origin, setting] = *fields else { return None };
            // A setting without a value is true.
            let (name, value) = setting.split_once('\n').unwrap_or((setting, "true"));
            let value = match root.join(value) {
                key if name == "user.signingkey" && key.is_file() => key.display().to_string(),
                _ => value.to_owned(),
            };
            Some(Setting {
                name: name.to_owned(),
                value,
                file: root.join(origin.strip_prefix("file:")?),
            })
        };
        Ok(Self(fields.chunks(2).filter_map(setting).collect()))
    }

    /// Returns the files that the settings come from.
    pub(super) fn files(&self) -> BTreeSet<PathBuf> {
        self.0.iter().map(|setting| setting.file.clone()).collect()
    }

    /// Returns the last value of a setting that has any of these names.
    pub(crate) fn last(&self, names: &[&str]) -> Option<&str> {
        let found = self.0.iter().rfind(|setting| names.contains(&setting.name.as_str()));
        found.map(|setting| setting.value.as_str())
    }

    /// Returns the text of a config file with the settings whose names pass a filter.
    pub(crate) fn to_config(&self, is_wanted: impl Fn(&str) -> bool) -> String {
        let is_copied = |setting: &&Setting| {
            is_wanted(&setting.name) && !NOT_COPIED.iter().any(|it| setting.name.starts_with(it))
        };
        self.0.iter().filter(is_copied).filter_map(Setting::to_config).collect()
    }
}

impl Setting {
    fn to_config(&self) -> Option<String> {
        let quoted = |text: &str| {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
        };
        let (section, key) = self.name.rsplit_once('.')?;
        let header = match section.split_once('.') {
            Some((section, subsection)) => format!("{section} {}", quoted(subsection)),
            None => section.to_owned(),
        };
        Some(format!("[{header}]\n\t{key} = {}\n", quoted(&self.value)))
    }
}
