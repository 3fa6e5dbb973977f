//! Progress notes for long operations.

use std::pin::pin;
use std::time::Duration;

use bytesize::ByteSize;
use tokio::sync::watch;

use crate::Failure;
use crate::out::Out;

/// The interval between notes. Shorter operations print none.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

/// The processed and the total number of bytes.
pub type Bytes = (u64, u64);

/// Runs `work`, printing its progress. Ctrl-C drops the work, which removes its partial output.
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
                return Err(anyhow::anyhow!("{what} interrupted: nothing was written").into());
            }
            () = tokio::time::sleep(PROGRESS_INTERVAL) => {}
        }
        let (done, total) = *seen.borrow();
        let shown = |bytes| ByteSize(bytes).display().iec();
        out.note(&match total {
            0 => format!("{what} …"),
            total => format!("{what}: {} of {}", shown(done), shown(total)),
        });
    }
}
