//! Connects OpenCode with a plugin, which also adds the MCP server. The user's settings are not
//! edited: they can be in several files, and the two versions accept different keys.

use std::path::Path;

use nexus_contract::agents::AgentKind;

use crate::install::folder::MARK;
use crate::install::{InstallError, Installer, Layout, Plan, Setup, files};
use crate::plugin::Plugin;

/// OpenCode 2 finds `tui.js` by its name.
static PLUGIN: Plugin = Plugin {
    agent: AgentKind::Opencode,
    folder: "plugins/nexus",
    scripts: &[("plugin.js", include_str!("plugin.js")), ("tui.js", include_str!("tui.js"))],
    adds_server: true,
};
/// The file that loads `plugin.js`. OpenCode 1 does not look into folders.
const LOADER: &str = "plugins/nexus.js";
const LOADER_TEXT: &str = "// `nexus install` overwrites this file.\n\
                           export { default } from \"./nexus/plugin.js\";\n";

static LAYOUT: Layout = Layout::servers("opencode.json", "opencode.json");

pub(super) struct OpencodeInstaller;

impl Installer for OpencodeInstaller {
    fn layout(&self) -> &Layout {
        &LAYOUT
    }

    fn install(&self, folder: &Path, setup: &Setup) -> Result<Plan, InstallError> {
        let loader = folder.join(LOADER);
        if files::read_text(&loader)?.is_some_and(|text| !text.contains(MARK)) {
            return Err(InstallError::Taken(loader));
        }
        let mut plan = Plan::default();
        plan.steps.extend(PLUGIN.install(
            folder,
            setup,
            "write the plugin, with the MCP server",
        )?);
        let change = files::write(loader, LOADER_TEXT)?;
        plan.steps.extend(change.map(|change| change.step("load the plugin", LOADER_TEXT)));
        if !plan.steps.is_empty() {
            let note = "restart OpenCode to load the plugin; with version 2, also run `opencode \
                        service restart`";
            plan.notes.push(note.to_owned());
        }
        Ok(plan)
    }

    fn uninstall(&self, folder: &Path, _home: &Path) -> Result<Plan, InstallError> {
        let mut plan = Plan::default();
        let loader = folder.join(LOADER);
        if files::read_text(&loader)?.is_some_and(|text| text.contains(MARK)) {
            let change = files::remove(loader)?;
            plan.steps.extend(change.map(|it| it.step("remove this file", "delete this file")));
        }
        plan.steps.extend(PLUGIN.uninstall(folder)?);
        Ok(plan)
    }
}
