//! The notices of macOS: `IOKit` sends them to the run loop of a thread.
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

use crate::{SleepEvent, Tell};

/// `kIOMessageCanSystemSleep`: the machine has been idle, and asks whether it may sleep.
const CAN_SLEEP: u32 = 0xe000_0270;
/// `kIOMessageSystemWillSleep`: it sleeps as soon as all programs allow it.
const WILL_SLEEP: u32 = 0xe000_0280;
/// `kIOMessageSystemHasPoweredOn`: it is awake, with all its devices.
const HAS_POWERED_ON: u32 = 0xe000_0300;

struct Follower {
    tell: Tell,
    /// Where to allow a sleep. It is known before the run loop begins, and so before any message.
    power: OnceLock<io_connect_t>,
}

pub(crate) fn subscribe(tell: Tell) -> io::Result<()> {
    let (answer, answered) = mpsc::channel();
    thread::Builder::new().name("nexus-sleep".to_owned()).spawn(move || {
        let registered = register(tell);
        let follows = registered.is_ok();
        if answer.send(registered).is_ok() && follows {
            CFRunLoop::run();
        }
    })?;
    // Without a deadline, because the thread answers at once, or ends.
    answered.recv().map_err(io::Error::other)?
}

/// Has `IOKit` send its messages to this thread's run loop.
fn register(tell: Tell) -> io::Result<()> {
    // IOKit may call until the process ends, so this is never freed.
    let follower: &'static Follower =
        Box::leak(Box::new(Follower { tell, power: OnceLock::new() }));
    let context = ptr::from_ref(follower).cast_mut().cast();
    let mut port = ptr::null_mut();
    let mut notifier = 0;
    // SAFETY: `on_message` takes the context for what it is, and the other two are written to only
    // during the call.
    let power =
        unsafe { IORegisterForSystemPower(context, &mut port, Some(on_message), &mut notifier) };
    if power == 0 {
        return Err(io::Error::other("IOKit does not say when the machine sleeps"));
    }
    follower.power.get_or_init(|| power);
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

/// Takes a message. The machine waits until `CAN_SLEEP` and `WILL_SLEEP` are answered.
unsafe extern "C-unwind" fn on_message(
    context: *mut c_void,
    _service: io_service_t,
    message: u32,
    argument: *mut c_void,
) {
    // SAFETY: `register` gave this context, which is never freed or changed.
    let follower = unsafe { &*context.cast_const().cast::<Follower>() };
    match message {
        WILL_SLEEP => (follower.tell)(SleepEvent::WillSleep),
        HAS_POWERED_ON => (follower.tell)(SleepEvent::Woke),
        _ => {}
    }
    if let (CAN_SLEEP | WILL_SLEEP, Some(power)) = (message, follower.power.get()) {
        // If this fails, the machine sleeps all the same, after half a minute.
        IOAllowPowerChange(*power, argument as isize);
    }
}
