//! Programs of the host that nexus mounts into an image that lacks them, such as the agent and git.
//!
//! Only binaries and npm packages are mounted, read-only. A user's wrapper script may hold a key.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use nexus_vendors::install::quoted;
use tokio::process::Command;

use super::{BINARY_FOLDER, Mount};
use crate::programs::Programs;

/// The folder with the files of each tool, inside a container.
const FOLDER: &str = "/nexus/tools";
/// The depth to which an npm package is searched for its binary.
const DEPTH_MAX: usize = 4;

/// A program of the host, as a container starts it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tool {
    pub(super) name: &'static str,
    pub(super) mounts: Vec<Mount>,
    /// The program and its first arguments.
    command: Vec<PathBuf>,
}

impl Tool {
    /// Finds the installed agents that can be mounted.
    pub fn agents(programs: &Programs) -> Vec<Self> {
        let startable = nexus_vendors::all().filter(|it| nexus_vendors::can_start(it.kind()));
        let found = startable.filter_map(|vendor| {
            let program = programs.cli(vendor.kind())?;
            Self::agent(vendor.info().binary, &program, &programs.path_for(&program))
        });
        found.collect()
    }

    pub(super) fn named(name: &'static str) -> Self {
        Self { name, mounts: Vec::new(), command: Vec::new() }
    }

    /// Describes an agent. `path` is searched for Node.js, if the agent has no native binary.
    fn agent(name: &'static str, program: &Path, path: &OsStr) -> Option<Self> {
        let mut tool = Self::named(name);
        let mut program = program.canonicalize().ok()?;
        if !is_binary(&program) {
            let is_installed = |folder: &&Path| {
                folder.iter().any(|it| it == "node_modules") && folder.join("package.json").exists()
            };
            let package = program.ancestors().find(is_installed)?;
            let Some(native) = native_binary(package, name) else {
                let node = tool.mount(&find_binary("node", path)?, "node");
                let script = program.strip_prefix(package).ok()?;
                tool.command = vec![node, tool.mount(package, "package").join(script)];
                return Some(tool);
            };
            program = native;
        }
        // This file marks a folder in which the binary looks for its helper programs.
        let manifest = format!("{name}-package.json");
        let inside = match program.ancestors().nth(2).filter(|it| it.join(&manifest).exists()) {
            Some(root) => tool.mount(root, "package").join(program.strip_prefix(root).ok()?),
            None => tool.mount(&program, name),
        };
        Some(Self { command: vec![inside], ..tool })
    }

    /// Describes a binary with the host's loader and libraries, so that it runs in any image.
    pub(super) async fn with_libraries(name: &'static str, program: &Path) -> Option<Self> {
        let mut ldd = Command::new("ldd");
        let listed = ldd.arg(program).stdin(Stdio::null()).output().await.ok()?;
        Some(Self::linked(name, program, &String::from_utf8_lossy(&listed.stdout)))
    }

    fn linked(name: &'static str, program: &Path, listed: &str) -> Self {
        let mut tool = Self::named(name);
        for (line, _address) in listed.lines().filter_map(|line| line.trim().rsplit_once(" (")) {
            let (library, file) = line.split_once(" => ").unwrap_or((line, line));
            if library.starts_with('/') {
                let loader = tool.mount(Path::new(file), nexus_rt::platform::LOADER);
                tool.command = vec![loader, "--library-path".into(), Path::new(FOLDER).join(name)];
                tool.command.extend(["--argv0".into(), Path::new(BINARY_FOLDER).join(name)]);
            } else if file.starts_with('/') {
                tool.mount(Path::new(file), library);
            }
        }
        let inside = tool.mount(program, name);
        tool.command.push(inside);
        tool
    }

    /// Adds a file or a folder, and returns its path inside a container.
    fn mount(&mut self, source: &Path, name: &str) -> PathBuf {
        let target = Path::new(FOLDER).join(self.name).join(name);
        let source = source.to_owned();
        self.mounts.push(Mount { source, target: target.clone(), is_writable: false });
        target
    }

