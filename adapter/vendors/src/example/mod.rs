//! An invented agent, which proves that a vendor needs no code outside its folder.
//!
//! Only the feature `example-vendor` compiles it. The script `example-cli` plays the agent.

mod driver;
mod hooks;
mod install;
mod sessions;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Example,
    home: ".example",
    home_variable: Some("EXAMPLE_HOME"),
    sessions_folder: "chats",
    binary: "example-cli",
    binary_folders: &[".example/bin"],
    shared_name: None,
    install_command: "npm install -g example-cli",
    login_command: "example-cli login",
    process: ProcessPattern::named(&["example-cli"]),
    environment: EnvironmentRules::own(&["EXAMPLE_"]),
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Example;

impl Vendor for Example {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::ExampleSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::ExampleDriver)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::ExampleInstaller
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::ExampleHooks)
    }
}
