//! Observes what commands look for in vain, so that nexus can name what the sandbox hides.
//!
//! The server watches their system calls, and prints what it has seen. The supervisor keeps only
//! what the host has, and answers nothing, so commands learn nothing about the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use nexus_syscalls::{Call, Watcher, listening_ports};
use serde::{Deserialize, Serialize};

use crate::sandbox::hosts::NetworkLog;
use crate::sandbox::misses::{Miss, host_path};
use crate::sandbox::plan::{Inside, PROXY_PORT, Plan};

/// The number of paths that one sandbox remembers.
const PATHS_MAX: usize = 300_000;
/// The number of paths that are recorded below one missing folder, and in all.
const MISSES_IN_FOLDER_MAX: usize = 8;
const MISSES_MAX: usize = 500;
/// The size limit of one line from the server.
const LINE_BYTES_MAX: u64 = 16 * 1024;
/// The port of name servers, which every lookup tries.
const DNS_PORT: u16 = 53;

/// A line from the server.
#[derive(Debug, Serialize, Deserialize)]
enum Seen {
    /// A command has connected to this port of the loopback.
    Tried(u16),
    /// A command serves this port itself.
    Bound(u16),
    Missed(Miss),
}

impl Seen {
    fn print(&self) {
        let line = serde_json::to_string(self).unwrap_or_default();
        // The supervisor may have ended.
        writeln!(io::stdout(), "{line}").ok();
    }
}

/// The paths that commands have named, each with whether one has created it.
#[derive(Debug, Clone, Default)]
pub(super) struct Paths(Arc<Mutex<BTreeMap<PathBuf, bool>>>);

impl Paths {
    /// Watches this thread, and the threads and processes that it starts from now on. On a system
    /// that cannot do that, commands run all the same.
    pub(super) fn watch(inside: &Inside) -> Self {
        let paths = Self::default();
        let (sender, receiver) = mpsc::channel::<Watcher>();
        let seen = paths.clone();
        let with_files = inside.watches_files;
        let allowed = inside.forwarded.iter().map(|(_, port)| *port).chain([PROXY_PORT, DNS_PORT]);
        let mut ports = BTreeSet::from_iter(allowed.map(|port| (port, false)));
        let mut report = move |call| match call {
            Call::Connect(to) if is_loopback(to) && ports.insert((to.port(), false)) => {
                Seen::Tried(to.port()).print();
            }
            Call::Bind(own) if ports.insert((own.port(), true)) => Seen::Bound(own.port()).print(),
            Call::Find(path) if with_files => seen.add(&path, false),
            Call::Create(path) => seen.add(&path, true),
            Call::Connect(_) | Call::Bind(_) | Call::Find(_) => {}
        };
        thread::spawn(move || receiver.recv().map(|watcher| watcher.run(&mut report)));
        if let Ok(watcher) = Watcher::install(with_files) {
            // The thread ends only after it has received.
            sender.send(watcher).ok();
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

fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        if part != Component::ParentDir {
            plain.push(part);
        } else {
            plain.pop();
        }
    }
    plain
}

/// Records what the server has seen and the host has, until the server ends.
pub(super) fn record(server: impl Read, plan: &Plan) -> io::Result<()> {
    let mut server = BufReader::new(server);
    let mut line = Vec::new();
    let mut listening = None;
    let mut counts = BTreeMap::<PathBuf, usize>::new();
    loop {
        line.clear();
        if (&mut server).take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? == 0 {
            return Ok(());
        }
        // A full disk must not make the server wait for its pipe.
        match serde_json::from_slice(&line) {
            Ok(seen @ (Seen::Tried(port) | Seen::Bound(port))) => {
                if let Some(log) = &plan.network_log
                    && listening.get_or_insert_with(listening_ports).contains(&port)
                {
                    NetworkLog::append_port(log, port, matches!(seen, Seen::Bound(_))).ok();
                }
            }
            Ok(Seen::Missed(miss)) => {
                let Some(log) = &plan.miss_log else { continue };
                let on_host = host_path(&miss.path, plan.twins.as_ref());
                let is_plain = miss.path == without_dots(&miss.path) && miss.path.is_absolute();
                if !is_plain || !miss.path.starts_with(&miss.top) || !on_host.exists() {
                    continue;
                }
                let has_room = counts.values().sum::<usize>() < MISSES_MAX;
                let count = counts.get(&miss.top).copied().unwrap_or_default();
                if has_room && count < MISSES_IN_FOLDER_MAX {
                    counts.insert(miss.top.clone(), count + 1);
                    let text = serde_json::to_string(&miss).unwrap_or_default() + "\n";
                    let file = File::options().append(true).create(true).open(log);
                    file.and_then(|mut file| file.write_all(text.as_bytes())).ok();
                }
            }
            Err(_) => {}
        }
    }
}
