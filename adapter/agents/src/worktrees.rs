//! A git worktree and a branch for each task, so that agents are in nobody's way.
//!
//! The repository's own files and branches stay as they are: nothing is merged into them, and
//! nothing is pushed. Every step can be taken again after a crash.

use std::path::{Path, PathBuf};

use crate::git::{Git, GitError};

/// What stands for bytes that are no UTF-8.
const UNREADABLE: char = char::REPLACEMENT_CHARACTER;
/// The mode of an entry that only names a commit of another repository.
const GITLINK: &str = "160000";

/// The worktree of a task.
#[derive(Debug, Clone)]
pub struct Worktree {
    /// Where it is.
    pub folder: PathBuf,
    /// Its branch.
    pub branch: String,
    /// The date of its commits, seconds since 1970.
    pub now: u64,
}

/// The result of a task on which another one builds.
#[derive(Debug, Clone)]
pub struct Groundwork {
    /// What it is called.
    pub name: String,
    /// Its branch, if it was done on this machine.
    pub branch: Option<String>,
    /// Its changes.
    pub diff: String,
}

/// What an agent has left in its worktree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Left {
    /// The files that were changed.
    pub files: Vec<String>,
    /// The changes, unless they are too long.
    pub diff: Option<String>,
    /// Folders that are repositories of their own: neither the branch nor the diff has their files.
    pub nested: Vec<String>,
}

/// Returns the repository in which a folder is; `None` if it is in none that has a commit.
///
/// # Errors
/// If git cannot be run.
pub fn repository(folder: &Path) -> Result<Option<PathBuf>, GitError> {
    let git = Git::new(folder);
    if !folder.is_dir() || !has(&git, "HEAD")? {
        return Ok(None);
    }
    Ok(git.line(&["rev-parse", "--show-toplevel"])?.map(PathBuf::from))
}

impl Worktree {
    /// Makes it from what a repository has checked out, with earlier results on top; one that was
    /// made before goes on as it was left. Returns the names of the results that are missing.
    ///
    /// # Errors
    /// If git fails.
    pub fn prepare(
        &self,
        repository: &Path,
        earlier: &[Groundwork],
    ) -> Result<Vec<String>, GitError> {
        let (main, path) = (Git::new(repository), self.folder.to_string_lossy());
        let was_made = has(&main, &self.base())? && has(&main, &self.branch)?;
        if !self.is_there() {
            if !was_made && !has(&main, &self.branch)? {
                main.run(&["branch", &self.branch])?;
            }
            // With force, git forgets one at this place whose folder was deleted.
            main.run(&["worktree", "add", "--force", &path, &self.branch])?;
        }
        let mut missing = Vec::new();
        if !was_made {
            for result in earlier {
                if !self.build_on(result)? {
                    self.git().run(&["reset", "--hard"])?;
                    missing.push(result.name.clone());
                }
            }
            self.git().run(&["update-ref", &self.base(), "HEAD"])?;
        }
        Ok(missing)
    }

    /// Commits what was changed, and returns all that differs from how it was prepared.
    ///
    /// # Errors
    /// If git fails.
    pub fn collect(&self, message: &str, diff_bytes_max: usize) -> Result<Left, GitError> {
        self.commit(message)?;
        let (git, base) = (self.git(), self.base());
        let names = git.run(&["diff-tree", "-r", "--name-only", "-z", &base, "HEAD"])?;
        let files =
            String::from_utf8_lossy(&names).split_terminator('\0').map(Into::into).collect();
        let most = u64::try_from(diff_bytes_max).unwrap_or(u64::MAX).saturating_add(1);
        let diff_of = |git: Git| {
            let diff = git.ask(&["diff-tree", "-p", "--binary", &base, "HEAD"], &[], most)?.output;
            let is_whole = diff.len() <= diff_bytes_max;
            Ok::<_, GitError>(is_whole.then(|| String::from_utf8_lossy(&diff).into_owned()))
        };
        let diff = match diff_of(git)? {
            // With this setting, git takes files for binary.
            Some(text) if text.contains(UNREADABLE) => {
                diff_of(self.git().set("diff.default.binary=true"))?
                    .map(|binary| readable(&text, &binary))
            }
            whole => whole,
        };
        let is_good = |diff: &String| diff.len() <= diff_bytes_max && !diff.contains(UNREADABLE);
        Ok(Left { files, diff: diff.filter(is_good), nested: self.nested()? })
    }

