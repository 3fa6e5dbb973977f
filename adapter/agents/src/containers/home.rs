//! Gives containers the files of the image's home, where rustup, nvm and pip install tools.
//!
//! The files are extracted once for each image, so that they belong to the node's user. `entry.sh`
//! copies them into each new home. With Podman, it links the folders of a large home into an
//! overlay instead, which keeps the changes of one workspace. The node never reads any of them.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component, Path, PathBuf};
use std::process::Stdio;

use tokio::process::Command;

use super::contents::{run_script, script_in};
use super::{Container, Instance, Mount};

/// The extracted files, inside a container.
const MOUNT: &str = "/nexus/image-home";
/// The folder of the extracted homes, beside those of containers.
const FOLDER: &str = "homes";
/// Service accounts have such homes, which a mount must not hide.
const SYSTEM_FOLDERS: &str =
    "/bin /dev /etc /lib /nexus /proc /sbin /sys /usr/bin /usr/lib /usr/sbin";

/// The extracted home of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ImageHome {
    /// Its path in the image.
    path: PathBuf,
    /// Its copy on the host.
    pub(super) files: PathBuf,
    /// The image's id and the user's, joined by `-`.
    key: String,
    pub(super) uses_overlay: bool,
}

impl ImageHome {
    /// Extracts the home at `path`, unless that was done before. `None` if it is a system folder.
    pub(super) async fn extract(
        container: &Container,
        path: &Path,
        has_tar: bool,
    ) -> io::Result<Option<Self>> {
        if !is_own_folder(path) {
            return Ok(None);
        }
        let id = container.image.trim_start_matches("sha256:");
        let key = format!("{id}-{}", container.account.ids.0);
        let parent = container.instances.join(FOLDER);
        let files = parent.join(&key);
        if !files.exists() {
            Box::pin(remove_unused(container, &parent)).await;
            let partial = parent.join(u64::from_le_bytes(nexus_rt::unique_bytes()).to_string());
            DirBuilder::new().recursive(true).mode(0o700).create(&partial)?;
            Box::pin(copy_out(container, path, &partial, has_tar)).await?;
            fs::rename(partial, &files)?;
        }
        Ok(Some(Self { path: path.to_owned(), files, key, uses_overlay: false }))
    }

    /// Adds the mounts for a container with this home and this folder on the host. Returns the
    /// variables for `entry.sh`.
    pub(super) fn mount(
        &self,
        container: &mut Container,
        (home, folder): (&Path, &Path),
        is_root: bool,
    ) -> String {
        // Root would create mount points in the home, which no other user could delete.
        let conflicts = |Mount { target, .. }: &Mount| {
            self.path.starts_with(target) || (!is_root && target.starts_with(&self.path))
        };
        if !container.mounts.iter().any(conflicts) {
            // The image's variables and scripts name this path.
            let source = home.to_owned();
            let target = self.path.clone();
            container.mounts.push(Mount { source, target, is_writable: true });
        }
        container.overlay = if self.uses_overlay { self.overlay(home, folder) } else { None };
        if container.overlay.is_none() {
            container.show(&self.files, MOUNT);
        }
        format!("image_home={}\nhas_overlay={}\n", self.key, container.overlay.is_some())
    }

    /// Creates the folders of the overlay, and returns Podman's option for it.
    fn overlay(&self, home: &Path, folder: &Path) -> Option<String> {
        let changes = changes_of_home(home);
        let upper = changes.join(&self.key);
        let work = folder.join("overlay");
        DirBuilder::new().recursive(true).mode(0o700).create(&upper).ok()?;
        // Like the overlay, this move needs both folders on one mount.
        let probe = tempfile::tempdir_in(&changes).ok()?;
        fs::rename(probe.path(), &work).ok()?;
        let text = |path: &Path| {
            path.to_str().filter(|it| !it.contains([':', ',', '=', '\\'])).map(str::to_owned)
        };
        let files = text(&self.files)?;
        let upper = text(&upper)?;
        let work = text(&work)?;
        Some(format!("--volume={files}:{MOUNT}:O,upperdir={upper},workdir={work}"))
    }
}

/// Returns the folder with the overlays of a home, which has to be deleted with that home.
pub(crate) fn changes_of_home(home: &Path) -> PathBuf {
    home.with_extension("changes")
}

fn is_own_folder(path: &Path) -> bool {
    let overlaps = |system: &str| path.starts_with(system) || Path::new(system).starts_with(path);
    path.is_absolute()
        && path != Path::new("/tmp")
        && !path.components().any(|part| part == Component::ParentDir)
        && !SYSTEM_FOLDERS.split(' ').any(overlaps)
}

/// Copies a folder of the image. One container reads as the image's user, and another one writes
/// as the node's. Files that this user cannot read are left out.
async fn copy_out(container: &Container, path: &Path, to: &Path, has_tar: bool) -> io::Result<()> {
    let mut writer = container.clone();
    writer.mounts.push(Mount { source: to.into(), target: MOUNT.into(), is_writable: true });
    let writer = Instance::create(writer)?;
    if !has_tar {
        let mut copy = script_in(&writer, r#"cp -RP "$1/." "$2" || true"#);
        copy.arg(path).arg(MOUNT);
        return run_script(copy).await.map(drop);
    }
    let reader = Instance::create(container.clone())?;
    let mut pack = Command::from(reader.plain_script(r#"cd "$1" && exec tar -cf - ."#));
    pack.arg(path).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut packing = pack.spawn()?;
    let archive = packing.stdout.take().ok_or_else(|| io::Error::other("tar has no output"))?;
    let mut unpack = script_in(&writer, r#"cd "$1" && tar -xof - && cat >/dev/null"#);
    unpack.arg(MOUNT).stdin(TryInto::<Stdio>::try_into(archive)?);
    run_script(unpack).await.map(drop)
}

/// Deletes interrupted extractions, and the homes of images that the engine no longer has.
async fn remove_unused(container: &Container, parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let names: Vec<String> = entries.filter_map(|it| it.file_name().into_string().ok()).collect();
    for name in names {
        if let Some((id, _)) = name.split_once('-')
            && container.engine.image_id(id).await != Ok(None)
        {
            continue;
        }
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", r#"chmod -R u+rwX "$1"; rm -rf "$1""#, "sh"]).arg(parent.join(name));
        // The next extraction tries again.
        shell.stdin(Stdio::null()).output().await.ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_folders_are_not_treated_as_homes() {
        for home in ["/root", "/home/node", "/opt/app-root/src", "/usr/src/app"] {
            assert!(is_own_folder(Path::new(home)), "{home}");
        }
        for other in ["", "/", "/usr", "/usr/sbin", "/tmp", "/nexus/run", "/root/../etc"] {
            assert!(!is_own_folder(Path::new(other)), "{other}");
        }
    }
}
