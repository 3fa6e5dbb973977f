//! Where the programs keep their files.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// Takes the place of the user's home, for tests.
pub const ENV_HOME: &str = "NEXUS_AGENTS_HOME";

/// The folders of the programs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Homes {
    /// The user's.
    pub user: PathBuf,
    /// Claude Code's: `~/.claude`.
    pub claude: PathBuf,
    /// Codex's: `~/.codex`.
    pub codex: PathBuf,
    /// Cursor's: `~/.cursor`.
    pub cursor: PathBuf,
}

impl Homes {
    /// Finds them, given the user's home and the environment: for a test there is another home;
    /// else the programs' own variables count.
    pub fn find(home: &Path, environment: impl Fn(&str) -> Option<OsString>) -> Self {
        let set = |name: &str| environment(name).filter(|value| !value.is_empty());
        let test = set(ENV_HOME).map(PathBuf::from);
        let of = |variable: &str, folder: &str| match &test {
            Some(home) => home.join(folder),
            None => set(variable).map_or_else(|| home.join(folder), PathBuf::from),
        };
        let user = test.as_deref().unwrap_or(home).to_owned();
        Self {
            claude: of("CLAUDE_CONFIG_DIR", ".claude"),
            codex: of("CODEX_HOME", ".codex"),
            cursor: user.join(".cursor"),
            user,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_home_wins_over_the_programs_own_variables() {
        let home = Path::new("/home/x");
        let plain = Homes::find(home, |_| None);
        assert_eq!(plain.codex, Path::new("/home/x/.codex"));
        let moved = Homes::find(home, |name| (name != ENV_HOME).then(|| format!("/{name}").into()));
        assert_eq!(moved.claude, Path::new("/CLAUDE_CONFIG_DIR"));
        assert_eq!((moved.codex, moved.cursor), ("/CODEX_HOME".into(), plain.cursor.clone()));
        let both = |name: &str| (name != "CLAUDE_CONFIG_DIR").then(|| format!("/{name}").into());
        let test = Homes::find(home, both);
        assert_eq!(test.codex, Path::new("/NEXUS_AGENTS_HOME/.codex"));
        assert_eq!(test.cursor, Path::new("/NEXUS_AGENTS_HOME/.cursor"));
        let empty = Homes::find(home, |_| Some(OsString::new()));
        assert_eq!(empty, plain);
    }
}
