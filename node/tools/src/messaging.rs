//! Direct messages, chat, rooms and meetings, and their delivery to agents.

pub mod addresses;
pub mod bus;
pub mod chat;
pub mod conversations;
pub mod delivery;
pub mod gates;
pub(crate) mod instances;
pub(crate) mod local_mail;
pub(crate) mod mail;
pub mod maintenance;
pub mod meetings;
pub mod receipts;
mod retention_rules;
pub(crate) mod rooms;
pub mod transcripts;
mod unread;
mod waiting;
