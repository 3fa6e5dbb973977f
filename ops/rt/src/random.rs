//! Unseeded randomness, for ids that must be unique.
//!
//! Code that tests must be able to reproduce takes a seeded generator as an argument instead. The
//! cluster's keys and invite secrets come from ring, in `raft/`.

/// Returns random bytes from a cryptographically secure generator.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "this is the one place without a seed")]
pub fn unique_bytes<const N: usize>() -> [u8; N] {
    rand::random()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_draws_differ() {
        assert_ne!(unique_bytes::<16>(), unique_bytes::<16>());
    }
}
