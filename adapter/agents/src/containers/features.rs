//! Installs dev container features into an image, with the reference `devcontainer` CLI.
//!
//! The CLI runs on the host. It gets a configuration that nexus has written, an empty home, and no
//! variables or registry logins of the owner. It calls the engine through a script, which restores
//! the engine's variables and adds the build's network.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use nexus_rt::boxed;
use nexus_vendors::install::quoted;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;

use super::engine::{BUILD_TIMEOUT, build_error};
use super::{Engine, is_variable_name};

/// The variables with which the CLI finds Node.js and reaches registries, in upper case.
const CLI_VARIABLES: [&str; 5] =
    ["PATH", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "NODE_EXTRA_CA_CERTS"];
/// The prefixes of the variables that configure an engine.
const ENGINE_PREFIXES: [&str; 5] = ["XDG_", "DOCKER_", "CONTAINER", "BUILDAH_", "DBUS_"];

/// The inputs of an image with features. All paths are absolute.
#[derive(Debug)]
pub struct FeatureBuild<'a> {
    /// The `devcontainer` binary.
    pub cli: &'a Path,
    /// The image's name, without a tag.
    pub name: &'a str,
    /// The tag.
    pub tag: &'a str,
    /// The folder with `.devcontainer`, which must contain no symbolic links.
    pub workspace: &'a Path,
    /// The configuration, which names the base image and the features.
    pub config: &'a Path,
    /// A folder that does not exist yet, for the CLI's files. The caller removes it.
    pub home: &'a Path,
    /// True if all features are in the workspace.
    pub is_local: bool,
    /// The network of the build's commands; `None` for the engine's default.
    pub network: Option<&'a str>,
    /// The names of the variables that the owner passes to containers.
    pub owner_variables: &'a [String],
}

/// The CLI's process group. Dropping it also ends the build that the CLI has started.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            kill_process_group(group, Signal::KILL).ok();
        }
    }
}

impl FeatureBuild<'_> {
    /// Finds the `devcontainer` CLI in the node's `PATH`.
    pub fn find_cli() -> Option<PathBuf> {
        let path = std::env::var_os("PATH")?;
        let mut all = std::env::split_paths(&path).map(|folder| folder.join("devcontainer"));
        all.find(|binary| binary.is_absolute() && binary.is_file())
    }
}

impl Engine {
    /// Builds an image with features, and removes its older builds. `log` gets the output.
    ///
    /// # Errors
    /// The end of the output, if the build fails.
    #[boxed]
    pub async fn add_features(&self, build: &FeatureBuild<'_>, log: &Path) -> Result<(), String> {
        if !self.run_cli(build, log).await.map_err(|error| error.to_string())? {
            remove_stack_traces(log).ok();
            return Err(build_error(log));
        }
        self.remove_older_builds(build.name, build.tag).await;
        Ok(())
    }

    async fn run_cli(&self, build: &FeatureBuild<'_>, log: &Path) -> io::Result<bool> {
        let home = build.home;
        let script = build.home.join("engine");
        fs::create_dir_all(home.join(".docker"))?;
        fs::set_permissions(home, Permissions::from_mode(0o700))?;
        // Without any entry, the CLI would ask the system's keyring for logins.
        fs::write(home.join(".docker/config.json"), r#"{"auths": {"nexus.invalid": {}}}"#)?;
        fs::write(&script, self.script(build))?;
        fs::set_permissions(&script, Permissions::from_mode(0o700))?;
        if build.is_local {
            // Otherwise the CLI downloads this list of advisories about published features.
            let user = Command::new("id").arg("-un").output().await?.stdout;
            let user = String::from_utf8_lossy(&user);
            let cache = home.join(format!("devcontainercli-{}", user.trim()));
            fs::create_dir(&cache)?;
            fs::write(cache.join("control-manifest.json"), "{}")?;
        }
        let mut command = Command::new(build.cli);
        // The CLI's BuildKit mode needs named contexts, and a builder that sees local images.
        command.args(["build", "--buildkit", "never", "--docker-path"]).arg(script);
        command.arg("--workspace-folder").arg(build.workspace).arg("--config").arg(build.config);
        command.arg("--image-name").arg(format!("{}:{}", build.name, build.tag));
        command.env_clear().envs(variables(|name| CLI_VARIABLES.contains(&&*name.to_uppercase())));
        command.env("HOME", home).env("TMPDIR", home).current_dir(home).process_group(0);
        let output = File::create(log)?;
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(output).spawn()?;
        let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        let status = timeout(BUILD_TIMEOUT, child.wait()).await??;
        group.0.take();
        Ok(status.success())
    }

    /// Returns the script that the CLI calls instead of the engine.
    fn script(&self, build: &FeatureBuild<'_>) -> String {
        let own = variables(|name| {
            ["HOME", "USER", "TMPDIR"].contains(&name)
                || ENGINE_PREFIXES.iter().any(|prefix| name.starts_with(*prefix))
        });
        let exports: String =
            own.iter().map(|(name, it)| format!("export {name}={}\n", quoted(it))).collect();
        let network = build.network.map(|it| quoted(&format!("--network={it}")));
        let network = network.unwrap_or_default();
        let proxy = self.build_proxy_options(build.owner_variables).join(" ");
        let program = quoted(&self.program.to_string_lossy());
        format!(
            "#!/bin/sh\nunset HOME TMPDIR\n{exports}\
             if [ \"$1\" = build ]; then shift; set -- build {network} {proxy} \"$@\"; fi\n\
             exec {program} \"$@\"\n"
        )
    }
}

/// Returns some of the node's variables.
fn variables(is_wanted: impl Fn(&str) -> bool) -> Vec<(String, String)> {
    let all = std::env::vars_os()
        .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    all.filter(|(name, _)| is_variable_name(name) && is_wanted(name)).collect()
}

/// Removes the lines with which the CLI would hide a feature's error at the end of the log.
fn remove_stack_traces(log: &Path) -> io::Result<()> {
    let bytes = fs::read(log)?;
    let text = String::from_utf8_lossy(&bytes);
    let is_trace = |it: &str| it.starts_with("    at ") || it.starts_with("Error: Command failed");
    fs::write(log, text.split_inclusive('\n').filter(|line| !is_trace(line)).collect::<String>())
}
