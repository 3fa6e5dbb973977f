//! The benchmarks behind `nexus bench`, and the harness that the comparison with etcd also uses.

pub mod bench;
pub mod harness;
