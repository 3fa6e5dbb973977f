//! The rules of a meeting, as its tools show them on nodes of every role.

mod drafts;
mod invitations;
mod life_cycle;
mod lists;
mod long;
mod members;
mod pages;
mod roles;
