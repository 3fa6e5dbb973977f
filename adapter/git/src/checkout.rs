//! Finds the repository of a folder, and confines git to the allowed part of its config.
//!
//! git reads a repository's config from the common directory. `GIT_COMMON_DIR` points to a private
//! folder with a minimal config and links to everything else. An agent that edits the real config
//! while git runs therefore changes nothing.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::config::Config;
use crate::{Git, GitError, at, path, records, scratch_folder};

/// The parts of the common directory that git may use.
const SHARED: [&str; 8] =
    ["objects", "refs", "packed-refs", "reftable", "logs", "info", "shallow", "worktrees"];

/// Prints the top of the work tree, its git directory, and the common directory.
const LOCATE: [&str; 4] =
    ["rev-parse", "--show-toplevel", "--absolute-git-dir", "--git-common-dir"];

/// A work tree and its repository.
#[derive(Debug)]
pub struct Checkout {
    /// The top of the work tree.
    pub root: PathBuf,
    /// The worktree's git directory. That of a linked worktree has little more than an index.
    pub own: PathBuf,
    /// The git directory with the objects.
    pub common: PathBuf,
    /// The repository's settings.
    pub config: Config,
    /// Runs in `root`, with only the allowed settings.
    pub git: Git,
}

impl Checkout {
    /// Returns the checkout that contains a folder; `None` if there is none.
    ///
    /// # Errors
    /// If git fails, or nexus cannot use the repository.
    pub fn find(folder: &Path) -> Result<Option<Self>, GitError> {
        let git = Git::unconfined(folder);
        let refuse = |why: String| Err(GitError::Refused { folder: folder.to_owned(), why });
        let top = git.try_run(&LOCATE, &[], u64::MAX)?;
        match top.code {
            Some(0) => {}
            _ if top.errors.contains("not a git repository") => return Ok(None),
            // git's own message has the command that fixes this.
            _ if top.errors.contains("safe.directory") => return refuse(top.errors),
            _ => return Err(git.failure("rev-parse", top.errors)),
        }
        let real = |path: &Path| path.canonicalize().map_err(at(path));
        let [root, own, common] = located(&git, &top.output)?.map(|it| real(&folder.join(it)));
        let root = root?;
        let own = own?;
        let common = common?;
        let start = real(folder)?;
        if start.starts_with(&own) || !start.starts_with(&root) || !root.join(".git").exists() {
            let why = "it is a bare repository, or its core.worktree is another folder: use a \
                       normal checkout";
            return refuse(why.to_owned());
        }
        let config = Config::read(&root)?;
        let git = confined(&root, &own, &common, &config)?;
        Ok(Some(Self { root, own, common, config, git }))
    }

    /// Returns the path of the worktree's index.
    pub fn index_file(&self) -> PathBuf {
        self.own.join("index")
    }

    /// Returns whether the git directory is inside this work tree or names it as its work tree.
    pub fn owns_git_dir(&self) -> bool {
        let leads_to = |link: &str, target: &Path| {
            self.own.join(link).canonicalize().is_ok_and(|path| path == target)
        };
        if self.own == self.common {
            let named = self.config.get("core.worktree");
            return self.own.starts_with(&self.root)
                || named.is_some_and(|named| leads_to(named, &self.root));
        }
        let back = fs::read_to_string(self.own.join("gitdir")).unwrap_or_default();
        self.own.parent() == Some(&self.common.join("worktrees"))
            && leads_to(back.trim_end_matches('\n'), &self.root.join(".git"))
    }

    /// Adds a linked worktree for a branch, without files and without an index.
    ///
    /// # Errors
    /// If git fails.
    pub fn add_worktree(&self, folder: &Path, branch: &str) -> Result<(), GitError> {
        // A confined git would link the worktree to the private common directory.
        let hooks = self.config.each("hook", "command");
        let git = hooks.fold(Git::unconfined(&self.root), |git, (hook, _)| {
            git.set(format!("hook.{hook}.enabled"), "false")
        });
        // With force, git forgets a worktree at this place whose folder was deleted.
        let folder = folder.to_string_lossy();
        git.run(&["worktree", "add", "--force", "--no-checkout", &folder, branch]).map(drop)
    }

    /// Returns another worktree of the repository that has this branch checked out.
    ///
    /// # Errors
    /// If git fails.
    pub fn other_worktree_on(&self, branch: &str) -> Result<Option<PathBuf>, GitError> {
        let name = format!("refs/heads/{branch}");
        let list = ["for-each-ref", "--format=%(refname)%00%(worktreepath)%00", &name];
        let list = Git::unconfined(&self.root).run(&list)?;
        let mut fields = records(list.trim_ascii_end());
        let folder = fields.next().filter(|found| *found == name.as_bytes()).and(fields.next());
        let folder = folder.and_then(|folder| path(folder.to_vec()).canonicalize().ok());
        // git names a main worktree by its git directory if that is kept elsewhere.
        Ok(folder.filter(|folder| *folder != self.root && *folder != self.own))
    }
}

/// Returns the nearest folder at or above this one that has a `.git`, without starting git.
pub fn top_folder(folder: &Path) -> Option<PathBuf> {
    let folder = folder.canonicalize().ok()?;
    let has_git = |folder: &&Path| folder.join(".git").symlink_metadata().is_ok();
    folder.ancestors().find(has_git).map(Path::to_owned)
}

/// Returns the paths in the output of [`LOCATE`]. If one has a newline, git is asked for each.
fn located(git: &Git, output: &[u8]) -> Result<[PathBuf; 3], GitError> {
    let lines = output.split_inclusive(|byte| *byte == b'\n').map(|line| path(line.to_vec()));
    Vec::from_iter(lines).try_into().or_else(|_| {
        let [command, root, own, common] = LOCATE;
        let ask = |option| git.run(&[command, option]).map(path);
        Ok([ask(root)?, ask(own)?, ask(common)?])
    })
}

fn confined(root: &Path, own: &Path, common: &Path, config: &Config) -> Result<Git, GitError> {
    let private = scratch_folder()?;
    let folder = private.path();
    for name in SHARED {
        symlink(common.join(name), folder.join(name)).map_err(at(folder))?;
    }
    fs::write(folder.join("config"), config.format_file()).map_err(at(folder))?;
    let lfs = common.join(config.get("lfs.storage").unwrap_or("lfs"));
    let mut git = config
        .apply(Git::unconfined(root))
        .set("lfs.storage", lfs.to_string_lossy())
        .env("GIT_DIR", own)
        .env("GIT_WORK_TREE", root)
        .env("GIT_COMMON_DIR", folder)
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .env("GIT_CONFIG_NOSYSTEM", "1");
    git.scratch.push(Arc::new(private));
    Ok(git)
}
