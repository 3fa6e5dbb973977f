//! Connects OpenCode.

use std::path::Path;

use crate::install::{InstallError, Installer, Layout, Plan, Setup};

pub(super) static INSTALLER: OpencodeInstaller = OpencodeInstaller;
static LAYOUT: Layout = Layout::servers("opencode.json", "opencode.json");

pub(super) struct OpencodeInstaller;

impl Installer for OpencodeInstaller {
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
