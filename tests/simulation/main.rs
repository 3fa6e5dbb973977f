//! A deterministic simulation of a whole cluster. Run it with `ops/prove`.
//!
//! One seed gives one run: a cluster of one to five machines, workloads on each, and faults. The
//! nodes are the real [`nexus_raft::Cluster`] with openraft and RocksDB, on the in-memory network.
//! `entropy` lists what makes a run repeatable.
//!
//! 1. `seeds` starts a process for each seed, and `scenario` draws its cluster and its faults.
//! 2. `world` steps all machines by a few milliseconds, one after the other. Each `machine` has a
//!    paused runtime of its own, a `disk` that loses unsynced data, and clocks (`time`).
//! 3. After each such round, `invariants` checks the nodes whose state has changed.
//! 4. Between rounds, the scripts of `run` and `faults` act on the world through `director`.
//!    Some runs also `upgrade` the machines to a new state version.
//! 5. When the faults end, the cluster must `heal`, and the `workloads` verify their results.
//!    Some runs also check the `handover` from sleeping machines in the healed cluster.
//! 6. Some runs then follow a `routine` of absences, which checks forecasts and liveness.
//! 7. Last, `forks` starts some machines from older copies of their folders.
//!
//! # Not simulated
//!
//! - Direct QUIC connections, the join handshake and certificate renewal. Detours do use QUIC.
//! - Threads: a crash falls between two polls, and files other than write-ahead logs are never
//!   torn. The crash tests in `raft/src/store_tests` cover those.
//! - RocksDB's compactions, HTTP, tool handlers, git, `restore` and `recover`.

#![cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#![cfg(test)]

mod director;
mod disk;
mod entropy;
mod faults;
mod forks;
mod handover;
mod heal;
mod invariants;
mod journeys;
mod machine;
mod routine;
mod run;
mod scenario;
mod seeds;
mod time;
mod trace;
mod workload;
mod workloads;
mod world;
