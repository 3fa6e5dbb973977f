//! Cluster membership and the choice of voters.
//!
//! The domain's state says who was admitted, with which key and for which role; Raft's membership
//! says who replicates and who votes. The planner brings the latter in line with the former, one
//! change at a time: `plan.rs` decides (pure, with golden scripts), and `runner.rs` acts, on the
//! leader only. `join.rs` admits machines, `removal.rs` says when one may be removed, `nodes.rs`
//! records which members are up, and `signers.rs` ensures that several members can admit machines.

pub(crate) mod join;
mod nodes;
pub mod plan;
pub(crate) mod runner;
pub(crate) mod signers;
mod trips;
