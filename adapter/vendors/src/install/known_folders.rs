//! Records the non-default configuration folders that were connected, for `nexus uninstall`.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::{InstallError, Outcome, files};
use crate::VendorRef;

/// Relative to the user's home, so that it is found with any data folder.
const FILE: &str = ".local/state/nexus/clients.json";

/// Returns the recorded folders of an agent.
pub fn known_folders(client: VendorRef, home: &Path) -> Vec<PathBuf> {
    // Only nexus writes this file. An invalid one counts as empty.
    let all = files::read_json(&home.join(FILE)).ok().flatten().unwrap_or_default();
    let folders = all.get(client.id()).and_then(Value::as_array).into_iter().flatten();
    folders.filter_map(|folder| Some(PathBuf::from(folder.as_str()?))).collect()
}

/// Records that a folder is connected, or no longer is.
///
/// # Errors
/// If the record cannot be written.
pub fn remember_folder(
    client: VendorRef,
    folder: &Path,
    home: &Path,
    is_connected: bool,
) -> Result<Outcome, InstallError> {
    let mut all = Map::new();
    for of in crate::all() {
        let mut folders = known_folders(of, home);
        let is_wanted = is_connected && folder != client.default_home(home);
        if of == client && !is_wanted {
            folders.retain(|noted| noted != folder);
        } else if of == client && !folders.iter().any(|noted| noted == folder) {
            folders.push(folder.to_owned());
        }
        if !folders.is_empty() {
            let folders = folders.iter().map(|folder| folder.display().to_string()).collect();
            all.insert(of.id().to_owned(), folders);
        }
    }
    let path = home.join(FILE);
    let change = if all.is_empty() {
        files::remove(path.clone())?
    } else {
        files::write(path.clone(), &format!("{:#}\n", Value::Object(all)))?
    };
    let Some(change) = change else { return Ok(Outcome::Done) };
    let mut step = change.step("", "");
    step.emptied =
        path.ancestors().skip(1).take_while(|above| *above != home).map(Path::to_owned).collect();
    step.apply()
}
