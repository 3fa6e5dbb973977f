//! Exponential backoff with jitter.

use std::time::Duration;

/// Retry delays, each drawn from the upper half of a span that doubles from `min` up to `max`. The
/// jitter keeps nodes that lost the same peer from retrying in step. The lower half is not used, so
/// that a retry never follows at once.
#[derive(Clone, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    span: Duration,
}

impl Backoff {
    /// Creates a backoff that begins at `min` and never exceeds `max`.
    ///
    /// If `max` is below `min`, it counts as `min`.
    #[must_use]
    pub fn new(min: Duration, max: Duration) -> Self {
        Self { min, max: max.max(min), span: min }
    }

    /// Returns the next delay, and doubles the span.
    #[expect(clippy::should_implement_trait, reason = "it never ends, so it is not an iterator")]
    #[expect(clippy::disallowed_methods, reason = "jitter must differ between nodes")]
    pub fn next(&mut self) -> Duration {
        let half = self.span / 2;
        let delay = half + half.mul_f64(rand::random_range(0.0..=1.0));
        self.span = self.span.saturating_mul(2).min(self.max);
        delay
    }

    /// Restarts at `min`, after a successful attempt.
    pub fn reset(&mut self) {
        self.span = self.min;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_the_maximum_and_resets() {
        let min = Duration::from_millis(100);
        let max = Duration::from_millis(450);
        let mut backoff = Backoff::new(min, max);
        for span in [100, 200, 400, 450, 450] {
            let delay = backoff.next();
            let span = Duration::from_millis(span);
            assert!(delay >= span / 2 && delay <= span, "{delay:?} outside the half of {span:?}");
        }
        backoff.reset();
        assert!(backoff.next() <= min);
    }

    #[test]
    fn maximum_below_the_minimum_counts_as_the_minimum() {
        let start = Duration::from_millis(100);
        let mut backoff = Backoff::new(start, Duration::ZERO);
        for _ in 0..3 {
            let delay = backoff.next();
            assert!(delay >= start / 2 && delay <= start, "{delay:?}");
        }
    }
}
