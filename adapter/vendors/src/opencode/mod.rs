//! OpenCode, versions 1 and 2.

mod install;
mod sessions;

use nexus_contract::agents::AgentKind;

use crate::acp::Acp;
use crate::driver::Driver;
use crate::install::Installer;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Opencode,
    home: ".config/opencode",
    home_variable: Some("OPENCODE_CONFIG_DIR"),
    // OpenCode has no such folder: see `sessions.rs`.
    sessions_folder: "sessions",
    binary: "opencode",
    binary_folders: &[".opencode/bin"],
    shared_name: None,
    install_command: "npm install -g @opencode/cli",
    login_command: "opencode auth login",
    process: ProcessPattern {
        server_argument: Some("serve"),
        ..ProcessPattern::named(&["opencode"])
    },
    environment: EnvironmentRules {
        nested: &["OPENCODE_SESSION_ID", "OPENCODE_TERMINAL"],
        ..EnvironmentRules::own(&["OPENCODE_"])
    },
};

static DRIVER: Acp = Acp::new(&["acp"]);

/// The vendor.
#[derive(Debug)]
pub(crate) struct Opencode;

impl Vendor for Opencode {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::OpencodeSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&DRIVER)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::INSTALLER
    }
}
