//! Polls for a state. A timeout reports the last state seen.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;

/// The interval between polls.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Polls until `poll` returns `Ok`. Its `Err` describes the current state.
///
/// # Panics
/// On timeout, with the last state.
pub async fn until<T, S: Display>(
    what: &str,
    limit: Duration,
    mut poll: impl AsyncFnMut() -> Result<T, S>,
) -> T {
    let since = Instant::now();
    loop {
        match poll().await {
            Ok(value) => return value,
            Err(state) if since.elapsed() >= limit => {
                panic!("{what} did not come within {} s; last seen: {state}", limit.as_secs());
            }
            Err(_not_yet) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// Waits until a file is there.
///
/// # Panics
/// On timeout.
pub async fn file(path: &std::path::Path, limit: Duration) {
    let what = format!("file {}", path.display());
    until(&what, limit, async || if path.exists() { Ok(()) } else { Err("it is not there") }).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn wait_returns_the_first_value() {
        let mut looks = 0;
        let value = until("three looks", Duration::from_secs(20), async || {
            looks += 1;
            if looks == 3 { Ok(looks) } else { Err(looks) }
        });
        assert_eq!(value.await, 3);
    }

    #[tokio::test]
    #[should_panic(expected = "the end did not come within 0 s; last seen: still waiting")]
    async fn a_wait_that_fails_shows_the_last_state() {
        until::<(), _>("the end", Duration::ZERO, async || Err("still waiting")).await;
    }
}
