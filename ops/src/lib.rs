//! `nexus bench`, the self-test, and their harness, which the comparison with etcd also uses.

pub mod bench;
pub mod harness;
pub mod self_test;
