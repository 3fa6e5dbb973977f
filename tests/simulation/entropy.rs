//! The sources of entropy, and how each is closed.
//!
//! | Source | Closed by |
//! | --- | --- |
//! | `rand`'s thread generator: openraft's timeouts, backoff, nonces, QUIC | [`getrandom`] |
//! | std's hash keys, which seed tokio's order in `select!` | [`getrandom`], on a new thread |
//! | ring: keys, signatures, invite codes | [`syscall`] |
//! | counters in statics, such as those that seed tokio and `futures` | a process for each seed |
//! | thread scheduling | one thread: blocking jobs and the log's sync are jobs of the runtime |
//! | the time | paused runtimes, and clocks that follow them |
//! | the origin of aligned ticks | one for each boot |
//! | RocksDB's background threads | no compactions, and flushes are waited for |
//! | RocksDB's ids and timestamps in files, and the data folder's path | no decision reads them |
//!
//! The two functions replace libc's in this binary. On other threads, they call the kernel.

#![expect(unsafe_code, reason = "only replacing libc's functions reaches all dependencies")]

use std::cell::Cell;
use std::ffi::{c_char, c_long, c_uint, c_void};
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering};

const SYS_GETRANDOM: c_long = if cfg!(target_arch = "x86_64") { 318 } else { 278 };
/// Makes `dlsym` skip this binary.
const RTLD_NEXT: *mut c_void = ptr::without_provenance_mut(usize::MAX);

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

thread_local! {
    /// The state of this thread's generator; `None` if it uses the kernel's.
    static STATE: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Derives all randomness of this thread from a seed. The thread must not have drawn any yet.
pub(crate) fn seed_this_thread(seed: u64) {
    STATE.set(Some(seed));
}

/// Returns the next byte of the generator `SplitMix64`.
fn next_byte() -> u8 {
    let state = STATE.get().unwrap_or_default().wrapping_add(0x9e37_79b9_7f4a_7c15);
    STATE.set(Some(state));
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb).to_be_bytes()[0]
}

/// Replaces libc's `getrandom`.
///
/// # Safety
/// `buffer` must be writable for `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> c_long {
    // SAFETY: these are the arguments of that system call.
    unsafe { syscall(SYS_GETRANDOM, buffer, length, flags as usize, 0, 0, 0) }
}

/// Replaces libc's `syscall`. On the supported processors, variadic integers are passed like fixed
/// ones.
///
/// # Safety
/// The arguments must be valid for the system call.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: *mut u8,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    // Not a `OnceLock`, which would wait through this very function.
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    if number == SYS_GETRANDOM && STATE.get().is_some() {
        for offset in 0..second {
            // SAFETY: the caller passes a buffer of `second` bytes.
            unsafe { first.wrapping_add(offset).write(next_byte()) };
        }
        return c_long::try_from(second).unwrap_or(c_long::MAX);
    }
    if REAL.load(Ordering::Relaxed).is_null() {
        // SAFETY: the name ends with a zero byte.
        REAL.store(unsafe { dlsym(RTLD_NEXT, c"syscall".as_ptr()) }, Ordering::Relaxed);
    }
    type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;
    // SAFETY: libc has this function, with this signature.
    let real = unsafe { std::mem::transmute::<*mut c_void, Syscall>(REAL.load(Ordering::Relaxed)) };
    // SAFETY: the arguments are the caller's.
    unsafe { real(number, first, second, third, fourth, fifth, sixth) }
}
