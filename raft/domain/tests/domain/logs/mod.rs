//! The logs for the golden files, each for some of the families.
//!
//! Each has its own files in `tests/golden/`, in the folder of its state version, so that a later
//! family does not change the lines of an earlier one.

mod base;
pub(crate) mod bus;
pub(crate) mod compat;
mod containers;
pub(crate) mod meetings;
pub(crate) mod nodes;
pub(crate) mod notifications;
pub(crate) mod owners;
pub(crate) mod profiles;
mod projects;
pub(crate) mod repos;
pub(crate) mod tokens;
mod v10;
mod v11;
pub(crate) mod v12;
pub(crate) mod v13;
pub(crate) mod v14;
pub(crate) mod v15;
pub(crate) mod v16;
pub(crate) mod v17;
mod v18;
mod v19;
mod v2;
pub(crate) mod v20;
pub(crate) mod v21;
pub(crate) mod v22;
pub(crate) mod v23;
pub(crate) mod v24;
pub(crate) mod v25;
pub(crate) mod v26;
pub(crate) mod v27;
mod v28;
mod v3;
pub(crate) mod v4;
pub(crate) mod v5;
mod v6;
mod v7;
mod v8;
mod v9;
mod work;

use nexus_domain::Entry;
use nexus_domain::command::Command;

/// A command and its caller; an empty name is a node.
type Call = (&'static str, Command);

/// A log.
pub(crate) struct Log {
    /// The folder and the prefix of its files.
    pub(crate) prefix: &'static str,
    /// Its entries.
    pub(crate) entries: Vec<Entry>,
    /// The number of entries that are already in another log's files.
    pub(crate) shared: usize,
}

/// Returns all logs.
pub(crate) fn all() -> [Log; 40] {
    let shared = base::SHARED;
    [
        Log { prefix: "v1/", entries: base::log(), shared: 0 },
        Log { prefix: "v1/projects-", entries: projects::log(), shared: 0 },
        Log { prefix: "v1/meetings-", entries: meetings::log(), shared },
        Log { prefix: "v1/work-", entries: work::log(), shared },
        Log { prefix: "v2/", entries: v2::log(), shared: 0 },
        Log { prefix: "v3/", entries: v3::log(), shared: 0 },
        Log { prefix: "v4/", entries: v4::log(), shared: 0 },
        Log { prefix: "v5/", entries: v5::log(), shared: 0 },
        Log { prefix: "v5/bus-", entries: bus::log(), shared: 0 },
        Log { prefix: "v6/", entries: v6::log(), shared: 0 },
        Log { prefix: "v7/", entries: v7::log(), shared: 0 },
        Log { prefix: "v8/", entries: v8::log(), shared: 0 },
        Log { prefix: "v9/", entries: v9::log(), shared: 0 },
        Log { prefix: "v9/repos-", entries: repos::log(), shared: 0 },
        Log { prefix: "v10/", entries: v10::log(), shared: 0 },
        Log { prefix: "v10/repos-", entries: repos::log_v10(), shared: 0 },
        Log { prefix: "v10/notifications-", entries: notifications::log(), shared: 0 },
        Log { prefix: "v11/", entries: v11::log(), shared: 0 },
        Log { prefix: "v11/compat-", entries: compat::log(), shared: 0 },
        Log { prefix: "v11/containers-", entries: containers::log(), shared: 0 },
        Log { prefix: "v11/nodes-", entries: nodes::log(), shared: 0 },
        Log { prefix: "v11/profiles-", entries: profiles::log(), shared: 0 },
        Log { prefix: "v11/tokens-", entries: tokens::log(), shared: 0 },
        Log { prefix: "v12/", entries: v12::log(), shared: 0 },
        Log { prefix: "v13/", entries: v13::log(), shared: 0 },
        Log { prefix: "v14/", entries: v14::log(), shared: 0 },
        Log { prefix: "v15/", entries: v15::log(), shared: 0 },
        Log { prefix: "v16/", entries: v16::log(), shared: 0 },
        Log { prefix: "v17/", entries: v17::log(), shared: 0 },
        Log { prefix: "v18/", entries: v18::log(), shared: 0 },
        Log { prefix: "v19/", entries: v19::log(), shared: 0 },
        Log { prefix: "v20/", entries: v20::log(), shared: 0 },
        Log { prefix: "v21/", entries: v21::log(), shared: 0 },
        Log { prefix: "v22/", entries: v22::log(), shared: 0 },
        Log { prefix: "v23/", entries: v23::log(), shared: 0 },
        Log { prefix: "v24/", entries: v24::log(), shared: 0 },
        Log { prefix: "v25/", entries: v25::log(), shared: 0 },
        Log { prefix: "v26/", entries: v26::log(), shared: 0 },
        Log { prefix: "v27/", entries: v27::log(), shared: 0 },
        Log { prefix: "v28/", entries: v28::log(), shared: 0 },
    ]
}
