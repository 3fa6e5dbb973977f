//! Accepts a browser's connections to a preview, and passes those on that name its host.
//!
//! Only the first request of a connection is read, so upgrades and streams pass unchanged.

use std::convert::Infallible;
use std::io::{self, Cursor};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::Opened;
use super::host::Phase;

/// The maximum number of open connections. Further ones wait.
const CONNECTIONS_MAX: usize = 256;
/// The limits of a connection's first request. Browsers connect long before they send it.
const HEAD_BYTES_MAX: usize = 64 * 1024;
const HEADERS_MAX: usize = 128;
const HEAD_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause after a failed accept, and the longest wait for a refused client to close.
const PAUSE: Duration = Duration::from_secs(1);

/// Serves the listener.
pub(super) async fn serve(preview: &Opened, listener: TcpListener) -> Infallible {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            Some(_) = connections.next() => {}
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((socket, _)) => connections.push(Box::pin(connection(preview, socket))),
                Err(_) => sleep(PAUSE).await,
            },
        }
    }
}

async fn connection(preview: &Opened, mut socket: TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let (head, host) = timeout(HEAD_TIMEOUT, read_head(&mut socket)).await??;
    if !host.eq_ignore_ascii_case(preview.authority.as_bytes()) {
        let text = "This is not the preview's address. `nexus task preview ID` prints it.";
        return answer(socket, "421 Misdirected Request", false, text).await;
    }
    let task = preview.task;
    let machine = &preview.link.machine;
    let phase = preview.phase.borrow().clone();
    let (text, reloads) = match phase {
        Phase::Ready(_) => match Box::pin(preview.link.connect()).await {
            Ok(tunnel) => {
                let (reader, writer) = socket.into_split();
                let browser = tokio::io::join(Cursor::new(head).chain(reader), writer);
                return tokio::select! {
                    ended = tunnel.splice(preview.activity.watch(browser)) => ended,
                    () = preview.stopped() => Ok(()),
                };
            }
            Err(why) => (format!("Cannot reach the preview on {machine}: {why}"), true),
        },
        Phase::Starting(command) => {
            let step = command.map(|it| format!("\nRunning: {it}")).unwrap_or_default();
            (format!("The preview of task {task} is starting on {machine}.{step}"), true)
        }
        Phase::Stopped(why) => {
            let again = format!("To start it again, run `nexus task preview {task}`.");
            (format!("The preview of task {task} has stopped: {why}\n\n{again}"), false)
        }
    };
    answer(socket, "503 Service Unavailable", reloads, &text).await
}

/// Reads until the first request's headers are complete. Returns all bytes read, and the host.
async fn read_head(socket: &mut TcpStream) -> io::Result<(Vec<u8>, Vec<u8>)> {
    let mut head = Vec::with_capacity(4_096);
    while head.len() < HEAD_BYTES_MAX && socket.read_buf(&mut head).await? > 0 {
        if let Some(host) = host_of(&head)? {
            return Ok((head, host));
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}

/// Returns the `Host` of a request, which is empty if there is none; `None` if more has to come.
fn host_of(head: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let is_complete = request.parse(head).map_err(io::Error::other)?.is_complete();
    let host = request.headers.iter().find(|header| header.name.eq_ignore_ascii_case("host"));
    Ok(is_complete.then(|| host.map(|header| header.value.to_vec()).unwrap_or_default()))
}

/// Answers in plain text, because it may quote a command's output.
async fn answer(mut socket: TcpStream, status: &str, reloads: bool, text: &str) -> io::Result<()> {
    let refresh = if reloads { "Refresh: 1\r\n" } else { "" };
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nX-Content-Type-Options: \
         nosniff\r\nCache-Control: no-store\r\n{refresh}Connection: close\r\nContent-Length: \
         {}\r\n\r\n{text}\n",
        text.len() + 1
    );
    socket.write_all(response.as_bytes()).await?;
    socket.shutdown().await?;
    // Closing with unread data would reset the connection before the client has the answer.
    timeout(PAUSE, tokio::io::copy(&mut socket, &mut tokio::io::sink())).await?.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_known_only_once_the_headers_are_complete() {
        let request = b"POST / HTTP/1.1\r\nX-Host: a\r\nhOsT: b:1\r\n\r\n";
        for length in 0..request.len() {
            assert_eq!(host_of(&request[..length]).unwrap(), None);
        }
        assert_eq!(host_of(request).unwrap().unwrap(), b"b:1");
        assert_eq!(host_of(b"GET / HTTP/1.0\r\n\r\nHost: b").unwrap().unwrap(), b"");
        assert!(host_of(b"\x16\x03\x01").is_err());
    }
}
