//! One container, from its start to its removal.
//!
//! Three things end a container whose node has died. Its first process, `entry.sh`, notices that a
//! pipe has closed. A shell on the host notices the same, and removes it. And if that shell was
//! killed too, the container's folder remains, and the next node removes both.

use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

use nexus_rt::boxed;
use nexus_vendors::install::quoted;
use rustix::process::{getegid, geteuid};
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::arguments::{self, Start};
use super::engine::CALL_TIMEOUT;
use super::{
    BINARY_FOLDER, Container, HOME, Mount, RUN_FOLDER, additions, is_variable_name, user_folder,
};
use crate::runs::environment::ENV_RUN;
use crate::sandbox::Additions;

/// The start of the name of each container, and of its folder.
const NAME_PREFIX: &str = "nexus-";
/// The file in that folder which names the engine.
const ENGINE_FILE: &str = "engine";
/// The start of a line with which `entry.sh` or another script of nexus explains a failure.
const EXPLANATION: &str = "nexus: ";
/// The exit code after `SIGKILL`.
const KILLED: i32 = 137;
/// The longest wait for a removal, which continues afterwards.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Removes the container `$2` with the engine `$1`, and then its folder `$3`. The secrets go first.
/// The first try fails if the engine is just removing the container itself. The work folder of an
/// overlay can belong to a subordinate user.
const REMOVE: &str = r#"
rm -rf "$3/run"
remove() { "$1" rm --force --volumes "$2" 3<&- 4>&- 5>&-; }
{ [ "${nexus_container_state-}" = removed ] || remove "$@" || { sleep 1; remove "$@"; }; } &&
    { chmod -R u+rwX "$3" && rm -rf "$3" || "$1" unshare rm -rf "$3" 3<&- 4>&- 5>&-; }
"#;

/// A container that is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Instance {
    container: Container,
    name: String,
    folder: PathBuf,
    home: PathBuf,
    /// The pipe whose end makes the container exit.
    alive: File,
    /// The pipe whose end makes the shell remove the container.
    guard_input: ChildStdin,
    /// Ends when that shell has finished.
    guard_output: ChildStdout,
}

impl Instance {
    /// Prepares the files of a container, which [`Self::command`] then starts.
    pub(crate) fn create(mut container: Container) -> io::Result<Self> {
        let name = format!("{NAME_PREFIX}{:016x}", u64::from_le_bytes(nexus_rt::unique_bytes()));
        let folder = container.instances.join(&name);
        let run = folder.join("run");
        let home = container.home.clone().unwrap_or_else(|| folder.join("home"));
        for private in [&run, &home] {
            DirBuilder::new().recursive(true).mode(0o700).create(private)?;
        }
        fs::write(folder.join(ENGINE_FILE), container.engine.program.as_os_str().as_bytes())?;
        let (guard_input, guard_output) = start_guard(&container, &name, &folder)?;
        fs::write(run.join("entry.sh"), include_str!("entry.sh"))?;
        if container.is_read_only {
            // A variable could make a program that only reads start another.
            container.additions = Additions::default();
        }
        if let Some(script) = additions::services_script(&container) {
            fs::write(run.join("services.sh"), script)?;
        }
        let pipe = run.join("alive");
        // rustix cannot create a pipe on macOS.
        if !Command::new("mkfifo").arg(&pipe).output()?.status.success() {
            return Err(io::Error::other(format!("`mkfifo {}` failed", pipe.display())));
        }
        let alive = File::options().read(true).write(true).open(pipe)?;
        if let Some(shared) = container.user_folder.clone() {
            for path in user_folder::protect(&shared, &container.instances, &name)? {
                container.show(&path, &path);
            }
        }
        let ids = container.account.ids_with(&container.engine, node_user());
        let moved = arguments::alias_mounts(&container);
        container.mounts.extend(moved);
        // This must follow the alias, which finds the workspace by its writable mount.
        for mount in &mut container.mounts {
            mount.is_writable &= !container.is_read_only;
        }
        add_files(&mut container, &run, ids)?;
        let mut variables = environment(&container);
        if let Some(image_home) = container.image_home.take() {
            variables += &image_home.mount(&mut container, (&home, &folder), ids.0 == 0);
        }
        fs::write(run.join("environment"), variables)?;
        container.show(run, RUN_FOLDER);
        container.mounts.push(Mount {
            source: home.clone(),
            target: HOME.into(),
            is_writable: true,
        });
        Ok(Self { container, name, folder, home, alive, guard_input, guard_output })
    }

