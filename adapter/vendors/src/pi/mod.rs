//! pi. It runs commands without asking, and has no interface for approvals, so nexus does not start
//! it: it works only in its own terminal.

mod install;
mod sessions;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::hooks::{HookInfo, Hooks, IdentitySource};
use crate::install::Installer;
use crate::plugin::PluginHooks;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Pi,
    home: ".pi/agent",
    home_variable: Some("PI_CODING_AGENT_DIR"),
    sessions_folder: "sessions",
    binary: "pi",
    binary_folders: &[],
    shared_name: None,
    install_command: "npm install -g @earendil-works/pi-coding-agent",
    login_command: "pi",
    process: ProcessPattern {
        package: Some("/pi-coding-agent/"),
        ..ProcessPattern::named(&["pi"])
    },
    environment: EnvironmentRules {
        nested: &["PI_CODING_AGENT", "PI_SESSION_*"],
        ..EnvironmentRules::own(&[])
    },
};

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Pi,
    mcp_client: "pi",
    identity: IdentitySource::ParentProcess,
    can_be_woken: true,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: false,
    tracks_processes: true,
    wake_fix: "type /reload in its terminal",
};
static HOOKS: PluginHooks = PluginHooks(&HOOK_INFO);

/// The vendor.
#[derive(Debug)]
pub(crate) struct Pi;

impl Vendor for Pi {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::PiSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        None
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::PiInstaller
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&HOOKS)
    }
}
