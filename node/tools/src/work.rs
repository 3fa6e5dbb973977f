//! Tasks, schedules, votes, reminders and principles.

pub mod decisions;
pub mod pause;
pub mod principles;
pub mod reminders;
pub mod schedules;
pub mod tasks;
pub(crate) mod unshared_commits;
