//! Names what the commands of a trial have looked for, and the sandbox hides.
//!
//! Hosts, ports and files are observed. Tools also look for much that they do not need, so only
//! what the output of a failure names pauses the worker. Any other failure may be a red branch,
//! which a task can fix. Variables and logins leave no trace but the output.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};

use nexus_agents::sandbox::{Miss, Sandbox};
use nexus_contract::repos::{Hidden, HiddenKind};
use nexus_vendors::install::quoted;

use crate::environments::rules::exposes_logins;

/// The number of flags in one Inbox item. The trial after them finds the next ones.
const FLAGS_MAX: usize = 3;
/// The number of findings, and of variables that are looked up.
const HIDDEN_MAX: usize = 30;
/// The start of the note that nexus puts before the output, which names every refused host.
const REFUSED_HOSTS_NOTE: &str = "The sandbox refused";
/// The words of a refused login, in lower case.
const UNAUTHORIZED: [&str; 5] = ["401", "e401", "eneedauth", "unauthorized", "authentication"];
/// The paths that shells and the C library try in any case. Relative ones are in the home.
const ALWAYS_TRIED: &str = ".bash_profile .bashrc .config/git .curlrc .profile .terminfo /dev/log \
    /dev/pts /proc /run/dbus /run/nscd /run/systemd /run/user /var/run/dbus /var/run/nscd";
/// The folder whose content differs for each process, so that a rule for it means nothing.
const DESCRIPTORS: &str = "/dev/fd";
/// The system's folders, in which only sockets and devices count.
const SYSTEM: [&str; 5] = ["/dev", "/etc", "/run", "/tmp", "/var"];
/// The sockets whose use is the same as root on this machine.
const ENGINES: [&str; 3] = ["docker.sock", "podman.sock", "containerd.sock"];

/// The observations of a trial.
pub(super) struct Observed<'a> {
    pub(super) sandbox: &'a Sandbox,
    /// The owner's clone, whose path the workspace has.
    pub(super) clone: &'a Path,
    /// The refused hosts and ports.
    pub(super) refused: &'a BTreeSet<String>,
    pub(super) misses: &'a [Miss],
    /// The missed paths of the workspace that the clone ignores, relative to both.
    pub(super) ignored: &'a BTreeSet<PathBuf>,
    pub(super) output: &'a str,
    pub(super) has_failed: bool,
}

