//! The clock of `nexus-conformance`, which tests can set forward.
//!
//! To the node, that looks like a sleep: wall time and boot time jump, while its timers do not.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use nexus_rt::{Clock, SystemClock};

/// The file in the data folder that holds the offset in milliseconds.
const FILE: &str = "clock-ahead";

static IS_ON: AtomicBool = AtomicBool::new(false);

/// Gives this clock to the node that this process starts.
pub(crate) fn turn_on() {
    IS_ON.store(true, Ordering::Relaxed);
}

/// Returns the clock of the node with that data folder, if it is turned on.
pub(super) fn if_on(data: &Path) -> Option<Arc<dyn Clock>> {
    if !IS_ON.load(Ordering::Relaxed) {
        return None;
    }
    Some(Arc::new(ShiftedClock { file: data.join(FILE), ahead_millis: AtomicU64::new(0) }))
}

/// The system clock plus the offset from the file.
#[derive(Debug)]
struct ShiftedClock {
    file: PathBuf,
    ahead_millis: AtomicU64,
}

impl ShiftedClock {
    fn ahead_millis(&self) -> u64 {
        let given = std::fs::read_to_string(&self.file).ok();
        let given = given.and_then(|text| text.parse().ok()).unwrap_or_default();
        // The file may be partly written, and time must never go back.
        self.ahead_millis.fetch_max(given, Ordering::SeqCst).max(given)
    }
}

impl Clock for ShiftedClock {
    fn wall_millis(&self) -> u64 {
        SystemClock.wall_millis().saturating_add(self.ahead_millis())
    }

    fn boot_millis(&self) -> u64 {
        SystemClock.boot_millis().saturating_add(self.ahead_millis())
    }
}
