//! How far long work has come, every few seconds.

use std::pin::pin;
use std::time::Duration;

use bytesize::ByteSize;
use tokio::sync::watch;

use crate::Failure;
use crate::out::Out;

/// How often to say it: what is quicker than that needs no words.
const EVERY: Duration = Duration::from_secs(3);

/// Bytes that were dealt with, and of how many.
pub type Bytes = (u64, u64);

/// Runs work, and says now and then how far it is. Ctrl-C ends it, and what it has begun to write
/// goes with it.
///
/// # Errors
/// The error of the work.
pub async fn follow<T>(
    out: &mut Out,
    what: &str,
    seen: &watch::Receiver<Bytes>,
    work: impl Future<Output = T>,
) -> Result<T, Failure> {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            done = &mut work => return Ok(done),
            _ = tokio::signal::ctrl_c() => {
                return Err(anyhow::anyhow!("{what}: interrupted, nothing was written").into());
            }
            () = tokio::time::sleep(EVERY) => {}
        }
        let (done, total) = *seen.borrow();
        let shown = |bytes| ByteSize(bytes).display().iec();
        out.note(&match total {
            0 => format!("{what} …"),
            total => format!("{what}: {} of {}", shown(done), shown(total)),
        });
    }
}
