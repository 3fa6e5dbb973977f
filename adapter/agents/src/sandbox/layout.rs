//! The files that a sandbox sees, as a tree of mounts.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use nexus_git::files;
use nexus_vendors::driver::task_sandbox::link_target;

use super::packages::{Settings, filtered};
use super::{
    Downloads, Sandbox, SandboxWorkspace, UserFolder, downloads, remove_folder, toolchains,
};

/// The parents of workspaces in the data folder.
const WORKSPACES: [&str; 2] = ["task-worktrees", "repos/checks"];
/// The names of the commands' home and `/var/tmp` on the host.
const HOME: &str = "home";
const VAR_TMP: &str = "var-tmp";
/// The file in which a program finds the home if it has no `HOME`.
const USERS: &str = "/etc/passwd";
/// The secrets in the system's folders, which a node that runs as root could read.
const SYSTEM_SECRETS: [&str; 8] = [
    "/etc/NetworkManager",
    "/etc/gshadow",
    "/etc/gshadow-",
    "/etc/shadow",
    "/etc/shadow-",
    "/etc/ssh",
    "/etc/ssl/private",
    "/etc/wireguard",
];

/// Returns the data folder, and the folders of workspaces if they are links that lead out of it.
pub fn node_folders(data: &Path) -> impl Iterator<Item = PathBuf> {
    let moved = WORKSPACES.map(|name| data.join(name)).into_iter().filter(|it| it.is_symlink());
    moved.chain([data.to_owned()]).flat_map(fs::canonicalize)
}

/// Returns the list of users with this user's home changed, if it names another one.
fn with_home(users: &str, home: &Path) -> Option<String> {
    let id = rustix::process::geteuid().as_raw().to_string();
    let home = home.to_str()?;
    let change = |line: &str| match Vec::from_iter(line.split(':')).as_slice() {
        [name, password, user, group, about, _, shell] if *user == id => {
            format!("{name}:{password}:{user}:{group}:{about}:{home}:{shell}\n")
        }
        _ => format!("{line}\n"),
    };
    Some(String::from_iter(users.lines().map(change)))
        .filter(|it| it != users && !home.contains(':'))
}

/// Returns whether a workspace has nothing at a path but, at most, an earlier mount point.
fn is_vacant(workspace: &Path, name: &Path) -> bool {
    let path = workspace.join(name);
    let has_link = name.ancestors().any(|part| workspace.join(part).is_symlink());
    let has_content = path.metadata().is_ok_and(|it| it.is_file() && it.len() > 0);
    !has_link && !has_content && !files::has_entries(&path)
}

#[derive(Debug, Clone)]
enum Content {
    ReadOnly(PathBuf),
    Writable(PathBuf),
    /// A folder in memory.
    Empty,
    Link(PathBuf),
}

/// The mounts by their targets, so that a folder comes before those inside it.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    mounts: BTreeMap<PathBuf, Content>,
    /// The host's folder of the home and of `/var/tmp`, which commands may have changed at will.
    own: PathBuf,
    /// The path of the clone, once the workspace has taken its place.
    covered: Option<PathBuf>,
}

