//! The vendors in use, each with its configuration folder.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use nexus_contract::agents::AgentKind;

use crate::VendorRef;
use crate::sessions::files::SessionFile;

/// Overrides the user's home and all vendor variables, for tests.
pub const ENV_HOME: &str = "NEXUS_AGENTS_HOME";

/// The vendors that the engines work with, and their configuration folders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Homes {
    /// The user's home.
    pub user: PathBuf,
    vendors: Vec<(VendorRef, PathBuf)>,
    others: Vec<Homes>,
    /// The folder of the sessions that nexus records, with one subfolder for each agent.
    transcripts: Option<PathBuf>,
}

impl Homes {
    /// Finds the folders of all vendors. [`ENV_HOME`] wins over a vendor's own variable.
    pub fn find(home: &Path, environment: impl Fn(&str) -> Option<OsString>) -> Self {
        let set = |name: &str| environment(name).filter(|value| !value.is_empty());
        let test = set(ENV_HOME).map(PathBuf::from);
        let user = test.as_deref().unwrap_or(home).to_owned();
        let with_folder = |vendor: VendorRef| {
            let chosen =
                if test.is_none() { vendor.info().home_variable.and_then(set) } else { None };
            (vendor, chosen.map_or_else(|| vendor.default_home(&user), PathBuf::from))
        };
        let vendors = crate::all_and_added().map(with_folder).collect();
        Self { vendors, user, others: Vec::new(), transcripts: None }
    }

    /// Adds the folder of the sessions that nexus records.
    #[must_use]
    pub fn with_transcripts(self, folder: PathBuf) -> Self {
        Self { transcripts: Some(folder), ..self }
    }

    /// Returns the default folders below a user's home, whatever the environment says.
    pub fn for_user(user_home: &Path) -> Self {
        Self::find(user_home, |_| None)
    }

    /// Adds further homes, such as those of containers. Their sessions are only read, and their
    /// files are not trusted.
    #[must_use]
    pub fn with_others<'a>(self, user_homes: impl IntoIterator<Item = &'a str>) -> Self {
        let others = user_homes.into_iter().map(|home| Self::for_user(&self.resolve_folder(home)));
        let others = others.collect();
        Self { others, ..self }
    }

    /// Returns the homes of [`Self::with_others`].
    pub fn others(&self) -> &[Self] {
        &self.others
    }

    /// Returns the registered vendors, in display order.
    pub fn vendors(&self) -> impl Iterator<Item = VendorRef> + Clone {
        self.session_vendors().filter(|vendor| vendor.kind() != AgentKind::Acp)
    }

    /// Returns the vendors that can have sessions: the registered ones, and that of added agents.
    pub fn session_vendors(&self) -> impl Iterator<Item = VendorRef> + Clone {
        self.vendors.iter().map(|(vendor, _)| *vendor)
    }

    /// Returns the folder of an agent's sessions, if nexus records them.
    pub fn transcripts(&self, agent: AgentKind) -> Option<PathBuf> {
        let is_recorded = self.vendor(agent).sessions().is_recorded();
        if is_recorded {
            self.transcripts.as_ref().map(|folder| folder.join(agent.id()))
        } else {
            None
        }
    }

    /// Returns all files of an agent's sessions.
    pub fn session_files(&self, agent: AgentKind) -> Vec<SessionFile> {
        let reader = self.vendor(agent).sessions();
        if !reader.is_recorded() {
            return reader.list(self.of(agent));
        }
        self.transcripts(agent).map(|folder| reader.list(&folder)).unwrap_or_default()
    }

    /// Returns the vendor of an agent.
    pub fn vendor(&self, agent: AgentKind) -> VendorRef {
        self.entry(agent).0
    }

    /// Returns the configuration folder of an agent.
    pub fn of(&self, agent: AgentKind) -> &Path {
        &self.entry(agent).1
    }

    /// Makes a folder absolute. `shop` and `~/shop` are both inside the user's home.
    pub fn resolve_folder(&self, folder: &str) -> PathBuf {
        let path = Path::new(folder);
        if path.is_absolute() {
            return path.to_owned();
        }
        self.user.components().chain(path.strip_prefix("~").unwrap_or(path).components()).collect()
    }

    fn entry(&self, agent: AgentKind) -> &(VendorRef, PathBuf) {
        let entry = self.vendors.iter().find(|(vendor, _)| vendor.kind() == agent);
        entry.expect("every agent that the API accepts is registered")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folders(environment: impl Fn(&str) -> Option<OsString>) -> [String; 3] {
        let homes = Homes::find(Path::new("/home/x"), environment);
        [AgentKind::Claude, AgentKind::Codex, AgentKind::Cursor]
            .map(|agent| homes.of(agent).display().to_string())
    }

    #[test]
    fn relative_folders_start_at_the_home() {
        let homes = Homes::find(Path::new("/home/x"), |_| None);
        for (given, expected) in [
            ("shop", "/home/x/shop"),
            ("~/shop/", "/home/x/shop"),
            ("~", "/home/x"),
            ("~anna", "/home/x/~anna"),
            ("/srv/shop", "/srv/shop"),
        ] {
            assert_eq!(homes.resolve_folder(given).to_str(), Some(expected));
        }
    }

    #[test]
    fn the_test_home_overrides_vendor_variables() {
        let plain = ["/home/x/.claude", "/home/x/.codex", "/home/x/.cursor"];
        assert_eq!(folders(|_| None), plain);
        assert_eq!(folders(|_| Some(OsString::new())), plain);
        let moved = folders(|name| (name != ENV_HOME).then(|| format!("/{name}").into()));
        assert_eq!(moved, ["/CLAUDE_CONFIG_DIR", "/CODEX_HOME", "/home/x/.cursor"]);
        let test = folders(|name| Some(format!("/{name}").into()));
        assert_eq!(test, [".claude", ".codex", ".cursor"].map(|it| format!("/{ENV_HOME}/{it}")));
    }
}