impl Observed<'_> {
    /// Returns the findings, starting with those that the output names.
    pub(super) fn hidden(&self) -> Vec<Hidden> {
        let mut all = Vec::from_iter(self.refused.iter().map(|host| self.host(host)));
        all.extend(self.ignored.iter().map(|name| Hidden {
            kind: HiddenKind::IgnoredFile,
            name: name.display().to_string(),
            flag: None,
            is_in_output: self.names_path(name),
        }));
        let mut groups = BTreeMap::<&Path, Vec<&Path>>::new();
        for miss in self.misses.iter().filter(|miss| self.matters(miss)) {
            groups.entry(&miss.top).or_default().push(&miss.path);
        }
        all.extend(groups.iter().filter_map(|(top, paths)| self.path(top, paths)));
        all.extend(self.logins());
        let is_known = |name: &String| nexus_rt::secrets::variable(name).is_some();
        all.extend(self.variables().into_iter().filter(is_known).map(|name| Hidden {
            kind: HiddenKind::Variable,
            flag: Some(format!("--pass-env {name}")),
            name,
            is_in_output: true,
        }));
        all.sort_by_key(|it| (!it.is_in_output, it.kind));
        all.truncate(HIDDEN_MAX);
        all
    }

    /// Returns the words of the output that look like variables which commands do not get.
    pub(super) fn variables(&self) -> Vec<String> {
        let is_name = |word: &&str| {
            let is_upper = |it: char| it.is_ascii_uppercase() || it.is_ascii_digit() || it == '_';
            word.starts_with(|it: char| it.is_ascii_uppercase())
                && word.contains('_')
                && word.chars().all(is_upper)
        };
        let names = BTreeSet::from_iter(self.words().filter(is_name)).into_iter().take(HIDDEN_MAX);
        names.filter(|name| !self.sandbox.has_variable(name)).map(str::to_owned).collect()
    }

    fn lines(&self) -> impl Iterator<Item = &str> {
        self.output.lines().filter(|line| !line.starts_with(REFUSED_HOSTS_NOTE))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.lines().flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && it != '_'))
    }

    /// Errors spell a path in many ways, so its last two names suffice.
    fn names_path(&self, path: &Path) -> bool {
        let path = path.strip_prefix(&self.sandbox.home).unwrap_or(path);
        let end = PathBuf::from_iter(path.iter().skip(path.iter().count().saturating_sub(2)));
        let end = end.to_string_lossy();
        let is_name = |it: char| it.is_alphanumeric() || "-_".contains(it);
        self.lines().any(|line| {
            let mut around = line.match_indices(&*end).map(|(at, _)| line.split_at(at));
            around.any(|(before, rest)| {
                !before.ends_with(is_name) && !rest.split_at(end.len()).1.starts_with(is_name)
            })
        })
    }

    fn host(&self, rule: &str) -> Hidden {
        let port = rule.strip_prefix("localhost:");
        let host = rule.split(':').next().unwrap_or(rule);
        Hidden {
            kind: if port.is_some() { HiddenKind::Port } else { HiddenKind::Host },
            name: rule.to_owned(),
            flag: Some(format!("--allow-host {}", quoted(rule))),
            is_in_output: match port {
                Some(port) => self.words().any(|word| word == port),
                None => self.lines().any(|line| line.to_lowercase().contains(host)),
            },
        }
    }

    fn matters(&self, miss: &Miss) -> bool {
        let Sandbox { home, data, .. } = self.sandbox;
        let path = &miss.path;
        let is_of_system =
            SYSTEM.iter().any(|top| path.starts_with(top) && !path.starts_with(home));
        let is_noise = ALWAYS_TRIED.split_whitespace().any(|it| path.starts_with(home.join(it)))
            || (is_of_system && !is_device(path));
        let is_of_node = [data, Path::new(DESCRIPTORS)].iter().any(|it| path.starts_with(it));
        // A clone of dotfiles is the home itself.
        let is_of_project = path.starts_with(self.clone) && !home.starts_with(self.clone);
        !is_of_node
            && !is_of_project
            && !self.sandbox.is_cache(miss)
            && (!is_noise || self.names_path(path))
    }

    /// Describes the missed paths below one hidden folder.
    fn path(&self, top: &Path, paths: &[&Path]) -> Option<Hidden> {
        let home = &self.sandbox.home;
        let first = *paths.first()?;
        let is_in_output = paths.iter().any(|path| self.names_path(path));
        // A program needs the files beside it too.
        let holds_all =
            |folder: &&Path| folder.is_dir() && paths.iter().all(|it| it.starts_with(folder));
        let folder = first.ancestors().find(holds_all).filter(|it| it.starts_with(top));
        let is_too_wide = |it: &Path| exposes_logins(it, home) || self.clone.starts_with(it);
        let path = folder.filter(|it| !is_too_wide(it)).unwrap_or(first);
        let allow = |end: &str| {
            Some(format!("--allow-path {}", quoted(&format!("{}{end}", path.display()))))
        };
        // The repository chooses what its commands try, so it must not make nexus recommend a key.
        let (kind, flag) = if ENGINES.iter().any(|name| first.ends_with(name)) {
            let name = first.display().to_string();
            return Some(Hidden { kind: HiddenKind::Engine, name, flag: None, is_in_output });
        } else if exposes_logins(path, home) {
            (self.has_failed || is_in_output).then_some((HiddenKind::Login, None))?
        } else if is_device(first) {
            (HiddenKind::Device, allow(":rw"))
        } else {
            (HiddenKind::Path, allow(""))
        };
        Some(Hidden { kind, name: path.display().to_string(), flag, is_in_output })
    }

    /// Returns the settings whose credentials were withheld, if a server has refused a login.
    fn logins(&self) -> Vec<Hidden> {
        let is_refusal = |word: &str| UNAUTHORIZED.contains(&word.to_lowercase().as_str());
        if !self.has_failed || !self.words().any(is_refusal) {
            return Vec::new();
        }
        let names = self.sandbox.withheld_logins().into_iter().map(|it| it.display().to_string());
        let login = |name: String| Hidden {
            kind: HiddenKind::Login,
            flag: Some(format!("--allow-path {}", quoted(&name))),
            name,
            is_in_output: true,
        };
        names.map(login).collect()
    }
}

