//! Decides between a repository's settings and its project file: the newer one applies.
//!
//! A setting records the value that the file had when the setting was made. Any other value in the
//! file was therefore committed later.

use nexus_agents::repos::ProjectFile;
use nexus_domain::command::repos::{FileValues, RepoSettings};
use sha2::{Digest as _, Sha256};

/// Returns the hashes of a file's values.
pub(crate) fn file_values(file: &Result<ProjectFile, String>) -> FileValues {
    let Ok(file) = file else { return FileValues { is_invalid: true, ..FileValues::default() } };
    FileValues {
        setup: file.setup.as_deref().map(hash),
        check: file.check.as_deref().map(hash),
        check_timeout: file.check_timeout.map(|it| hash(&it.as_secs().to_string())),
        caches: file.caches.as_ref().map(|patterns| hash(&patterns.join("\n"))),
        serial_checks: file.has_serial_checks.map(|it| hash(&it.to_string())),
        is_invalid: false,
    }
}

fn hash(text: &str) -> u64 {
    u64::from_be_bytes(Sha256::digest(text).first_chunk().copied().unwrap_or_default())
}

/// Returns the settings without those whose key a later commit has set.
pub(super) fn in_force(settings: &RepoSettings, now: FileValues) -> RepoSettings {
    fn unless_newer<T>(setting: Option<T>, old: Option<u64>, now: Option<u64>) -> Option<T> {
        if now.is_none() || now == old { setting } else { None }
    }
    let old = settings.replaced;
    let all = settings.clone();
    RepoSettings {
        setup: unless_newer(all.setup, old.setup, now.setup),
        check: unless_newer(all.check, old.check, now.check),
        check_timeout_seconds: unless_newer(
            all.check_timeout_seconds,
            old.check_timeout,
            now.check_timeout,
        ),
        caches: unless_newer(all.caches, old.caches, now.caches),
        has_serial_checks: unless_newer(
            all.has_serial_checks,
            old.serial_checks,
            now.serial_checks,
        ),
        ..all
    }
}
