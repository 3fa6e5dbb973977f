//! Long streams of the in-process network: in order, delayed, and broken by a cut.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use nexus_rt::CancellationToken;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::Net;
use crate::frame::{Duplex, FrameReceiver, FrameSender, StreamError};
use crate::{Lane, NodeId};

/// The maximum number of frames in flight in one direction before the sender waits.
const FRAMES_MAX: usize = 256;

/// The delay of a frame that is lost and sent again.
const RESEND_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug)]
enum Item {
    Frame(Duration, Bytes),
    Abort,
}

/// Creates both ends of a stream, the dialling side's first.
pub(super) fn pair(
    net: &Arc<Net>,
    from: NodeId,
    to: NodeId,
    lane: Lane,
    over: &CancellationToken,
) -> (Duplex, Duplex) {
    let (there_in, there_out) = direction(net, from, to, over);
    let (back_in, back_out) = direction(net, to, from, over);
    let limit = lane.frame_bytes_max();
    let ours = Duplex {
        sender: FrameSender::memory(there_in, limit),
        receiver: FrameReceiver::memory(back_out),
    };
    let theirs = Duplex {
        sender: FrameSender::memory(back_in, limit),
        receiver: FrameReceiver::memory(there_out),
    };
    (ours, theirs)
}

fn direction(
    net: &Arc<Net>,
    from: NodeId,
    to: NodeId,
    over: &CancellationToken,
) -> (MemorySender, MemoryReceiver) {
    let (items, receiver) = mpsc::channel(FRAMES_MAX);
    let sender = MemorySender {
        net: Arc::clone(net),
        way: (from, to),
        items: Some(items),
        last: Duration::ZERO,
        over: over.clone(),
    };
    let receiver = MemoryReceiver {
        net: Arc::clone(net),
        way: (from, to),
        items: receiver,
        next: None,
        over: over.clone(),
        ended: false,
    };
    (sender, receiver)
}

/// The sending half.
pub(crate) struct MemorySender {
    net: Arc<Net>,
    way: (NodeId, NodeId),
    /// `None` once the stream is finished.
    items: Option<mpsc::Sender<Item>>,
    /// The arrival time of the last frame. Later frames do not overtake it.
    last: Duration,
    over: CancellationToken,
}

impl std::fmt::Debug for MemorySender {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemorySender").field("way", &self.way).finish_non_exhaustive()
    }
}

impl MemorySender {
    pub(crate) async fn send(&mut self, frames: &[Bytes]) -> Result<(), StreamError> {
        for frame in frames {
            let Some(items) = &self.items else { return Err(broken("it was finished")) };
            let faults = self.net.draw(self.way.0, self.way.1);
            let resend = if faults.lost { RESEND_DELAY } else { Duration::ZERO };
            self.last = self.last.max(self.net.now() + faults.delay + resend);
            self.last += self.net.transfer_time(self.way.0, self.way.1, frame.len());
            let item = Item::Frame(self.last, frame.clone());
            tokio::select! {
                biased;
                () = self.over.cancelled() => return Err(broken("the connection was cut")),
                sent = items.send(item) => {
                    sent.map_err(|_closed| broken("the other side stopped reading"))?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn finish(&mut self) {
        self.items = None;
    }

    pub(crate) fn abort(&mut self) {
        if let Some(items) = self.items.take()
            && items.try_send(Item::Abort).is_err()
        {
            // There is no room for the message: ending the whole connection has the same effect.
            self.over.cancel();
        }
    }
}

/// The receiving half.
pub(crate) struct MemoryReceiver {
    net: Arc<Net>,
    way: (NodeId, NodeId),
    items: mpsc::Receiver<Item>,
    /// A frame that has not arrived yet; kept here so that a dropped call loses nothing.
    next: Option<(Duration, Bytes)>,
    over: CancellationToken,
    ended: bool,
}

impl std::fmt::Debug for MemoryReceiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MemoryReceiver").field("way", &self.way).finish_non_exhaustive()
    }
}

impl MemoryReceiver {
    pub(crate) async fn recv(&mut self) -> Result<Option<Bytes>, StreamError> {
        if self.ended {
            return Ok(None);
        }
        let over = self.over.clone();
        let result = tokio::select! {
            biased;
            () = over.cancelled() => Err(broken("the connection was cut")),
            result = self.arrive() => result,
        };
        self.ended = !matches!(result, Ok(Some(_)));
        result
    }

    async fn arrive(&mut self) -> Result<Option<Bytes>, StreamError> {
        if self.next.is_none() {
            match self.items.recv().await {
                None => return Ok(None),
                Some(Item::Abort) => return Err(broken("the peer aborted it")),
                Some(Item::Frame(at, frame)) => self.next = Some((at, frame)),
            }
        }
        if let Some((at, _)) = &self.next {
            sleep(at.saturating_sub(self.net.now())).await;
        }
        while self.net.is_cut(self.way.0, self.way.1) {
            sleep(RESEND_DELAY).await;
        }
        Ok(self.next.take().map(|(_, frame)| frame))
    }
}

fn broken(cause: &str) -> StreamError {
    StreamError::Broken(cause.to_owned())
}
