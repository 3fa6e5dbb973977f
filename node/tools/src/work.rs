//! Tasks, the board, votes, reminders and principles.

pub mod board;
mod deadlines;
pub mod decisions;
pub mod principles;
pub mod reminders;
pub mod tasks;
