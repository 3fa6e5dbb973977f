//! One HTTP/1.1 connection to a nexus node. It uses hyper, as etcd's client does.

use anyhow::ensure;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Method, Request, Uri};
use hyper_util::rt::TokioIo;
use nexus_rt::Jobs;
use tokio::net::TcpStream;

/// A connection that stays open, and is reopened after an error.
#[derive(Debug)]
pub(crate) struct Connection {
    sender: SendRequest<Full<Bytes>>,
    host: HeaderValue,
    authorization: HeaderValue,
}

impl Connection {
    /// Connects to `address`, which is `HOST:PORT`.
    pub(crate) async fn open(address: &str, token: &str) -> anyhow::Result<Self> {
        Ok(Self {
            sender: connect(address).await?,
            host: address.parse()?,
            authorization: format!("Bearer {token}").parse()?,
        })
    }

    /// Sends a tool call. Returns the body of a successful response.
    pub(crate) async fn send(&mut self, body: String) -> anyhow::Result<Bytes> {
        if self.sender.is_closed() {
            self.sender = connect(self.host.to_str()?).await?;
        }
        let request = Request::builder()
            .method(Method::POST)
            .uri(Uri::from_static("/api/tools/call"))
            .header(HOST, self.host.clone())
            .header(AUTHORIZATION, self.authorization.clone())
            .header(CONTENT_TYPE, HeaderValue::from_static("application/json"))
            .body(Full::from(body))?;
        self.sender.ready().await?;
        let response = self.sender.send_request(request).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        ensure!(status.is_success(), "{}", String::from_utf8_lossy(&body));
        Ok(body)
    }
}

async fn connect(address: &str) -> anyhow::Result<SendRequest<Full<Bytes>>> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (sender, connection) = handshake(TokioIo::new(stream)).await?;
    // The job ends with the sender, which also reports the connection's errors.
    Jobs::new().spawn("HTTP connection", async move { drop(connection.await) });
    Ok(sender)
}
