//! The official SDKs of MCP, as programs that are clients of nexus.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::call::Http;
use crate::command;

/// The installed SDKs.
#[derive(Debug, Clone)]
pub struct Sdks {
    modules: PathBuf,
    python: PathBuf,
}

/// An SDK.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sdk {
    /// `@modelcontextprotocol/client` of npm.
    TypeScript,
    /// `mcp` of `PyPI`.
    Python,
}

impl Sdks {
    /// Finds the SDKs in `NEXUS_TEST_SDKS`, or where `ops/test --install` installs them.
    ///
    /// # Errors
    /// If something is missing, with the command that installs it.
    pub fn find() -> Result<Self, String> {
        let folder = command::installed("NEXUS_TEST_SDKS", "sdks")?;
        let found =
            Self { modules: folder.join("node_modules"), python: folder.join("python/bin/python") };
        let client = found.modules.join("@modelcontextprotocol/client/dist/index.mjs");
        for file in [&client, &found.node(), &found.python] {
            if !file.exists() {
                return Err(format!(
                    "{} is missing; `ops/test --install` installs the SDKs",
                    file.display()
                ));
            }
        }
        Ok(found)
    }

    /// Returns Node.js, of the version that the SDKs want.
    pub fn node(&self) -> PathBuf {
        self.modules.join(".bin/node")
    }

    /// Returns the command that runs the conformance suite's server scenarios of a revision
    /// against the `/mcp` of a node; `expected` names what fails, and `output` takes the results.
    ///
    /// # Errors
    /// When the suite is not installed.
    pub fn conformance(
        &self,
        http: &Http,
        revision: &str,
        expected: &Path,
        output: &Path,
    ) -> Result<Command, String> {
        let suite = self.modules.join("@modelcontextprotocol/conformance/dist/index.js");
        if !suite.exists() {
            return Err(format!("{} is missing", suite.display()));
        }
        let mut command = Command::new(self.node());
        command.arg(command::clients().join("conformance.mjs"));
        command.arg(&self.modules).args([http.url(), &http.token(), revision]);
        command.arg(expected).arg(output);
        Ok(command)
    }

    /// Returns the command that runs a copy of a script in a folder, where it can import its SDK.
    ///
    /// # Panics
    /// If the script cannot be copied into the folder.
    pub fn script(&self, sdk: Sdk, script: &Path, folder: &Path) -> Command {
        let copy = folder.join(script.file_name().expect("a script has a name"));
        std::fs::copy(script, &copy).expect("the script is copied");
        let modules = folder.join("node_modules");
        if !modules.exists() {
            std::os::unix::fs::symlink(&self.modules, modules).expect("the SDK is linked");
        }

        let mut command = match sdk {
            Sdk::TypeScript => Command::new(self.node()),
            Sdk::Python => Command::new(&self.python),
        };
        command.arg(copy).current_dir(folder);
        command
    }

    /// Returns the command of an SDK client for a protocol version and a server.
    /// `tests/clients/sdk.*` document the target and the output.
    pub fn client(&self, sdk: Sdk, wire: &str, target: &Value) -> Command {
        let programs = command::clients();
        let mut command = match sdk {
            Sdk::TypeScript => {
                let mut command = Command::new(self.node());
                command.arg(programs.join("sdk.mjs")).arg(&self.modules);
                command
            }
            Sdk::Python => {
                let mut command = Command::new(&self.python);
                command.arg(programs.join("sdk.py"));
                command
            }
        };
        command.arg(wire).arg(target.to_string());
        command
    }
}
