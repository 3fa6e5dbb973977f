//! Divides the node's open files among its listeners. A node that cannot open its database files
//! stops, so connections must never use them up.

/// The limit of open files that every node has.
const OPEN_FILES_DEFAULT: u64 = 1_024;
/// The number of connections of the main API within that limit.
pub(super) const API_CONNECTIONS_DEFAULT: usize = 512;
/// The number of connections of each listener for agent tokens within that limit.
pub(crate) const TOKEN_CONNECTIONS_DEFAULT: usize = 160;
/// The most connections that a listener gains from a higher limit. A waiting agent holds up to two,
/// so this is enough for a thousand.
const EXTRA_CONNECTIONS_MAX: u64 = 2_048;

/// The number of connections that each of the large listeners may have.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    /// The main API, on loopback.
    pub(crate) api: usize,
    /// The TLS listener for agent tokens.
    pub(crate) lan: usize,
}

impl ConnectionLimits {
    /// Returns the limits of this process.
    pub(crate) fn current() -> Self {
        Self::within(nexus_rt::platform::open_file_limit())
    }

    fn within(open_files: u64) -> Self {
        let spare = open_files.saturating_sub(OPEN_FILES_DEFAULT);
        let for_lan = spare.min(EXTRA_CONNECTIONS_MAX);
        let for_api = (spare - for_lan).min(EXTRA_CONNECTIONS_MAX);
        Self {
            api: API_CONNECTIONS_DEFAULT + usize::try_from(for_api).unwrap_or_default(),
            lan: TOKEN_CONNECTIONS_DEFAULT + usize::try_from(for_lan).unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_get_the_open_files_that_the_rest_of_the_node_does_not_need() {
        for (open_files, api, lan) in [
            (256, 512, 160),
            (1_024, 512, 160),
            (1_500, 512, 636),
            (4_096, 1_536, 2_208),
            (nexus_rt::platform::OPEN_FILES_WANTED, 2_560, 2_208),
            (u64::MAX, 2_560, 2_208),
        ] {
            assert_eq!(ConnectionLimits::within(open_files), ConnectionLimits { api, lan });
        }
    }
}
