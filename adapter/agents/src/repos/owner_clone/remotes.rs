//! Chooses the remote that counts as origin, and the one that takes the branches of pull requests.
//!
//! Both are `origin`, unless the owner contributes through a fork.

use nexus_git::GitError;

use super::{OwnerClone, REMOTE};

/// The setting that names the remote whose branches nexus follows.
const ORIGIN: &str = "nexus.origin";
/// The setting that names the remote of the owner's fork.
const FORK: &str = "nexus.fork";

impl OwnerClone {
    /// Returns the same clone, with the fork in the place of origin if it has one.
    #[must_use]
    pub fn for_pull_requests(self) -> Self {
        Self { is_for_pull_requests: true, ..self }
    }

    /// Returns the name of the remote that counts as origin.
    ///
    /// # Errors
    /// If the config cannot be read.
    pub fn origin_name(&self) -> Result<String, GitError> {
        let fork = if self.is_for_pull_requests { self.fork_name()? } else { None };
        Ok(fork.or(self.chosen_origin()?).unwrap_or_else(|| "origin".to_owned()))
    }

    /// Returns the remote that the config names in place of `origin`.
    ///
    /// # Errors
    /// If the config cannot be read.
    pub fn chosen_origin(&self) -> Result<Option<String>, GitError> {
        self.remote_in(ORIGIN)
    }

    /// Returns the name of the fork's remote.
    ///
    /// # Errors
    /// If the config cannot be read.
    pub fn fork_name(&self) -> Result<Option<String>, GitError> {
        self.remote_in(FORK)
    }

    /// Returns the URL of a remote, after `insteadOf`.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn url_of(&self, remote: &str) -> Result<Option<String>, GitError> {
        self.git().line(&["remote", "get-url", "--", remote])
    }

    /// Returns the names of the owner's remotes.
    ///
    /// # Errors
    /// If git fails.
    pub fn remotes(&self) -> Result<Vec<String>, GitError> {
        let names = self.git().text(&["remote"])?;
        Ok(names
            .lines()
            .filter(|it| *it != REMOTE && !it.starts_with('-'))
            .map(Into::into)
            .collect())
    }

    /// Follows the remote `parent`, and pushes the branches of pull requests to `fork`.
    ///
    /// # Errors
    /// If the config cannot be written.
    pub fn use_fork(&self, parent: &str, fork: &str) -> Result<(), GitError> {
        self.git().run(&["config", "--local", FORK, fork])?;
        self.git().run(&["config", "--local", ORIGIN, parent]).map(drop)
    }

    /// Returns the remotes of the fork and of origin that the config names.
    ///
    /// # Errors
    /// If the config cannot be read.
    pub fn chosen_remotes(&self) -> Result<[Option<String>; 2], GitError> {
        Ok([self.fork_name()?, self.chosen_origin()?])
    }

    /// Returns the config to a result of [`Self::chosen_remotes`].
    ///
    /// # Errors
    /// If the config cannot be written.
    pub fn restore_remotes(&self, earlier: [Option<String>; 2]) -> Result<(), GitError> {
        if self.chosen_remotes()? == earlier {
            return Ok(());
        }
        for (name, remote) in [FORK, ORIGIN].into_iter().zip(earlier) {
            match remote {
                Some(remote) => drop(self.git().run(&["config", "--local", name, &remote])?),
                None => drop(self.git().line(&["config", "--local", "--unset", name])?),
            }
        }
        Ok(())
    }

    /// Undoes [`Self::use_fork`].
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn forget_fork(&self) -> Result<(), GitError> {
        if self.fork_name()?.is_some() {
            for name in [ORIGIN, FORK] {
                self.git().line(&["config", "--local", "--unset", name])?;
            }
        }
        Ok(())
    }

    fn remote_in(&self, setting: &str) -> Result<Option<String>, GitError> {
        Ok(self.setting(setting)?.filter(|name| !name.is_empty() && !name.starts_with('-')))
    }
}
