//! The folders that macOS protects from background services.
//!
//! A node that launchd starts does not inherit the terminal's access to them. A permission can also
//! end with an upgrade, because the binary has only an ad-hoc signature.

use std::io;
use std::path::Path;

use nexus_git::GitError;
use rustix::io::Errno;

/// The protected folders in a user's home.
const IN_HOME: [&str; 5] =
    ["desktop", "documents", "downloads", "library/cloudstorage", "library/mobile documents"];

/// Returns whether an absolute path is in a folder that macOS protects. Other systems have no such
/// paths.
#[must_use]
pub fn is_protected_by_macos(folder: &Path) -> bool {
    // The file system ignores case.
    let lowercase = folder.to_string_lossy().to_lowercase();
    let folder = Path::new(&lowercase);
    let Ok(in_users) = folder.strip_prefix("/users") else { return folder.starts_with("/volumes") };
    let mut parts = in_users.components();
    parts.next();
    IN_HOME.iter().any(|protected| parts.as_path().starts_with(protected))
}

/// Checks that macOS lets this process list a folder.
pub(super) fn check(
    folder: &Path,
    list: impl FnOnce(&Path) -> io::Result<()>,
) -> Result<(), GitError> {
    // The permission bits of a folder cause `EACCES` instead.
    let is_denied = |error: io::Error| Errno::from_io_error(&error) == Some(Errno::PERM);
    if is_protected_by_macos(folder) && list(folder).is_err_and(is_denied) {
        return Err(GitError::Protected(folder.to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_some_folders_of_a_mac_are_protected() {
        for (folder, expected) in [
            ("/Users/ann/Documents/shop", true),
            ("/Users/ann/desktop", true),
            ("/Users/ann/Downloads/a/b", true),
            ("/Users/ann/Library/Mobile Documents/com~apple~CloudDocs/shop", true),
            ("/Volumes/Backup/shop", true),
            ("/Users/ann/src/Documents/shop", false),
            ("/Users/ann/Documents2", false),
            ("/Users/Documents/shop", false),
            ("/home/ann/Documents/shop", false),
        ] {
            assert_eq!(is_protected_by_macos(Path::new(folder)), expected, "{folder}");
        }
    }

    #[test]
    fn only_a_denial_by_macos_names_its_setting() {
        let open = |folder: &str, errno: Errno| check(Path::new(folder), |_| Err(errno.into()));
        let error = open("/Users/ann/Desktop/shop", Errno::PERM).unwrap_err().to_string();
        assert!(error.contains("/Users/ann/Desktop/shop"), "{error}");
        assert!(error.contains("Privacy & Security > Files and Folders"), "{error}");

        open("/Users/ann/Desktop/shop", Errno::ACCESS).unwrap();
        open("/Users/ann/Desktop/shop", Errno::NOENT).unwrap();
        open("/Users/ann/src/shop", Errno::PERM).unwrap();
        check(Path::new("/Users/ann/Desktop/shop"), |_| Ok(())).unwrap();
    }
}
