//! GitHub Copilot CLI.

mod driver;
mod hooks;
mod install;
mod sessions;
mod workspace;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, TerminalPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Copilot,
    home: ".copilot",
    home_variable: Some("COPILOT_HOME"),
    sessions_folder: "session-state",
    binary: "copilot",
    binary_folders: &[],
    shared_name: None,
    install_command: "npm install -g @github/copilot",
    login_command: "copilot login",
    process: ProcessPattern {
        package: Some("@github/copilot/"),
        silent_terminal: Some(TerminalPattern {
            headless: &["--acp", "-p", "--prompt"],
            folder_arguments: &["-C"],
        }),
        ..ProcessPattern::named(&["copilot"])
    },
    environment: EnvironmentRules {
        nested: &["COPILOT_CLI", "COPILOT_AGENT_SESSION_ID"],
        service: &["COPILOT_MODEL", "COPILOT_PROVIDER_BASE_URL", "COPILOT_PROVIDER_TYPE"],
        // `GH_TOKEN` and `GITHUB_TOKEN` also log in, but would let a run push to repositories.
        ..EnvironmentRules::own(&["COPILOT_"])
    },
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Copilot;

impl Vendor for Copilot {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::CopilotSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::DRIVER)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::INSTALLER
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::CopilotHooks)
    }
}
