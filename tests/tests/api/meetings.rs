//! Meetings on running nodes: the rules of a meeting as its tools show them, from every role, and
//! through the death of whoever leads.

mod consensus;
mod drafts;
mod life;
mod lists;
mod members;
mod roles;
