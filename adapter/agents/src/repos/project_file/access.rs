//! The hosts and paths that the comments of `.nexus.toml` ask for.
//!
//! They allow nothing: each machine's owner does. They are comments, because a release that does
//! not know a key refuses the whole file.

use std::path::Path;

use nexus_contract::repos::WorkerRules;
use nexus_git::files;
use nexus_vendors::driver::task_sandbox::without_dots;
use nexus_vendors::install::quoted;

use super::ProjectFile;
use crate::sandbox::parse_host;

/// The number of hosts and paths together that a file may ask for.
const REQUESTS_MAX: usize = 20;

/// Requests, each as the flag of `nexus repo add` takes it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Access {
    /// The hosts, and this machine's ports.
    pub hosts: Vec<String>,
    /// The absolute paths.
    pub paths: Vec<String>,
}

impl Access {
    /// Reads the requests of the file in a workspace, for the owner's clone and home.
    ///
    /// # Errors
    /// If a request is invalid, or there are too many.
    pub fn read(workspace: &Path, clone: &Path, home: &Path) -> Result<Self, String> {
        let bytes = files::read(&workspace.join(ProjectFile::NAME), ProjectFile::BYTES_MAX);
        Self::parse(&String::from_utf8_lossy(&bytes.unwrap_or_default()), clone, home)
    }

    fn parse(text: &str, clone: &Path, home: &Path) -> Result<Self, String> {
        let mut access = Self::default();
        let lines = text.trim_start_matches('\u{feff}').lines();
        for comment in lines.filter_map(|line| line.trim_start().strip_prefix('#')) {
            let Some((key, value)) = comment.split_once(':') else { continue };
            // A further comment may give the reason.
            let value = value.split(" #").next().unwrap_or(value).trim();
            match key.trim().to_lowercase().as_str() {
                "allow-host" => access.hosts.push(parse_host(value)?),
                "allow-path" => access.paths.push(parse_path(value, clone, home)?),
                _ => {}
            }
        }

        for list in [&mut access.hosts, &mut access.paths] {
            list.sort();
            list.dedup();
        }
        if access.hosts.len() + access.paths.len() > REQUESTS_MAX {
            return Err(format!(
                "{} asks for over {REQUESTS_MAX} hosts and paths",
                ProjectFile::NAME
            ));
        }
        Ok(access)
    }

    /// Returns the requests that the owner's rules lack.
    #[must_use]
    pub fn beyond(mut self, rules: &WorkerRules) -> Self {
        self.hosts.retain(|host| !rules.hosts.contains(host));
        self.paths.retain(|path| {
            !rules.paths.contains(path) && !rules.paths.contains(&format!("{path}:rw"))
        });
        self
    }

    /// Returns whether there is no request.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.paths.is_empty()
    }

    /// Returns the flags of `nexus repo add` that allow them all.
    #[must_use]
    pub fn flags(&self) -> String {
        let hosts = self.hosts.iter().map(|host| format!("--allow-host {}", quoted(host)));
        let paths = self.paths.iter().map(|path| format!("--allow-path {}", quoted(path)));
        Vec::from_iter(hosts.chain(paths)).join(" ")
    }
}

/// Makes a path absolute. It may start in the clone or with `~`, and end with `:rw`.
fn parse_path(text: &str, clone: &Path, home: &Path) -> Result<String, String> {
    let plain = text.strip_suffix(":ro").unwrap_or(text);
    let (name, suffix) = plain.strip_suffix(":rw").map_or((plain, ""), |name| (name, ":rw"));
    if name.is_empty() || name.contains(':') || name.contains(char::is_control) {
        return Err(format!("invalid path {text:.100?}: use a form such as ../fixtures or ~/data"));
    }
    let path = match Path::new(name).strip_prefix("~") {
        Ok(below) => home.join(below),
        Err(_) => clone.join(name),
    };
    Ok(format!("{}{suffix}", without_dots(&path).display()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn parse(text: &str) -> Result<Access, String> {
        Access::parse(text, Path::new("/home/ann/shop"), Path::new("/home/ann"))
    }

    #[test]
    fn comments_become_flags_without_those_that_are_allowed() {
        let text = "\u{feff}# Allow-Host: GitHub.com  # for pre-commit\r\n\
                    #allow-host:localhost:5432\n# allow-path: ../my prices\n  \
                    # allow-path: ~/cache/:rw\n# allow-path: data\n\
                    # note: none\ncheck = 'echo # allow-host: a.test'";
        let rules = WorkerRules {
            hosts: vec!["localhost:5432".into()],
            paths: vec!["/home/ann/shop/data:rw".into()],
            ..WorkerRules::default()
        };
        assert_eq!(
            parse(text).unwrap().beyond(&rules).flags(),
            "--allow-host github.com --allow-path /home/ann/cache:rw --allow-path '/home/ann/my \
             prices'"
        );
    }

    #[test]
    fn invalid_and_excessive_requests_are_errors() {
        let many = String::from_iter((0..21).map(|it| format!("# allow-host: h{it}.test\n")));
        for text in ["# allow-host: a b", "# allow-path:", "# allow-path: /:rw:ro:rw", &many] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn paths_are_absolute_and_have_no_dots(name in r"(~|/|\.\.|\.|a|é| |:rw){0,8}") {
            for path in parse(&format!("# allow-path: {name}")).unwrap_or_default().paths {
                let path = Path::new(path.strip_suffix(":rw").unwrap_or(&path));
                prop_assert!(path.is_absolute() && path.iter().all(|part| part != ".."));
            }
        }
    }
}
