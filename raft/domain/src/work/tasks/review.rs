//! A task's submission and its review.

pub(super) mod first_review;
pub(super) mod submissions;
pub(super) mod verdicts;
