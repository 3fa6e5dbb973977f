//! Measured figures, their targets, and whether those are met.

use std::fmt;

use serde::Serialize;

use crate::stats::Summary;

/// A bound on the median of nexus, or on its ratio to the median of etcd.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Target {
    AtLeast(f64),
    AtMost(f64),
    Below(f64),
    RatioAtLeast(f64),
    RatioAtMost(f64),
    RatioBelow(f64),
}

impl Target {
    /// Compares a value of nexus, or its ratio to etcd's, with the bound.
    pub(crate) fn verdict(self, value: f64, ratio: Option<f64>) -> Verdict {
        let is_met = match self {
            Self::AtLeast(bound) => value >= bound,
            Self::AtMost(bound) => value <= bound,
            Self::Below(bound) => value < bound,
            Self::RatioAtLeast(bound) => ratio.is_some_and(|ratio| ratio >= bound),
            Self::RatioAtMost(bound) => ratio.is_some_and(|ratio| ratio <= bound),
            Self::RatioBelow(bound) => ratio.is_some_and(|ratio| ratio < bound),
        };
        if is_met { Verdict::Met } else { Verdict::Missed }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtLeast(bound) => write!(f, "≥ {bound}"),
            Self::AtMost(bound) => write!(f, "≤ {bound}"),
            Self::Below(bound) => write!(f, "< {bound}"),
            Self::RatioAtLeast(bound) => write!(f, "ratio ≥ {bound}"),
            Self::RatioAtMost(bound) => write!(f, "ratio ≤ {bound}"),
            Self::RatioBelow(bound) => write!(f, "ratio < {bound}"),
        }
    }
}

/// The result of comparing a figure with its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    Met,
    Missed,
    /// Operations failed in either system, so the figure proves nothing.
    Invalid,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Met => "met",
            Self::Missed => "MISSED",
            Self::Invalid => "INVALID",
        })
    }
}

/// One row of the results.
#[derive(Debug, Serialize)]
pub(crate) struct Figure {
    /// The heading that related figures share.
    pub(crate) title: String,
    pub(crate) unit: &'static str,
    pub(crate) name: String,
    pub(crate) nexus: Summary,
    pub(crate) etcd: Option<Summary>,
    /// The median of nexus divided by the median of etcd.
    pub(crate) ratio: Option<f64>,
    pub(crate) target: Option<Target>,
    pub(crate) verdict: Option<Verdict>,
}

impl Figure {
    /// Creates a figure without a comparison or a target.
    pub(crate) fn new(title: &str, unit: &'static str, name: String, nexus: Summary) -> Self {
        let title = title.to_owned();
        Self { title, unit, name, nexus, etcd: None, ratio: None, target: None, verdict: None }
    }

    /// Adds etcd's measurements.
    pub(crate) fn against(self, etcd: Summary) -> Self {
        let ratio = (etcd.median > 0.0).then(|| self.nexus.median / etcd.median);
        Self { ratio, etcd: Some(etcd), ..self }
    }

    /// Adds a target and its verdict. Call [`Self::against`] first.
    pub(crate) fn with_target(self, target: Target) -> Self {
        let verdict = target.verdict(self.nexus.median, self.ratio);
        Self { target: Some(target), verdict: Some(verdict), ..self }
    }

    /// Marks the figure as measured with failed operations.
    pub(crate) fn invalid(self) -> Self {
        Self { verdict: Some(Verdict::Invalid), ..self }
    }

    /// Returns the title with the unit.
    pub(crate) fn heading(&self) -> String {
        format!("{} ({})", self.title, self.unit)
    }
}

#[cfg(test)]
mod tests {
    use super::{Figure, Summary, Target, Verdict};

    #[test]
    fn targets_compare_medians_in_the_right_direction() {
        for (nexus, etcd, target, verdict) in [
            (125.0, 100.0, Target::RatioAtLeast(1.25), Verdict::Met),
            (124.0, 100.0, Target::RatioAtLeast(1.25), Verdict::Missed),
            (125.0, 0.0, Target::RatioAtLeast(1.25), Verdict::Missed),
            (50.0, 100.0, Target::RatioAtMost(0.5), Verdict::Met),
            (51.0, 100.0, Target::RatioAtMost(0.5), Verdict::Missed),
            (99.0, 100.0, Target::RatioBelow(1.0), Verdict::Met),
            (100.0, 100.0, Target::RatioBelow(1.0), Verdict::Missed),
            (0.79, 0.5, Target::AtLeast(0.8), Verdict::Missed),
            (4.0, 1.0, Target::AtMost(4.0), Verdict::Met),
            (35.0, 99.0, Target::Below(35.0), Verdict::Missed),
        ] {
            let summary = |median| Summary::of([0.0, median, 1e9]).unwrap();
            let figure = Figure::new("", "", String::new(), summary(nexus)).against(summary(etcd));
            assert_eq!(figure.with_target(target).verdict, Some(verdict), "{nexus} {target}");
        }
    }
}
