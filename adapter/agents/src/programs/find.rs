//! Where the program of an agent is.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;

/// The folders below a user's home in which the programs, or what installs them, put them.
const INSTALL_FOLDERS: [&str; 12] = [
    ".local/bin",
    ".claude/local",
    ".npm-global/bin",
    ".bun/bin",
    ".volta/bin",
    ".asdf/shims",
    ".local/share/mise/shims",
    ".nix-profile/bin",
    ".local/share/pnpm",
    "Library/pnpm",
    ".local/share/fnm/aliases/default/bin",
    "bin",
];
/// Below it, nvm has a folder for each version of Node.js.
const NVM_FOLDER: &str = ".nvm/versions/node";

/// Where programs are looked for.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) path: OsString,
    pub(super) home: PathBuf,
}

impl Search {
    /// Returns the program of an agent, if its file shows that it is.
    pub(super) fn program(&self, kind: AgentKind) -> Option<PathBuf> {
        match kind {
            AgentKind::Claude | AgentKind::Codex => self.find(kind.id(), |_| true),
            AgentKind::Cursor => {
                self.find("cursor-agent", |_| true).or_else(|| self.find("agent", is_cursor))
            }
        }
    }

    /// Returns those that have its name, which others use too.
    pub(super) fn doubtful(&self, kind: AgentKind) -> Vec<PathBuf> {
        let mut seen = BTreeSet::new();
        let named = (kind == AgentKind::Cursor).then(|| self.all("agent")).into_iter().flatten();
        // A folder can be on the path and among the usual ones.
        named.filter(|program| seen.insert(program.clone())).collect()
    }

    fn find(&self, name: &str, is_it: impl Fn(&Path) -> bool) -> Option<PathBuf> {
        self.all(name).find(|program| is_it(program))
    }

    fn all(&self, name: &str) -> impl Iterator<Item = PathBuf> {
        let path = std::env::split_paths(&self.path).filter(|folder| folder.is_absolute());
        let installed = INSTALL_FOLDERS.iter().map(|folder| self.home.join(folder));
        path.chain(installed)
            .chain(self.node_versions())
            .map(move |folder| folder.join(name))
            .filter(|program| is_program(program))
    }

    /// Returns the folders of nvm, by name from the last to the first.
    fn node_versions(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.home.join(NVM_FOLDER)).into_iter().flatten();
        let mut folders: Vec<_> = entries.flatten().map(|entry| entry.path().join("bin")).collect();
        folders.sort_unstable_by(|a, b| b.cmp(a));
        folders
    }
}

fn is_program(path: &Path) -> bool {
    path.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

/// Returns whether a program called `agent` is Cursor's: it leads to `cursor-agent`, or is a script
/// that names it. Then nothing has to be started to find out.
fn is_cursor(program: &Path) -> bool {
    const NAME: &str = "cursor-agent";
    const SCRIPT_BYTES: u64 = 16_384;
    if program.canonicalize().is_ok_and(|real| real.iter().any(|part| part == NAME)) {
        return true;
    }
    let mut begin = Vec::new();
    let read = std::fs::File::open(program)
        .and_then(|file| file.take(SCRIPT_BYTES).read_to_end(&mut begin));
    read.is_ok() && begin.starts_with(b"#!") && String::from_utf8_lossy(&begin).contains(NAME)
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, create_dir_all, set_permissions, write};

    use super::*;

    fn install(folder: &Path, name: &str, text: &str) -> PathBuf {
        create_dir_all(folder).unwrap();
        let program = folder.join(name);
        write(&program, text).unwrap();
        set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
        program
    }

    #[test]
    fn a_program_is_found_on_the_path_and_then_where_it_installs_itself() {
        let temporary = tempfile::tempdir().unwrap();
        let (bin, home) = (temporary.path().join("bin"), temporary.path().join("home"));
        let search = Search { path: bin.clone().into(), home: home.clone() };
        assert_eq!(search.program(AgentKind::Claude), None);
        let old = install(&home.join(".nvm/versions/node/v20.1.0/bin"), "codex", "");
        assert_eq!(search.program(AgentKind::Codex), Some(old));
        let new = install(&home.join(".nvm/versions/node/v22.1.0/bin"), "codex", "");
        assert_eq!(search.program(AgentKind::Codex), Some(new));
        let own = install(&home.join(".local/bin"), "codex", "");
        assert_eq!(search.program(AgentKind::Codex), Some(own));
        let first = install(&bin, "codex", "");
        assert_eq!(search.program(AgentKind::Codex), Some(first.clone()));
        set_permissions(&first, Permissions::from_mode(0o644)).unwrap();
        assert_ne!(search.program(AgentKind::Codex), Some(first));
    }

    #[test]
    fn a_program_called_agent_is_cursors_at_once_if_its_file_says_so() {
        let temporary = tempfile::tempdir().unwrap();
        let (bin, home) = (temporary.path().join("bin"), temporary.path().join("home"));
        let search = Search { path: bin.clone().into(), home: home.clone() };
        let strange = install(&bin, "agent", "#!/bin/sh\necho 'Other Agent 3, with a cursor'\n");
        assert_eq!(search.program(AgentKind::Cursor), None);
        std::fs::remove_file(&strange).unwrap();
        let real = install(&home.join("share/cursor-agent/versions/1"), "run", "");
        std::os::unix::fs::symlink(real, &strange).unwrap();
        assert_eq!(search.program(AgentKind::Cursor), Some(strange.clone()));
        std::fs::remove_file(&strange).unwrap();
        install(&bin, "agent", "#!/bin/sh\nexec /opt/cursor-agent \"$@\"\n");
        assert_eq!(search.program(AgentKind::Cursor), Some(strange));
        let named = install(&home.join(".local/bin"), "cursor-agent", "");
        assert_eq!(search.program(AgentKind::Cursor), Some(named));
    }

    #[test]
    fn each_folder_of_installers_is_searched_and_none_that_is_relative() {
        for folder in INSTALL_FOLDERS {
            let home = tempfile::tempdir().unwrap();
            let program = install(&home.path().join(folder), "claude", "");
            let search = Search { path: "".into(), home: home.path().to_owned() };
            assert_eq!(search.program(AgentKind::Claude), Some(program));
        }
        let search = Search { path: "tests/agents/runs".into(), home: "/nowhere".into() };
        assert!(is_program(Path::new("tests/agents/runs/fake-agent")));
        assert_eq!(search.all("fake-agent").count(), 0);
    }
}
