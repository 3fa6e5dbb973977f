//! Exceptions to git's fixed settings, for commands that act on behalf of a clone's owner.

use std::time::Duration;

use crate::Git;

impl Git {
    /// Leaves these settings and variables to git's config and the node's environment, instead of
    /// overriding them. Use it only where git reads no config that an agent can write.
    pub fn inherit(mut self, names: &[&'static str]) -> Self {
        self.inherited.extend(names);
        self
    }

    /// Replaces the default timeout.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Makes ssh and credential helpers fail instead of asking for a password or a confirmation.
    pub fn without_prompts(self) -> Self {
        // ssh would otherwise open the node's terminal.
        self.env("SSH_ASKPASS", "false")
            .env("SSH_ASKPASS_REQUIRE", "force")
            .env("GCM_INTERACTIVE", "never")
            .set("credential.interactive", "false")
    }
}