impl Layout {
    /// Returns the mounts that commands and the agent share. `folder` is the instance's.
    pub(super) fn new(sandbox: &Sandbox, settings: &Settings, folder: &Path) -> io::Result<Self> {
        let own =
            sandbox.workspace.as_ref().map_or_else(|| folder.join("own"), |it| it.own.clone());
        let mut layout = Self { mounts: BTreeMap::new(), own, covered: None };
        let home = &sandbox.home;
        for path in toolchains::SYSTEM.map(Path::new) {
            match fs::read_link(path).ok().filter(|it| it.starts_with("usr")) {
                Some(target) => drop(layout.mounts.insert(path.into(), Content::Link(target))),
                None => layout.show(path),
            }
        }
        layout.add_home(sandbox)?;
        layout.bind_new_folder(folder.join("tmp"), "/tmp")?;
        let tools =
            toolchains::find(home, &sandbox.path).into_iter().chain(settings.certificates());
        let tools = tools.chain(downloads::browsers(home));
        tools.filter(|path| !path.starts_with(&sandbox.data)).for_each(|path| layout.show(&path));
        for (link, program) in toolchains::link_chains(&sandbox.path) {
            layout.mounts.entry(link).or_insert(Content::Link(program));
        }
        for (number, (target, text)) in settings.files.iter().enumerate() {
            let copy = folder.join(format!("settings-{number}"));
            fs::write(&copy, text)?;
            // bubblewrap cannot follow an absolute link, which NixOS has for each file in /etc.
            let real =
                if layout.access(target).is_some() { target.canonicalize().ok() } else { None };
            layout.bind(copy, real.as_ref().unwrap_or(target), false);
        }
        for (number, file) in toolchains::settings(home, &sandbox.path).iter().enumerate() {
            let Ok(text) = fs::read_to_string(file) else { continue };
            let copy = folder.join(format!("toolchain-{number}"));
            fs::write(&copy, filtered(&text, &sandbox.rules.variables))?;
            layout.replace(file, copy)?;
        }
        if let Some(users) = fs::read_to_string(USERS).ok().and_then(|it| with_home(&it, home)) {
            let copy = folder.join("passwd");
            fs::write(&copy, users)?;
            layout.replace(Path::new(USERS), copy)?;
        }
        SYSTEM_SECRETS.iter().for_each(|path| layout.hide(Path::new(path)));
        // Many people have ~/.gem as their GEM_HOME.
        layout.hide(&home.join(".gem/credentials"));
        for allowed in &sandbox.rules.paths {
            let writable = allowed.strip_suffix(":rw");
            let path = Path::new(writable.unwrap_or(allowed));
            if path.exists() {
                layout.mounts.retain(|target, _| !target.starts_with(path) || target.exists());
                layout.bind(path, path, writable.is_some());
            }
        }
        node_folders(&sandbox.data).for_each(|folder| layout.hide(&folder));
        // A check that finds the clone's sources would pass whatever the task has done. A clone of
        // dotfiles is the home itself.
        let clone = sandbox.workspace.iter().map(|workspace| &workspace.clone);
        clone.filter(|clone| !home.starts_with(clone)).for_each(|clone| layout.hide(clone));
        if let Some(workspace) = sandbox.workspace.as_ref().filter(|it| it.path != it.folder) {
            layout.cover_clone(sandbox, workspace);
        }
        if let Some(folder) = &sandbox.user_folder {
            layout.add_user_folder(sandbox, folder);
            return Ok(layout);
        }
        // The workspace stays at its own path too, which its environments and sessions may name.
        for mount in &sandbox.mounts {
            layout.bind(&mount.source, &mount.target, mount.is_writable);
        }
        Ok(layout)
    }

    /// Mounts a user's folder, and hides the secrets that lie in it.
    fn add_user_folder(&mut self, sandbox: &Sandbox, folder: &UserFolder) {
        // The run starts there, even if a link leads to the home.
        self.mounts.entry(folder.path.clone()).or_insert(Content::Empty);
        for mount in &sandbox.mounts {
            // bubblewrap would create a missing mount point in the user's folder.
            self.mounts.retain(|target, _| !target.starts_with(&mount.target) || target.exists());
            self.bind(&mount.source, &mount.target, mount.is_writable);
        }
        let inside = folder.secrets.iter().filter(|path| path.starts_with(&folder.path));
        inside.for_each(|path| self.hide(path));
    }

    /// Replaces the clone with the workspace and the mounts inside it.
    fn cover_clone(&mut self, sandbox: &Sandbox, workspace: &SandboxWorkspace) {
        let clone = &workspace.path;
        self.mounts.retain(|target, _| !target.starts_with(clone));
        self.covered = Some(clone.clone());

        for mount in &sandbox.mounts {
            if let Some(target) = workspace.path_of(&mount.target) {
                self.bind(&mount.source, target, mount.is_writable);
            }
        }

        for path in &workspace.allowed {
            let Ok(name) = path.strip_prefix(clone) else { continue };
            if path.exists() && is_vacant(&workspace.folder, name) {
                let is_writable = sandbox.rules.paths.contains(&format!("{}:rw", path.display()));
                self.bind(path, path, is_writable);
            }
        }
    }

