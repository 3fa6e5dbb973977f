//! A repository's git config, and the part of it that git gets to see.
//!
//! This is an allowlist: a setting that is not named here has no effect, whichever file it comes
//! from. Commands pass only as filters and merge drivers from the user's global or system config,
//! and as the standard commands of Git LFS and git-crypt.
//!
//! # Rationale (decision 146)
//!
//! An agent can write a repository's config, attributes and hooks, and nexus runs git there outside
//! any sandbox. So git gets a private `GIT_COMMON_DIR`, whose config has only known harmless
//! settings. A denylist would miss the keys of future git versions, and edits made while git runs.
//! Work that needs a filter defined only by the repository is refused, because skipping the filter
//! could commit plain text in place of encrypted content.
//!
//! The exception is an added clone, whose config is copied to a private git directory beside each
//! workspace.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::{Git, GitError};

/// Settings that say how files are stored, and that cannot name a command.
const HARMLESS: [&str; 17] = [
    "core.attributesfile",
    "core.autocrlf",
    "core.checkroundtripencoding",
    "core.eol",
    "core.excludesfile",
    "core.filemode",
    "core.ignorecase",
    "core.logallrefupdates",
    "core.precomposeunicode",
    "core.safecrlf",
    "core.sharedrepository",
    "core.sparsecheckout",
    "core.sparsecheckoutcone",
    "core.symlinks",
    "diff.algorithm",
    "diff.context",
    "index.sparse",
];
/// Extensions without which git misreads the repository.
const EXTENSIONS: [&str; 4] = ["compatobjectformat", "objectformat", "partialclone", "refstorage"];
/// The keys of a filter that hold commands.
const FILTER_COMMANDS: [&str; 3] = ["clean", "smudge", "process"];
/// Folders from which a standard filter may be started by its full path.
const SYSTEM_FOLDERS: [&str; 3] = ["/usr/bin/", "/usr/local/bin/", "/opt/homebrew/bin/"];

/// The last value of each setting, with included files resolved.
#[derive(Debug, Clone)]
pub struct Config(BTreeMap<String, Setting>);

#[derive(Debug, Clone)]
struct Setting {
    value: String,
    /// True if it comes from a global or system file outside the work tree.
    is_trusted: bool,
}

impl Config {
    /// Reads the config of the repository whose work tree is `root`.
    pub(crate) fn read(root: &Path) -> Result<Self, GitError> {
        let list = ["config", "--list", "-z", "--show-scope", "--show-origin"];
        let list = Git::unconfined(root).run(&list)?;
        let list = String::from_utf8_lossy(&list);
        let mut settings = BTreeMap::new();
        for fields in list.split('\0').collect::<Vec<_>>().chunks(3) {
            let [scope, origin, setting] = *fields else { continue };
            // A setting without a value is true.
            let (name, value) = setting.split_once('\n').unwrap_or((setting, "true"));
            let file = || root.join(origin.strip_prefix("file:")?).canonicalize().ok();
            let is_trusted = matches!(scope, "global" | "system")
                && file().is_some_and(|file| !file.starts_with(root));
            settings.insert(name.to_owned(), Setting { value: value.to_owned(), is_trusted });
        }
        Ok(Self(settings))
    }

