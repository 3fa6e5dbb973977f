//! The side for systems without seccomp's notifications.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;

use crate::Call;

/// The receiver of calls, which cannot exist here.
#[derive(Debug)]
pub struct Watcher(Infallible);

impl Watcher {
    /// Fails, because this system cannot report calls.
    ///
    /// # Errors
    /// Always.
    pub fn install() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Passes each call to `report`.
    pub fn run(self, _report: impl FnMut(Call)) {
        match self.0 {}
    }
}

/// Returns no port, because nothing here could try one.
#[must_use]
pub fn listening_ports() -> BTreeSet<u16> {
    BTreeSet::new()
}
