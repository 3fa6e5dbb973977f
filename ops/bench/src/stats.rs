//! Medians and ranges.

use serde::Serialize;

/// The median and range of repeated measurements.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Summary {
    pub(crate) median: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
    /// The measurements, in the order in which they were taken.
    pub(crate) samples: Vec<f64>,
}

impl Summary {
    /// Summarizes measurements. Returns `None` if there are none.
    pub(crate) fn of(samples: impl IntoIterator<Item = f64>) -> Option<Self> {
        let samples: Vec<f64> = samples.into_iter().collect();
        let mut sorted = samples.clone();
        sorted.sort_by(f64::total_cmp);
        let min = *sorted.first()?;
        let max = *sorted.last()?;
        let lower = sorted.get((sorted.len() - 1) / 2)?;
        let upper = sorted.get(sorted.len() / 2)?;
        Some(Self { median: lower.midpoint(*upper), min, max, samples })
    }

    /// Formats the median, followed by the range if there are several samples.
    pub(crate) fn text(&self) -> String {
        let median = number(self.median);
        if self.samples.len() == 1 {
            return median;
        }
        format!("{median} ({} to {})", number(self.min), number(self.max))
    }
}

/// Formats a number with two decimals below 10, one below 100, and none above.
pub(crate) fn number(value: f64) -> String {
    let decimals = usize::from(value < 100.0) + usize::from(value < 10.0);
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use super::{Summary, number};

    #[test]
    fn median_ignores_order_and_outliers() {
        let summary = Summary::of([900.0, 2.0, 3.0, 1.0, 4.0]).unwrap();
        assert_eq!((summary.median, summary.min, summary.max), (3.0, 1.0, 900.0));
        assert_eq!(summary.samples, [900.0, 2.0, 3.0, 1.0, 4.0]);
        assert_eq!(summary.text(), "3.00 (1.00 to 900)");
    }

    #[test]
    fn median_of_an_even_count_is_between_the_middle_samples() {
        assert_eq!(Summary::of([4.0, 1.0, 2.0, 9.0]).unwrap().median, 3.0);
    }

    #[test]
    fn one_sample_has_no_range_and_none_has_no_summary() {
        assert_eq!(Summary::of([12.34]).unwrap().text(), "12.3");
        assert_eq!(Summary::of([]), None);
    }

    #[test]
    fn large_numbers_lose_their_decimals() {
        assert_eq!([0.256, 25.64, 2564.4].map(number), ["0.26", "25.6", "2564"]);
    }
}
