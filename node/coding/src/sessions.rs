//! This machine's sessions: their files, their owners, and the terminals that have them open.

pub(crate) mod arrivals;
pub(crate) mod ids;
pub(crate) mod owners;
pub(crate) mod status;
pub(crate) mod store;
pub(crate) mod terminals;