    /// Returns the host's path of [`RUN_FOLDER`].
    pub(crate) fn run_folder(&self) -> PathBuf {
        self.folder.join("run")
    }

    /// Returns the folder whose content the container copies into its home when it starts.
    pub(crate) fn initial_home(&self) -> PathBuf {
        self.run_folder().join("home")
    }

    /// Returns the host's path of the container's home.
    pub(crate) fn home(&self) -> &Path {
        &self.home
    }

    /// Returns the command that starts the container in a folder. The caller appends the program
    /// and its arguments. The container's processes get `mark`, and the engine's do not.
    pub(crate) fn command(&self, mark: &str, folder: &Path) -> Command {
        self.engine_command(arguments::of_run(&self.container, &self.start(mark, folder)))
    }

    /// Returns the command that runs a script as `podman run` would: as the image's user, and
    /// without nexus's mounts and variables. The caller appends the arguments.
    pub(super) fn plain_script(&self, script: &str) -> Command {
        let start = self.start("inspection", Path::new("/"));
        let mut command = self.engine_command(arguments::of_plain_shell(&self.container, &start));
        command.args(["-c", script, "sh"]).stdin(Stdio::null());
        command
    }

    fn start<'a>(&'a self, mark: &'a str, folder: &'a Path) -> Start<'a> {
        let cores = std::thread::available_parallelism().map_or(usize::MAX, usize::from);
        let cores = cores.try_into().unwrap_or(u32::MAX);
        Start { name: &self.name, mark, folder, user: node_user(), cores }
    }

    fn engine_command(&self, arguments: Vec<String>) -> Command {
        let mut command = Command::new(&self.container.engine.program);
        // Podman leaves a file `oom` in its working directory, and would mount systemd's socket.
        command.current_dir(&self.folder).env_remove("NOTIFY_SOCKET");
        command.args(arguments);
        command
    }

    /// Saves a call of the engine, which has removed the container after a successful exit.
    pub(crate) fn skip_engine_removal(&self) {
        // Without this line, the shell calls the engine.
        (&self.guard_input).write_all(b"removed\n").ok();
    }

    /// Removes the container, and waits until it is gone.
    pub(crate) async fn remove(self) {
        let Self { name, alive, guard_input, guard_output, .. } = self;
        drop((alive, guard_input));
        let Ok(mut output) = tokio::process::ChildStdout::from_std(guard_output) else { return };
        if timeout(REMOVAL_TIMEOUT, output.read_to_end(&mut Vec::new())).await.is_err() {
            tracing::warn!(container = name, "the engine has not removed a container yet");
        }
    }
}

fn node_user() -> (u32, u32) {
    (geteuid().as_raw(), getegid().as_raw())
}

/// Writes and mounts the entries of the user with these ids, and the scripts that start the tools.
fn add_files(container: &mut Container, run: &Path, ids: (u32, u32)) -> io::Result<()> {
    let restore_path = "export PATH=\"${CONTAINER_PATH:-$PATH}\"\n".to_owned();
    for (name, folder, text) in [
        ("passwd", "/etc", container.account.passwd(ids)),
        ("group", "/etc", container.account.group(ids.1)),
        ("00-nexus.sh", "/etc/profile.d", restore_path),
    ] {
        fs::write(run.join(name), text)?;
        container.show(run.join(name), Path::new(folder).join(name));
    }
    let scripts = run.join("bin");
    fs::create_dir(&scripts)?;
    for tool in std::mem::take(&mut container.tools) {
        let script = scripts.join(tool.name);
        let target = Path::new(BINARY_FOLDER).join(tool.name);
        fs::write(&script, tool.script())?;
        fs::set_permissions(&script, Permissions::from_mode(0o700))?;
        // An inspection tries the client both with and without its script.
        if container.mounts.iter().all(|mount| mount.target != target) {
            container.show(script, target);
        }
        container.mounts.extend(tool.mounts);
    }
    Ok(())
}

