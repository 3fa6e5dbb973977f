//! Linker options of the two binaries, and a check of how RocksDB was compiled.
//!
//! `nexus` listens on the network and contains C++, so it keeps Rust's defaults: PIE and full
//! RELRO. `nexus-hook` runs at every step of an agent's turn, so it is linked to start quickly.

use std::env::var_os;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The compiler's static libraries, each with the name that the linker searches for.
const STATIC_LIBRARIES: [(&str, &str); 2] =
    [("libstdc++.a", "libstdc++.a"), ("libgcc_eh.a", "libgcc_s.a")];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    match var_os("CARGO_CFG_TARGET_OS").unwrap_or_default().to_str() {
        Some("macos") => require_durable_rocksdb(),
        Some("linux") => configure_elf_linker(),
        _ => {}
    }
}

/// Without this flag, RocksDB's writes on macOS stop in the drive's cache. `ops/cxx` adds it, but
/// `cargo install --git` ignores the configuration that names that script.
fn require_durable_rocksdb() {
    const FLAG: &str = "-DHAVE_FULLFSYNC";
    let variable = |name: &str| {
        println!("cargo::rerun-if-env-changed={name}");
        var_os(name).map(|value| value.to_string_lossy().into_owned())
    };
    // A cross build names a compiler for its target, which takes precedence over `CXX`.
    let for_target = format!("CXX_{}", var_os("TARGET").unwrap_or_default().display());
    let names = [for_target.as_str(), &for_target.replace('-', "_"), "CXX"];
    let compiler = names.into_iter().find_map(variable).unwrap_or_default();
    let uses_script = compiler.contains("NEXUS_CXX") || compiler.ends_with("ops/cxx");
    if !uses_script && !variable("CXXFLAGS").is_some_and(|flags| flags.contains(FLAG)) {
        println!(
            "cargo::error=this build could lose acknowledged writes in a power cut: run `ops/up` \
             in a clone, or repeat the command with CXXFLAGS={FLAG}"
        );
    }
}

fn configure_elf_linker() {
    // `ops/package` links with Zig, which links its own runtime libraries statically, and does not
    // have all of these options.
    if var_os("RUSTC_LINKER").unwrap_or_default().to_string_lossy().contains("zig") {
        return;
    }
    for argument in ["-no-pie", "-Wl,-z,lazy", "-Wl,-z,keep-text-section-prefix"] {
        println!("cargo::rustc-link-arg-bin=nexus-hook={argument}");
    }
    link_runtime_statically();
}

/// Puts copies of the static libraries where the linker looks first. If the compiler has none, the
/// binaries use the system's shared libraries.
fn link_runtime_statically() {
    let Some(out) = var_os("OUT_DIR") else { return };
    let folder = Path::new(&out).join("static");
    for (name, searched_name) in STATIC_LIBRARIES {
        if let Some(library) = find_library(name)
            && std::fs::create_dir_all(&folder).is_ok()
            && std::fs::copy(&library, folder.join(searched_name)).is_ok()
        {
            println!("cargo::rustc-link-search=native={}", folder.display());
        }
    }
}

fn find_library(name: &str) -> Option<PathBuf> {
    let output = Command::new("cc").arg(format!("-print-file-name={name}")).output().ok()?;
    let path = PathBuf::from(String::from_utf8(output.stdout).ok()?.trim());
    (path.is_absolute() && path.is_file()).then_some(path)
}
