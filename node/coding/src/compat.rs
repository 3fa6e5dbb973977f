//! The behaviour for the data and the nodes of older versions. Nothing new belongs here.

pub(crate) mod stored_runs;
