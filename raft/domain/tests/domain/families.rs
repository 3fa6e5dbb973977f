//! Properties of the families beyond single scenarios: the cost of their commands and queries in a
//! full state, and that no message is lost.
//!
//! Costs are counted in rows rather than time, so they are the same on every machine.

mod board;
mod callers;
mod cluster;
mod kept;
mod mail;
mod meetings;
mod plans;
mod projects;
mod repos;
mod rooms;
mod work;
