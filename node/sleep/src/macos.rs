//! Sleep notifications on macOS: `IOKit` sends them to the run loop of a thread.
//!
//! Untested: only the compiler has checked it.

use std::ffi::c_void;
use std::io;
use std::ptr;
use std::sync::{OnceLock, mpsc};
use std::thread;

use objc2_core_foundation::{CFRunLoop, kCFRunLoopDefaultMode};
use objc2_io_kit::{
    IOAllowPowerChange, IONotificationPort, IORegisterForSystemPower, io_connect_t, io_service_t,
};

use crate::{Callback, SleepEvent};

/// `kIOMessageCanSystemSleep`: the machine has been idle, and asks whether it may sleep.
const CAN_SLEEP: u32 = 0xe000_0270;
/// `kIOMessageSystemWillSleep`: it sleeps as soon as all programs allow it.
const WILL_SLEEP: u32 = 0xe000_0280;
/// `kIOMessageSystemHasPoweredOn`: it is awake, with all its devices.
const HAS_POWERED_ON: u32 = 0xe000_0300;

/// The identifier of the binary, and the text with which macOS asks for access to the local
/// network. Zig's linker has no `-sectcreate`, and only this crate may use an unsafe attribute.
// SAFETY: the section holds only read-only text, which the loader does not execute.
#[unsafe(link_section = "__TEXT,__info_plist")]
#[used]
static INFO_PLIST: [u8; include_bytes!("../../Info.plist").len()] =
    *include_bytes!("../../Info.plist");

struct Subscription {
    callback: Callback,
    /// The connection on which a sleep is acknowledged. It is set before the run loop starts, and
    /// so before any message.
    power: OnceLock<io_connect_t>,
}

pub(crate) fn subscribe(callback: Callback) -> io::Result<()> {
    // A reference from live code keeps the section, however the linker treats `#[used]`.
    std::hint::black_box(&INFO_PLIST);
    let (answer, answered) = mpsc::channel();
    thread::Builder::new().name("nexus-sleep".to_owned()).spawn(move || {
        let registered = register(callback);
        let is_registered = registered.is_ok();
        if answer.send(registered).is_ok() && is_registered {
            CFRunLoop::run();
        }
    })?;
    // Without a deadline, because the thread answers at once, or ends.
    answered.recv().map_err(io::Error::other)?
}

/// Registers for `IOKit`'s power messages on this thread's run loop.
fn register(callback: Callback) -> io::Result<()> {
    // IOKit may call until the process ends, so this is never freed.
    let subscription: &'static Subscription =
        Box::leak(Box::new(Subscription { callback, power: OnceLock::new() }));
    let context = ptr::from_ref(subscription).cast_mut().cast();
    let mut port = ptr::null_mut();
    let mut notifier = 0;
    // SAFETY: `on_message` casts the context back to its type, and the two out-pointers are written
    // only during the call.
    let power =
        unsafe { IORegisterForSystemPower(context, &mut port, Some(on_message), &mut notifier) };
    if power == 0 {
        return Err(io::Error::other("IOKit does not say when the machine sleeps"));
    }
    subscription.power.get_or_init(|| power);
    // SAFETY: the port was made by the call above, and is never destroyed.
    let source = unsafe { IONotificationPort::run_loop_source(port) };
    let run_loop = CFRunLoop::current();
    let (Some(source), Some(run_loop)) = (source, run_loop) else {
        return Err(io::Error::other("this thread has no run loop"));
    };
    // SAFETY: a constant of the system.
    let mode = unsafe { kCFRunLoopDefaultMode };
    run_loop.add_source(Some(&source), mode);
    Ok(())
}

/// Handles a message. The machine waits until `CAN_SLEEP` and `WILL_SLEEP` are acknowledged.
unsafe extern "C-unwind" fn on_message(
    context: *mut c_void,
    _service: io_service_t,
    message: u32,
    argument: *mut c_void,
) {
    // SAFETY: `register` gave this context, which is never freed or changed.
    let subscription = unsafe { &*context.cast_const().cast::<Subscription>() };
    match message {
        WILL_SLEEP => (subscription.callback)(SleepEvent::WillSleep),
        HAS_POWERED_ON => (subscription.callback)(SleepEvent::Woke),
        _ => {}
    }
    if let (CAN_SLEEP | WILL_SLEEP, Some(power)) = (message, subscription.power.get()) {
        // If this fails, the machine sleeps all the same, after half a minute.
        IOAllowPowerChange(*power, argument as isize);
    }
}
