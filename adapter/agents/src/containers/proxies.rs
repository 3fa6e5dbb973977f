//! Keeps the owner's proxy settings out of containers and builds.
//!
//! Podman copies the proxy variables of its environment, and Docker those of its `config.json`. A
//! proxy's URL may contain a password, and the output of tasks and builds is shared.

use super::Engine;

/// The variables that Docker sets, each in upper and in lower case. `entry.sh` lists them too.
const VARIABLES: [&str; 5] = ["HTTP_PROXY", "HTTPS_PROXY", "FTP_PROXY", "ALL_PROXY", "NO_PROXY"];

impl Engine {
    /// Returns the options that keep the proxies out of a container. The variables that the owner
    /// has named are set later, by `entry.sh`.
    pub(super) fn run_proxy_options(&self) -> Vec<String> {
        self.proxy_options("--env", &[])
    }

    /// Returns the options that keep the proxies out of a build, except those that the owner has
    /// named.
    pub(super) fn build_proxy_options(&self, named: &[String]) -> Vec<String> {
        self.proxy_options("--build-arg", named)
    }

    fn proxy_options(&self, option: &str, named: &[String]) -> Vec<String> {
        if self.is_podman {
            return vec!["--http-proxy=false".to_owned()];
        }

        // Docker has no such switch, but it leaves a variable alone that the command line sets.
        let is_named = |variable: &str| named.iter().any(|it| it.eq_ignore_ascii_case(variable));
        VARIABLES
            .into_iter()
            .filter(|variable| !is_named(variable))
            .flat_map(|variable| [variable.to_owned(), variable.to_lowercase()])
            .map(|variable| format!("{option}={variable}="))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn docker_gets_an_empty_value_that_the_entry_script_removes() {
        let options = Engine::stub(false, false).run_proxy_options();
        assert_eq!(options.len(), 10);
        let script = include_str!("entry.sh");
        for option in options {
            let variable = option.strip_prefix("--env=").unwrap().strip_suffix('=').unwrap();
            assert!(script.contains(variable), "{variable}");
        }
    }

    #[test]
    fn build_gets_only_the_proxy_that_the_owner_has_named() {
        let options = Engine::stub(false, false).build_proxy_options(&["https_proxy".to_owned()]);
        assert!(options.contains(&"--build-arg=http_proxy=".to_owned()), "{options:?}");
        assert!(!options.join(" ").to_lowercase().contains("https_proxy"), "{options:?}");
    }
}
