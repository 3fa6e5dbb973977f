//! Finds podman or docker, and looks up and builds images. Only a build pulls an image.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use nexus_rt::boxed;
use serde_json::Value;
use tokio::process::Command;
use tokio::time::timeout;

use super::ResourceLimits;

/// The engines, in the order of preference.
const PROGRAMS: [&str; 2] = ["podman", "docker"];
/// The timeout of a call other than a build.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(60);
pub(super) const BUILD_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The size of the end of a failed build's output, which has to fit into a task's note.
const BUILD_OUTPUT_BYTES_MAX: u64 = 1_000;
/// The number of builds of one image that are kept. A task may be about to start the previous one.
const BUILDS_KEPT: usize = 2;
/// Maximum characters of an engine's error.
const ERROR_CHARS_MAX: usize = 300;

/// A container engine that works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Engine {
    pub(super) program: PathBuf,
    pub(super) is_podman: bool,
    /// True if root inside a container is the node's user outside.
    pub(super) is_rootless: bool,
    /// True if it can map the node's user to any user of a container, as Podman 4.3 can.
    pub(super) maps_users: bool,
    /// The cgroup controllers that it can use.
    pub(super) controllers: Vec<String>,
}

/// The inputs of an image.
#[derive(Debug)]
pub struct Build<'a> {
    /// The image's name, without a tag.
    pub name: &'a str,
    /// The tag.
    pub tag: &'a str,
    /// The Dockerfile.
    pub dockerfile: &'a Path,
    /// The folder from which it copies files.
    pub context: &'a Path,
    /// The build arguments.
    pub arguments: &'a BTreeMap<String, String>,
    /// The stage to build.
    pub target: Option<&'a str>,
    /// The network of its commands; `None` for the engine's default.
    pub network: Option<&'a str>,
    /// The names of the variables that the owner passes to containers.
    pub owner_variables: &'a [String],
}

