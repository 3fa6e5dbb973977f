//! The path of the installed binary, which stays valid across upgrades.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Returns the path at which this binary is installed. It is cached at the node's start, because an
/// upgrade may replace the file.
///
/// # Errors
/// If the operating system cannot report the path.
pub fn installed_executable() -> io::Result<&'static Path> {
    static OWN: OnceLock<PathBuf> = OnceLock::new();
    if let Some(own) = OWN.get() {
        return Ok(own);
    }
    let own = super::own_executable()?;
    Ok(OWN.get_or_init(|| homebrew_link(&own).unwrap_or(own)))
}

/// Returns `opt/NAME/bin/nexus` for `Cellar/NAME/VERSION/bin/nexus`, which `brew upgrade` deletes.
fn homebrew_link(binary: &Path) -> Option<PathBuf> {
    let version = binary.parent()?.parent()?;
    let formula = version.parent()?;
    let cellar = formula.parent().filter(|folder| folder.ends_with("Cellar"))?;
    let current = cellar.with_file_name("opt").join(formula.file_name()?);
    let link = current.join(binary.strip_prefix(version).ok()?);
    (link.canonicalize().ok()? == binary).then_some(link)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn homebrew_binary_restarts_through_its_stable_link() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().canonicalize().unwrap().join(name);
        let binary = at("Cellar/nexus/1.0/bin/nexus");
        fs::create_dir_all(binary.parent().unwrap()).unwrap();
        fs::write(&binary, "").unwrap();
        assert_eq!(homebrew_link(&binary), None);
        fs::create_dir(at("opt")).unwrap();
        std::os::unix::fs::symlink("../Cellar/nexus/1.0", at("opt/nexus")).unwrap();
        assert_eq!(homebrew_link(&binary), Some(at("opt/nexus/bin/nexus")));
    }
}
