//! The binaries that an invite offers: the running one, and one archive for each other platform.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use axum::body::Bytes;
use nexus_node_admin::binaries::{self, Packed};
use nexus_node_config::VERSION;
use tokio::sync::OnceCell;

/// The sizes and modification times of a folder's files, by name.
type Listing = BTreeMap<String, (u64, Option<SystemTime>)>;

/// The binaries for all platforms. A platform is named as `uname -sm` prints it.
#[derive(Debug, Default)]
pub(super) struct Catalog {
    pub(super) binaries: BTreeMap<String, Binary>,
    /// A warning for each platform whose archive is unreadable, or has the wrong checksum.
    pub(super) damaged: BTreeMap<String, String>,
    listing: Listing,
}

/// The binary for one platform.
#[derive(Debug)]
pub(super) struct Binary {
    pub(super) packed: Arc<Packed>,
    /// The archive, compressed on the first request.
    pub(super) compressed: OnceCell<Bytes>,
}

impl Catalog {
    /// Reads the running binary and a folder's archives. Returns `known` if no file has changed.
    pub(super) fn load(folder: &Path, known: Option<Arc<Self>>) -> io::Result<Arc<Self>> {
        let listing = list(folder);
        if let Some(known) = known.filter(|known| known.listing == listing) {
            return Ok(known);
        }
        let mut catalog = Self { listing, ..Self::default() };
        catalog.add(uname(std::env::consts::OS, std::env::consts::ARCH), binaries::pack_own()?);
        catalog.add_archives(folder);
        Ok(Arc::new(catalog))
    }

    pub(super) fn add(&mut self, system: String, packed: Packed) {
        let binary = Binary { packed: Arc::new(packed), compressed: OnceCell::new() };
        self.binaries.insert(system, binary);
    }

    fn add_archives(&mut self, folder: &Path) {
        let mut names: Vec<String> = self.listing.keys().cloned().collect();
        names.sort_by_key(|name| Reverse(preference(name)));
        for name in names {
            let Some(system) = system_of(&name) else { continue };
            if self.binaries.contains_key(&system) || self.damaged.contains_key(&system) {
                continue;
            }
            let path = folder.join(name);
            match binaries::verify_checksum(&path).and_then(|()| binaries::pack_archive(&path)) {
                Ok(packed) => self.add(system, packed),
                Err(error) => {
                    let path = path.display();
                    tracing::warn!(%path, %error, "cannot serve this binary archive");
                    let warning = format!(
                        "cannot serve {system}, because {path} is damaged ({error}). Replace the \
                         archive, then create a new invite"
                    );
                    self.damaged.insert(system, warning);
                }
            }
        }
    }
}

fn list(folder: &Path) -> Listing {
    let describe = |entry: std::fs::DirEntry| {
        let found = entry.path().metadata().ok()?;
        Some((entry.file_name().into_string().ok()?, (found.len(), found.modified().ok())))
    };
    std::fs::read_dir(folder).into_iter().flatten().flatten().filter_map(describe).collect()
}

/// Ranks an archive by its file name: this node's version is best, and then the newest.
fn preference(archive: &str) -> (bool, Vec<u32>) {
    let version = archive.strip_prefix("nexus-").unwrap_or_default();
    let numbers = version.split(['.', '-']).map_while(|part| part.parse().ok());
    (version.starts_with(&format!("{VERSION}-")), numbers.collect())
}

/// Converts Rust's names of a system and a processor to the output of `uname -sm`.
fn uname(system: &str, processor: &str) -> String {
    match (system, processor) {
        ("macos", "aarch64") => "Darwin arm64".to_owned(),
        ("macos", _) => format!("Darwin {processor}"),
        _ => format!("Linux {processor}"),
    }
}

/// Parses the platform from an archive's file name.
fn system_of(archive: &str) -> Option<String> {
    let mut parts = archive.strip_suffix(".tar.gz")?.split('-');
    let system = parts.find(|part| ["linux", "macos"].contains(part))?;
    let processor = parts.next().filter(|name| !name.is_empty())?;
    let is_plain = processor.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
    is_plain.then(|| uname(system, processor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platform_is_parsed_from_the_archive_name() {
        for (name, system) in [
            ("nexus-0.2.0-linux-aarch64-glibc2.28.tar.gz", Some("Linux aarch64")),
            ("nexus-0.2.0-linux-x86_64-glibc2.28.tar.gz", Some("Linux x86_64")),
            ("nexus-0.8.0-macos-aarch64.tar.gz", Some("Darwin arm64")),
            ("nexus-0.8.0-macos-x86_64.tar.gz", Some("Darwin x86_64")),
            ("nexus-0.8.0-windows-x86_64.zip", None),
            ("nexus-0.2.0.tar.gz", None),
            ("a-linux-$(reboot)-b.tar.gz", None),
            ("a-linux-.tar.gz", None),
        ] {
            assert_eq!(system_of(name).as_deref(), system, "{name}");
        }
    }

    #[test]
    fn own_version_is_preferred_and_then_the_newest() {
        let rank = |version: &str| preference(&format!("nexus-{version}-macos-aarch64.tar.gz"));
        assert!(["99.9.0", "99.10.0", VERSION].map(rank).is_sorted_by(|low, high| low < high));
    }
}