    /// Returns a value. Section and key are lower case.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|setting| setting.value.as_str())
    }

    /// Returns whether a file includes another, or would under some condition.
    pub fn has_includes(&self) -> bool {
        self.0.keys().any(|name| name.starts_with("include.") || name.starts_with("includeif."))
    }

    /// Returns the subsection and the value of each `section.SUBSECTION.key`.
    pub fn each<'a>(
        &'a self,
        section: &'a str,
        key: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.0.iter().filter_map(move |(name, setting)| {
            let (found, subsection, found_key) = split(name)?;
            (found == section && found_key == key).then_some((subsection, setting.value.as_str()))
        })
    }

    /// Returns the names of the filters that have a command.
    pub fn filters(&self) -> BTreeSet<String> {
        self.filters_where(|_| true)
    }

    /// Returns the filters other than Git LFS and git-crypt. Their output may lose content.
    pub fn custom_filters(&self) -> BTreeSet<String> {
        self.filters_where(|command| !is_standard_filter(&command.value))
    }

    /// Returns a config file that has only the format of the repository.
    pub(crate) fn format_file(&self) -> String {
        let mut text = "[core]\nrepositoryformatversion = 1\n[extensions]\n".to_owned();
        for name in EXTENSIONS {
            let value = self.get(&format!("extensions.{name}"));
            if let Some(value) = value.filter(|value| is_word(value)) {
                text.push_str(&format!("{name} = {value}\n"));
            }
        }
        text
    }

    /// Gives `git` the allowed settings. A file that needs any other filter makes git fail.
    pub(crate) fn apply(&self, mut git: Git) -> Git {
        let blocked = self.filters_where(|it| !it.is_trusted && !is_standard_filter(&it.value));
        for (name, setting) in &self.0 {
            let is_allowed = match split(name) {
                Some(("filter", filter, _)) => !blocked.contains(filter),
                Some(("merge", _, _)) => setting.is_trusted,
                // Without a URL, this only tells git that objects may be missing.
                Some(("remote", _, "promisor")) => true,
                _ => HARMLESS.contains(&name.as_str()),
            };
            if is_allowed {
                git = git.set(name, &setting.value);
            }
        }
        for filter in &blocked {
            // Without any command, even an empty one, a checkout would ignore `required`.
            git = git.set(format!("filter.{filter}.clean"), "");
            git = git.set(format!("filter.{filter}.required"), "true");
        }
        git.blocked_filters = blocked;
        git
    }

    fn filters_where(&self, matches: impl Fn(&Setting) -> bool) -> BTreeSet<String> {
        let filter = |(name, setting): (&String, &Setting)| {
            let (section, filter, key) = split(name)?;
            let is_command = section == "filter" && FILTER_COMMANDS.contains(&key);
            (is_command && !setting.value.is_empty() && matches(setting)).then(|| filter.to_owned())
        };
        self.0.iter().filter_map(filter).collect()
    }
}

/// Splits `section.subsection.key`. The subsection may contain dots.
fn split(name: &str) -> Option<(&str, &str, &str)> {
    let (section, rest) = name.split_once('.')?;
    let (subsection, key) = rest.rsplit_once('.')?;
    Some((section, subsection, key))
}

/// Returns whether a command is one that `git lfs install` or `git-crypt unlock` writes.
fn is_standard_filter(command: &str) -> bool {
    let Some((program, arguments)) = command.split_once(' ') else { return false };
    let unquoted = program.strip_prefix('"').and_then(|program| program.strip_suffix('"'));
    let program = unquoted.unwrap_or(program);
    let name = SYSTEM_FOLDERS.iter().find_map(|folder| program.strip_prefix(folder));
    match name.unwrap_or(program) {
        "git-lfs" => matches!(
            arguments,
            "clean -- %f"
                | "smudge -- %f"
                | "smudge --skip -- %f"
                | "filter-process"
                | "filter-process --skip"
        ),
        "git-crypt" => {
            let (action, key) = arguments.split_once(" --key-name=").unwrap_or((arguments, "key"));
            matches!(action, "clean" | "smudge") && is_word(key)
        }
        _ => false,
    }
}

fn is_word(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    !text.is_empty() && text.bytes().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_commands_of_lfs_and_git_crypt_are_standard() {
        for command in
            ["git-lfs clean -- %f", "\"git-crypt\" clean", "/usr/bin/git-crypt smudge --key-name=a"]
        {
            assert!(is_standard_filter(command), "{command}");
        }
        for command in [
            "git-lfs clean -- %f; id",
            "./git-lfs filter-process",
            "/usr/bin/../../tmp/git-crypt clean",
            "git-crypt clean --key-name=$(id)",
            "git-crypt export-key",
        ] {
            assert!(!is_standard_filter(command), "{command}");
        }
    }
}
