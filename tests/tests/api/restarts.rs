//! The tools while nodes are killed and restarted, one module for each family.

mod delivery;
mod documents;
mod hooks;
mod identities;
mod mail;
mod meetings;
mod tasks;
