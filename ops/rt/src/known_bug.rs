//! Known bugs that a test can put back, to show that the checks catch them.
//!
//! Without the feature `testing`, no bug can be turned on, and the compiler removes their code.
//! With it, only a call inside the process turns one on: no flag or variable does.

#[cfg(feature = "testing")]
static PUT_BACK: std::sync::OnceLock<KnownBug> = std::sync::OnceLock::new();

/// A bug that systems of this kind are known to have had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownBug {
    /// The log acknowledges entries before they are synced.
    AnswerBeforeSync,
    /// A leader serves a read without asking a quorum.
    ReadWithoutQuorum,
    /// A write is retried under a new request id.
    RetryWithNewId,
    /// A snapshot lacks the records of answered requests.
    SnapshotWithoutRequests,
    /// A new member gets the id of a removed one.
    ReusedNodeId,
    /// A ref moves before a second machine has its objects.
    RefBeforeObjects,
    /// Members accept each other without comparing their histories.
    UncomparedHistories,
    /// Three voters become one as soon as one of them sleeps, and never for a shutdown.
    EarlyReduction,
    /// A machine counts as awake whenever its node runs.
    AwakeInDarkWake,
}

impl KnownBug {
    /// All known bugs.
    pub const ALL: [Self; 9] = [
        Self::AnswerBeforeSync,
        Self::ReadWithoutQuorum,
        Self::RetryWithNewId,
        Self::SnapshotWithoutRequests,
        Self::ReusedNodeId,
        Self::RefBeforeObjects,
        Self::UncomparedHistories,
        Self::EarlyReduction,
        Self::AwakeInDarkWake,
    ];

    /// Returns whether a test has put this bug back.
    #[inline]
    #[must_use]
    pub fn is_on(self) -> bool {
        #[cfg(feature = "testing")]
        return PUT_BACK.get() == Some(&self);
        #[cfg(not(feature = "testing"))]
        false
    }

    /// Puts this bug back for the rest of the process.
    ///
    /// # Panics
    /// If another bug is on already.
    #[cfg(feature = "testing")]
    pub fn put_back(self) {
        assert_eq!(*PUT_BACK.get_or_init(|| self), self, "only one bug can be on");
    }
}
