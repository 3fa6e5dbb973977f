//! A node's background jobs: timers and announcements (`duties`), snapshots and purging (`upkeep`,
//! by the rules in `retention`), certificate renewal (`renewal`), the comparison of histories
//! (`conflicts`), the wait for a conversion (`conversion`), changes of Raft's status
//! (`raft_status`), and the removal of plain direct messages from the files (`scrubbing`).

pub(crate) mod conflicts;
pub(crate) mod conversion;
pub(crate) mod duties;
pub(crate) mod raft_status;
pub(crate) mod renewal;
pub(crate) mod retention;
pub(crate) mod scrubbing;
pub(crate) mod upkeep;
