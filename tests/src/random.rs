//! Seeded randomness for long random runs, and their parameters from the environment.

/// A small seeded generator (splitmix64).
#[derive(Debug)]
pub struct Rng(pub u64);

impl Rng {
    /// Returns a number below the bound.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % bound
    }

    /// Creates a generator from `NEXUS_TEST_SEED` or a random seed, and returns the seed too.
    pub fn seeded() -> (Self, u64) {
        let own = || u64::from_le_bytes(nexus_rt::unique_bytes::<8>());
        let seed = env_number("NEXUS_TEST_SEED").unwrap_or_else(own);
        (Self(seed), seed)
    }
}

/// Returns the number in an environment variable.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var_os(name)?.to_str()?.parse().ok()
}