    /// Removes the folder. What is in it stays on the branch, but for files that git ignores. One
    /// that is a repository of its own, as a moved agent brings it along, is left as it is.
    ///
    /// # Errors
    /// If git fails, as it does where the folder holds another repository.
    pub fn remove(&self) -> Result<(), GitError> {
        // A linked worktree has a file there.
        if self.folder.join(".git").is_dir() {
            return Ok(());
        }
        self.commit("What was left when the task ended")?;
        self.git().run(&["worktree", "remove", &self.folder.to_string_lossy()]).map(drop)
    }

    /// Returns the commit from which the agent began.
    ///
    /// # Errors
    /// If git cannot be run.
    pub fn beginning(&self) -> Result<Option<String>, GitError> {
        self.git().line(&["rev-parse", "--verify", &self.base()])
    }

    /// Takes the folder as it has come from another machine, where it began at this commit.
    ///
    /// # Errors
    /// If it lacks that commit.
    pub fn adopt(&self, beginning: &str) -> Result<(), GitError> {
        self.git().run(&["update-ref", &self.base(), beginning]).map(drop)
    }

    fn nested(&self) -> Result<Vec<String>, GitError> {
        let index = self.git().run(&["ls-files", "--stage", "-z"])?;
        let index = String::from_utf8_lossy(&index);
        let links = index.split('\0').filter(|entry| entry.starts_with(GITLINK));
        let names = links.filter_map(|entry| Some(entry.split_once('\t')?.1.to_owned()));
        Ok(names.filter(|name| self.folder.join(name).join(".git").exists()).collect())
    }

    fn is_there(&self) -> bool {
        self.folder.join(".git").exists()
    }

    /// Returns the reference to the commit from which the agent began.
    fn base(&self) -> String {
        format!("refs/nexus/base/{}", self.branch)
    }

    fn git(&self) -> Git {
        let date = format!("{} +0000", self.now);
        // If the worktree is none any more, a repository around it must not take its place.
        let git = Git::new(&self.folder)
            .env("GIT_CEILING_DIRECTORIES", self.folder.parent().unwrap_or(&self.folder));
        git.env("GIT_AUTHOR_DATE", &date)
            .env("GIT_COMMITTER_DATE", date)
            .set("commit.gpgSign=false")
    }

    /// Adds an earlier result, and returns whether it is there now.
    fn build_on(&self, result: &Groundwork) -> Result<bool, GitError> {
        let git = self.git();
        if let Some(branch) = &result.branch
            && has(&git, branch)?
        {
            return Ok(git.line(&["merge", "--ff", "--no-edit", branch])?.is_some());
        }
        let end = if result.diff.ends_with('\n') { "" } else { "\n" };
        let diff = format!("{}{end}", result.diff);
        // Somebody may have merged it already.
        if git.feed(&["apply", "--reverse", "--check"], diff.as_bytes()).is_ok() {
            return Ok(true);
        }
        if git.feed(&["apply", "--3way"], diff.as_bytes()).is_err() {
            return Ok(false);
        }
        self.commit(&result.name).map(|()| true)
    }

    /// Commits the folder to the task's branch, whatever the agent has checked out.
    fn commit(&self, message: &str) -> Result<(), GitError> {
        let (git, own) = (self.git(), format!("refs/heads/{}", self.branch));
        let has_strayed = git.line(&["symbolic-ref", "--quiet", "HEAD"])?.as_ref() != Some(&own);
        if has_strayed {
            git.run(&["update-ref", "--no-deref", "HEAD", "HEAD"])?;
        }
        git.run(&["add", "--all"])?;
        if git.line(&["diff", "--cached", "--quiet"])?.is_none() {
            git.feed(&["commit", "--quiet", "--file=-"], message.as_bytes())?;
        }
        if has_strayed {
            if has(&git, &own)? {
                // What only the branch has stays in its history.
                git.run(&["merge", "--strategy=ours", "--no-ff", "--no-edit", &own])?;
            }
            git.run(&["checkout", "-B", &self.branch])?;
        }
        Ok(())
    }
}

/// Returns a diff in which the files of other encodings are binary, and the rest is text.
fn readable(text: &str, binary: &str) -> String {
    const NEXT: &str = "\ndiff --git ";
    let files = text.split(NEXT).zip(binary.split(NEXT));
    let chosen = files.map(|(text, binary)| if text.contains(UNREADABLE) { binary } else { text });
    chosen.collect::<Vec<_>>().join(NEXT)
}

