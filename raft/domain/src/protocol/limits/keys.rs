//! The limits of the keys of people.

/// The number of keys in a cluster, earlier ones included. Each person has one, and gets another
/// when they lose a machine. None is deleted, because messages refer to them.
pub const KEYS_MAX: usize = 65_536;

/// The number of copies in one command: one for each machine, and as many of earlier keys.
pub const COPIES_MAX: usize = 2 * super::MEMBERS_MAX;

/// The length of a copy: a temporary public key of 32 bytes, a tag of 16, and the secret of 32.
pub const COPY_BYTES: usize = 80;
