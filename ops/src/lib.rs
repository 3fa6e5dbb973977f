//! The benchmarks behind `nexus bench`.

pub mod bench;
