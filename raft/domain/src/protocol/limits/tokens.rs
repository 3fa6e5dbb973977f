//! The limits of agent tokens.

/// The number of tokens that can be used. Removing a machine may revoke all of them in one entry.
pub const TOKENS_MAX: usize = 100;

/// The number of stored tokens. Revoked and expired ones are kept, so that their clients are told
/// why they are refused.
pub const STORED_MAX: usize = 256;

/// The length of a token's name, which leaves room for a number in the names of its agents.
pub const NAME_CHARS_MAX: usize = 32;

/// The number of a token's agents that can be online. One timer takes all of them offline.
pub const ONLINE_MAX: usize = 100;

/// The number of a token's conversations and instances, so that it cannot fill the cluster.
pub const CALLERS_MAX: u64 = 5_000;

/// The number of a token's processes that are remembered. They share one row.
pub const PROCESSES_MAX: usize = ONLINE_MAX;

/// The number of other owners' machines that can act for a token.
pub const HOSTS_MAX: usize = 64;
