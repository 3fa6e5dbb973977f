//! Codex.

pub(crate) mod driver;
mod endpoints;
mod hooks;
mod install;
mod login;
mod sessions;
mod transfer;

use nexus_contract::agents::AgentKind;

use crate::driver::{Driver, Endpoints};
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::login::Login;
use crate::sessions::SessionReader;
use crate::transfer::Transfer;
use crate::{EnvironmentRules, Info, ProcessPattern, TerminalPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Codex,
    home: ".codex",
    home_variable: Some("CODEX_HOME"),
    sessions_folder: "sessions",
    binary: "codex",
    binary_folders: &[],
    shared_name: None,
    install_command: "npm install -g @openai/codex",
    login_command: "codex login",
    process: ProcessPattern {
        package: Some("@openai/codex/"),
        server_argument: Some("app-server"),
        silent_terminal: Some(TerminalPattern {
            headless: &["app-server", "exec", "exec-server", "mcp-server", "queue", "sandbox"],
            folder_arguments: &["-C", "--cd"],
        }),
        ..ProcessPattern::named(&["codex"])
    },
    environment: EnvironmentRules {
        service: &["OPENAI_BASE_URL"],
        ..EnvironmentRules::own(&["OPENAI_", "CODEX_"])
    },
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Codex;

impl Vendor for Codex {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::CodexSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::CodexDriver)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::CodexInstaller
    }

    fn login_files(&self) -> &'static [&'static str] {
        &["auth.json"]
    }

    fn login(&self) -> Option<&'static dyn Login> {
        Some(&login::CodexLogin)
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::CodexHooks)
    }

    fn transfer(&self) -> Option<&'static dyn Transfer> {
        Some(&transfer::CodexTransfer)
    }

    fn endpoints(&self) -> Option<&'static dyn Endpoints> {
        Some(&endpoints::CodexEndpoints)
    }
}
