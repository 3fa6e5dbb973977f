//! Finds out which agents an image has, and whether `nexus-client` runs in it.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::process::{Output, Stdio};

use nexus_contract::agents::AgentKind;
use nexus_rt::boxed;
use tokio::process::Command;
use tokio::time::timeout;

use super::engine::{CALL_TIMEOUT, error_of};
use super::{Container, HOME, Instance, client_path, vendor_info};

/// The first line of the output of [`SCRIPT`].
const STARTED: &str = "started";
/// Prints those of its further arguments that are programs, and then runs the first one.
const SCRIPT: &str = r#"
echo started
client=$1
shift
for name; do if command -v "$name" >/dev/null; then echo "$name"; fi; done
exec "$client" --help >/dev/null
"#;

/// The facts that decide whether an agent can work in an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contents {
    /// The names of the agents' binaries.
    binaries: BTreeSet<String>,
    /// The error of `nexus-client`, if it does not start.
    client_error: Option<String>,
}

impl Contents {
    /// Looks into a container that shows the client.
    ///
    /// # Errors
    /// A message, if the container does not start.
    #[boxed]
    pub async fn read(container: Container) -> Result<Self, String> {
        Self::parse(&run_script(container).await.map_err(|error| error.to_string())?)
    }

    fn parse(output: &Output) -> Result<Self, String> {
        let text = String::from_utf8_lossy(&output.stdout);
        let mut lines = text.lines();
        if lines.next() != Some(STARTED) {
            return Err(error_of(output));
        }
        let client_error = (!output.status.success()).then(|| error_of(output));
        Ok(Self { binaries: lines.map(str::to_owned).collect(), client_error })
    }

    /// Checks that an agent can work in the image, which messages call `image`.
    ///
    /// # Errors
    /// A message that says what the image lacks.
    pub fn check(&self, agent: AgentKind, image: &str) -> Result<(), String> {
        if let Some(error) = &self.client_error {
            return Err(format!(
                "nexus-client does not run in {image} ({error}): use an image whose C library is \
                 the same as this machine's or newer, and install nexus-client beside nexus"
            ));
        }
        if !nexus_vendors::can_start(agent) {
            return Err(format!("nexus cannot start {agent} in a container: choose another agent"));
        }
        let info = vendor_info(agent)?;
        if self.binaries.contains(info.binary) {
            return Ok(());
        }
        Err(format!(
            "{image} has no `{}` in its PATH: add `{}` to the image, or choose another agent",
            info.binary, info.install_command
        ))
    }
}

async fn run_script(container: Container) -> io::Result<Output> {
    let instance = Instance::create(container)?;
    let mut command = Command::from(instance.command("inspection", Path::new(HOME)));
    command.args(["/bin/sh", "-c", SCRIPT, "sh"]).arg(client_path());
    command.args(nexus_vendors::all().map(|vendor| vendor.info().binary));
    command.stdin(Stdio::null()).kill_on_drop(true);
    timeout(CALL_TIMEOUT, command.output()).await?
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::ExitStatus;

    use super::*;

    fn parse(code: i32, stdout: &str, stderr: &str) -> Result<Contents, String> {
        let status = ExitStatus::from_raw(code << 8);
        Contents::parse(&Output { status, stdout: stdout.into(), stderr: stderr.into() })
    }

    #[test]
    fn missing_agent_and_incompatible_libc_have_their_own_errors() {
        let with_claude = parse(0, "started\nclaude\n", "").unwrap();
        with_claude.check(AgentKind::Claude, "dev").unwrap();
        let missing = with_claude.check(AgentKind::Codex, "dev").unwrap_err();
        assert!(missing.starts_with("dev has no `codex`"), "{missing}");
        let old = parse(1, "started\nclaude\n", "version `GLIBC_2.34' not found\n").unwrap();
        let error = old.check(AgentKind::Claude, "dev").unwrap_err();
        assert!(error.contains("GLIBC_2.34") && error.contains("C library"), "{error}");
        assert_eq!(parse(127, "", "/bin/sh: not found").unwrap_err(), "/bin/sh: not found");
    }
}
