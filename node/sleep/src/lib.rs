//! What macOS and Windows say of the machine's sleep, for which they wait a moment.
//!
//! Both are told in C whom to call, so this crate may have `unsafe` code, and does nothing else. On
//! Linux nobody uses it: there, systemd-logind speaks over D-Bus.

use std::io;

#[cfg(target_os = "macos")]
mod macos;
#[cfg(windows)]
mod windows;

/// What the system says of the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SleepEvent {
    /// It is about to sleep.
    WillSleep,
    /// It is awake again. This may be said twice.
    Woke,
}

/// What to call with each notice, on a thread that waits for it.
type Tell = Box<dyn Fn(SleepEvent) + Send + Sync>;

/// Calls `tell` with each notice until the process ends. The machine sleeps once `tell` has
/// returned; Windows waits for two seconds at most, and macOS for thirty.
///
/// A system that gives no notice drops `tell` at once.
///
/// # Errors
///
/// If the system refuses.
pub fn subscribe(tell: impl Fn(SleepEvent) + Send + Sync + 'static) -> io::Result<()> {
    let tell: Tell = Box::new(tell);
    #[cfg(target_os = "macos")]
    macos::subscribe(tell)?;
    #[cfg(windows)]
    windows::subscribe(tell)?;
    #[cfg(not(any(target_os = "macos", windows)))]
    drop(tell);
    Ok(())
}
