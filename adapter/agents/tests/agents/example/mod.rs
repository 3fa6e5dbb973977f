//! A complete vendor for an invented agent, built from the public API of `nexus_vendors` alone.

mod driver;
mod sessions;

use nexus_contract::agents::{AgentKind, AgentName};
use nexus_vendors::driver::Driver;
use nexus_vendors::install::{Installer, Layout, McpJson};
use nexus_vendors::sessions::SessionReader;
use nexus_vendors::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Unpublished(&AgentName { id: "example", name: "Example CLI" }),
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

static INSTALLER: McpJson = McpJson {
    layout: Layout::servers("settings.json", ".example/settings.json"),
    note: "restart Example CLI to load the MCP server",
};

#[derive(Debug)]
pub(crate) struct Example;

impl Vendor for Example {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::ExampleSessions
    }

    fn driver(&self) -> &'static dyn Driver {
        &driver::ExampleDriver
    }

    fn installer(&self) -> &'static dyn Installer {
        &INSTALLER
    }
}