/// Starts the shell that removes a container at the end of its input. It is not a child of the
/// node, so nobody has to wait for it. Its standard error holds the container's lock.
fn start_guard(
    container: &Container,
    name: &str,
    folder: &Path,
) -> io::Result<(ChildStdin, ChildStdout)> {
    let mut errors = Stdio::null();
    if let Some(path) = &container.lock {
        let file = File::create(path)?;
        file.lock_shared()?;
        errors = file.into();
    }
    let script = format!(
        "exec 3<&0\n{{ read -r nexus_container_state <&3{REMOVE}}} 4>&1 5>&2 >/dev/null 2>&1 &"
    );
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script.as_str(), "sh"]).arg(&container.engine.program).arg(name).arg(folder);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors).process_group(0);
    let mut child = shell.spawn()?;
    let pipes = child.stdin.take().zip(child.stdout.take());
    child.wait()?;
    pipes.ok_or_else(|| io::Error::other("the shell has no pipes"))
}

/// Returns the script that sets the container's variables. The engine never sees them.
fn environment(container: &Container) -> String {
    let given = container.variables.0.iter().chain(additions::variables(container));
    let given = given.map(|(name, value)| (name.as_str(), value.as_str()));
    let given = given.filter(|(name, _)| is_variable_name(name) && *name != ENV_RUN);
    // Without capabilities, root cannot give files to the owners that an archive names.
    let all = [("TAR_OPTIONS", "--no-same-owner")].into_iter().chain(given).chain([("HOME", HOME)]);
    let exports: String = all.map(|(name, it)| format!("export {name}={}\n", quoted(it))).collect();
    let out_of_memory = match container.limits.memory_mib {
        Some(mib) => format!(
            "the container ran out of memory at its limit of {mib} MiB: raise the limit with \
             `nexus repo add --memory SIZE`, or containerMemoryMib in settings.json"
        ),
        None => "the container was killed because the machine ran out of memory".to_owned(),
    };
    format!("{exports}out_of_memory={}\n", quoted(&out_of_memory))
}

/// Returns the engine's error, if it could not start a container. `errors` is its standard error.
pub(crate) fn engine_error(code: Option<i32>, errors: &str) -> Option<String> {
    let is_error = |line: &&str| line.starts_with("Error") || line.starts_with("docker: ");
    let line = errors.lines().find(is_error)?;
    if !matches!(code, Some(125..=127)) {
        return None;
    }
    if line.contains("bind source path does not exist") && nexus_rt::platform::is_in_container() {
        return Some(
            "a node in a container cannot start containers through its host's socket: use `nexus \
             repo add --no-container --sandbox=false --full` there"
                .to_owned(),
        );
    }
    Some(format!("the engine cannot start the container: {line}"))
}

/// Returns the reason for a failure that is the container's, and not its program's.
pub(crate) fn explain_exit(code: Option<i32>, errors: &str) -> Option<String> {
    let explained = errors.lines().rev().find_map(|line| line.strip_prefix(EXPLANATION));
    let killed = || (code == Some(KILLED)).then_some("the container's program was killed");
    if code != Some(0) { explained.or_else(killed).map(str::to_owned) } else { None }
}

/// Returns advice for a failed command whose output shows that it needs root privileges.
pub(crate) fn privilege_hint(output: &str) -> Option<&'static str> {
    const REFUSALS: [&str; 5] =
        ["no new privileges", "sudo: ", "are you root", "superuser privilege", "setgroups"];
    const FOLDERS: [&str; 5] = ["/usr/local", "/usr/share", "/opt/", "/etc/", "/var/lib/"];
    let needs_root = |line: &str| {
        let has = |all: &[&str]| all.iter().any(|words| line.contains(words));
        (has(&REFUSALS) && !line.starts_with("skipped "))
            || (has(&["permission denied"]) && has(&FOLDERS))
    };
    output.to_lowercase().lines().any(needs_root).then_some(
        "commands in a container have no root privileges: install system software in the image. \
         A command of devcontainer.json can use sudo if you append `# nexus-build` to it and run \
         `nexus repo add --allow-builds`",
    )
}

