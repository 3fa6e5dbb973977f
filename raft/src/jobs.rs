//! A node's background jobs: timers and announcements (`duties`), snapshots and purging (`upkeep`,
//! by the rules in `retention`), and certificate renewal (`renewal`).

pub(crate) mod duties;
pub(crate) mod renewal;
pub(crate) mod retention;
pub(crate) mod upkeep;
