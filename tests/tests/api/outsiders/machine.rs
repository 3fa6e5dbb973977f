//! A person's machine: a node, and a home folder in which their commands run.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use nexus_tests::agent::Home;
use nexus_tests::command::{self, Output};
use nexus_tests::process::{Node, TIMEOUT};
use nexus_tests::wait;
use serde_json::Value;

/// The machine `NAME-desk` of the person `NAME`.
pub(super) struct Machine {
    pub(super) owner: String,
    pub(super) node: Node,
    pub(super) home: Home,
}

impl Machine {
    /// Starts a cluster.
    pub(super) async fn found(owner: &str) -> Self {
        let mut machine = Self::new(owner);
        machine.node.start(&[]).await;
        machine.wait_for_owner().await;
        machine
    }

    /// Joins as another person, with an invite that has this flag.
    pub(super) async fn join(owner: &str, inviter: &Self, flag: &str) -> Self {
        let mut machine = Self::new(owner);
        machine.node.join_as_colleague(&inviter.node, &[flag]).await;
        machine.wait_for_owner().await;
        machine
    }

    fn new(owner: &str) -> Self {
        let home = Home::new();
        // No command may reach the host's service manager.
        for manager in ["bin/systemctl", "bin/launchctl"] {
            let program = home.path().join(manager);
            std::fs::write(&program, "#!/bin/sh\nexit 1\n").unwrap();
            std::fs::set_permissions(program, Permissions::from_mode(0o755)).unwrap();
        }

        let mut setup = home.setup();
        setup.variables = environment(owner, &home);
        let node = Node::with(&format!("{owner}-desk"), setup);
        Self { owner: owner.to_owned(), node, home }
    }

    async fn wait_for_owner(&self) {
        wait::until("the machine's owner", TIMEOUT, async || {
            let owner = self.listed_owner().await;
            if owner == self.owner { Ok(()) } else { Err(owner) }
        })
        .await;
    }

    /// Returns the owner that the cluster lists for this machine.
    pub(super) async fn listed_owner(&self) -> String {
        let owners = self.nexus(&["machine", "owner"]).await.stdout;
        let mut words = owners.split_whitespace().skip_while(|word| *word != self.node.name());
        words.nth(1).unwrap_or_default().to_owned()
    }

    /// Returns a `nexus` command of the owner.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.node.command(arguments);
        command.current_dir(self.home.path()).envs(environment(&self.owner, &self.home));
        command
    }

    /// Runs a `nexus` command that must succeed.
    pub(super) async fn nexus(&self, arguments: &[&str]) -> Output {
        command::run(self.command(arguments)).await.success()
    }

    /// Requests a route that must answer.
    pub(super) async fn get(&self, path: &str) -> Value {
        let answer = self.node.http().get(path).await;
        answer.unwrap_or_else(|failed| panic!("{path} on {}: {failed}", self.node.name()))
    }
}

/// Returns the variables that keep a person's processes in their own home.
pub(super) fn environment(user: &str, home: &Home) -> Vec<(String, String)> {
    let mut variables = home.setup().variables;
    variables.push(("USER".to_owned(), user.to_owned()));
    variables.push(("HOME".to_owned(), home.path().display().to_string()));
    let config = home.path().join(".config");
    variables.push(("XDG_CONFIG_HOME".to_owned(), config.display().to_string()));
    variables
}
