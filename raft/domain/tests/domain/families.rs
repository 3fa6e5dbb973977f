//! What families promise beyond single situations: what their commands and queries cost, however
//! full the state is, and that no message is lost.
//!
//! Costs are counted in rows rather than time, so they are the same on every machine.

mod board;
mod cluster;
mod mail;
mod meetings;
mod projects;
mod rooms;
mod work;
