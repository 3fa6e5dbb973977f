//! Gemini CLI.

mod driver;
mod hooks;
mod install;
mod sessions;

use std::path::Path;

use nexus_contract::agents::AgentKind;

use crate::driver::Driver;
use crate::driver::events::text_at;
use crate::hooks::Hooks;
use crate::install::Installer;
use crate::sessions::{Lookup, SessionReader};
use crate::{EnvironmentRules, Info, ProcessPattern, Vendor};

static INFO: Info = Info {
    kind: AgentKind::Gemini,
    home: ".gemini",
    // `GEMINI_CLI_HOME` names the parent of the configuration folder.
    home_variable: None,
    sessions_folder: "tmp",
    binary: "gemini",
    binary_folders: &[],
    shared_name: None,
    install_command: "npm install -g @google/gemini-cli",
    login_command: "gemini",
    process: ProcessPattern {
        package: Some("@google/gemini-cli/"),
        ..ProcessPattern::named(&["gemini"])
    },
    environment: EnvironmentRules {
        nested: &["GEMINI_CLI", "GEMINI_CLI_NO_RELAUNCH", "GEMINI_SESSION_ID"],
        service: &["GOOGLE_CLOUD_PROJECT", "GOOGLE_CLOUD_LOCATION", "GOOGLE_GEMINI_BASE_URL"],
        ..EnvironmentRules::own(&["GEMINI_", "GOOGLE_"])
    },
};

/// The vendor.
#[derive(Debug)]
pub(crate) struct Gemini;

impl Vendor for Gemini {
    fn info(&self) -> &'static Info {
        &INFO
    }

    fn sessions(&self) -> &'static dyn SessionReader {
        &sessions::GeminiSessions
    }

    fn driver(&self) -> Option<&'static dyn Driver> {
        Some(&driver::DRIVER)
    }

    /// Reads the version of the npm package: `--version` takes two seconds of processor time.
    fn read_version(&self, program: &Path) -> Option<String> {
        let real = program.canonicalize().unwrap_or_default();
        let mut packages = real.ancestors().filter(|folder| folder.ends_with("@google/gemini-cli"));
        let package = packages.find_map(|it| Lookup::read_json(it, &it.join("package.json")));
        Some(package.map(|it| text_at(&it, "/version").to_owned()).unwrap_or_default())
    }

    fn installer(&self) -> &'static dyn Installer {
        &install::INSTALLER
    }

    fn hooks(&self) -> Option<&'static dyn Hooks> {
        Some(&hooks::GeminiHooks)
    }
}
