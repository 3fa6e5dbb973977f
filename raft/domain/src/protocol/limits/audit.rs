//! Limits of the audit log.

/// The maximum number of refusals. Each new refusal reads all of them.
pub const REFUSALS_MAX: usize = 500;
/// The maximum number of refusals of one machine, so that it cannot push out those of others.
pub const REFUSALS_PER_MACHINE_MAX: usize = 50;
/// The maximum length of a record's caller and subject.
pub const NAME_CHARS_MAX: usize = 100;
/// The maximum length of a record's detail.
pub const DETAIL_CHARS_MAX: usize = 500;
