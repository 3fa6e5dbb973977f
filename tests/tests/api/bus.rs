//! The registry of 0xAgent, called as its agents call it.

mod answers;
mod client;
mod delivery;
mod gates;
mod registry;
mod team;
