//! Inspects an image once: its user, its home, and the programs that nexus has to bring.
//!
//! An image can print anything here. Its answers decide only what its own containers look like.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use nexus_contract::agents::AgentKind;
use nexus_rt::boxed;
use nexus_vendors::install::CLIENT_BINARY;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;
use tokio::time::timeout;

use super::account::Account;
use super::engine::{CALL_TIMEOUT, error_of};
use super::home::ImageHome;
use super::tools::{Tool, find_binary};
use super::{Container, HOME, Instance, RUN_FOLDER, client_binary, client_path, vendor_info};

/// Rootless Podman may copy a whole image before its first container starts.
const FIRST_START_TIMEOUT: Duration = Duration::from_secs(20 * 60);
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// The size above which a home is not copied for each workspace, if the engine has overlays.
const COPIED_KIB_MAX: u32 = 8 << 10;
/// The programs that agents and commit hooks need, and their folders on the host.
const HELPERS: [&str; 2] = ["git", "bash"];
const HELPERS_PATH: &str = "/usr/bin:/bin:/usr/local/bin:/run/current-system/sw/bin";
/// The usual files of trusted certificates.
const CERTIFICATES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
];
/// The host's file, inside a container.
const BROUGHT_CERTIFICATES: &str = "/nexus/certificates.pem";

/// Describes the image's user, and prints those arguments that are programs or files. `$1` is the
/// `PATH`, if it is not the image's.
const DESCRIBE: &str = r#"
PATH=${1:-$PATH}
shift
echo "ids $(id -u) $(id -G)"
if [ -r "$HOME/." ]; then echo "home $HOME"; fi
if [ "${HOME:-/}" != / ]; then echo "size $(du -skx "$HOME/." 2>/dev/null)"; fi
for file in passwd group; do
    while read -r line; do printf '%s %s\n' "$file" "$line"; done <"/etc/$file"
done
for name; do
    if [ -f "$name" ] || command -v "$name" >/dev/null; then echo "has $name"; fi
done
"#;
/// Starts each argument, and prints the errors of those that fail.
const TRY: &str = r#"
for program; do
    said=$("$program" --version 2>&1) || said=$("$program" --help 2>&1) ||
        echo "$program $(echo "$said" | tr '\n' ' ')"
done
"#;

/// The facts about an image that its containers need.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contents {
    account: Account,
    home: Option<ImageHome>,
    /// The programs and files of interest that the image has.
    own: BTreeSet<String>,
    /// The host's programs that the image needs, and that run in it.
    tools: Vec<Tool>,
    /// The errors of those that do not, by their names.
    errors: BTreeMap<&'static str, String>,
}

impl Contents {
    /// Inspects the image of a container that has no mounts. `agents` are those of the host.
    ///
    /// # Errors
    /// If the container does not start, or its home cannot be extracted.
    #[boxed]
    pub async fn read(mut container: Container, agents: Vec<Tool>) -> io::Result<Self> {
        let facts = Box::pin(describe(&container)).await?;
        let mut found = Self::parse(&facts);
        container.account.clone_from(&found.account);
        let path = Path::new(values(&facts, "home").first().copied().unwrap_or_default());
        let has_tar = found.own.contains("tar");
        found.home = Box::pin(ImageHome::extract(&container, path, has_tar)).await?;
        found.tools = agents;
        for name in HELPERS {
            if let Some(program) = find_binary(name, HELPERS_PATH.as_ref()) {
                found.tools.extend(Box::pin(Tool::with_libraries(name, &program)).await);
            }
        }
        found.tools.retain(|tool| !found.own.contains(tool.name));
        let client = client_binary()?;
        found.tools.extend(Box::pin(Tool::with_libraries(CLIENT_BINARY, &client)).await);
        container.show(client, client_path());
        container.tools.clone_from(&found.tools);
        let is_large = numbers(&facts, "size").first().is_some_and(|kib| *kib > COPIED_KIB_MAX);
        let failures = Box::pin(try_tools(container.clone())).await?;
        found.keep_working_tools(&failures);
        if let Some(home) = found.home.as_mut()
            && is_large
            && container.engine.is_podman
        {
            // Not every file system and every version of Podman supports the overlay.
            home.uses_overlay = true;
            container.image_home = Some(home.clone());
            let instance = Instance::create(container)?;
            home.uses_overlay = run_script(script_in(&instance, "true")).await.is_ok();
        }
        Ok(found)
    }

