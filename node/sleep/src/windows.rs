//! Sleep notifications on Windows, which calls a function on a thread of its own.
//!
//! Untested: only the compiler has checked it.

use std::ffi::c_void;
use std::io;
use std::ptr;

use windows_sys::Win32::Foundation::ERROR_SUCCESS;
use windows_sys::Win32::System::Power::{
    DEVICE_NOTIFY_SUBSCRIBE_PARAMETERS, PowerRegisterSuspendResumeNotification,
};
use windows_sys::Win32::UI::WindowsAndMessaging::{
    DEVICE_NOTIFY_CALLBACK, PBT_APMRESUMEAUTOMATIC, PBT_APMRESUMESUSPEND, PBT_APMSUSPEND,
};

use crate::{Callback, SleepEvent};

pub(crate) fn subscribe(callback: Callback) -> io::Result<()> {
    // Windows may call until the process ends, so this is never freed.
    let callback: &'static Callback = Box::leak(Box::new(callback));
    let mut parameters = DEVICE_NOTIFY_SUBSCRIBE_PARAMETERS {
        Callback: Some(on_event),
        Context: ptr::from_ref(callback).cast_mut().cast(),
    };
    let mut registration = ptr::null_mut();
    // SAFETY: `on_event` casts the context back to its type, and the other two pointers are used
    // only during the call.
    let code = unsafe {
        PowerRegisterSuspendResumeNotification(
            DEVICE_NOTIFY_CALLBACK,
            ptr::from_mut(&mut parameters).cast(),
            &mut registration,
        )
    };
    if code == ERROR_SUCCESS {
        Ok(())
    } else {
        Err(io::Error::from_raw_os_error(code.cast_signed()))
    }
}

unsafe extern "system" fn on_event(
    context: *const c_void,
    event: u32,
    _setting: *const c_void,
) -> u32 {
    // SAFETY: `subscribe` gave this context, which is never freed or changed.
    let callback = unsafe { &*context.cast::<Callback>() };
    match event {
        PBT_APMSUSPEND => callback(SleepEvent::WillSleep),
        // The second event follows when a user becomes active.
        PBT_APMRESUMEAUTOMATIC | PBT_APMRESUMESUSPEND => callback(SleepEvent::Woke),
        _ => {}
    }
    ERROR_SUCCESS
}
