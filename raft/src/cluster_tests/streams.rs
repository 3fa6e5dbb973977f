//! Application streams between members.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use nexus_domain::NodeId;

use super::TIMEOUT;
use super::world::World;
use crate::calls::streams::accepted;
use crate::messages::KIND_APPLICATION;
use crate::transport::{Duplex, Lane};
use crate::{AskError, StreamHandler};

/// Names the sender, and then sends each frame back.
#[derive(Debug)]
struct Echo;

impl StreamHandler for Echo {
    fn serve(&self, from: NodeId, mut stream: Duplex) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            stream.sender.send(from.to_string().into()).await.unwrap();
            while let Some(Ok(frame)) = stream.receiver.recv().await {
                stream.sender.send(frame).await.unwrap();
            }
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stream_reaches_the_handler_once_it_is_set() {
    let (world, two, _three) = World::of_three().await;
    let early = two.core.open_stream(world.one.id(), KIND_APPLICATION, TIMEOUT).await.unwrap_err();
    assert_eq!(early, AskError::Failed("it has not started yet".to_owned()));

    world.one.core.handlers.set_stream(Arc::new(Echo));
    let mut stream = two.core.open_stream(world.one.id(), KIND_APPLICATION, TIMEOUT).await.unwrap();
    assert_eq!(stream.receiver.recv().await, Some(Ok(two.id().to_string().into())));
    stream.sender.send(Bytes::from_static(b"pack")).await.unwrap();
    stream.sender.finish();
    assert_eq!(stream.receiver.recv().await, Some(Ok(Bytes::from_static(b"pack"))));
    assert_eq!(stream.receiver.recv().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_does_not_know_the_kind_of_stream_is_reported_as_older() {
    let (world, two, _three) = World::of_three().await;
    let stream = two.core.transport.open(world.one.id(), Lane::Snapshot, u8::MAX, TIMEOUT).await;
    let error = accepted(stream.unwrap()).await.unwrap_err();
    assert!(matches!(error, AskError::Unsupported(_)), "{error}");
}
