//! Fault injection for tests: named points at which the process can be killed, and disks that hang
//! or fail. None of this is in the product.

/// Marks a point between two steps.
#[cfg(not(test))]
#[inline]
pub(crate) fn failpoint(_name: &'static str) {}

#[cfg(test)]
pub(crate) use armed::arm;
#[cfg(test)]
pub(crate) use armed::failpoint;
#[cfg(test)]
pub(crate) use disk::{DiskFault, DiskFaults};

#[cfg(test)]
mod armed {
    use std::sync::Mutex;

    use nexus_rt::lock;

    /// The point at which this process dies, and how many passes of it are left.
    static ARMED: Mutex<Option<(String, u32)>> = Mutex::new(None);

    /// Kills this process when it passes `name` for the `count`-th time.
    pub(crate) fn arm(name: &str, count: u32) {
        *lock(&ARMED) = Some((name.to_owned(), count));
    }

    /// Marks a point between two steps; at the armed one, the process dies as with `kill -9`.
    pub(crate) fn failpoint(name: &'static str) {
        // The lock is held while dying, so that no other thread passes a point in the meantime.
        let mut armed = lock(&ARMED);
        let Some((wanted, count)) = armed.as_mut() else { return };
        if wanted != name {
            return;
        }
        *count = count.saturating_sub(1);
        if *count == 0 {
            let own = rustix::process::getpid();
            rustix::process::kill_process(own, rustix::process::Signal::KILL).ok();
            loop {
                std::thread::park();
            }
        }
    }
}

#[cfg(test)]
mod disk {
    use std::io;
    use std::sync::{Condvar, Mutex, PoisonError};

    use nexus_rt::lock;

    /// A simulated fault of the log's sync.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    pub(crate) enum DiskFault {
        /// The sync works.
        #[default]
        None,
        /// The sync hangs.
        Hangs,
        /// The sync returns an error.
        Fails,
    }

    /// The fault of one log's disk, which a test may change at any time.
    #[derive(Debug, Default)]
    pub(crate) struct DiskFaults {
        now: Mutex<DiskFault>,
        changed: Condvar,
    }

    impl DiskFaults {
        pub(crate) fn set(&self, fault: DiskFault) {
            *lock(&self.now) = fault;
            self.changed.notify_all();
        }

        /// Blocks while the disk hangs, and returns an error if it fails.
        pub(crate) fn wait_or_fail(&self) -> io::Result<()> {
            let hangs = |fault: &mut DiskFault| *fault == DiskFault::Hangs;
            let now = self.changed.wait_while(lock(&self.now), hangs);
            let fault = *now.unwrap_or_else(PoisonError::into_inner);
            match fault {
                DiskFault::None | DiskFault::Hangs => Ok(()),
                DiskFault::Fails => Err(io::Error::other("the disk of this test fails")),
            }
        }
    }
}
