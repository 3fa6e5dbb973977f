//! Cluster membership.
//!
//! The domain's state says who was admitted, with which key and for which role; Raft's membership
//! says who replicates and who votes. On the leader, `runner.rs` brings the latter in line with the
//! former, one step of the planner at a time. `join.rs` admits machines, `nodes.rs` records which
//! members are up, `trips.rs` ends trips, and `signers.rs` ensures that several members can admit
//! machines.

pub(crate) mod join;
mod nodes;
pub(crate) mod runner;
pub(crate) mod signers;
mod trips;
