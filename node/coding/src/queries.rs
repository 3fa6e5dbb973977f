//! Requests about agents, answered locally or sent to another machine.

pub(crate) mod local;
mod paging;
pub(crate) mod question;
pub(crate) mod remote;
