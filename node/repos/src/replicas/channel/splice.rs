//! Carries a TCP connection on a channel.

use std::io;

use bytes::Bytes;
use nexus_raft::transport::Duplex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::{CHUNK_BYTES, Channel, DATA, END, parse};

impl Channel {
    /// Copies between the channel and a socket until both directions have ended, or one fails.
    pub(crate) async fn splice(self, socket: impl AsyncRead + AsyncWrite + Send) -> io::Result<()> {
        let Self { stream: Duplex { mut sender, mut receiver }, pacer } = self;
        let (mut reader, mut writer) = tokio::io::split(socket);
        let outward = async {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let length @ 1.. = reader.read(&mut buffer).await? {
                pacer.wait(length).await;
                let frame = [[DATA].as_slice(), buffer.split_at(length).0].concat();
                sender.send(frame.into()).await.map_err(io::Error::other)?;
            }
            sender.send(Bytes::from_static(&[END])).await.map_err(io::Error::other)
        };
        let inward = async {
            loop {
                let frame = receiver.recv().await.ok_or(io::ErrorKind::UnexpectedEof)?;
                match parse(frame.map_err(io::Error::other)?).map_err(io::Error::other)? {
                    (DATA, piece) => writer.write_all(&piece).await?,
                    _ => return writer.shutdown().await,
                }
            }
        };
        tokio::try_join!(outward, inward).map(drop)
    }
}
