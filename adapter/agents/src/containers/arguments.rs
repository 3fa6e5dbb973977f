//! The engine's command line for one container. It holds no secret, because other users can see it.

use std::path::Path;

use super::{Container, Mount, RUN_FOLDER};
use crate::runs::environment::ENV_RUN;

/// The limit of processes if nobody has set one, which stops a fork bomb.
const PROCESSES_DEFAULT: u32 = 4_096;

/// The options of every container. Transcripts must not reach the engine's log. `SELinux` would
/// deny access to the mounts and to the node's socket. Browsers crash with the default 64 MB of
/// shared memory.
const FIXED: [&str; 12] = [
    "--rm",
    "--interactive",
    "--pull=never",
    "--log-driver=none",
    "--stop-timeout=0",
    "--no-healthcheck",
    "--shm-size=2g",
    "--cap-drop=ALL",
    "--security-opt=no-new-privileges",
    "--security-opt=label=disable",
    "--label=nexus.container=true",
    "--entrypoint=/bin/sh",
];

/// The facts of one start.
#[derive(Debug)]
pub(super) struct Start<'a> {
    pub(super) name: &'a str,
    /// The value by which the node recognizes the container's processes.
    pub(super) mark: &'a str,
    /// The working directory.
    pub(super) folder: &'a Path,
    /// The user and group of the node.
    pub(super) user: (u32, u32),
    /// The number of processors.
    pub(super) cores: u32,
}

/// Returns the arguments up to the command that the container runs.
pub(super) fn of_run(container: &Container, start: &Start<'_>) -> Vec<String> {
    let mut all = common(container, start);
    all.extend(container.account.options(&container.engine, start.user));
    all.extend(container.mounts.iter().map(mount_option));
    all.extend(container.overlay.clone());
    all.extend(["--".to_owned(), container.image.clone(), format!("{RUN_FOLDER}/entry.sh")]);
    all
}

/// Returns the arguments that start a shell as the image's user, without any mount.
pub(super) fn of_plain_shell(container: &Container, start: &Start<'_>) -> Vec<String> {
    let mut all = common(container, start);
    all.extend(container.user.iter().map(|user| format!("--user={user}")));
    all.extend(["--".to_owned(), container.image.clone()]);
    all
}

fn common(container: &Container, start: &Start<'_>) -> Vec<String> {
    let Container { engine, limits, .. } = container;
    let mut all: Vec<String> = std::iter::once("run").chain(FIXED).map(str::to_owned).collect();
    all.extend([
        format!("--name={}", start.name),
        format!("--label=nexus.folder={}", container.instances.display()),
        format!("--env={ENV_RUN}={}", start.mark),
        format!("--workdir={}", start.folder.display()),
    ]);
    all.extend(engine.run_proxy_options());
    if engine.is_podman {
        all.push("--env-host=false".to_owned());
    }
    all.extend(container.network.iter().map(|network| format!("--network={network}")));
    if let Some(millicores) = limits.millicores {
        // Docker refuses more than the machine has.
        let millicores = millicores.min(start.cores.saturating_mul(1_000));
        all.push(format!("--cpus={}.{:03}", millicores / 1_000, millicores % 1_000));
    }
    if let Some(mib) = limits.memory_mib {
        all.extend([format!("--memory={mib}m"), format!("--memory-swap={mib}m")]);
    }
    if engine.has_controller("pids") {
        all.push(format!("--pids-limit={}", limits.processes.unwrap_or(PROCESSES_DEFAULT)));
    }
    all
}

/// Returns the mounts of the workspace, moved to its alias. An alias may neither hide a mount,
/// nor create folders in one that has the host's path.
pub(super) fn alias_mounts(container: &Container) -> Vec<Mount> {
    let Container { mounts, workspace_alias: Some(alias), .. } = container else {
        return Vec::new();
    };
    let has_alias = |it: &Mount| it.source == it.target && alias.starts_with(&it.target);
    let is_free = !mounts.iter().any(|it| it.target.starts_with(alias) || has_alias(it));
    let workspace = mounts.iter().find(|it| is_free && it.is_writable && it.source == it.target);
    let moved = |mount: &Mount| {
        let inside = mount.target.strip_prefix(&workspace?.target).ok()?;
        Some(Mount { target: alias.iter().chain(inside).collect(), ..mount.clone() })
    };
    mounts.iter().filter_map(moved).collect()
}

fn mount_option(Mount { source, target, is_writable }: &Mount) -> String {
    // The option is a line of CSV, so a comma in a path would start another field.
    let field = |name: &str, path: &Path| {
        format!("\"{name}={}\"", path.to_string_lossy().replace('"', "\"\""))
    };
    let access = if *is_writable { "" } else { ",readonly" };
    format!("--mount=type=bind,{},{}{access}", field("source", source), field("target", target))
}

#[cfg(test)]
mod tests {
    use super::super::{Engine, ResourceLimits};
    use super::*;

    fn container(is_podman: bool, is_rootless: bool) -> Container {
        let engine = Engine::stub(is_podman, is_rootless);
        Container::new(engine, "abc".into(), "/data/containers".into())
    }

    fn line(container: &Container) -> String {
        let folder = Path::new("/shop");
        let start = Start { name: "nexus-1", mark: "run_1", folder, user: (1000, 100), cores: 4 };
        of_run(container, &start).join(" ")
    }

    #[test]
    fn container_gets_no_privileges_and_its_command_line_no_secrets() {
        let mut container = container(true, false);
        container.variables.0.insert("API_KEY".into(), "hunter2".into());
        let line = line(&container);
        for option in ["--cap-drop=ALL", "--network=none", "--pids-limit=4096", "--pull=never"] {
            assert!(line.contains(option), "{line}");
        }
        assert!(
            line.ends_with("-- abc /nexus/run/entry.sh") && !line.contains("--mount"),
            "{line}"
        );
        assert!(!format!("{line} {container:?}").contains("hunter2"));
    }

    #[test]
    fn limits_become_options() {
        let mut container = container(false, false);
        container.limits =
            ResourceLimits { millicores: Some(1_050), memory_mib: Some(64), processes: Some(32) };
        let expected = "--cpus=1.050 --memory=64m --memory-swap=64m --pids-limit=32";
        assert!(line(&container).contains(expected));
        container.limits.millicores = Some(64_000);
        assert!(line(&container).contains("--cpus=4.000"));
    }

    #[test]
    fn workspace_alias_keeps_read_only_files_and_hides_no_mount() {
        let mut container = container(true, false);
        container.share(Path::new("/shop"));
        container.show("/shop/.git", "/shop/.git");
        container.show("/data/run", "/other/run");
        container.workspace_alias = Some("/src".into());
        let moved = alias_mounts(&container);
        container.mounts.extend(moved);
        assert!(line(&container).contains(r#""source=/shop","target=/src" "#));
        assert!(line(&container).contains(r#""target=/src/.git",readonly"#));
        for taken in ["/shop", "/shop/inner", "/other"] {
            container.workspace_alias = Some(taken.into());
            assert!(alias_mounts(&container).is_empty(), "{taken}");
        }
    }

    #[test]
    fn path_cannot_add_fields_to_a_mount() {
        let mut container = container(true, false);
        container.show("/a\",source=/", "/b");
        let expected = r#"--mount=type=bind,"source=/a"",source=/","target=/b",readonly"#;
        assert!(line(&container).contains(expected));
    }
}