impl Engine {
    /// Finds the chosen engine, or else the first one that is installed.
    ///
    /// # Errors
    /// A message that says why containers cannot run here.
    #[boxed]
    pub async fn find(chosen: Option<&Path>) -> Result<Self, String> {
        if !nexus_rt::platform::HAS_NATIVE_CONTAINERS {
            return Err("containers for agents need Linux: run a node in a Linux VM".to_owned());
        }
        for program in chosen.map_or_else(|| PROGRAMS.map(Path::new).to_vec(), |it| vec![it]) {
            let failed = |why: String| format!("{} does not work: {why}", program.display());
            match call(program, &["info", "--format", "{{json .}}"]).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(failed(error.to_string())),
                Ok(output) if !output.status.success() => return Err(failed(error_of(&output))),
                Ok(output) => {
                    let info: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
                    let engine = Self::from_info(program, &info).map_err(failed)?;
                    engine.check_endpoint().await.map_err(failed)?;
                    return Ok(engine);
                }
            }
        }
        Err(match chosen {
            Some(program) => format!(
                "the container engine {} is not installed: install it, or change containerEngine \
                 in settings.json",
                program.display()
            ),
            None => "no container engine is installed: install podman or docker".to_owned(),
        })
    }

    /// Returns the advice to change the engine, if another installed one has an image.
    #[boxed]
    pub async fn suggest_other(&self, image: &str) -> Option<String> {
        let name = PROGRAMS.into_iter().find(|name| !self.program.ends_with(name))?;
        let other = Self { program: name.into(), ..self.clone() };
        other.image_id(image).await.ok()??;
        Some(format!("{name} has it, so you can set containerEngine to {name:?} in settings.json"))
    }

    /// Refuses a Docker daemon behind TCP or SSH, whose mounts would be another machine's.
    async fn check_endpoint(&self) -> Result<(), String> {
        if self.is_podman {
            return Ok(());
        }
        let inspect = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"];
        let printed = call(&self.program, &inspect).await.map(|it| it.stdout).unwrap_or_default();
        match String::from_utf8_lossy(&printed).split_once("://") {
            Some((scheme, _)) if scheme != "unix" => Err(format!(
                "its daemon is reached over {scheme}, where nexus cannot mount workspaces or \
                 suspend containers: set DOCKER_HOST or the Docker context to a local socket"
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Reads the output of `info`. The name says little, because `docker` may be podman.
    fn from_info(program: &Path, info: &Value) -> Result<Self, String> {
        let is_true = |pointer: &str| info.pointer(pointer) == Some(&Value::Bool(true));
        let texts = |pointer: &str| -> Vec<String> {
            let items = info.pointer(pointer).and_then(Value::as_array).into_iter().flatten();
            items.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let system = info.get("OperatingSystem").and_then(Value::as_str);
        if is_true("/host/serviceIsRemote") || system == Some("Docker Desktop") {
            let why = "its containers run in a VM or behind a service, where nexus cannot suspend \
                       them: use a local podman or Docker Engine";
            return Err(why.to_owned());
        }
        let program = program.to_owned();
        if info.get("host").is_some() {
            let is_rootless = is_true("/host/security/rootless");
            // Without systemd, rootless podman assigns no cgroup, but still lists the controllers.
            let manager = info.pointer("/host/cgroupManager").and_then(Value::as_str);
            let has_cgroup = !is_rootless || manager != Some("cgroupfs");
            let controllers =
                if has_cgroup { texts("/host/cgroupControllers") } else { Vec::new() };
            let version = info.pointer("/version/Version").and_then(Value::as_str);
            let parts = version.unwrap_or_default().split('.');
            let maps_users = parts.map_while(|part| part.parse::<u32>().ok()).ge([4_u32, 3]);
            return Ok(Self { program, is_podman: true, is_rootless, maps_users, controllers });
        }
        if system.is_none_or(str::is_empty) {
            let error = texts("/ServerErrors").pop();
            return Err(error.unwrap_or_else(|| "it is neither podman nor docker".to_owned()));
        }
        let flags = [("/CpuCfsQuota", "cpu"), ("/MemoryLimit", "memory"), ("/PidsLimit", "pids")];
        let supported = flags.into_iter().filter(|(flag, _)| is_true(flag));
        Ok(Self {
            program,
            is_podman: false,
            is_rootless: texts("/SecurityOptions").iter().any(|it| it == "name=rootless"),
            maps_users: false,
            controllers: supported.map(|(_, controller)| controller.to_owned()).collect(),
        })
    }

    /// Returns the engine's binary, for messages.
    pub fn program(&self) -> &Path {
        &self.program
    }

    pub(super) fn has_controller(&self, name: &str) -> bool {
        self.controllers.iter().any(|controller| controller == name)
    }

    /// Checks that the engine enforces these limits. It would only warn, and ignore them.
    ///
    /// # Errors
    /// A message that names the missing controller.
    pub fn check_limits(&self, limits: ResourceLimits) -> Result<(), String> {
        let needed =
            [("cpu", limits.millicores), ("memory", limits.memory_mib), ("pids", limits.processes)];
        match needed.into_iter().find(|(name, it)| it.is_some() && !self.has_controller(name)) {
            Some((name, _)) => Err(format!(
                "{} cannot enforce the container's {name} limit: enable cgroups 2 and delegate the \
                 {name} controller to this user with systemd, or remove the limit",
                self.program.display()
            )),
            None => Ok(()),
        }
    }

    /// Returns the id of an image on this machine; `None` if there is none.
    ///
    /// # Errors
    /// A message, if the engine fails.
    #[boxed]
    pub async fn image_id(&self, name: &str) -> Result<Option<String>, String> {
        let failed = |why: String| format!("{} does not work: {why}", self.program.display());
        let inspect = ["image", "inspect", "--format", "{{.Id}}", "--", name];
        let output = call(&self.program, &inspect).await.map_err(|it| failed(it.to_string()))?;
        if output.status.success() {
            return Ok(Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()));
        }
        let error = error_of(&output);
        let has = |words: &&str| error.to_lowercase().contains(*words);
        if ["image not known", "no such image"].iter().any(has) {
            return Ok(None);
        }
        Err(failed(error))
    }

    /// Returns an image's `Config` object, which has its user, variables and labels.
    ///
    /// # Errors
    /// A message, if the engine fails or lacks the image.
    #[boxed]
    pub async fn image_config(&self, name: &str) -> Result<Value, String> {
        let failed = |why: String| format!("cannot inspect the image {name}: {why}");
        let inspect = ["image", "inspect", "--format", "{{json .Config}}", "--", name];
        let output = call(&self.program, &inspect).await.map_err(|it| failed(it.to_string()))?;
        serde_json::from_slice(&output.stdout).ok().ok_or_else(|| failed(error_of(&output)))
    }

    /// Builds an image, and removes its older builds. `log` gets the output.
    ///
    /// # Errors
    /// The end of the output, if the build fails.
    #[boxed]
    pub async fn build(&self, build: &Build<'_>, log: &Path) -> Result<(), String> {
        if !self.run_build(build, log).await.map_err(|error| error.to_string())? {
            return Err(build_error(log));
        }
        self.remove_older_builds(build.name, build.tag).await;
        Ok(())
    }

    pub(super) async fn remove_older_builds(&self, name: &str, tag: &str) {
        let list = ["image", "ls", "--format", "{{.Repository}}:{{.Tag}}", name];
        let listed = call(&self.program, &list).await.map(|it| it.stdout).unwrap_or_default();
        let listed = String::from_utf8_lossy(&listed);
        let new = format!("{name}:{tag}");
        let prefix = format!("{name}:");
        let older: Vec<&str> =
            listed.lines().filter(|it| it.starts_with(&prefix) && **it != new).collect();
        for image in older.into_iter().skip(BUILDS_KEPT - 1) {
            // An image that is in use stays.
            call(&self.program, &["rmi", image]).await.ok();
        }
    }

    async fn run_build(&self, build: &Build<'_>, log: &Path) -> io::Result<bool> {
        let mut command = Command::new(&self.program);
        command.arg("build").arg(format!("--tag={}:{}", build.name, build.tag));
        command.args(self.build_proxy_options(build.owner_variables));
        command.args(build.arguments.iter().map(|(name, it)| format!("--build-arg={name}={it}")));
        command.args(build.target.map(|target| format!("--target={target}")));
        command.args(build.network.map(|network| format!("--network={network}")));
        command.arg("--file").arg(build.dockerfile).arg(build.context);
        let output = File::create(log)?;
        command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).kill_on_drop(true);
        Ok(timeout(BUILD_TIMEOUT, command.status()).await??.success())
    }
}

async fn call(program: &Path, arguments: &[&str]) -> io::Result<Output> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    timeout(CALL_TIMEOUT, command.output()).await?
}

/// Returns the end of a program's standard error, as one line.
pub(super) fn error_of(output: &Output) -> String {
    let errors = String::from_utf8_lossy(&output.stderr);
    let line = errors.split_whitespace().collect::<Vec<_>>().join(" ");
    line.chars().skip(line.chars().count().saturating_sub(ERROR_CHARS_MAX)).collect()
}

/// Describes a failed build. It is not repeated on a network that the owner has not chosen.
pub(super) fn build_error(log: &Path) -> String {
    let end = tail(log).unwrap_or_default();
    if end.contains("network mode") && end.contains("not supported by buildkit") {
        return "Docker builds images only on the networks default, none and host: change \
                containerNetwork in settings.json, or build the image yourself and use --image"
            .to_owned();
    }
    end
}

fn tail(log: &Path) -> io::Result<String> {
    let mut file = File::open(log)?;
    let mut bytes = Vec::new();
    let start = file.metadata()?.len().saturating_sub(BUILD_OUTPUT_BYTES_MAX);
    file.seek(SeekFrom::Start(start))?;
    file.take(BUILD_OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    impl Engine {
        /// Returns an engine whose every call succeeds.
        pub(crate) fn stub(is_podman: bool, is_rootless: bool) -> Self {
            let program = "true".into();
            let controllers = vec!["pids".to_owned()];
            Self { program, is_podman, is_rootless, maps_users: is_podman, controllers }
        }
    }

    fn read(info: &Value) -> Result<Engine, String> {
        Engine::from_info(Path::new("docker"), info)
    }

    #[test]
    fn engine_is_recognized_by_its_info_and_not_by_its_name() {
        let host = json!({"cgroupControllers": ["memory"], "security": {"rootless": true}});
        let podman = read(&json!({"host": host})).unwrap();
        assert!(podman.is_podman && podman.is_rootless);
        let options = ["name=seccomp,profile=builtin", "name=rootless"];
        let info =
            json!({"OperatingSystem": "Debian", "SecurityOptions": options, "PidsLimit": true});
        let docker = read(&info).unwrap();
        assert!(!docker.is_podman && docker.is_rootless);
        assert_eq!(docker.controllers, ["pids"]);
    }

    #[test]
    fn limit_that_the_engine_would_ignore_is_refused() {
        let engine = read(&json!({"host": {"cgroupControllers": ["memory"]}})).unwrap();
        let memory = ResourceLimits { memory_mib: Some(64), ..ResourceLimits::default() };
        engine.check_limits(memory).unwrap();
        let error = engine.check_limits(ResourceLimits { millicores: Some(500), ..memory });
        assert!(error.unwrap_err().contains("cpu limit"));
    }

    #[test]
    fn rootless_podman_needs_systemd_for_limits() {
        let has_limits = |is_rootless: bool, manager: &str| {
            let host = json!({
                "cgroupControllers": ["pids"],
                "cgroupManager": manager,
                "security": {"rootless": is_rootless},
            });
            read(&json!({"host": host})).unwrap().has_controller("pids")
        };
        assert!(has_limits(true, "systemd") && has_limits(false, "cgroupfs"));
        assert!(!has_limits(true, "cgroupfs"));
    }

    #[test]
    fn engines_in_a_vm_or_without_a_daemon_are_refused() {
        assert!(read(&json!({"OperatingSystem": "Docker Desktop"})).unwrap_err().contains("VM"));
        assert!(read(&json!({"host": {"serviceIsRemote": true}})).unwrap_err().contains("VM"));
        let stopped = json!({"OperatingSystem": "", "ServerErrors": ["is the daemon running?"]});
        assert_eq!(read(&stopped).unwrap_err(), "is the daemon running?");
    }
}
