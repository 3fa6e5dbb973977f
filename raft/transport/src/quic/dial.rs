//! Dialling a node: a race between its addresses, then the first exchange.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use quinn::{ClientConfig, Connection, ConnectionError};
use rustls::pki_types::CertificateDer;
use tokio::time::{Instant, sleep_until};

use super::pool::Link;
use super::socket::canonical;
use super::stream::{QuicReceiver, QuicSender};
use super::tls::{plain_text, server_name};
use super::{HELLO_BYTES_MAX, PRIORITY_CALL, Shared, close, describe, ids, member_transport};
use crate::frame::pieces;
use crate::identity::Subject;
use crate::{CallError, Hello, Lane, NodeId, Refusal, code, hello};

/// The timeout for a whole dial: a few round trips on slow Wi-Fi, with losses.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before the next address is tried, while the previous one has not answered. It is
/// shortened if the last addresses would otherwise have no time left.
const STAGGER: Duration = Duration::from_millis(150);
/// A new round over all addresses begins this long after the last attempt. The timers of a
/// handshake double with each loss, so a new attempt reaches a node that has just come up much
/// sooner.
const ROUND_PAUSE: Duration = Duration::from_millis(600);
/// The interval between checks for newly known addresses.
const ADDRESS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The transport errors that stand for TLS alerts.
const CRYPTO_ERRORS: std::ops::Range<u64> = 0x100..0x200;
/// The alert of a peer that speaks none of our protocols.
const NO_COMMON_PROTOCOL: u64 = 0x100 + 120;

/// The reason why a dial failed, kept for calls during the pause that follows.
#[derive(Clone, Debug)]
pub(super) enum DialError {
    /// One side refused the other.
    Refused(Refusal),
    /// No address answered, or the connection broke.
    Failed(String),
}

impl DialError {
    pub(super) fn stopping() -> Self {
        Self::Failed("this node is stopping".to_owned())
    }

    pub(super) fn call_error(self, node: NodeId) -> CallError {
        match self {
            Self::Refused(Refusal { code, text }) => {
                CallError::Refused { node, code, text, sent: false }
            }
            Self::Failed(cause) => CallError::Unreachable { node, cause },
        }
    }

    /// Distinguishes a refusal from a broken connection.
    pub(super) fn from_connection(error: &ConnectionError) -> Self {
        refusal_of(error).map_or_else(|| Self::Failed(describe(error)), Self::Refused)
    }
}

/// Returns the refusal with which a connection was ended, if it was.
pub(super) fn refusal_of(error: &ConnectionError) -> Option<Refusal> {
    let (number, reason) = match error {
        ConnectionError::ApplicationClosed(closed) => {
            let number = u32::try_from(closed.error_code.into_inner()).unwrap_or(code::MALFORMED);
            let text = String::from_utf8_lossy(&closed.reason);
            let refuses = number != code::SHUTDOWN && number != code::REDIAL;
            return refuses.then(|| Refusal::new(number, text));
        }
        ConnectionError::TransportError(error) => (u64::from(error.code), error.reason.clone()),
        ConnectionError::ConnectionClosed(closed) => {
            let reason = String::from_utf8_lossy(&closed.reason).into_owned();
            (u64::from(closed.error_code), reason)
        }
        ConnectionError::VersionMismatch
        | ConnectionError::Reset
        | ConnectionError::TimedOut
        | ConnectionError::LocallyClosed
        | ConnectionError::CidsExhausted => return None,
    };
    if number == NO_COMMON_PROTOCOL {
        let text = "no common protocol with the peer: upgrade the older node";
        return Some(Refusal::new(code::PROTOCOL, text));
    }
    CRYPTO_ERRORS.contains(&number).then(|| Refusal::new(code::CERTIFICATE, plain_text(&reason)))
}

