//! Starts nodes, puts load on them, and collects latencies, in the same way for every benchmark.

pub mod client;
pub mod driver;
pub mod full_node;
mod http;
pub mod latency;
pub mod members;
pub(crate) mod usage;

/// The size of a written or read value.
pub const MESSAGE_BYTES: usize = 256;
