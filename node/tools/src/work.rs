//! Tasks, votes, reminders and principles.

mod deadlines;
pub mod decisions;
pub mod principles;
pub mod reminders;
pub mod tasks;
