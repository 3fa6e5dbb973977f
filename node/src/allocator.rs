//! Settings of the global allocator, which is jemalloc on Linux and the system's elsewhere.

/// Starts the allocator's background thread, which releases memory that has been unused for a
/// second. Short commands skip it, because it slows the start.
pub(crate) fn release_unused_memory() {
    #[cfg(all(target_os = "linux", feature = "jemalloc"))]
    if let Err(error) = tikv_jemalloc_ctl::background_thread::write(true) {
        tracing::debug!(%error, "cannot start the thread that releases unused memory");
    }
}
