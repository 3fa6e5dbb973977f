//! A node's knowledge of the other members.
//!
//! `directory` is the address book, and decides which peers may connect. `reachability` tracks the
//! answering members and the leader. `links` tracks heartbeat quality, `clocks` wall clocks,
//! `portables` laptops, and `reconnects` reconnected members. `freshness` tracks how current the
//! local state is, and `second_copy` waits for a second disk. `raft_view` exposes Raft's metrics.
//! `history` refuses a peer whose log has forked or gone backwards, and `conflicts` records that.
//! `pauses` remembers the times without a leader, and `versions` the members' binaries.

pub(crate) mod clocks;
pub(crate) mod conflicts;
pub(crate) mod directory;
pub(crate) mod freshness;
pub(crate) mod history;
pub(crate) mod links;
pub(crate) mod pauses;
pub(crate) mod portables;
pub(crate) mod raft_view;
pub(crate) mod reachability;
pub(crate) mod reconnects;
pub(crate) mod second_copy;
pub(crate) mod versions;
