//! The choice of voters.
//!
//! `plan.rs` decides who votes, and `forecast.rs` predicts what follows if a machine goes offline.
//! Both are pure, and have golden scripts. `view.rs` collects their input.

pub mod forecast;
pub mod plan;
mod view;
