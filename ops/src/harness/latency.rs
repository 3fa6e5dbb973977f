//! Percentiles of latencies.

/// Latencies in microseconds.
#[derive(Clone, Debug, Default)]
pub struct Latency(pub(super) Vec<u64>);

impl Latency {
    /// Records a latency.
    pub fn add(&mut self, micros: u64) {
        self.0.push(micros);
    }

    /// Returns the nearest-rank percentile, or 0 if nothing was recorded.
    pub fn percentile(&self, percent: usize) -> u64 {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        sorted.get((sorted.len() * percent).div_ceil(100).saturating_sub(1)).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::Latency;

    #[test]
    fn percentile_uses_the_nearest_rank() {
        let latency = Latency((1..=200).rev().collect());
        assert_eq!([0, 50, 99, 100].map(|it| latency.percentile(it)), [1, 100, 198, 200]);
        assert_eq!(Latency(vec![1, 2, 3]).percentile(99), 3);
        assert_eq!(Latency::default().percentile(50), 0);
    }
}