    fn parse(facts: &str) -> Self {
        let texts = |key: &str| values(facts, key).into_iter().map(str::to_owned);
        let mut ids = numbers(facts, "ids").into_iter();
        let account = Account {
            ids: ids.next().zip(ids.next()).unwrap_or_default(),
            groups: ids.collect(),
            passwd_lines: texts("passwd").collect(),
            group_lines: texts("group").collect(),
        };
        Self { account, own: texts("has").collect(), ..Self::default() }
    }

    /// Applies the output of [`TRY`]. The client gets the host's libraries only if it needs them.
    fn keep_working_tools(&mut self, failures: &str) {
        let error = |path: &str| values(failures, path).first().map(|it| format!("{it:.300}"));
        match error(&client_path().to_string_lossy()) {
            Some(why) => self.errors.extend([(CLIENT_BINARY, why)]),
            None => self.tools.retain(|tool| tool.name != CLIENT_BINARY),
        }
        for tool in std::mem::take(&mut self.tools) {
            if let Some(why) = error(&script_path(tool.name)) {
                self.errors.entry(tool.name).or_insert(why);
            } else {
                self.errors.remove(tool.name);
                self.tools.push(tool);
            }
        }
    }

    /// Returns false if a file that containers would mount is gone, such as after an update.
    pub fn is_usable(&self) -> bool {
        let tools = self.tools.iter().flat_map(|tool| &tool.mounts).map(|mount| &mount.source);
        tools.chain(self.home.as_ref().map(|home| &home.files)).all(|file| file.exists())
    }

    /// Gives a container the image's user and home, and the helper programs that the image lacks.
    pub fn equip(&self, container: &mut Container) {
        container.account.clone_from(&self.account);
        container.image_home.clone_from(&self.home);
        container.tools.extend(HELPERS.iter().filter_map(|name| self.tool(name)).cloned());
    }

    /// Adds an agent to a container, with `nexus-client` and trusted certificates.
    ///
    /// # Errors
    /// If the client is not installed.
    pub fn add_agent(&self, container: &mut Container, agent: AgentKind) -> io::Result<()> {
        let binary = vendor_info(agent).map_err(io::Error::other)?.binary;
        container.tools.extend(self.tool(binary).cloned());
        match self.tool(CLIENT_BINARY) {
            Some(client) => container.tools.push(client.clone()),
            None => container.show(client_binary()?, client_path()),
        }
        if !CERTIFICATES.iter().any(|file| self.own.contains(*file))
            && let Some(file) = CERTIFICATES.into_iter().find(|file| Path::new(file).is_file())
        {
            container.show(file, BROUGHT_CERTIFICATES);
        }
        Ok(())
    }

    fn tool(&self, name: &str) -> Option<&Tool> {
        self.tools.iter().find(|tool| tool.name == name)
    }

    /// Returns whether the image itself has an agent.
    pub fn has(&self, agent: AgentKind) -> bool {
        vendor_info(agent).is_ok_and(|info| self.own.contains(info.binary))
    }

    /// Checks that an agent can work in the image, which messages call `image`.
    ///
    /// # Errors
    /// A message that says what is missing.
    pub fn check(&self, agent: AgentKind, image: &str) -> Result<(), String> {
        if let Some(error) = self.errors.get(CLIENT_BINARY) {
            return Err(format!(
                "nexus-client does not run in {image} ({error}): use an image whose C library is \
                 the same as this machine's or newer, and install nexus-client beside nexus"
            ));
        }
        if !nexus_vendors::can_start(agent) {
            return Err(format!("nexus cannot start {agent} in a container: choose another agent"));
        }
        let info = vendor_info(agent)?;
        let binary = info.binary;
        let install = info.install_command;
        if self.has(agent) || self.tool(binary).is_some() {
            return Ok(());
        }
        Err(match self.errors.get(binary) {
            Some(error) => format!(
                "this machine's `{binary}` does not run in {image} ({error}): use an image with \
                 glibc, or add `{install}` to the image"
            ),
            None => format!(
                "{image} has no `{binary}`, and this machine has none that is a binary or an npm \
                 package: run `{install}` on this machine, or add it to the image"
            ),
        })
    }
}

