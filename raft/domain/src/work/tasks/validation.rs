//! Checks of input. They change nothing.

pub(super) mod evidence;
pub(super) mod plan_checks;
pub(super) mod settings;
