//! The vendor of all agents that were added with `nexus agents add --acp`.
//!
//! It is not in the registry: it has no binary to find and no settings to edit. Each run names its
//! own command, and each session the name under which its agent was added.

use std::path::Path;

use nexus_contract::agents::AgentKind;

use super::Acp;
use super::transcript::RecordedSessions;
use crate::driver::Driver;
use crate::install::{InstallError, Installer, Layout, Plan, Setup};
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Acp,
    home: "",
    home_variable: None,
    sessions_folder: "",
    binary: "",
    binary_folders: &[],
    shared_name: None,
    install_command: "",
    login_command: "",
    process: ProcessPattern::named(&[]),
    environment: EnvironmentRules::own(&[]),
};

static DRIVER: Acp = Acp::new(&[]);
static SESSIONS: RecordedSessions = RecordedSessions(&Added);
static LAYOUT: Layout = Layout::servers("", "");

/// The vendor.
#[derive(Debug)]
pub(crate) struct Added;

impl Vendor for Added {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &SESSIONS
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&DRIVER)
    }

    fn installer(&self) -> &'static dyn Installer {
        &Added
    }
}

impl Installer for Added {
    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn install(&self, _folder: &Path, _setup: &Setup) -> Result<Plan, InstallError> {
        Ok(Plan::default())
    }

    fn uninstall(&self, _folder: &Path, _home: &Path) -> Result<Plan, InstallError> {
        Ok(Plan::default())
    }
}
