//! Finds the states that an upgrade has kept from releases without encryption.

use std::fs;
use std::path::Path;

use nexus_adapter::doctor::Finding;

/// The state version that began to encrypt direct messages and webhook URLs.
const FIRST_ENCRYPTED_VERSION: u32 = 29;

/// Returns a warning for each such state in a data folder. Only a person deletes one.
pub(super) fn check(data: &Path) -> Vec<Finding> {
    let entries = fs::read_dir(data.join("state")).into_iter().flatten().flatten();
    let warning = |entry: fs::DirEntry| {
        let version: u32 = entry.file_name().to_str()?.strip_prefix("before-")?.parse().ok()?;
        let path = entry.path().display().to_string();
        let text = format!(
            "{path} is the state from before an upgrade, and has everyone's direct messages and \
             webhook URLs in plain text"
        );
        let fix = format!("once the upgrade has worked on every machine, delete the folder {path}");
        (version <= FIRST_ENCRYPTED_VERSION).then(|| Finding::warning(text, fix))
    };
    entries.filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_state_from_before_encryption_is_reported() {
        let data = tempfile::tempdir().unwrap();
        assert!(check(data.path()).is_empty());
        for name in ["1", "before-29", "before-30"] {
            fs::create_dir_all(data.path().join("state").join(name)).unwrap();
        }
        let found = check(data.path());
        assert_eq!(found.len(), 1);
        assert!(found[0].fix.as_ref().unwrap().ends_with("before-29"));
    }
}
