//! The [`Vendor`] trait, and the static facts about an agent.

use std::ffi::OsStr;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;

use crate::driver::{Driver, Endpoints};
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::login::Login;
use crate::sessions::SessionReader;
use crate::transfer::Transfer;

/// Everything that nexus knows about one coding agent.
pub trait Vendor: Debug + Sync {
    /// Returns the static facts.
    fn info(&self) -> &'static Info;

    /// Returns the parser of the agent's session files.
    fn sessions(&self) -> &'static dyn SessionReader;

    /// Returns the driver that runs turns, if nexus can start the agent.
    fn driver(&self) -> Option<&'static dyn Driver>;

    /// Returns the installer that connects the agent to nexus.
    fn installer(&self) -> &'static dyn Installer;

    /// Returns the version without running the binary, if `--version` is too slow for lists. It is
    /// empty if it is unknown.
    fn read_version(&self, _program: &Path) -> Option<String> {
        None
    }

    /// Returns the files that hold the user's login, relative to the configuration folder.
    fn login_files(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the format of the login, if its first file can be passed to containers.
    fn login(&self) -> Option<&'static dyn Login> {
        None
    }

    /// Returns the hooks, if the agent can report its turns and receive messages.
    fn hooks(&self) -> Option<&'static dyn Hooks> {
        None
    }

    /// Returns the transfer rules, if sessions can move to another machine.
    fn transfer(&self) -> Option<&'static dyn Transfer> {
        None
    }

    /// Returns the endpoint support, if the agent can use other models.
    fn endpoints(&self) -> Option<&'static dyn Endpoints> {
        None
    }
}

/// A vendor from a registry.
pub type VendorRef = &'static dyn Vendor;

/// Static facts about an agent.
#[derive(Debug)]
pub struct Info {
    /// The id and the display name.
    pub kind: AgentKind,
    /// The configuration folder, relative to the user's home.
    pub home: &'static str,
    /// The environment variable that overrides the configuration folder.
    pub home_variable: Option<&'static str>,
    /// The folder of the session files, relative to the configuration folder.
    pub sessions_folder: &'static str,
    /// The name of the binary.
    pub binary: &'static str,
    /// Additional folders to search for the binary, relative to the user's home.
    pub binary_folders: &'static [&'static str],
    /// A second name of the binary, which unrelated programs use too.
    pub shared_name: Option<SharedName>,
    /// The shell command that installs the agent.
    pub install_command: &'static str,
    /// The shell command that logs the user in.
    pub login_command: &'static str,
    /// The marks of the agent's processes.
    pub process: ProcessPattern,
    /// The variables that a run inherits.
    pub environment: EnvironmentRules,
}

/// A binary name that needs a check before it counts as the agent's.
#[derive(Debug)]
pub struct SharedName {
    /// The name.
    pub name: &'static str,
    /// Recognises the binary without running it.
    pub matches_file: fn(&Path) -> bool,
    /// Recognises the output of `--version` or `--help`.
    pub matches_output: fn(&str) -> bool,
}

/// Marks that identify an agent in the process table.
#[derive(Debug)]
pub struct ProcessPattern {
    /// Lower-case names of the binary.
    pub names: &'static [&'static str],
    /// Part of the script's path, when a JavaScript runtime runs the agent.
    pub package: Option<&'static str>,
    /// Part of the path of an unrelated application with the same name.
    pub unrelated_path: Option<&'static str>,
    /// The argument of a helper process, which does not count as an agent.
    pub helper_argument: Option<&'static str>,
    /// The argument of a server, which hosts several sessions and must not be killed for one.
    pub server_argument: Option<&'static str>,
    /// Part of the command line of the shells in which the agent runs commands.
    pub tool_shell: Option<&'static str>,
    /// Set if the agent reports a session only with its first prompt.
    pub silent_terminal: Option<TerminalPattern>,
}

/// Marks that tell an agent's terminals from its other processes.
#[derive(Debug)]
pub struct TerminalPattern {
    /// The subcommands and options with which it shows no session.
    pub headless: &'static [&'static str],
    /// The starts of the arguments that choose another folder than the working directory.
    pub folder_arguments: &'static [&'static str],
}

impl ProcessPattern {
    /// Matches processes by name only.
    pub const fn named(names: &'static [&'static str]) -> Self {
        Self {
            names,
            package: None,
            unrelated_path: None,
            helper_argument: None,
            server_argument: None,
            tool_shell: None,
            silent_terminal: None,
        }
    }
}

/// Rules for the environment of a run, which otherwise gets no variable that looks like a secret.
#[derive(Debug)]
pub struct EnvironmentRules {
    /// Prefixes of the agent's own variables, which it always inherits.
    pub prefixes: &'static [&'static str],
    /// Switch variables, each with the prefixes that the agent inherits while the switch is on.
    pub switches: &'static [(&'static str, &'static [&'static str])],
    /// Variables by which the agent marks its child processes; a final `*` matches any suffix.
    /// No run inherits them: the agent would refuse to start, or mistake itself for the parent.
    pub nested: &'static [&'static str],
    /// Variables that `nexus service install` copies from the shell, besides
    /// [`Info::home_variable`]. Never a secret: other users can read the service's definition.
    pub service: &'static [&'static str],
}

impl EnvironmentRules {
    /// Passes on the variables with these prefixes.
    pub const fn own(prefixes: &'static [&'static str]) -> Self {
        Self { prefixes, switches: &[], nested: &[], service: &[] }
    }
}

impl dyn Vendor {
    /// Returns the agent's id as the API has it.
    pub fn kind(&self) -> AgentKind {
        self.info().kind
    }

    /// Returns the agent's id as text, such as `claude`.
    pub fn id(&self) -> &'static str {
        self.kind().id()
    }

    /// Returns the display name, such as `Claude Code`.
    pub fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// Returns the default configuration folder of a user.
    pub fn default_home(&self, user_home: &Path) -> PathBuf {
        user_home.join(self.info().home)
    }

    /// Returns true if the agent has a configuration folder, or a binary named like its id.
    pub fn is_present(&self, user_home: &Path, search_path: &OsStr) -> bool {
        self.default_home(user_home).is_dir() || find_program(self.id(), search_path).is_some()
    }
}

/// Finds a program in the absolute folders of a `PATH`. On Windows, it may be a `.cmd` launcher.
pub(crate) fn find_program(name: &str, search_path: &OsStr) -> Option<PathBuf> {
    std::env::split_paths(search_path).filter(|folder| folder.is_absolute()).find_map(|folder| {
        let suffixes = nexus_rt::platform::PROGRAM_SUFFIXES.iter();
        suffixes.map(|suffix| folder.join(format!("{name}{suffix}"))).find(|path| path.is_file())
    })
}

impl PartialEq for dyn Vendor {
    fn eq(&self, other: &Self) -> bool {
        self.kind() == other.kind()
    }
}

impl Eq for dyn Vendor {}
