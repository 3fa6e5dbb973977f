//! Fixtures: two machines with homes, repositories and sessions.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use nexus_agents::sessions::Sessions;
use nexus_agents::transfer::{Manifest, MoveError, Placed, pack, place};
use nexus_contract::agents::AgentKind;
use nexus_vendors::Homes;
use serde_json::json;

pub(crate) const ID: &str = "0a1b2c3d-0000-4000-8000-00000000abcd";

/// Two machines, each with the home of a user.
pub(crate) struct Machines {
    folder: tempfile::TempDir,
    pub(crate) here: Homes,
    pub(crate) there: Homes,
}

impl Machines {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let home = |name: &str| {
            let home = folder.path().canonicalize().unwrap().join(name);
            fs::create_dir(&home).unwrap();
            Homes::find(&home, |_| None)
        };
        let here = home("ana");
        let there = home("bo");
        Self { folder, here, there }
    }

    pub(crate) fn archive(&self) -> PathBuf {
        self.folder.path().join("session.tar")
    }

    /// Writes a Claude Code session with this working directory.
    pub(crate) fn write_session(&self, folder: &Path) -> PathBuf {
        let slug =
            folder.to_str().unwrap().replace(|letter: char| !letter.is_ascii_alphanumeric(), "-");
        let file =
            self.here.of(AgentKind::Claude).join("projects").join(slug).join(format!("{ID}.jsonl"));
        write(&file, line(folder, "mend the kettle"));
        file
    }

    /// Writes and packs a session with this working directory.
    pub(crate) fn pack(&self, folder: &Path, known: &[String]) -> Manifest {
        self.write_session(folder);
        let sessions = Sessions::new(self.here.clone());
        pack(&sessions, AgentKind::Claude, ID, known, &self.archive()).unwrap()
    }

    pub(crate) fn place(&self, folder: Option<&Path>) -> Result<Placed, MoveError> {
        place(&self.archive(), &self.there, folder, &self.there.user.join("aside"))
    }

    /// Packs and places a session, and returns the target folder.
    pub(crate) fn move_folder(&self, folder: &Path) -> PathBuf {
        let manifest = self.pack(folder, &[]);
        assert!(manifest.has_files(), "{manifest:?}");
        self.place(None).unwrap().folder
    }

    /// Makes a repository with a few files, all of them committed.
    pub(crate) fn repository(&self, name: &str) -> PathBuf {
        let folder = self.here.user.join(name);
        fs::create_dir_all(&folder).unwrap();
        git(&folder, &["init", "-q", "-b", "main"]);
        for (name, text) in
            [("pot.txt", "one\ntwo\n"), ("src/lid.rs", "fn lid() {}\n"), ("old", "old\n")]
        {
            write(&folder.join(name), text);
        }
        write(&folder.join(".gitignore"), "/target\n");
        commit(&folder, "first");
        folder
    }
}

pub(crate) fn line(folder: &Path, text: &str) -> String {
    let message = json!({"role": "user", "content": text});
    format!("{}\n", json!({"type": "user", "cwd": folder, "message": message}))
}

pub(crate) fn write(path: &Path, text: impl AsRef<[u8]>) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Makes every kind of uncommitted change.
pub(crate) fn change(folder: &Path) {
    write(&folder.join("pot.txt"), "one\n2\n");
    git(folder, &["add", "pot.txt"]);
    write(&folder.join("pot.txt"), "one\n2\nthree\n");
    fs::remove_file(folder.join("old")).unwrap();
    write(&folder.join("new folder/späte\nlöffel"), "\r\nwindows\r\n");
    write(&folder.join("staged"), "staged\n");
    git(folder, &["add", "staged"]);
    write(&folder.join("run.sh"), "#!/bin/sh\n");
    fs::set_permissions(folder.join("run.sh"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::set_permissions(folder.join("src/lid.rs"), fs::Permissions::from_mode(0o755)).unwrap();
    symlink("src/../pot.txt", folder.join("link")).unwrap();
    write(&folder.join("target/debug"), "ignored");
}

pub(crate) fn commit(folder: &Path, message: &str) {
    git(folder, &["add", "-A"]);
    git(folder, &["commit", "-q", "--allow-empty", "-m", message]);
}

/// Runs git like a user who has configured only a name.
pub(crate) fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut command = Command::new("git");
    command.current_dir(folder).env("GIT_CONFIG_GLOBAL", "/dev/null");
    command.args(["-c", "user.name=ana", "-c", "user.email=ana@localhost"]);
    let output =
        command.args(["-c", "protocol.file.allow=always"]).args(arguments).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "git {arguments:?}: {errors}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Returns `git status`: commit, branch, and each change with its kind.
pub(crate) fn status(folder: &Path) -> String {
    let status = git(folder, &["status", "--porcelain=v2", "--branch", "-z", "-uall"]);
    status.replace('\0', "\n")
}

/// Returns all files with their executable bit and content, except `.git` and `target`.
pub(crate) fn files(folder: &Path) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
    let mut found = BTreeMap::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let entry = entry.unwrap();
            let path = entry.path();
            let kind = entry.file_type().unwrap();
            let name = path.strip_prefix(folder).unwrap().to_owned();
            if [Path::new(".git"), Path::new("target")].contains(&name.as_path()) {
                continue;
            }
            if kind.is_dir() {
                folders.push(path);
            } else if kind.is_symlink() {
                let target = fs::read_link(path).unwrap().into_os_string().into_encoded_bytes();
                found.insert(name, (0, target));
            } else {
                let mode = entry.metadata().unwrap().permissions().mode() & 0o100;
                found.insert(name, (mode, fs::read(path).unwrap()));
            }
        }
    }
    found
}

/// Returns all paths and checksums in a folder, to check that nothing changed.
pub(crate) fn everything(folder: &Path) -> Vec<String> {
    let list = Command::new("sh")
        .current_dir(folder)
        .args(["-c", "find . -type f -exec sha256sum {} + | sort; find . | sort"])
        .output()
        .unwrap();
    String::from_utf8_lossy(&list.stdout).lines().map(str::to_owned).collect()
}
