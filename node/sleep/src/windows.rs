//! The notices of Windows, which calls a function on a thread of its own.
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

use crate::{SleepEvent, Tell};

pub(crate) fn subscribe(tell: Tell) -> io::Result<()> {
    // Windows may call until the process ends, so this is never freed.
    let tell: &'static Tell = Box::leak(Box::new(tell));
    let mut whom = DEVICE_NOTIFY_SUBSCRIBE_PARAMETERS {
        Callback: Some(on_event),
        Context: ptr::from_ref(tell).cast_mut().cast(),
    };
    let mut registration = ptr::null_mut();
    // SAFETY: `on_event` takes the context for what it is, and the other two are used only during
    // the call.
    let code = unsafe {
        PowerRegisterSuspendResumeNotification(
            DEVICE_NOTIFY_CALLBACK,
            ptr::from_mut(&mut whom).cast(),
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
    let tell = unsafe { &*context.cast::<Tell>() };
    match event {
        PBT_APMSUSPEND => tell(SleepEvent::WillSleep),
        // The second one follows when somebody uses the machine.
        PBT_APMRESUMEAUTOMATIC | PBT_APMRESUMESUSPEND => tell(SleepEvent::Woke),
        _ => {}
    }
    ERROR_SUCCESS
}
