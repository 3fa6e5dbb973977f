//! Observes what commands look for in vain, so that nexus can name what the sandbox hides.
//!
//! The server watches their system calls, and prints what it has seen. The supervisor keeps only
//! what the host has, and answers nothing, so commands learn nothing about the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use nexus_syscalls::{Call, Watcher, listening_ports};
use nexus_vendors::driver::task_sandbox::without_dots;

use crate::sandbox::plan::{Inside, PROXY_PORT};
use crate::sandbox::watched::{Miss, Seen};

/// The number of paths that one sandbox remembers.
const PATHS_MAX: usize = 300_000;
/// The number of paths that are recorded below one missing folder.
const MISSES_IN_FOLDER_MAX: usize = 8;
/// The number of lines that one sandbox records.
const LINES_MAX: usize = 600;
/// The size limit of one line from the server.
const LINE_BYTES_MAX: u64 = 16 * 1024;
/// The port of name servers, which every lookup tries.
const DNS_PORT: u16 = 53;

impl Seen {
    fn line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    fn print(&self) {
        // The supervisor may have ended.
        io::stdout().write_all(self.line().as_bytes()).ok();
    }
}

/// The paths that commands have named, each with whether one has created it.
#[derive(Debug, Clone, Default)]
pub(super) struct Paths(Arc<Mutex<BTreeMap<PathBuf, bool>>>);

impl Paths {
    /// Watches this thread, and the threads and processes that it starts from now on. On a system
    /// that cannot do that, reports the reason, and commands run all the same.
    pub(super) fn watch(inside: &Inside) -> Self {
        let paths = Self::default();
        let (sender, receiver) = mpsc::channel::<Watcher>();
        let seen = paths.clone();
        let allowed = inside.forwarded.iter().map(|(_, port)| *port).chain([PROXY_PORT, DNS_PORT]);
        let mut ports = BTreeSet::from_iter(allowed.map(|port| (port, false)));
        let mut report = move |call| match call {
            Call::Connect(to) if is_loopback(to) && ports.insert((to.port(), false)) => {
                Seen::Tried(to.port()).print();
            }
            Call::Bind(own) if ports.insert((own.port(), true)) => Seen::Bound(own.port()).print(),
            Call::Find(path) => seen.add(&path, false),
            Call::Create(path) => seen.add(&path, true),
            Call::Connect(_) | Call::Bind(_) => {}
        };
        thread::spawn(move || receiver.recv().map(|watcher| watcher.run(&mut report)));
        match Watcher::install() {
            // The thread ends only after it has received.
            Ok(watcher) => drop(sender.send(watcher)),
            Err(error) => Seen::Refused(error.raw_os_error().unwrap_or_default()).print(),
        }
        paths
    }

    fn add(&self, path: &Path, is_created: bool) {
        let mut all = nexus_rt::lock(&self.0);
        if all.len() < PATHS_MAX {
            *all.entry(without_dots(path)).or_default() |= is_created;
        }
    }

    /// Prints the paths that no command has created, and that still do not exist.
    pub(super) fn report_missing(&self) {
        // The lookups below are watched too.
        let all = std::mem::take(&mut *nexus_rt::lock(&self.0));
        for (path, _) in all.into_iter().filter(|(_, is_created)| !is_created) {
            let missing = path.ancestors().take_while(|it| it.symlink_metadata().is_err()).last();
            if let Some(top) = missing.map(Path::to_owned) {
                Seen::Missed(Miss { path, top }).print();
            }
        }
    }
}

pub(super) fn is_loopback(address: SocketAddr) -> bool {
    let ip = address.ip().to_canonical();
    ip.is_loopback() || ip.is_unspecified()
}

/// Records what the server has seen and the host has, until the server ends.
pub(super) fn record(server: impl Read, log: &Path) -> io::Result<()> {
    let mut server = BufReader::new(server);
    let mut filter = HostFilter { listening: listening_ports(), ..HostFilter::default() };
    let mut line = Vec::new();
    loop {
        line.clear();
        if (&mut server).take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        if let Ok(seen) = serde_json::from_slice(&line)
            && filter.admit(&seen)
        {
            // A full disk must not make the server wait for its pipe.
            let file = File::options().append(true).create(true).open(log);
            file.and_then(|mut file| file.write_all(seen.line().as_bytes())).ok();
        }
    }
}

/// Selects the reports about things that the host has. Commands can forge reports.
#[derive(Default)]
struct HostFilter {
    listening: BTreeSet<u16>,
    /// The number of admitted paths below each missing folder.
    misses: BTreeMap<PathBuf, usize>,
    admitted: usize,
}

impl HostFilter {
    fn admit(&mut self, seen: &Seen) -> bool {
        let is_admitted = self.admitted < LINES_MAX
            && match seen {
                Seen::Tried(port) | Seen::Bound(port) => self.listening.contains(port),
                Seen::Missed(miss) => self.admit_miss(miss),
                Seen::Refused(_) => true,
            };
        self.admitted += usize::from(is_admitted);
        is_admitted
    }

    fn admit_miss(&mut self, Miss { path, top }: &Miss) -> bool {
        let is_plain = *path == without_dots(path) && path.is_absolute();
        if !is_plain || !path.starts_with(top) || !path.exists() {
            return false;
        }
        let count = self.misses.entry(top.clone()).or_default();
        *count += 1;
        *count <= MISSES_IN_FOLDER_MAX
    }
}
