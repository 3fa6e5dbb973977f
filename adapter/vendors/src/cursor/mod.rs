//! Cursor.

mod binary;
pub(crate) mod driver;
mod install;
mod sessions;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::install::Installer;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, SharedName, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Cursor,
    home: ".cursor",
    home_variable: None,
    sessions_folder: "projects",
    binary: "cursor-agent",
    binary_folders: &[],
    shared_name: Some(SharedName {
        name: "agent",
        matches_file: binary::matches_file,
        matches_output: binary::matches_output,
    }),
    install_command: "curl https://cursor.com/install -fsS | bash",
    login_command: "cursor-agent login",
    process: ProcessPattern {
        package: Some("cursor-agent"),
        // The CLI leaves these workers running for its next start.
        helper_argument: Some("worker-server"),
        ..ProcessPattern::named(&["cursor-agent", "cursor"])
    },
    environment: EnvironmentRules::own(&["CURSOR_"]),
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Cursor;

impl Vendor for Cursor {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::CursorSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::CursorDriver)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::INSTALLER
    }
}
