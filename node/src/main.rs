//! The binary: everything is in the library, so that it can be tested.

use std::process::ExitCode;

/// jemalloc is faster than the system's allocator for the frequent allocations of RocksDB and
/// nexus, and returns unused memory to the system.
#[cfg(all(target_os = "linux", feature = "jemalloc"))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    nexus_node::main()
}