/// Returns the folders of the containers that an earlier node has left in `instances`. Call it
/// before the first container is created.
pub fn leftovers(instances: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(instances).into_iter().flatten().flatten();
    let own = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(NAME_PREFIX));
    own.map(|entry| entry.path()).collect()
}

/// Removes a container of an earlier node, and its folder. If that fails, the folder stays.
#[boxed]
pub async fn remove_leftover(folder: &Path) {
    // Without this file, no container was started.
    let engine = fs::read(folder.join(ENGINE_FILE)).ok().filter(|program| !program.is_empty());
    let mut shell = tokio::process::Command::new("/bin/sh");
    shell.args(["-c", REMOVE, "sh"]).arg(engine.map_or_else(|| "true".into(), OsString::from_vec));
    shell.arg(folder.file_name().unwrap_or_default()).arg(folder);
    shell.stdin(Stdio::null()).kill_on_drop(true);
    timeout(CALL_TIMEOUT, shell.output()).await.ok();
    if folder.exists() {
        tracing::warn!("cannot remove the container of {}", folder.display());
    }
}

#[cfg(test)]
mod tests {
    use super::super::Engine;
    use super::*;

    fn container(instances: &Path) -> Container {
        let engine = Engine::stub(true, false);
        Container::new(engine, "abc".into(), instances.into())
    }

    #[test]
    fn variables_are_quoted_and_cannot_replace_the_home_or_the_mark() {
        let mut container = container(Path::new("/data"));
        let given = [("KEY", "it's $(id)"), ("HOME", "/"), ("A;id", "x"), (ENV_RUN, "other")];
        container.variables.0.extend(given.map(|(name, it)| (name.to_owned(), it.to_owned())));
        let script = format!("{}echo \"$KEY $HOME\"", environment(&container));
        let output = Command::new("/bin/sh").args(["-c", &script]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), "it's $(id) /nexus/home\n");
        assert!(!script.contains("other"));
    }

    #[test]
    fn read_only_container_has_both_workspace_paths_and_can_write_only_its_home() {
        let folder = tempfile::tempdir().unwrap();
        let mut container = container(folder.path());
        container.share(Path::new("/shop"));
        container.workspace_alias = Some("/src".into());
        container.is_read_only = true;
        let instance = Instance::create(container).unwrap();
        let targets = |is_chosen: fn(&Mount) -> bool| -> Vec<&Path> {
            let chosen = instance.container.mounts.iter().filter(|mount| is_chosen(mount));
            chosen.map(|mount| mount.target.as_path()).collect()
        };
        assert_eq!(targets(|it| it.source == Path::new("/shop")), ["/shop", "/src"].map(Path::new));
        assert_eq!(targets(|it| it.is_writable), [Path::new(HOME)]);
    }

    #[test]
    fn lock_and_folder_last_until_the_container_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let lock = folder.path().join("lock");
        let container = Container { lock: Some(lock.clone()), ..container(folder.path()) };
        let instance = Instance::create(container).unwrap();
        assert_eq!(leftovers(folder.path()).len(), 1);
        File::open(&lock).unwrap().try_lock().unwrap_err();
        drop(instance);
        File::open(&lock).unwrap().lock().unwrap();
        assert_eq!(leftovers(folder.path()), Vec::<PathBuf>::new());
    }

    #[test]
    fn only_a_lack_of_root_privileges_gets_the_hint() {
        for (output, has_hint) in [
            ("sudo: The \"no new privileges\" flag is set", true),
            ("cp: cannot create regular file '/usr/local/bin/tool': Permission denied", true),
            ("skipped sudo: it ran when the image was built", false),
            ("/bin/sh: 1: ./check: Permission denied", false),
        ] {
            assert_eq!(privilege_hint(output).is_some(), has_hint, "{output}");
        }
    }

    #[test]
    fn failures_of_the_engine_and_of_the_container_are_told_apart() {
        assert!(engine_error(Some(125), "Error: no such network").is_some());
        assert_eq!(engine_error(Some(1), "Error: a test failed"), None);
        assert_eq!(explain_exit(Some(137), "Killed\nnexus: no memory").unwrap(), "no memory");
        assert_eq!(explain_exit(Some(1), "a test failed"), None);
    }
}