    /// Mounts the workspace's own home and `/var/tmp`, and the shared downloads in that home.
    fn add_home(&mut self, sandbox: &Sandbox) -> io::Result<()> {
        let Sandbox { home, downloads: Downloads(caches), workspace, .. } = sandbox;
        let own_caches = self.own.join("downloads");
        let caches = if sandbox.user_folder.is_some() { &own_caches } else { caches };
        self.bind_new_folder(self.own.join(HOME), home)?;
        self.bind_new_folder(self.own.join(VAR_TMP), "/var/tmp")?;
        self.bind_new_folder(self.own.join("cache"), home.join(".cache"))?;
        // Commands may have changed or replaced the file.
        if let Some(workspace) = workspace
            && let Ok(mut file) = File::create_new(self.own.join(HOME).join(".gitconfig"))
        {
            file.write_all(workspace.git_settings.as_bytes())?;
        }
        // Another sandbox may be deleting it too.
        remove_folder(&caches.join(downloads::WHOLE_CACHE)).ok();
        for name in downloads::FOLDERS {
            self.bind_new_folder(downloads::source(caches, name), home.join(name))?;
        }
        for name in downloads::LOCKS {
            let lock = downloads::source(caches, name);
            File::options().append(true).create(true).open(&lock)?;
            self.bind(lock, home.join(name), true);
        }
        Ok(())
    }

    /// Returns the same mounts with an empty home and `/var/tmp`. An agent would run what commands
    /// have put there, beside its login.
    pub(super) fn for_agent(&self) -> Self {
        let mut layout = self.clone();
        for content in layout.mounts.values_mut().filter(|content| self.is_private(content)) {
            *content = Content::Empty;
        }
        layout
    }

    fn is_private(&self, content: &Content) -> bool {
        let Content::Writable(source) = content else { return false };
        [HOME, VAR_TMP].iter().any(|name| *source == self.own.join(name))
    }

    pub(super) fn bind(
        &mut self,
        source: impl Into<PathBuf>,
        target: impl Into<PathBuf>,
        is_writable: bool,
    ) {
        let content = if is_writable { Content::Writable } else { Content::ReadOnly };
        self.mounts.insert(target.into(), content(source.into()));
    }

    pub(super) fn link(&mut self, path: &str, target: &Path) {
        self.mounts.insert(path.into(), Content::Link(target.into()));
    }

    /// Creates a folder if necessary, and mounts it for writing.
    pub(super) fn bind_new_folder(
        &mut self,
        source: PathBuf,
        target: impl Into<PathBuf>,
    ) -> io::Result<()> {
        fs::create_dir_all(&source).map(|()| self.bind(source, target, true))
    }

    /// Shows a path of the host read-only, if it exists.
    pub(super) fn show(&mut self, path: &Path) {
        let Ok(real) = path.canonicalize() else { return };
        // A link that is visible already needs only its target.
        let target = if self.access(path).is_some() { &real } else { path };
        if self.access(target) != Some(false) && !self.is_covered(target) {
            self.bind(&real, target, false);
        }
    }

    /// If a visible file is a link, mounts what it leads to for writing. Only the link's own target
    /// has to exist, however many other links follow on the host.
    pub(super) fn bind_link_target(&mut self, link: &Path) {
        let Some(next) = link_target(link) else { return };
        let Ok(real) = link.canonicalize() else { return };
        let target = if self.access(&next).is_some() { &real } else { &next };
        if real.is_file() && !self.is_covered(target) {
            self.bind(&real, target, true);
        }
    }

    /// Returns whether a mount at a path would change the workspace.
    fn is_covered(&self, path: &Path) -> bool {
        self.covered.as_ref().is_some_and(|clone| path.starts_with(clone))
    }

    /// Like [`Self::show`], with the targets of the links in a folder, as dotfile managers make
    /// them.
    pub(super) fn show_with_links(&mut self, path: &Path) {
        self.show(path);
        let entries = fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
        for target in entries.filter(|it| it.is_symlink()).flat_map(fs::canonicalize) {
            self.show(&target);
        }
    }

    /// Covers a path wherever a mount shows it.
    pub(super) fn hide(&mut self, path: &Path) {
        let Ok(real) = path.canonicalize() else { return };
        let cover =
            if real.is_dir() { Content::Empty } else { Content::ReadOnly("/dev/null".into()) };
        self.cover(&real, &cover);
    }

