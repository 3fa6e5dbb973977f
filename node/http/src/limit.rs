//! Rate limiting, with one token bucket for each caller and one for each address.

use std::hash::Hash;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicUsize, Ordering};

use governor::clock::{Clock as _, DefaultClock};
use governor::{DefaultKeyedRateLimiter, NotUntil, Quota, RateLimiter};
use nexus_contract::ApiError;

/// The time type of the rate limiters.
type Instant = <DefaultClock as governor::clock::Clock>::Instant;

/// The rate of an address as a multiple of a caller's, since several callers may share one.
const CALLERS_PER_ADDRESS: u32 = 5;
/// The number of buckets at which full ones, which hold no information, are removed. If too few can
/// be removed, the next sweep waits until the number has doubled, which keeps the amortized cost of
/// a call constant.
const BUCKETS_MAX: usize = 4_096;

/// The rate limits.
#[derive(Debug)]
pub struct Limiter {
    clock: DefaultClock,
    buckets: Option<Buckets>,
}

#[derive(Debug)]
struct Buckets {
    callers: KeyedBuckets<String>,
    addresses: KeyedBuckets<IpAddr>,
}

/// The buckets for one kind of key.
#[derive(Debug)]
struct KeyedBuckets<K: Clone + Eq + Hash> {
    buckets: DefaultKeyedRateLimiter<K>,
    /// The number of buckets that triggers the next sweep.
    sweep_threshold: AtomicUsize,
}

impl<K: Clone + Eq + Hash> KeyedBuckets<K> {
    fn new(quota: Quota) -> Self {
        Self { buckets: RateLimiter::keyed(quota), sweep_threshold: AtomicUsize::new(BUCKETS_MAX) }
    }

    /// Takes one token out of a bucket.
    fn take(&self, key: &K) -> Result<(), NotUntil<Instant>> {
        if self.buckets.len() > self.sweep_threshold.load(Ordering::Relaxed) {
            self.buckets.retain_recent();
            let next = self.buckets.len().saturating_mul(2).max(BUCKETS_MAX);
            self.sweep_threshold.store(next, Ordering::Relaxed);
        }
        self.buckets.check_key(key)
    }
}

impl Limiter {
    /// Creates the limits: `rate` calls a second, and `burst` at once. A rate of 0 means no limit.
    pub fn new(rate: u32, burst: u32) -> Self {
        let quota = |times: u32| {
            let rate = NonZeroU32::new(rate.saturating_mul(times))?;
            let burst = NonZeroU32::new(burst.saturating_mul(times))?;
            Some(Quota::per_second(rate).allow_burst(burst))
        };
        let buckets = quota(1).zip(quota(CALLERS_PER_ADDRESS)).map(|(caller, address)| Buckets {
            callers: KeyedBuckets::new(caller),
            addresses: KeyedBuckets::new(address),
        });
        Self { clock: DefaultClock::default(), buckets }
    }

    /// Takes one token from the caller's bucket, and one from that of its address. This machine's
    /// own address has no limit, since all local conversations share it.
    ///
    /// # Errors
    /// `rate_limited`, with the seconds to wait.
    pub fn take(&self, caller: &str, address: IpAddr) -> Result<(), ApiError> {
        let Some(Buckets { callers, addresses }) = &self.buckets else { return Ok(()) };
        callers.take(&caller.to_owned()).map_err(|not_until| self.refused(&not_until))?;
        let address = address.to_canonical();
        if address.is_loopback() {
            return Ok(());
        }
        addresses.take(&address).map_err(|not_until| self.refused(&not_until))
    }

    fn refused(&self, not_until: &NotUntil<Instant>) -> ApiError {
        let wait = not_until.wait_time_from(self.clock.now());
        let seconds = wait.as_secs().saturating_add(u64::from(wait.subsec_nanos() > 0)).max(1);
        ApiError::rate_limit(seconds)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use nexus_contract::ErrorCode;

    const LOCAL: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn each_caller_has_a_bucket_of_its_own() {
        let limiter = Limiter::new(1, 3);
        for _ in 0..3 {
            limiter.take("one", LOCAL).unwrap();
        }
        let error = limiter.take("one", LOCAL).unwrap_err();
        assert_eq!((error.code, error.retry_after), (ErrorCode::RateLimited, Some(1)));
        assert!(error.to_string().starts_with("Rate limit exceeded"), "{error}");
        assert!(error.to_string().ends_with("retry after 1s"), "{error}");
        limiter.take("other", LOCAL).unwrap();
    }

    #[test]
    fn remote_addresses_are_rate_limited() {
        let limiter = Limiter::new(1, 1);
        let remote: IpAddr = "10.0.0.9".parse().unwrap();
        for caller in ["a", "b", "c", "d", "e"] {
            limiter.take(caller, remote).unwrap();
        }
        assert!(limiter.take("f", remote).is_err());
        limiter.take("f", LOCAL).unwrap_err();
        limiter.take("g", LOCAL).unwrap();
    }

    #[test]
    fn equivalent_addresses_share_a_bucket() {
        let limiter = Limiter::new(1, 1);
        for (caller, remote) in ["a", "b", "c", "d", "e"].into_iter().zip(["10.0.0.9"; 5]) {
            limiter.take(caller, remote.parse().unwrap()).unwrap();
        }
        assert!(limiter.take("f", "::ffff:10.0.0.9".parse().unwrap()).is_err());
    }

    #[test]
    fn buckets_are_swept_when_their_number_doubles() {
        let fill = |quota: Quota, keys: usize| {
            let keyed = KeyedBuckets::new(quota);
            for key in 0..keys {
                keyed.take(&key).unwrap();
            }
            (keyed.buckets.len(), keyed.sweep_threshold.load(Ordering::Relaxed))
        };
        let keys = BUCKETS_MAX + 1;
        // None of these buckets fills up again during a test, so all of them stay.
        let slow = Quota::with_period(Duration::from_secs(3_600)).unwrap();
        assert_eq!(fill(slow, keys), (keys, BUCKETS_MAX));
        assert_eq!(fill(slow, keys + 1), (keys + 1, 2 * keys));
        // These fill up at once.
        let (left, over) = fill(Quota::per_second(NonZeroU32::new(1_000_000).unwrap()), 4 * keys);
        assert!(left <= keys && over == BUCKETS_MAX, "{left} {over}");
    }

    #[test]
    fn a_rate_of_zero_is_no_limit() {
        let limiter = Limiter::new(0, 1);
        for _ in 0..1_000 {
            limiter.take("one", LOCAL).unwrap();
        }
    }
}
