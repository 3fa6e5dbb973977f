//! Finds the binary of an agent.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nexus_vendors::Info;

/// The folder of native installers, relative to the user's home. Searched before the vendor's own.
const LOCAL_FOLDER: &str = ".local/bin";
/// The folders of package managers, relative to the user's home.
const INSTALL_FOLDERS: [&str; 10] = [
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
/// The folder in which nvm keeps one folder per version of Node.js.
const NVM_FOLDER: &str = ".nvm/versions/node";

/// The places to search.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) path: OsString,
    pub(super) home: PathBuf,
}

impl Search {
    /// Returns the binary of an agent, if it can be identified without running it.
    pub(super) fn program(&self, info: &Info) -> Option<PathBuf> {
        self.all(info, info.binary).next().or_else(|| {
            let shared = info.shared_name.as_ref()?;
            self.all(info, shared.name).find(|program| (shared.matches_file)(program))
        })
    }

    /// Returns the binaries that have the agent's shared name.
    pub(super) fn ambiguous(&self, info: &Info) -> Vec<PathBuf> {
        let mut seen = BTreeSet::new();
        let named = info.shared_name.iter().flat_map(|shared| self.all(info, shared.name));
        // A folder can be on the path and among the usual ones.
        named.filter(|program| seen.insert(program.clone())).collect()
    }

    fn all(&self, info: &Info, name: &str) -> impl Iterator<Item = PathBuf> {
        let path = std::env::split_paths(&self.path).filter(|folder| folder.is_absolute());
        let installed = [&[LOCAL_FOLDER], info.binary_folders, &INSTALL_FOLDERS].concat();
        let installed = installed.into_iter().map(|folder| self.home.join(folder));
        path.chain(installed)
            .chain(self.node_versions())
            .map(move |folder| folder.join(name))
            .filter(|program| is_program(program))
    }

    /// Returns the `bin` folders of nvm, in descending order of their names.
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

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, create_dir_all, set_permissions, write};

    use nexus_contract::agents::AgentKind;

    use super::*;

    fn info(agent: AgentKind) -> &'static Info {
        nexus_vendors::of(agent).unwrap().info()
    }

    fn install(folder: &Path, name: &str, text: &str) -> PathBuf {
        create_dir_all(folder).unwrap();
        let program = folder.join(name);
        write(&program, text).unwrap();
        set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
        program
    }

    #[test]
    fn path_is_searched_before_install_folders() {
        let temporary = tempfile::tempdir().unwrap();
        let bin = temporary.path().join("bin");
        let home = temporary.path().join("home");
        let search = Search { path: bin.clone().into(), home: home.clone() };
        assert_eq!(search.program(info(AgentKind::Claude)), None);
        let old = install(&home.join(".nvm/versions/node/v20.1.0/bin"), "codex", "");
        assert_eq!(search.program(info(AgentKind::Codex)), Some(old));
        let new = install(&home.join(".nvm/versions/node/v22.1.0/bin"), "codex", "");
        assert_eq!(search.program(info(AgentKind::Codex)), Some(new));
        let own = install(&home.join(".local/bin"), "codex", "");
        assert_eq!(search.program(info(AgentKind::Codex)), Some(own));
        let first = install(&bin, "codex", "");
        assert_eq!(search.program(info(AgentKind::Codex)), Some(first.clone()));
        set_permissions(&first, Permissions::from_mode(0o644)).unwrap();
        assert_ne!(search.program(info(AgentKind::Codex)), Some(first));
    }

    #[test]
    fn agent_binary_is_identified_by_its_link_or_script() {
        let temporary = tempfile::tempdir().unwrap();
        let bin = temporary.path().join("bin");
        let home = temporary.path().join("home");
        let search = Search { path: bin.clone().into(), home: home.clone() };
        let strange = install(&bin, "agent", "#!/bin/sh\necho 'Other Agent 3, with a cursor'\n");
        assert_eq!(search.program(info(AgentKind::Cursor)), None);
        std::fs::remove_file(&strange).unwrap();
        let real = install(&home.join("share/cursor-agent/versions/1"), "run", "");
        std::os::unix::fs::symlink(real, &strange).unwrap();
        assert_eq!(search.program(info(AgentKind::Cursor)), Some(strange.clone()));
        std::fs::remove_file(&strange).unwrap();
        install(&bin, "agent", "#!/bin/sh\nexec /opt/cursor-agent \"$@\"\n");
        assert_eq!(search.program(info(AgentKind::Cursor)), Some(strange));
        let named = install(&home.join(".local/bin"), "cursor-agent", "");
        assert_eq!(search.program(info(AgentKind::Cursor)), Some(named));
    }

    #[test]
    fn install_folders_are_searched_and_relative_ones_skipped() {
        for folder in INSTALL_FOLDERS.into_iter().chain([LOCAL_FOLDER, ".claude/local"]) {
            let home = tempfile::tempdir().unwrap();
            let program = install(&home.path().join(folder), "claude", "");
            let search = Search { path: "".into(), home: home.path().to_owned() };
            assert_eq!(search.program(info(AgentKind::Claude)), Some(program));
        }
        let search = Search { path: "tests/agents/runs".into(), home: "/nowhere".into() };
        assert!(is_program(Path::new("tests/agents/runs/fake-agent")));
        assert_eq!(search.all(info(AgentKind::Claude), "fake-agent").count(), 0);
    }
}