    /// Returns the script that starts the tool.
    pub(super) fn script(&self) -> String {
        let words: Vec<_> = self.command.iter().map(|it| quoted(&it.to_string_lossy())).collect();
        format!("#!/bin/sh\nexec {} \"$@\"\n", words.join(" "))
    }
}

/// Returns the first program with this name in a `PATH` that is not a script.
pub(super) fn find_binary(name: &str, path: &OsStr) -> Option<PathBuf> {
    let mut all = std::env::split_paths(path).map(|folder| folder.join(name));
    all.find(|program| program.is_absolute() && is_binary(program))
}

fn is_binary(file: &Path) -> bool {
    let mut start = [0; 4];
    file.is_file()
        && File::open(file).and_then(|mut file| file.read_exact(&mut start)).is_ok()
        && start == *b"\x7fELF"
}

/// Finds the binary that an npm package only launches. It is in a package for this platform, which
/// is installed inside that package or beside it.
fn native_binary(package: &Path, name: &str) -> Option<PathBuf> {
    let scope = package.parent()?;
    let prefix = format!("{}-linux-", package.file_name()?.display());
    let inside = package.join("node_modules");
    let parents = [inside.join(scope.file_name()?), inside, scope.to_owned()];
    let mut level: Vec<PathBuf> = parents.iter().flat_map(|it| children(it)).collect();
    level.retain(|it| it.file_name().unwrap_or_default().to_string_lossy().starts_with(&prefix));
    for _ in 0..DEPTH_MAX {
        level = level.iter().flat_map(|it| children(it)).collect();
        if let Some(found) = level.iter().find(|it| it.ends_with(name) && is_binary(it)) {
            return found.canonicalize().ok();
        }
    }
    None
}

fn children(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut all: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    all.sort();
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_is_its_native_binary_or_its_package_but_never_a_wrapper_script() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let file = folder.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(&file, text).unwrap();
            file
        };
        let command = |program: &Path| {
            let tool = Tool::agent("ai", program, folder.path().as_os_str())?;
            Some(tool.script().lines().last()?.replace("/nexus/tools/ai/", ""))
        };
        write("package.json", "{}");
        write("node", "\x7fELF");
        assert_eq!(command(&write("bin/ai", "#!/bin/sh\nKEY=secret exec other")), None);
        assert_eq!(command(&write("versions/2.1", "\x7fELF")).unwrap(), "exec ai \"$@\"");
        write("node_modules/@x/ai/package.json", "{}");
        let launcher = write("node_modules/@x/ai/bin/ai.js", "#!/usr/bin/env node");
        assert_eq!(command(&launcher).unwrap(), "exec node package/bin/ai.js \"$@\"");
        let vendor = "node_modules/@x/ai/node_modules/@x/ai-linux-x64/vendor/musl";
        write(&format!("{vendor}/ai-package.json"), "{}");
        write(&format!("{vendor}/bin/ai"), "\x7fELF");
        assert_eq!(command(&launcher).unwrap(), "exec package/bin/ai \"$@\"");
    }

    #[test]
    fn dynamic_binary_starts_through_the_hosts_loader() {
        let listed = "\tlinux-vdso.so.1 (0x1)\n\tlibc.so.6 => /lib/libc.so.6 (0x2)\n\
                      \t/lib64/ld-linux-x86-64.so.2 (0x3)\n";
        let tool = Tool::linked("git", Path::new("/usr/bin/git"), listed);
        assert_eq!(tool.mounts.len(), 3);
        assert!(tool.script().contains("exec /nexus/tools/git/ld.so --library-path"));
        let fixed = Tool::linked("git", Path::new("/usr/bin/git"), "\tstatically linked\n");
        assert!(fixed.script().contains("exec /nexus/tools/git/git "));
    }
}
