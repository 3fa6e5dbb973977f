//! Tools that a conversation has twice, because something starts nexus besides what is installed.
//!
//! [`super::install`] leaves one server in the settings of a user. But people add others later, and
//! a project may bring its own, which belongs to all who work on it: that is only named.

use std::path::{Path, PathBuf};

use super::servers::{self, Server};
use super::{Client, InstallError, Setup, claude, codex, cursor, files};

/// A server whose tools come besides those that are installed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doubled {
    /// What is doubled, and by which server.
    pub what: String,
    /// What its user has to do.
    pub cure: String,
    /// Whether that server belongs to a project, and not to its user alone.
    pub is_of_project: bool,
}

impl Doubled {
    fn new(client: Client, name: &str, file: &Path) -> Self {
        let what = format!(
            "{} has the tools of nexus twice, because of the server {name} in {}",
            client.title(),
            file.display()
        );
        Self { what, cure: format!("nexus install {}", client.as_str()), is_of_project: false }
    }
}

impl std::fmt::Display for Doubled {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}: {}", self.what, self.cure)
    }
}

/// Returns those of a user's own settings, and of the folders that a project is in.
pub(super) fn all(
    client: Client,
    folder: &Path,
    setup: &Setup,
    project: &Path,
) -> Result<Vec<Doubled>, InstallError> {
    let (stays, others) = match client {
        Client::Claude => claude::beside_plugin(folder, setup)?,
        Client::Codex => one_of(client, folder.join(codex::CONFIG), setup)?,
        Client::Cursor => one_of(client, folder.join(cursor::SERVERS), setup)?,
    };
    let mut all: Vec<Doubled> =
        others.iter().map(|(file, name)| Doubled::new(client, name, file)).collect();
    let files = project.ancestors().map(|above| above.join(file_of_project(client)));
    let usual = client.folder(&setup.home);
    let files = files.filter(|file| !file.starts_with(folder) && !file.starts_with(&usual));
    all.extend(files.flat_map(|file| in_project(client, &stays, &file)));
    Ok(all)
}

/// A server with its name. That of a plugin has none which others could take.
pub(super) type Named = (String, Server);
/// Servers that come besides it: the file, and the name.
pub(super) type Others = Vec<(PathBuf, String)>;

/// Parts the one server that should be in a file from others.
fn one_of(client: Client, file: PathBuf, setup: &Setup) -> Result<(Named, Others), InstallError> {
    let wanted = Server::new(setup);
    let found = all_in(client, &file)?;
    let stays = servers::kept(&found, &wanted).unwrap_or(servers::NAME).to_owned();
    // A single one is not doubled, even if it is not the right one.
    let others = found.iter().filter(|(name, _)| found.len() > 1 && *name != stays);
    let others = others.map(|(name, _)| (file.clone(), name.clone())).collect();
    Ok(((stays, wanted), others))
}

/// Returns where a client looks for the servers of a project.
fn file_of_project(client: Client) -> &'static str {
    match client {
        Client::Claude => ".mcp.json",
        Client::Codex => ".codex/config.toml",
        Client::Cursor => ".cursor/mcp.json",
    }
}

/// Returns the servers in the file of a project that come besides the user's.
///
/// A project that is gone, or broken, is none of our business.
pub(super) fn in_project(client: Client, (own, server): &Named, file: &Path) -> Vec<Doubled> {
    let found = all_in(client, file).unwrap_or_default().into_iter();
    let doubled = found.filter_map(|(name, found)| {
        // Claude Code leaves out the plugin's server for one that starts like it. Otherwise, a
        // project's server takes the place of the user's if they have the same name.
        let (is_one, way) = if client == Client::Claude && !found.starts_like(server) {
            (false, format!("have it start `{}`", server.command_line()))
        } else {
            (own.is_empty() || name == *own, format!("call it {own}"))
        };
        let cure = format!("take it out there, or {way}");
        let is_of_project = true;
        (!is_one).then(|| Doubled { cure, is_of_project, ..Doubled::new(client, &name, file) })
    });
    doubled.collect()
}

/// Returns the servers of nexus and n2n-nexus in a file.
fn all_in(client: Client, file: &Path) -> Result<Vec<Named>, InstallError> {
    if client == Client::Codex {
        return files::read_toml(file);
    }
    Ok(files::read_json(file)?.map(|all| servers::in_json(&all)).unwrap_or_default())
}
