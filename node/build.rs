//! Has the program start quickly, because a client waits for `nexus hook` several times a turn.
//!
//! It is linked to run at a fixed address, with the libraries of the compiler in it, and with names
//! that are looked up when they are first used: so little has to be adapted at each start (decision
//! 82).

use std::path::{Path, PathBuf};
use std::process::Command;

/// The libraries, as compilers ship them, and the names under which the linker asks for them.
const LIBRARIES: [(&str, &str); 2] =
    [("libstdc++.a", "libstdc++.a"), ("libgcc_eh.a", "libgcc_s.a")];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_TARGET_OS").is_some_and(|system| system == "macos") {
        // macOS shows this file's text when it asks the user to allow access to the local network.
        let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
        let plist = &package.join("Info.plist").display().to_string();
        println!("cargo::rerun-if-changed={plist}");
        for argument in ["-sectcreate", "__TEXT", "__info_plist", plist] {
            println!("cargo::rustc-link-arg-bin=nexus=-Xlinker");
            println!("cargo::rustc-link-arg-bin=nexus={argument}");
        }
    }
    // The options below are those of ELF linkers; Apple's linker refuses them.
    if std::env::var_os("CARGO_CFG_TARGET_OS").is_none_or(|system| system != "linux") {
        return;
    }
    // `ops/package` links with Zig, which has libraries of its own, and not all of these options.
    let linker = std::env::var_os("RUSTC_LINKER").unwrap_or_default();
    if linker.to_string_lossy().contains("zig") {
        return;
    }
    println!("cargo::rustc-link-arg-bins=-no-pie");
    println!("cargo::rustc-link-arg-bins=-Wl,-z,lazy");
    println!("cargo::rustc-link-arg-bins=-Wl,-z,keep-text-section-prefix");
    let Some(out) = std::env::var_os("OUT_DIR") else { return };
    // The linker looks into the folders that it is given before its own, and takes what it finds
    // there. Where there is nothing, the program uses the system's shared libraries.
    let folder = Path::new(&out).join("static");
    for (shipped, asked_for) in LIBRARIES {
        if let Some(library) = library(shipped)
            && std::fs::create_dir_all(&folder).is_ok()
            && std::fs::copy(&library, folder.join(asked_for)).is_ok()
        {
            println!("cargo::rustc-link-search=native={}", folder.display());
        }
    }
}

/// Returns where the compiler has a library.
fn library(name: &str) -> Option<PathBuf> {
    let asked = Command::new("clang++").arg(format!("-print-file-name={name}")).output().ok()?;
    let path = PathBuf::from(String::from_utf8(asked.stdout).ok()?.trim());
    (path.is_absolute() && path.is_file()).then_some(path)
}