/// Returns the rest of each line that starts with a key and a space.
fn values<'a>(text: &'a str, key: &str) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(key)?.strip_prefix(' ')).collect()
}

fn numbers(text: &str, key: &str) -> Vec<u32> {
    let words = values(text, key).into_iter().flat_map(str::split_whitespace);
    words.map_while(|word| word.parse().ok()).collect()
}

fn script_path(tool: &str) -> String {
    format!("{RUN_FOLDER}/bin/{tool}")
}

async fn describe(container: &Container) -> io::Result<String> {
    let instance = Instance::create(container.clone())?;
    let mut command = Command::from(instance.plain_script(DESCRIBE));
    command.arg(container.variables.0.get("PATH").map_or("", String::as_str));
    command.args(nexus_vendors::all().map(|vendor| vendor.info().binary));
    command.arg("tar").args(HELPERS).args(CERTIFICATES);
    timeout(CALL_TIMEOUT * 2, run_script(command)).await?
}

async fn try_tools(container: Container) -> io::Result<String> {
    let scripts: Vec<String> = container.tools.iter().map(|tool| script_path(tool.name)).collect();
    let instance = Instance::create(container)?;
    let mut command = script_in(&instance, TRY);
    command.arg(client_path()).args(scripts);
    run_script(command).await
}

/// Returns the command that runs a script in a container. The caller appends the arguments.
pub(super) fn script_in(instance: &Instance, script: &str) -> Command {
    let mut command = Command::from(instance.command("inspection", Path::new(HOME)));
    command.args(["/bin/sh", "-c", script, "sh"]).stdin(Stdio::null());
    command
}

/// Runs such a command, and returns its output.
#[boxed]
pub(super) async fn run_script(mut command: Command) -> io::Result<String> {
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn()?;
    let stdout = read_pipe(child.stdout.take());
    let stderr = read_pipe(child.stderr.take());
    let all = futures::future::try_join3(child.wait(), stdout, stderr);
    let (status, stdout, stderr) = timeout(FIRST_START_TIMEOUT, all).await??;
    if status.success() {
        return Ok(String::from_utf8_lossy(&stdout).into_owned());
    }
    Err(io::Error::other(error_of(&Output { status, stdout, stderr })))
}

async fn read_pipe(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        let mut limited = pipe.take(OUTPUT_BYTES_MAX);
        limited.read_to_end(&mut bytes).await?;
        if limited.limit() == 0 {
            return Err(io::Error::other("it prints more than 1 MiB"));
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(agent: AgentKind, failures: &str) -> Result<(), String> {
        let mut contents = Contents::parse("ids 0 0\nhas claude\n");
        contents.tools = vec![Tool::named("codex"), Tool::named(CLIENT_BINARY)];
        contents.keep_working_tools(failures);
        contents.check(agent, "dev")
    }

    #[test]
    fn agent_comes_from_the_image_or_from_the_host() {
        check(AgentKind::Claude, "").unwrap();
        check(AgentKind::Codex, "").unwrap();
        let broken = check(AgentKind::Codex, "/nexus/run/bin/codex not found\n").unwrap_err();
        assert!(broken.contains("`codex` does not run in dev (not found)"), "{broken}");
        let missing = Contents::default().check(AgentKind::Codex, "dev").unwrap_err();
        assert!(missing.starts_with("dev has no `codex`"), "{missing}");
    }

    #[test]
    fn older_libc_is_an_error_only_if_the_hosts_libraries_do_not_help() {
        let old = "/nexus/bin/nexus-client version `GLIBC_2.34' not found\n";
        check(AgentKind::Claude, old).unwrap();
        let both = format!("{old}/nexus/run/bin/nexus-client crashed\n");
        assert!(check(AgentKind::Claude, &both).unwrap_err().contains("GLIBC_2.34"));
    }
}
