//! The saved bindings of RocksDB's C API, behind the calls that `librocksdb-sys` makes to bindgen.
//!
//! The real bindgen needs libclang, which takes root to install. The root manifest therefore
//! patches it with this crate. The bindings use only `libc`'s types and integers of a fixed size,
//! so they fit every target. After an update of RocksDB, run `ops/rocksdb/generate-bindings`.

use std::io;
use std::path::Path;

/// The output of bindgen. Its first line names the package and the header that it is for.
const BINDINGS: &str = include_str!("../bindings.rs.in");

/// A request for bindings. `generate-bindings` has already applied the options.
#[derive(Debug, Default)]
#[must_use]
pub struct Builder {
    header: String,
}

impl Builder {
    /// Sets the C header.
    pub fn header(self, header: String) -> Self {
        Self { header }
    }

    /// Stands for `--no-derive-debug`.
    pub fn derive_debug(self, _: bool) -> Self {
        self
    }

    /// Stands for `--blocklist-type`.
    pub fn blocklist_type(self, _: &str) -> Self {
        self
    }

    /// Stands for `--ctypes-prefix`.
    pub fn ctypes_prefix(self, _: &str) -> Self {
        self
    }

    /// Stands for bindgen's default.
    pub fn size_t_is_usize(self, _: bool) -> Self {
        self
    }

    /// Returns the bindings for the package whose build script is running.
    ///
    /// # Errors
    ///
    /// The saved bindings are for another package, version or header.
    pub fn generate(self) -> Result<Bindings, String> {
        let variable = |name| std::env::var_os(name).unwrap_or_default().display().to_string();
        let package = format!("{} {}", variable("CARGO_PKG_NAME"), variable("CARGO_PKG_VERSION"));
        let wanted = format!("{package}, {}", self.header);
        if BINDINGS.lines().next() == Some(&format!("// Generated from {wanted}")) {
            return Ok(Bindings);
        }
        Err(format!("no bindings are saved for {wanted}: run ops/rocksdb/generate-bindings"))
    }
}

/// The saved bindings.
#[derive(Debug)]
pub struct Bindings;

impl Bindings {
    /// Writes the bindings to `path`.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn write_to_file(&self, path: impl AsRef<Path>) -> io::Result<()> {
        std::fs::write(path, BINDINGS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_package_gets_no_bindings() {
        let builder = Builder::default().header("rocksdb/include/rocksdb/c.h".to_owned());
        assert!(builder.generate().unwrap_err().contains("run ops/rocksdb/generate-bindings"));
    }
}