/// Dials a node on a lane.
pub(super) async fn dial(
    shared: &Arc<Shared>,
    node: NodeId,
    lane: Lane,
) -> Result<Link, DialError> {
    let addresses = || {
        let mut addresses = shared.directory.addresses(node);
        // An address that is not tied to one node may be this node's own.
        let own = shared.endpoint.local_addr().ok().map(canonical);
        addresses.retain(|address| Some(canonical(*address)) != own);
        addresses
    };
    if addresses().is_empty() {
        return Err(DialError::Failed("its address is not known".to_owned()));
    }

    let result =
        race(addresses, DIAL_TIMEOUT, |address| attempt(shared, node, lane, address)).await;
    match result {
        Ok((link, address)) => {
            shared.directory.reached(node, address);
            shared.failures.dialled(node, lane);
            tracing::debug!(node = node.0, %lane, %address, boot = link.hello.boot, "connected");
            Ok(link)
        }
        Err(failures) => {
            let error = failure_to_report(failures, &addresses());
            shared.failures.failed_dial(node, lane, &error);
            Err(error)
        }
    }
}

/// Starts an attempt for each address, staggered; the first one that succeeds wins.
///
/// An attempt also starts for an address that becomes known meanwhile, because a node may come back
/// at another one. When an attempt fails, the next untried address is tried at once. Further rounds
/// make up for lost packets, and begin only while an attempt is still waiting.
pub(super) async fn race<T, E, F>(
    addresses: impl Fn() -> Vec<SocketAddr>,
    limit: Duration,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<(T, SocketAddr), Vec<(SocketAddr, E)>>
where
    F: Future<Output = Result<T, E>>,
{
    let deadline = Instant::now() + limit;
    let mut failures = Vec::new();
    let mut running = FuturesUnordered::new();
    let mut tried: Vec<SocketAddr> = Vec::new();
    // The index in `tried` of the address that a further round tries next.
    let mut again = 0;
    let mut last_start: Option<Instant> = None;

    loop {
        let known = addresses();
        let new = known.iter().find(|address| !tried.contains(address)).copied();
        let Some(next) = new.or_else(|| tried.get(again).copied()) else { return Err(failures) };
        if running.is_empty() && new.is_none() {
            return Err(failures);
        }

        // Start the whole first round within the first half of the time limit.
        let count = u32::try_from(known.len()).unwrap_or(u32::MAX).max(1);
        let stagger = STAGGER.min(limit / 2 / count);
        let pause = if new.is_none() && again == 0 { ROUND_PAUSE } else { stagger };
        let next_start = last_start.map_or_else(Instant::now, |last| last + pause);

        tokio::select! {
            biased;
            Some((address, result)) = running.next(), if !running.is_empty() => match result {
                Ok(won) => return Ok((won, address)),
                Err(error) => {
                    failures.push((address, error));
                    if new.is_some() {
                        last_start = None;
                    }
                }
            },
            () = sleep_until(deadline) => return Err(failures),
            () = sleep_until(next_start) => {
                let trying = attempt(next);
                running.push(async move { (next, trying.await) });
                last_start = Some(Instant::now());
                if new.is_some() {
                    tried.push(next);
                } else {
                    again = (again + 1) % tried.len().max(1);
                }
            }
            () = tokio::time::sleep(ADDRESS_POLL_INTERVAL), if new.is_none() => {}
        }
    }
}

async fn attempt(
    shared: &Arc<Shared>,
    node: NodeId,
    lane: Lane,
    address: SocketAddr,
) -> Result<Link, DialError> {
    let failed = |error: &dyn std::fmt::Display| DialError::Failed(format!("{address}: {error}"));
    let (crypto, other) = shared.tls.client(node).map_err(|error| failed(&error))?;
    let mut config = ClientConfig::new(Arc::new(crypto));
    config.transport_config(member_transport());
    if lane == Lane::Log {
        config.initial_dst_cid_provider(Arc::new(ids::first_of_log_lane));
    }
    let connecting = shared
        .endpoint
        .connect_with(config, address, server_name(&shared.directory.hello().cluster))
        .map_err(|error| failed(&error))?;

    let connection = connecting.await.map_err(|error| match other.get() {
        // The address is out of date, or is this node's own. That is not a refusal.
        Some(other) => failed(&format!("node {other} answered where node {node} was dialled")),
        None => DialError::from_connection(&error),
    })?;

    match greet(shared, &connection, node, lane).await {
        Ok(hello) => Ok(Link::new(connection, hello)),
        Err(error) => {
            if let DialError::Refused(refusal) = &error {
                // Has no effect if it was the other side that refused.
                close(&connection, refusal.code, &refusal.text);
            }
            Err(error)
        }
    }
}

/// Sends our hello and lane, and checks the answer.
async fn greet(
    shared: &Shared,
    connection: &Connection,
    node: NodeId,
    lane: Lane,
) -> Result<Hello, DialError> {
    let subject = peer_subject(connection).map_err(DialError::Refused)?;
    shared.directory.admit(node, &subject.spki, lane).map_err(DialError::Refused)?;
    let ours = shared.directory.hello();

    let (sender, receiver) =
        connection.open_bi().await.map_err(|error| DialError::from_connection(&error))?;
    sender.set_priority(PRIORITY_CALL).ok();
    let mut sender = QuicSender::new(sender);
    let mut receiver = QuicReceiver::new(receiver, HELLO_BYTES_MAX);
    let greeting = hello::encode_greeting(lane, ours.clone());
    let exchange = async {
        sender.write(&mut pieces(&[], &[greeting])).await?;
        sender.finish();
        receiver.only_frame().await
    };
    let frame = match exchange.await {
        Ok(frame) => frame,
        // The reason why the connection was closed says more than the stream's error.
        Err(error) => {
            let error = match connection.close_reason() {
                Some(reason) => DialError::from_connection(&reason),
                None => DialError::Failed(error.to_string()),
            };
            if let DialError::Refused(refusal) = &error {
                shared.directory.refused_by(node, refusal);
            }
            return Err(error);
        }
    };

    let theirs = hello::decode_hello(&frame).map_err(DialError::Refused)?;
    hello::check(&ours, &theirs, subject.node).map_err(DialError::Refused)?;
    shared.directory.check_hello(&theirs).map_err(DialError::Refused)?;
    Ok(theirs)
}

/// Returns the subject of the peer's certificate, once the connection is established.
pub(super) fn peer_subject(connection: &Connection) -> Result<Subject, Refusal> {
    let identity = connection
        .peer_identity()
        .and_then(|identity| identity.downcast::<Vec<CertificateDer<'static>>>().ok());
    let Some(first) = identity.as_ref().and_then(|chain| chain.first()) else {
        let text =
            "no client certificate: members must present one, and new machines need an invite code";
        return Err(Refusal::new(code::NO_CERTIFICATE, text));
    };
    Subject::read(first).map_err(|error| Refusal::new(code::CERTIFICATE, error.to_string()))
}

/// Returns the failure to report. A refusal is preferred, because it gives a reason.
fn failure_to_report(
    failures: Vec<(SocketAddr, DialError)>,
    addresses: &[SocketAddr],
) -> DialError {
    let mut last = None;
    for (_, error) in failures {
        match error {
            DialError::Refused(_) => return error,
            DialError::Failed(_) => last = Some(error),
        }
    }
    last.unwrap_or_else(|| {
        let list: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        DialError::Failed(format!("no answer from {}", list.join(", ")))
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn second_address_wins_while_the_first_is_still_waiting() {
        let [slow, fast] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let attempt = |address: SocketAddr| async move {
            if address == slow {
                tokio::time::sleep(DIAL_TIMEOUT / 4).await;
            }
            Ok::<(), ()>(())
        };
        assert_eq!(race(|| vec![slow, fast], DIAL_TIMEOUT, attempt).await, Ok(((), fast)));
    }

    #[tokio::test(start_paused = true)]
    async fn last_address_is_dialled_after_many_silent_ones() {
        let addresses: Vec<SocketAddr> =
            (1..=40).map(|port| SocketAddr::from(([127, 0, 0, 1], port))).collect();
        let last = addresses.last().copied().unwrap();
        let attempt = |address: SocketAddr| async move {
            if address != last {
                std::future::pending::<()>().await;
            }
            Ok::<(), ()>(())
        };
        let known = || addresses.clone();
        assert_eq!(race(known, DIAL_TIMEOUT, attempt).await, Ok(((), last)));
    }

    #[tokio::test]
    async fn an_address_that_becomes_known_during_a_dial_is_dialled() {
        let [old, new] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let dialled = AtomicBool::new(false);
        let known = || if dialled.load(Ordering::Relaxed) { vec![old, new] } else { vec![old] };
        let attempt = |address: SocketAddr| {
            dialled.store(true, Ordering::Relaxed);
            async move {
                if address == old {
                    std::future::pending::<()>().await;
                }
                Ok::<(), ()>(())
            }
        };
        assert_eq!(race(known, DIAL_TIMEOUT, attempt).await, Ok(((), new)));
    }
}
