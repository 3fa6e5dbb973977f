//! What families promise beyond single situations: what their commands and queries cost, however
//! full the state is, and that no message is lost.
//!
//! Costs are counted in rows rather than time, so they are the same on every machine.

#![expect(clippy::unwrap_used, reason = "a test stops where it fails, helpers included")]

#[path = "families/board.rs"]
mod board;
#[path = "families/cluster.rs"]
mod cluster;
#[path = "families/mail.rs"]
mod mail;
#[path = "families/meetings.rs"]
mod meetings;
#[path = "families/projects.rs"]
mod projects;
#[path = "families/rooms.rs"]
mod rooms;
#[path = "families/work.rs"]
mod work;
