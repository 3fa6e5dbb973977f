//! A node's background jobs: timers and announcements (`duties`), snapshots and purging (`upkeep`,
//! by the rules in `retention`), certificate renewal (`renewal`), and the comparison of histories
//! (`conflicts`).

pub(crate) mod conflicts;
pub(crate) mod duties;
pub(crate) mod renewal;
pub(crate) mod retention;
pub(crate) mod upkeep;
