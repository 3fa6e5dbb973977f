//! Qwen Code.

mod driver;
mod hooks;
mod inbox;
mod install;
mod sessions;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::sessions::SessionReader;
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Qwen,
    home: ".qwen",
    home_variable: Some("QWEN_HOME"),
    sessions_folder: "projects",
    binary: "qwen",
    binary_folders: &[],
    shared_name: None,
    install_command: "npm install -g @qwen-code/qwen-code",
    login_command: "qwen",
    process: ProcessPattern {
        package: Some("@qwen-code/qwen-code/"),
        ..ProcessPattern::named(&["qwen"])
    },
    environment: EnvironmentRules {
        nested: &["QWEN_CODE", "QWEN_CODE_SESSION_ID", "QWEN_CODE_MESSAGING_*"],
        service: &["OPENAI_BASE_URL", "OPENAI_MODEL"],
        ..EnvironmentRules::own(&["QWEN_", "OPENAI_", "DASHSCOPE_", "BAILIAN_"])
    },
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Qwen;

impl Vendor for Qwen {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::QwenSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::DRIVER)
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::INSTALLER
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::QwenHooks)
    }
}
