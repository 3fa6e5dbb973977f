//! Sleep and wake notifications of macOS and Windows, which delay the sleep until they are handled.
//!
//! Both systems take a C callback, so this crate may have `unsafe` code. It also embeds the
//! `Info.plist` of macOS. On Linux, the notifications come from systemd-logind over D-Bus instead.

use std::io;

#[cfg(target_os = "macos")]
mod macos;
#[cfg(windows)]
mod windows;

/// A change of the machine's power state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SleepEvent {
    /// The machine is about to sleep.
    WillSleep,
    /// The machine has woken. This may be reported twice.
    Woke,
}

/// The handler of events. It is called on a thread that may block.
type Callback = Box<dyn Fn(SleepEvent) + Send + Sync>;

/// Calls `callback` with each event until the process ends. The machine sleeps once `callback` has
/// returned; Windows waits for two seconds at most, and macOS for thirty.
///
/// On other systems, `callback` is dropped at once.
///
/// # Errors
///
/// If the system refuses.
pub fn subscribe(callback: impl Fn(SleepEvent) + Send + Sync + 'static) -> io::Result<()> {
    let callback: Callback = Box::new(callback);
    #[cfg(target_os = "macos")]
    macos::subscribe(callback)?;
    #[cfg(windows)]
    windows::subscribe(callback)?;
    #[cfg(not(any(target_os = "macos", windows)))]
    drop(callback);
    Ok(())
}
