//! The machines that have to join again, after this one has kept its side of a conflict.

use std::path::Path;

use nexus_contract::http::{ClusterView, Role};
use serde::{Deserialize, Serialize};

use crate::FolderError;
use crate::folder::{file_error, replace_file};

/// The file in the data folder.
const FILE: &str = "rejoins.json";
/// The time after which a machine that has not returned is forgotten: a week.
const AWAITED_MILLIS: u64 = 7 * 24 * 60 * 60 * 1_000;

/// A machine, with the terms that it had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// Its name.
    pub name: String,
    /// The role of its invite.
    pub role: Option<Role>,
    /// Its owner, if the cluster knew one.
    pub owner: Option<String>,
    /// True if it has this machine's owner.
    pub is_mine: bool,
    /// True if it joined with a reusable invite, so that it gets no lasting one.
    pub is_temporary: bool,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    until: u64,
    machines: Vec<Machine>,
}

/// Records the machines.
///
/// # Errors
/// If the file cannot be written.
pub fn record(data: &Path, machines: &[Machine], now: u64) -> Result<(), FolderError> {
    let path = data.join(FILE);
    let machines = machines.iter().filter(|machine| !machine.is_temporary).cloned().collect();
    let stored = Stored { until: now.saturating_add(AWAITED_MILLIS), machines };
    let text = serde_json::to_vec(&stored).map_err(std::io::Error::other);
    replace_file(&path, &text.map_err(file_error(&path, "written"))?, 0o600)
}

/// Returns the recorded machines that the cluster still lacks. Once all have returned, they are
/// forgotten, so that a later removal does not count.
pub fn awaited(data: &Path, view: &ClusterView, now: u64) -> Vec<Machine> {
    let Ok(text) = std::fs::read(data.join(FILE)) else { return Vec::new() };
    let stored = serde_json::from_slice::<Stored>(&text).ok();
    let mut machines = stored.filter(|it| now < it.until).map(|it| it.machines).unwrap_or_default();
    machines.retain(|machine| view.members.iter().all(|member| member.name != machine.name));
    if machines.is_empty() && view.conflicts.is_empty() {
        // The next call tries again.
        std::fs::remove_file(data.join(FILE)).ok();
    }
    machines
}
