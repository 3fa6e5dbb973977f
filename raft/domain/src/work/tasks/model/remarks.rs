//! The outcome of a task's latest submission.

use super::{Outcome, Shortfall, StepDetail, Workflow};

impl Outcome {
    /// Returns the detail of a submission's step; `None` for an ordinary result.
    pub(crate) fn detail(self) -> Option<StepDetail> {
        match self {
            Self::Result => None,
            Self::Answer => Some(StepDetail::Answer),
            Self::Question => Some(StepDetail::Question),
            Self::GaveUp => Some(StepDetail::GaveUp),
        }
    }
}

impl Workflow {
    /// Returns why the latest submission does not count as finished work.
    #[must_use]
    pub fn shortfall(&self) -> Option<Shortfall> {
        self.code.as_ref()?.remarks.as_ref()?.shortfall
    }

    /// Returns the outcome of the latest submission.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let remarks = self.code.as_ref().and_then(|code| code.remarks.as_ref());
        remarks.map(|remarks| remarks.outcome).unwrap_or_default()
    }
}
