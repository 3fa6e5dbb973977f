//! Reports the files and addresses that the commands in a sandbox ask the kernel for.
//!
//! A seccomp filter holds each such system call until a watcher has read its arguments. The call
//! then continues unchanged. This explains failures, and protects nothing: a program can change an
//! argument after it was read. A signal can fail a call while it is held, so the result of a
//! watched command must decide nothing.

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "linux.rs"]
mod system;
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[path = "unsupported.rs"]
mod system;

use std::net::SocketAddr;
use std::path::PathBuf;

pub use system::{Watcher, listening_ports};

/// A system call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Call {
    /// A connection to an address.
    Connect(SocketAddr),
    /// A server's claim of an address.
    Bind(SocketAddr),
    /// A read, a start or a lookup of a file, or a connection to a Unix socket.
    Find(PathBuf),
    /// An opening that creates the file if it is missing.
    Create(PathBuf),
}
