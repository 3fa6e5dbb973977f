//! OpenCode, versions 1 and 2.

mod driver;
mod install;

use nexus_contract::agents::AgentKind;

use crate::acp::transcript::RecordedSessions;
use crate::driver::Driver;
use crate::hooks::{HookInfo, Hooks, IdentitySource};
use crate::install::Installer;
use crate::plugin::PluginHooks;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, TerminalPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Opencode,
    home: ".config/opencode",
    home_variable: Some("OPENCODE_CONFIG_DIR"),
    // OpenCode has no such folder: see `SESSIONS`.
    sessions_folder: "sessions",
    binary: "opencode",
    binary_folders: &[".opencode/bin"],
    shared_name: None,
    install_command: "npm install -g @opencode/cli",
    login_command: "opencode auth login",
    process: ProcessPattern {
        server_argument: Some("serve"),
        silent_terminal: Some(TerminalPattern {
            headless: &["acp", "api", "run", "serve", "service"],
            folder_arguments: &["/", "."],
        }),
        ..ProcessPattern::named(&["opencode"])
    },
    environment: EnvironmentRules {
        nested: &["OPENCODE_SESSION_ID", "OPENCODE_TERMINAL"],
        ..EnvironmentRules::own(&["OPENCODE_"])
    },
};

/// Only the sessions of runs are listed. OpenCode's own are rows of a database, which nexus does
/// not read, and its export starts a service and takes one process for each session.
static SESSIONS: RecordedSessions = RecordedSessions(&Opencode);

static HOOK_INFO: HookInfo = HookInfo {
    agent: AgentKind::Opencode,
    mcp_client: "opencode",
    // Only for OpenCode 1. The calls of OpenCode 2 name their session, which takes precedence.
    identity: IdentitySource::ParentProcess,
    can_be_woken: true,
    needs_waiter: false,
    delays_dialog: false,
    can_end_turn_after_tool: false,
    tracks_processes: false,
    wake_fix: "open its session in a terminal, and type a prompt there",
};
static HOOKS: PluginHooks = PluginHooks(&HOOK_INFO);

/// The vendor.
#[derive(Debug)]
pub(crate) struct Opencode;

impl Vendor for Opencode {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &SESSIONS
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::DRIVER)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::OpencodeInstaller
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&HOOKS)
    }
}