    /// Shows another file wherever a mount shows this one.
    pub(super) fn replace(&mut self, file: &Path, other: PathBuf) -> io::Result<()> {
        file.canonicalize().map(|real| self.cover(&real, &Content::ReadOnly(other)))
    }

    /// Makes a folder without links in its path writable, wherever a mount shows it.
    pub(super) fn make_writable(&mut self, real: &Path) {
        self.cover(real, &Content::Writable(real.to_owned()));
    }

    fn cover(&mut self, real: &Path, cover: &Content) {
        let places = self.mounts.iter().filter_map(|(target, content)| match content {
            Content::ReadOnly(source) | Content::Writable(source) => {
                Some(target.iter().chain(real.strip_prefix(source).ok()?).collect())
            }
            Content::Empty | Content::Link(_) => None,
        });
        let covers: Vec<_> = places.map(|place| (place, cover.clone())).collect();
        self.mounts.extend(covers);
    }

    /// Returns whether the host's file at a path is writable; `None` if it is not visible there.
    fn access(&self, path: &Path) -> Option<bool> {
        let (target, content) = path.ancestors().find_map(|it| self.mounts.get_key_value(it))?;
        let is_own = |source: &PathBuf| target.canonicalize().is_ok_and(|real| real == *source);
        match content {
            Content::ReadOnly(source) => is_own(source).then_some(false),
            Content::Writable(source) => is_own(source).then_some(true),
            Content::Link(_) => Some(false),
            Content::Empty => None,
        }
    }

    /// Returns the entries without the links inside a folder of the host, which has its own.
    fn entries(&self) -> impl Iterator<Item = (&PathBuf, &Content)> {
        self.mounts.iter().filter(|(target, content)| {
            let outer = target.ancestors().skip(1).find_map(|it| self.mounts.get(it));
            !matches!(content, Content::Link(_))
                || outer.is_none_or(|it| matches!(it, Content::Empty) || self.is_private(it))
        })
    }

    /// Returns the arguments of bubblewrap.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut all = Vec::from(["--dev", "/dev", "--proc", "/proc"].map(str::to_owned));
        for (target, content) in self.entries() {
            let (option, source) = match content {
                Content::ReadOnly(source) => ("--ro-bind", Some(source)),
                // Any other mount forbids opening devices.
                Content::Writable(source) if source.starts_with("/dev") => {
                    ("--dev-bind", Some(source))
                }
                Content::Writable(source) => ("--bind", Some(source)),
                Content::Link(source) => ("--symlink", Some(source)),
                Content::Empty => ("--tmpfs", None),
            };
            all.push(option.to_owned());
            all.extend(source.into_iter().chain([target]).map(|path| path.display().to_string()));
        }
        all.extend(["--remount-ro", "/"].map(str::to_owned));
        all
    }

    /// Makes sure that bubblewrap follows no link of a command when it creates a mount point, which
    /// it would then create on the host. Whatever is in the way in the workspace's own home goes.
    pub(super) fn prepare_mount_points(&self) -> io::Result<()> {
        for (target, content) in self.entries() {
            let outer = target.ancestors().skip(1).find_map(|it| self.mounts.get_key_value(it));
            let Some((top, Content::Writable(source))) = outer else { continue };
            let is_own = source.starts_with(&self.own);
            let mut names = target.strip_prefix(top).into_iter().flatten().peekable();
            let mut place = source.clone();
            while let Some(name) = names.next() {
                place.push(name);
                let Ok(found) = place.symlink_metadata() else { break };
                let fits = match content {
                    _ if found.is_symlink() => false,
                    _ if !is_own => true,
                    _ if names.peek().is_some() => found.is_dir(),
                    Content::ReadOnly(source) | Content::Writable(source) => {
                        source.is_dir() == found.is_dir()
                    }
                    Content::Empty => found.is_dir(),
                    Content::Link(_) => false,
                };
                if !fits && !is_own {
                    let text = format!("{} is a symbolic link: remove it", place.display());
                    return Err(io::Error::other(text));
                } else if !fits && found.is_dir() {
                    remove_folder(&place)?;
                } else if !fits {
                    fs::remove_file(&place)?;
                }
            }
        }
        Ok(())
    }
}
