//! Claude Code.

pub(crate) mod driver;
mod hooks;
mod install;
mod login;
mod sessions;
mod status;
mod transfer;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::login::Login;
use crate::sessions::SessionReader;
use crate::transfer::Transfer;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Claude,
    home: ".claude",
    home_variable: Some("CLAUDE_CONFIG_DIR"),
    sessions_folder: "projects",
    binary: "claude",
    binary_folders: &[".claude/local"],
    shared_name: None,
    install_command: "npm install -g @anthropic-ai/claude-code",
    login_command: "claude",
    process: ProcessPattern {
        package: Some("@anthropic-ai/claude-code/"),
        unrelated_path: Some("/Claude.app/"),
        // Each shell first loads a snapshot of the user's shell setup.
        tool_shell: Some("/shell-snapshots/"),
        ..ProcessPattern::named(&["claude"])
    },
    environment: EnvironmentRules {
        prefixes: &["ANTHROPIC_", "CLAUDE_"],
        switches: &[
            ("CLAUDE_CODE_USE_BEDROCK", &["AWS_"]),
            ("CLAUDE_CODE_USE_VERTEX", &["GOOGLE_", "GCLOUD_", "CLOUD_ML_REGION"]),
        ],
        nested: &[
            "CLAUDECODE",
            "CLAUDE_CODE_ENTRYPOINT",
            "CLAUDE_CODE_SESSION*",
            "CLAUDE_PROJECT_DIR",
            "CLAUDE_PID",
        ],
        service: &[
            "ANTHROPIC_BASE_URL",
            "ANTHROPIC_MODEL",
            "CLAUDE_CODE_USE_BEDROCK",
            "CLAUDE_CODE_USE_VERTEX",
            "ANTHROPIC_VERTEX_PROJECT_ID",
            "CLOUD_ML_REGION",
            "AWS_PROFILE",
            "AWS_REGION",
        ],
    },
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Claude;

impl Vendor for Claude {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::ClaudeSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::ClaudeDriver)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::ClaudeInstaller
    }

    fn login_files(&self) -> &'static [&'static str] {
        &[".credentials.json"]
    }

    fn login(&self) -> Option<&'static dyn Login> {
        Some(&login::ClaudeLogin)
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::ClaudeHooks)
    }

    fn transfer(&self) -> Option<&'static dyn Transfer> {
        Some(&transfer::ClaudeTransfer)
    }
}
