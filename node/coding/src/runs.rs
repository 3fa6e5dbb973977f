//! Runs that involve other machines.

pub(crate) mod remote;
pub(crate) mod shared_home;
