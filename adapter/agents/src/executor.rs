//! The place in which a task's commands run: the host, a sandbox or a container.
//!
//! Agents, `setup`, commit hooks and checks all start through [`Started::command`]. The result is
//! an ordinary child process, so timeouts, fences and kills work the same everywhere.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_rt::secrets::{self, Redactor};

use crate::containers::{self, Container, Mount};
use crate::runs::environment::{self, ENV_RUN};
use crate::sandbox::{self, Additions, Sandbox};

/// The description of a place for commands.
#[derive(Debug, Clone)]
pub enum Executor {
    /// The host, without confinement.
    Host {
        /// The `PATH`; `None` for the node's.
        path: Option<OsString>,
        /// The names of the variables and secrets that the owner passes.
        variables: Vec<String>,
        /// The name of a [`containers::ComposeProject`].
        compose_project: Option<String>,
    },
    /// A sandbox with the host's toolchains.
    Sandbox(Box<Sandbox>),
    /// A container.
    Container(Box<Container>),
}

impl Executor {
    /// The host, with the node's `PATH`.
    pub const HOST: Self = Self::Host { path: None, variables: Vec::new(), compose_project: None };

    /// Adds a mount, unless its target has one. The host sees everything already.
    pub(crate) fn add_mount(&mut self, mount: Mount) {
        let mounts = match self {
            Self::Host { .. } => return,
            Self::Sandbox(sandbox) => &mut sandbox.mounts,
            Self::Container(container) => &mut container.mounts,
        };
        if mounts.iter().all(|known| known.target != mount.target) {
            mounts.push(mount);
        }
    }

    /// Returns the same place without the project's services, which may need what `setup` installs.
    #[must_use]
    pub fn for_setup(mut self) -> Self {
        match &mut self {
            Self::Host { .. } => {}
            Self::Sandbox(sandbox) => sandbox.additions.services.clear(),
            Self::Container(container) => container.additions.services.clear(),
        }
        self
    }

    /// Gives a check these variables and services, and lets it fail with a service.
    pub fn require(&mut self, additions: &Additions) {
        let (own, requires_services) = match self {
            Self::Host { .. } => return,
            Self::Sandbox(it) => (&mut it.additions, &mut it.requires_services),
            Self::Container(it) => (&mut it.additions, &mut it.requires_services),
        };
        own.clone_from(additions);
        *requires_services = true;
    }

    /// Returns the same place with the downloads of checks, which no agent can change.
    #[must_use]
    pub fn for_checks(mut self) -> Self {
        if let Self::Sandbox(sandbox) = &mut self {
            sandbox.downloads = sandbox.downloads.of_checks();
        }
        self
    }

    /// Returns the same place with downloads that the owner's own tasks never use.
    #[must_use]
    pub fn for_colleagues(mut self) -> Self {
        if let Self::Sandbox(sandbox) = &mut self {
            sandbox.downloads = sandbox.downloads.of_colleagues();
        }
        self
    }

    /// Returns a redactor for the stored secrets, and the passed variables that look like secrets.
    pub(crate) fn redactor(&self) -> Redactor {
        let names: Vec<&String> = match self {
            Self::Host { variables, .. } => variables.iter().collect(),
            Self::Sandbox(sandbox) => sandbox.rules.variables.iter().collect(),
            Self::Container(container) => container.variables.0.keys().collect(),
        };
        let secret = names.into_iter().filter(|name| environment::looks_secret(name));
        let values = secret.filter_map(|name| secrets::variable(name)?.into_string().ok());
        Redactor::new(values.collect())
    }

    /// Prepares the place for one program.
    pub(crate) fn start(self) -> io::Result<Started> {
        Ok(match self {
            Self::Host { path, variables, compose_project } => {
                Started::Host { path, variables, compose_project }
            }
            Self::Sandbox(sandbox) => Started::Sandbox(sandbox::Instance::create(&sandbox, None)?),
            Self::Container(container) => {
                Started::Container(Box::new(containers::Instance::create(*container)?))
            }
        })
    }
}

/// A place that is ready for one program. Dropping it removes it.
#[derive(Debug)]
pub(crate) enum Started {
    Host { path: Option<OsString>, variables: Vec<String>, compose_project: Option<String> },
    Sandbox(sandbox::Instance),
    Container(Box<containers::Instance>),
}

impl Started {
    /// Returns the command that starts a program in a folder. Its processes get `mark`.
    pub(crate) fn command(&self, mark: &str, folder: &Path, program: &Path) -> Command {
        let mut command = match self {
            Self::Host { path, variables, compose_project } => {
                let mut command = Command::new(program);
                command.env_clear().envs(environment::of_command(std::env::vars_os()));
                command.envs(secrets::named(variables));
                command.envs(path.iter().map(|path| ("PATH", path)));
                command.envs(compose_project.iter().map(|name| ("COMPOSE_PROJECT_NAME", name)));
                command.env(ENV_RUN, mark).current_dir(folder);
                return command;
            }
            Self::Sandbox(instance) => instance.command(mark, folder),
            Self::Container(instance) => instance.command(mark, folder),
        };
        command.arg(program);
        command
    }

    /// Returns the host's path of [`containers::RUN_FOLDER`].
    pub(crate) fn run_folder(&self) -> Option<PathBuf> {
        match self {
            Self::Host { .. } => None,
            Self::Sandbox(instance) => Some(instance.run_folder()),
            Self::Container(instance) => Some(instance.run_folder()),
        }
    }

    /// Returns the error if the place has failed, rather than its program. `errors` is the standard
    /// error of the command.
    pub(crate) fn failure(&self, code: Option<i32>, errors: &str) -> Option<String> {
        match self {
            Self::Host { .. } => None,
            Self::Sandbox(instance) => instance.failure(),
            Self::Container(_) => containers::engine_error(code, errors),
        }
    }

    /// Removes the place, and waits until it is gone.
    pub(crate) async fn remove(self) {
        if let Self::Container(instance) = self {
            instance.remove().await;
        }
    }
}
