//! The steps of a session move on the source and target machines. `mover` sequences them.

pub(crate) mod installer;
pub(crate) mod source;
pub(crate) mod target;