fn is_device(path: &Path) -> bool {
    let kind = path.metadata().map(|found| found.file_type());
    kind.is_ok_and(|kind| kind.is_socket() || kind.is_char_device() || kind.is_block_device())
}

/// Returns the flags without which a failed command cannot pass. They go to the Inbox, which has no
/// room for warnings, so they expose no login.
pub(super) fn missing_rules(hidden: &[Hidden]) -> Vec<String> {
    let is_cause = |it: &&Hidden| {
        it.is_in_output && !matches!(it.kind, HiddenKind::Login | HiddenKind::Variable)
    };
    hidden.iter().filter(is_cause).filter_map(|it| it.flag.clone()).take(FLAGS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the findings for some files of a new home, as `Kind name flag`, and the rules.
    fn find(files: &[&str], output: &str) -> (Vec<String>, String) {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path();
        let miss = |name: &&str| {
            let path = home.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, "_authToken=1").unwrap();
            let depth = if name.starts_with(".cache") { 3 } else { 1 };
            Miss { path, top: home.join(PathBuf::from_iter(name.split('/').take(depth))) }
        };
        let sandbox = Sandbox { home: home.into(), data: home.join("data"), ..Sandbox::default() };
        let observed = Observed {
            sandbox: &sandbox,
            clone: &home.join("code/shop"),
            refused: &["git.test".into(), "localhost:5432".into()].into(),
            misses: &Vec::from_iter(files.iter().map(miss)),
            ignored: &BTreeSet::new(),
            output,
            has_failed: true,
        };
        let hidden = observed.hidden();
        let short = |text: String| text.replace(home.to_str().unwrap(), "~");
        let line = |it: &Hidden| short(format!("{:?} {} {}", it.kind, it.name, it.flag.is_some()));
        let paths = hidden.iter().filter(|it| it.name.starts_with('/'));
        (paths.map(line).collect(), short(missing_rules(&hidden).join(" ")))
    }

    #[test]
    fn only_what_the_output_names_pauses_the_worker() {
        for (output, rules) in [
            ("server at \"localhost\" (::1), port 5432 failed", "--allow-host localhost:5432"),
            ("fatal: unable to access 'https://Git.test/a'\r\n", "--allow-host git.test"),
            ("cat: x/../my prices: No such file", "--allow-path '~/my prices'"),
            ("cannot open tool/lib/a.so", "--allow-path ~/tool/lib"),
            ("The sandbox refused git.test, localhost:5432.\nexpected 54321", ""),
            ("cat: ~/.netrc, ~/.ssh/id, my prices2: No such file", ""),
            ("npm error code E401", ""),
        ] {
            let files = ["my prices", "tool/lib/a.so", ".netrc", ".ssh/id", ".npmrc"];
            assert_eq!(find(&files, output).1, rules, "{output}");
        }
    }

    #[test]
    fn keys_and_engines_are_named_without_a_flag_and_caches_and_sources_not_at_all() {
        let files = ["code/shop/src/a.py", ".ssh/id", ".bashrc", ".cache/tool/a", "data/token"];
        assert_eq!(find(&files, "").0, ["Login ~/.ssh/id false"]);
        assert_eq!(find(&["run/docker.sock"], "").0, ["Engine ~/run/docker.sock false"]);
        assert_eq!(find(&["code/a.csv"], "").0, ["Path ~/code/a.csv true"]);
    }

    #[test]
    fn refused_login_names_the_settings_that_lost_their_token() {
        assert!(find(&[".npmrc"], "npm error code E401").0.contains(&"Login ~/.npmrc true".into()));
        assert!(!find(&[".npmrc"], "4010 tests").0.contains(&"Login ~/.npmrc true".into()));
    }
}
