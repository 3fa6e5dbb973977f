//! Notices that nobody uses a preview.

use std::io;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nexus_rt::lock;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

/// The time without use after which a preview stops.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(15 * 60);
/// The size of the largest transfer that does not count. An open tab keeps sending pings.
const PING_BYTES_MAX: usize = 32;

/// The time of the last use.
#[derive(Debug)]
pub(super) struct Activity(Mutex<Instant>);

impl Activity {
    pub(super) fn new() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    /// Returns once nothing was transferred for [`IDLE_TIMEOUT`], counted from this call.
    pub(super) async fn idle(&self) {
        let mut deadline = Instant::now() + IDLE_TIMEOUT;
        while deadline > Instant::now() {
            sleep_until(deadline).await;
            deadline = *lock(&self.0) + IDLE_TIMEOUT;
        }
    }

    /// Wraps a socket, whose transfers then count as use.
    pub(super) fn watch<S>(&self, socket: S) -> Watched<'_, S> {
        Watched { socket, activity: self }
    }

    fn record(&self, bytes: usize) {
        if bytes > PING_BYTES_MAX {
            *lock(&self.0) = Instant::now();
        }
    }
}

/// A socket that reports its transfers.
pub(super) struct Watched<'a, S> {
    socket: S,
    activity: &'a Activity,
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        self.activity.record(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.socket).poll_write(context, bytes))?;
        self.activity.record(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_keep_a_preview_running_and_pings_do_not() {
        let activity = Activity::new();
        let start = Instant::now();
        let minute = Duration::from_secs(60);
        let tab = async {
            let mut socket = activity.watch(tokio::io::sink());
            tokio::time::sleep(10 * minute).await;
            socket.write_all(&[0; 500]).await.unwrap();
            loop {
                tokio::time::sleep(minute / 2).await;
                socket.write_all(br#"......{"type":"ping"}"#).await.unwrap();
            }
        };
        tokio::select! {
            () = activity.idle() => assert_eq!(start.elapsed(), 10 * minute + IDLE_TIMEOUT),
            () = tab => {}
        }
    }
}
