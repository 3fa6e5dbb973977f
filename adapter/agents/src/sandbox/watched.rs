//! The ports and files that watched commands have looked for, and that only the host has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// One such file. Commands can invent these, so a person has to judge each.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Miss {
    /// The path, which is the same inside the sandbox and on the host.
    pub path: PathBuf,
    /// The highest folder above it that is missing too, or the path itself.
    pub top: PathBuf,
}

/// A line of the watcher's log.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Seen {
    /// A command has connected to this port of the loopback.
    Tried(u16),
    /// A command serves this port itself.
    Bound(u16),
    Missed(Miss),
    /// The kernel has refused the watcher with this error number.
    Refused(i32),
}

/// The findings of the watcher.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Watched {
    /// The files.
    pub misses: Vec<Miss>,
    /// The host's own ports, as `--allow-host` takes them.
    pub ports: BTreeSet<String>,
    /// The reason why commands could not be watched.
    pub failure: Option<&'static str>,
}

impl Watched {
    /// Reads a log. A missing file is an empty one.
    pub fn read(file: &Path) -> Self {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        let mut watched = Self::default();
        let mut tried = BTreeSet::new();
        let mut bound = BTreeSet::new();
        for seen in text.lines().flat_map(serde_json::from_str) {
            match seen {
                Seen::Tried(port) => drop(tried.insert(port)),
                Seen::Bound(port) => drop(bound.insert(port)),
                Seen::Missed(miss) => watched.misses.push(miss),
                Seen::Refused(error) => watched.failure = Some(explain_refusal(error)),
            }
        }

        // A command that waits for its own server tries the port before it is open.
        watched.ports = tried.difference(&bound).map(|port| format!("localhost:{port}")).collect();
        watched
    }
}

fn explain_refusal(error: i32) -> &'static str {
    if error == rustix::io::Errno::BUSY.raw_os_error() {
        "another program watches their system calls already, as WSL does with mirrored networking"
    } else {
        "this system does not report system calls, which needs Linux 5.7 on x86-64 or ARM64"
    }
}
