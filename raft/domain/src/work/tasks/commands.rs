//! The entry points: one function for each command, report and timer.

pub(super) mod board;
pub(super) mod creation;
pub(super) mod dry_run;
pub(super) mod edits;
pub(super) mod expiry;
mod guard;
pub(super) mod moves;
pub(super) mod observations;
pub(super) mod offered;
pub(super) mod promises;
pub(super) mod reports;
pub(super) mod todos;
pub(super) mod undo;
