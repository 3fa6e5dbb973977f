//! The agents and people of the cluster, and everything that they say to each other: direct
//! messages, chat rooms, meetings, questions and votes.

pub mod bus;
pub mod chat;
pub mod conversations;
pub mod decisions;
pub mod mail;
pub mod meetings;
pub mod notices;
pub mod people;
pub mod profiles;
pub mod questions;
pub mod reminders;
pub mod rooms;
pub mod tokens;
