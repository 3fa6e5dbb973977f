//! The agents and people of the cluster, and everything that they say to each other: direct
//! messages, chat rooms, meetings, questions and votes.

pub(crate) mod assignments;
pub mod bus;
pub mod chat;
pub mod conversations;
pub mod decisions;
pub(crate) mod event_details;
pub mod mail;
pub(crate) mod meetings;
pub mod notices;
pub mod ownership;
pub(crate) mod pauses;
pub mod people;
pub(crate) mod profiles;
pub mod questions;
pub mod reminders;
pub mod rooms;
pub(crate) mod tokens;
mod wording;
