//! Finds MCP servers that give a conversation the tools of nexus twice.
//!
//! [`super::install`] leaves one server in the user's settings, but users add others later. A
//! project may have its own server, which is shared with its other users and is only reported.

use std::path::{Path, PathBuf};

use super::servers::{self, Server};
use super::{InstallError, Setup, files};
use crate::VendorRef;

/// A server that duplicates the installed tools.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Duplicate {
    /// The description, which names the server and its file.
    pub what: String,
    /// The fix.
    pub fix: String,
    /// True if the server belongs to a project, not to the user.
    pub is_of_project: bool,
}

impl Duplicate {
    fn new(client: VendorRef, name: &str, file: &Path) -> Self {
        let what = format!(
            "{} has the tools of nexus twice, because of the server {name} in {}",
            client.name(),
            file.display()
        );
        Self { what, fix: format!("nexus install {}", client.id()), is_of_project: false }
    }
}

impl std::fmt::Display for Duplicate {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}: {}", self.what, self.fix)
    }
}

/// Returns the duplicates in the user's settings, and in those of a project and its parents.
///
/// # Errors
/// If the user's own settings cannot be read or parsed.
pub fn duplicates(
    client: VendorRef,
    folder: &Path,
    setup: &Setup,
    project: &Path,
) -> Result<Vec<Duplicate>, InstallError> {
    let installer = client.installer();
    let UserServers { kept: stays, others } = installer.user_servers(folder, setup)?;
    let mut all: Vec<Duplicate> =
        others.iter().map(|(file, name)| Duplicate::new(client, name, file)).collect();
    let files = project.ancestors().map(|above| above.join(installer.layout().project_servers));
    let usual = client.default_home(&setup.home);
    let files = files.filter(|file| !file.starts_with(folder) && !file.starts_with(&usual));
    all.extend(files.flat_map(|file| in_project(client, &stays, &file)));
    Ok(all)
}

/// A server with its name. The name of a plugin's server is empty, because no entry can override
/// it.
pub(crate) type NamedServer = (String, Server);

/// The MCP servers of nexus in a user's own settings.
#[derive(Debug)]
pub struct UserServers {
    /// The server that should stay.
    pub(crate) kept: NamedServer,
    /// The duplicates, each as file and name.
    pub(crate) others: Vec<(PathBuf, String)>,
}

impl UserServers {
    /// Reads the servers from a single file.
    pub(crate) fn in_file(file: &Path, setup: &Setup) -> Result<Self, InstallError> {
        let wanted = Server::new(setup);
        let found = all_in(file)?;
        let stays = servers::kept(&found, &wanted).unwrap_or(servers::NAME).to_owned();
        // A single server is no duplicate, even if it is the wrong one.
        let others = found.iter().filter(|(name, _)| found.len() > 1 && *name != stays);
        let others = others.map(|(name, _)| (file.to_owned(), name.clone())).collect();
        Ok(Self { kept: (stays, wanted), others })
    }
}

/// Returns the servers in a project's file that duplicate the user's. Ignores a missing or invalid
/// file.
pub(crate) fn in_project(
    client: VendorRef,
    (own, server): &NamedServer,
    file: &Path,
) -> Vec<Duplicate> {
    let by_command = client.installer().layout().merges_servers_by_command;
    let found = all_in(file).unwrap_or_default().into_iter();
    let duplicate = found.filter_map(|(name, found)| {
        // Some agents skip the plugin's server if another has the same command line. Otherwise a
        // project's server overrides the user's server of the same name.
        let (is_one, way) = if by_command && !found.starts_like(server) {
            (false, format!("change its command to `{}`", server.command_line()))
        } else {
            (own.is_empty() || name == *own, format!("rename it to {own}"))
        };
        let fix = format!("remove that entry, or {way}");
        let is_of_project = true;
        (!is_one).then(|| Duplicate { fix, is_of_project, ..Duplicate::new(client, &name, file) })
    });
    duplicate.collect()
}

/// Returns the servers of nexus and n2n-nexus in a file.
fn all_in(file: &Path) -> Result<Vec<NamedServer>, InstallError> {
    if file.extension().is_some_and(|extension| extension == "toml") {
        return files::read_toml(file);
    }
    Ok(files::read_json(file)?.map(|all| servers::in_json(&all)).unwrap_or_default())
}
