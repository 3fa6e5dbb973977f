//! `nexus bench`, the self-test, the demo, and their harness, which the comparison with etcd also
//! uses.

pub mod bench;
pub mod demo;
pub mod harness;
pub mod self_test;