fn has(git: &Git, revision: &str) -> Result<bool, GitError> {
    Ok(git.line(&["rev-parse", "--verify", "--quiet", revision])?.is_some())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_task_builds_on_others_and_leaves_the_repository_alone() {
        let root = tempfile::tempdir().unwrap();
        let (shop, git) = (root.path().join("shop"), Git::new(root.path()));
        git.run(&["init", "shop"]).unwrap();
        assert_eq!(repository(&shop).unwrap(), None);
        Git::new(&shop).run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        let tree = |name: &str| Worktree {
            folder: root.path().join(name).join("shop"),
            branch: format!("nexus/{name}"),
            now: 1_800_000_000,
        };
        let first = tree("1");
        first.prepare(&shop, &[]).unwrap();
        fs::write(first.folder.join("ü.txt"), "one\r\n").unwrap();
        fs::write(first.folder.join("latin"), b"caf\xe9\n").unwrap();
        first.prepare(&shop, &[]).unwrap();
        assert_eq!(first.collect("one", 10).unwrap().diff, None);
        let left = first.collect("one", 9_999).unwrap();
        assert_eq!(left.files, ["latin", "ü.txt"]);
        assert!(left.diff.as_ref().unwrap().contains("+one"));
        first.remove().unwrap();
        assert!(!first.folder.exists() && !shop.join("ü.txt").exists());

        let result = |branch, diff| Groundwork { name: "first".into(), branch, diff };
        let (near, far) =
            (result(Some(first.branch.clone()), String::new()), result(None, left.diff.unwrap()));
        for (name, earlier) in
            [("2", vec![near.clone()]), ("3", vec![far.clone()]), ("4", vec![near, far])]
        {
            assert!(tree(name).prepare(&shop, &earlier).unwrap().is_empty(), "{name}");
            assert_eq!(fs::read(tree(name).folder.join("ü.txt")).unwrap(), b"one\r\n");
            assert_eq!(fs::read(tree(name).folder.join("latin")).unwrap(), b"caf\xe9\n");
            assert!(tree(name).collect("none", 9_999).unwrap().files.is_empty());
        }
        assert_eq!(tree("5").prepare(&shop, &[result(None, "words".into())]).unwrap(), ["first"]);
        // A task that is reopened finds its work again.
        first.prepare(&shop, &[]).unwrap();
        assert_eq!(first.collect("one", 9_999).unwrap().files, left.files);
    }

    #[test]
    fn a_repository_in_the_place_of_a_worktree_is_left_as_it_is() {
        let root = tempfile::tempdir().unwrap();
        let tree =
            Worktree { folder: root.path().join("shop"), branch: "task".into(), now: 1 << 30 };
        Git::new(root.path()).run(&["init", "--initial-branch=mine", "shop"]).unwrap();
        tree.git().run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        fs::write(tree.folder.join("draft"), "not for a commit").unwrap();
        tree.remove().unwrap();
        let status = tree.git().run(&["status", "--short", "--branch"]).unwrap();
        assert_eq!(String::from_utf8_lossy(&status), "## mine\n?? draft\n");
    }

    #[test]
    fn nothing_is_lost_whatever_an_agent_does_with_git() {
        let root = tempfile::tempdir().unwrap();
        let shop = root.path().join("shop");
        let main = Git::new(&shop);
        Git::new(root.path()).run(&["init", "shop"]).unwrap();
        main.run(&["commit", "--allow-empty", "-m", "first"]).unwrap();
        main.run(&["branch", "theirs"]).unwrap();
        let begun = |name: &str| {
            let tree =
                Worktree { folder: root.path().join(name), branch: name.into(), now: 1 << 30 };
            tree.prepare(&shop, &[]).unwrap();
            tree
        };
        for (name, strays) in [
            ("new", "checkout -b feature"),
            ("none", "checkout --detach"),
            ("other", "checkout theirs"),
            ("renamed", "branch -m better"),
        ] {
            let tree = begun(name);
            tree.git().run(&["commit", "--allow-empty", "-m", "early"]).unwrap();
            tree.git().run(&strays.split(' ').collect::<Vec<_>>()).unwrap();
            fs::write(tree.folder.join("work"), name).unwrap();
            assert_eq!(tree.collect("late", 999).unwrap().files, ["work"]);
            tree.remove().unwrap();
            assert_eq!(main.run(&["show", &format!("{name}:work")]).unwrap(), name.as_bytes());
            assert!(main.line(&["log", name]).unwrap().unwrap().contains("early"), "{name}");
        }
        assert!(!has(&main, "theirs~").unwrap());

        let tree = begun("nested");
        tree.git().run(&["init", "sub"]).unwrap();
        tree.git().run(&["-C", "sub", "commit", "--allow-empty", "-m", "inner"]).unwrap();
        assert_eq!(tree.collect("outer", 999).unwrap().nested, ["sub"]);
        tree.remove().unwrap_err();
        assert!(tree.folder.join("sub/.git").exists());
    }
}
