//! The contract of the transport, tested over QUIC on loopback and over the in-process network, and
//! the features specific to each.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that meets the unexpected fails there"
)]

mod transport_world;

use std::cell::Cell;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use nexus_transport::memory::{LinkRule, MemoryNet};
use nexus_transport::{CallError, Lane, NodeId, StreamError, Transport, code};
use tokio::time::{Instant, timeout};
use transport_world::{
    ANSWER_OF, COUNT, ECHO, ECHO_STREAM, REFUSE, SILENT, World, body, eventually,
};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs each test of the contract over both networks.
macro_rules! both {
    ($($name:ident),* $(,)?) => {
        mod over_quic {
            $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() { super::$name(super::World::quic()).await; })*
        }
        mod over_memory {
            $(#[tokio::test]
            async fn $name() { super::$name(super::World::memory()).await; })*
        }
    };
}

both!(
    a_call_is_answered_on_every_lane,
    concurrent_calls_each_get_their_answer,
    frames_up_to_the_limit_pass_and_larger_ones_do_not,
    a_refusal_carries_code_and_text,
    a_long_stream_keeps_ten_thousand_frames_in_order,
    dropped_stream_ends_and_aborted_stream_fails,
    a_peer_that_comes_back_is_found_again,
    a_silent_peer_times_out_as_sent,
    call_to_an_absent_node_counts_as_not_sent,
    a_foreign_cluster_is_refused_by_name,
    another_protocol_version_is_refused_on_both_sides,
    old_boot_is_refused_with_the_directory_message,
    a_removed_member_is_refused_at_once,
    disconnect_breaks_streams_and_the_next_call_dials,
    redial_closes_only_outgoing_connections,
);

async fn a_call_is_answered_on_every_lane(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    for lane in Lane::ALL {
        let answer = one.call(NodeId(2), lane, body(ECHO, b"hello"), TIMEOUT).await.unwrap();
        assert_eq!(answer, body(ECHO, b"hello"), "lane {lane}");
        two.call(NodeId(1), lane, body(ECHO, b"back"), TIMEOUT).await.unwrap();
    }
    let peers = two.handler.peers();
    assert!(
        peers.iter().all(|peer| peer.node == NodeId(1) && peer.hello.software == "suite"),
        "{peers:?}"
    );
    assert!(one.directory.was_reached(NodeId(2)), "the address that worked was not reported");
}

async fn concurrent_calls_each_get_their_answer(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    let calls = (0..256_u32).map(|number| {
        let transport = one.transport.clone();
        async move {
            let request = body(ECHO, &number.to_le_bytes());
            let answer = transport.call(NodeId(2), Lane::Rpc, request.clone(), TIMEOUT).await;
            assert_eq!(answer, Ok(request));
        }
    });
    join_all(calls).await;
}

async fn frames_up_to_the_limit_pass_and_larger_ones_do_not(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    for lane in Lane::ALL {
        let limit = lane.frame_bytes_max();
        let mut whole = vec![7; limit];
        whole[0] = ECHO;
        let answer = one.call(NodeId(2), lane, whole.clone().into(), TIMEOUT).await.unwrap();
        assert!(answer == whole, "lane {lane}: the answer differs");
        whole.push(7);
        let error = one.call(NodeId(2), lane, whole.into(), TIMEOUT).await.unwrap_err();
        let expected =
            CallError::TooLarge { node: NodeId(2), bytes: limit + 1, limit, sent: false };
        assert_eq!(error, expected);
        let wanted = u32::try_from(limit + 1).unwrap();
        let error = one
            .call(NodeId(2), lane, body(ANSWER_OF, &wanted.to_le_bytes()), TIMEOUT)
            .await
            .unwrap_err();
        assert!(!error.certainly_not_sent(), "{error:?}");
        // The connection lives on.
        one.call(NodeId(2), lane, body(ECHO, b"on"), TIMEOUT).await.unwrap();
        let mut stream = one.transport.open(NodeId(2), lane, ECHO_STREAM, TIMEOUT).await.unwrap();
        let error = stream.sender.send(vec![0; limit + 1].into()).await.unwrap_err();
        assert_eq!(error, StreamError::TooLarge { bytes: limit + 1, limit });
    }
}

async fn a_refusal_carries_code_and_text(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    let error =
        one.call(NodeId(2), Lane::Rpc, body(REFUSE, b"not today"), TIMEOUT).await.unwrap_err();
    let text = "not today".to_owned();
    assert_eq!(error, CallError::Refused { node: NodeId(2), code: 1234, text, sent: true });
}

async fn a_long_stream_keeps_ten_thousand_frames_in_order(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    let stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    let mut sender = stream.sender;
    let mut receiver = stream.receiver;
    let sending = async {
        for number in 0..10_000_u32 {
            // A large frame now and then, so that both ways of laying frames out are tested.
            let mut frame = number.to_le_bytes().to_vec();
            if number % 1000 == 0 {
                frame.resize(100_000, 1);
            }
            sender.send(frame.into()).await.unwrap();
        }
        sender.finish();
    };
    let receiving = async {
        for number in 0..10_000_u32 {
            let frame = receiver.recv().await.unwrap().unwrap();
            assert_eq!(frame[..4], number.to_le_bytes(), "frame {number}");
        }
        assert_eq!(receiver.recv().await, None);
    };
    timeout(Duration::from_secs(60), async { tokio::join!(sending, receiving) }).await.unwrap();
}

async fn dropped_stream_ends_and_aborted_stream_fails(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    let mut stream = one.transport.open(NodeId(2), Lane::Log, COUNT, TIMEOUT).await.unwrap();
    for _ in 0..10 {
        stream.sender.send(Bytes::from_static(b"frame")).await.unwrap();
    }
    drop(stream.sender);
    let count = timeout(TIMEOUT, stream.receiver.recv()).await.unwrap().unwrap().unwrap();
    assert_eq!(count, Bytes::from_static(b"10 ended"));

    let mut stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    stream.sender.send(Bytes::from_static(b"there?")).await.unwrap();
    stream.receiver.recv().await.unwrap().unwrap();
    stream.sender.abort();
    let count = timeout(TIMEOUT, stream.receiver.recv()).await.unwrap().unwrap().unwrap();
    assert_eq!(count, Bytes::from_static(b"0 failed"));
}

async fn a_peer_that_comes_back_is_found_again(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    let mut stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    stream.sender.send(Bytes::from_static(b"there?")).await.unwrap();
    stream.receiver.recv().await.unwrap().unwrap();
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b"first"), TIMEOUT).await.unwrap();

    two.crash();
    let two = world.start(NodeId(2)).await;
    let timeouts = Cell::new(0);
    eventually("the node answers after its restart", || async {
        let limit = Duration::from_millis(500);
        let answer = one.call(NodeId(2), Lane::Rpc, body(ECHO, b"again"), limit).await;
        let timed_out = matches!(answer, Err(CallError::TimedOut { .. }));
        timeouts.set(timeouts.get() + u32::from(timed_out));
        answer.map(|_| ())
    })
    .await;
    // Waiting for the idle timeout of the old connection would take ten calls.
    assert!(timeouts.get() < 6, "found after {} calls had timed out", timeouts.get());
    let ended = timeout(TIMEOUT, async {
        loop {
            match stream.receiver.recv().await {
                Some(Ok(_)) => {}
                other => return other,
            }
        }
    });
    assert!(matches!(ended.await.unwrap(), Some(Err(_)) | None), "the old stream lives");
    assert_eq!(two.handler.peers().last().map(|peer| peer.node), Some(NodeId(1)));
}

async fn a_silent_peer_times_out_as_sent(world: World) {
    let one = world.start(NodeId(1)).await;
    let _two = world.start(NodeId(2)).await;
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b"warm"), TIMEOUT).await.unwrap();
    let limit = Duration::from_millis(200);
    // `timeout` polls the call first, so this compares the order of two timers under any load.
    let ended = timeout(limit * 10, one.call(NodeId(2), Lane::Rpc, body(SILENT, b""), limit)).await;
    assert_eq!(ended, Ok(Err(CallError::TimedOut { node: NodeId(2), sent: true })));
    // A slow handler on a living peer does not cost the connection.
    one.call(NodeId(2), Lane::Rpc, body(SILENT, b""), limit).await.unwrap_err();
    one.call(NodeId(2), Lane::Rpc, body(SILENT, b""), limit).await.unwrap_err();
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b"on"), TIMEOUT).await.unwrap();
}

async fn call_to_an_absent_node_counts_as_not_sent(world: World) {
    let one = world.start(NodeId(1)).await;
    let error = one.call(NodeId(9), Lane::Log, body(ECHO, b""), TIMEOUT).await.unwrap_err();
    assert!(matches!(error, CallError::Unreachable { node: NodeId(9), .. }), "{error:?}");
    assert!(error.certainly_not_sent());
    let two = world.start(NodeId(2)).await;
    two.crash();
    let limit = Duration::from_millis(300);
    let error = one.call(NodeId(2), Lane::Log, body(ECHO, b""), limit).await.unwrap_err();
    assert!(error.certainly_not_sent(), "{error:?}");
    eventually("the failure is known at once", || async {
        match one.call(NodeId(2), Lane::Log, body(ECHO, b""), Duration::from_millis(300)).await {
            Err(CallError::Unreachable { .. }) => Ok(()),
            other => Err(other),
        }
    })
    .await;
}

async fn a_foreign_cluster_is_refused_by_name(world: World) {
    let one = world.start(NodeId(1)).await;
    let foreign = world.foreign("othercluster").start(NodeId(2)).await;
    world.publish(NodeId(2), &foreign);
    let error = one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap_err();
    let CallError::Refused { text, sent: false, .. } = &error else { panic!("{error:?}") };
    assert!(text.contains("othercluster") && text.contains("home"), "{text}");
    assert_eq!(foreign.handler.calls(), 0);
}

async fn another_protocol_version_is_refused_on_both_sides(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    two.directory.change_hello(|hello| hello.protocol = 7);
    for (caller, called) in [(&one, 2), (&two, 1)] {
        let error =
            caller.call(NodeId(called), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap_err();
        let CallError::Refused { code, text, sent: false, .. } = &error else {
            panic!("{error:?}")
        };
        assert_eq!(*code, code::PROTOCOL);
        assert!(text.contains("protocol version") && text.contains("upgrade"), "{text}");
    }
}

async fn old_boot_is_refused_with_the_directory_message(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    two.directory.refuse_boots_below(5);
    let error = one.call(NodeId(2), Lane::Log, body(ECHO, b""), TIMEOUT).await.unwrap_err();
    let CallError::Refused { node: NodeId(2), code: 2001, text, sent: false } = &error else {
        panic!("{error:?}")
    };
    assert!(text.contains("in use twice"), "{text}");
    one.directory.change_hello(|hello| hello.boot = 5);
    one.transport.disconnect(NodeId(2));
    one.call(NodeId(2), Lane::Log, body(ECHO, b""), TIMEOUT).await.unwrap();
}

async fn a_removed_member_is_refused_at_once(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    two.directory.remove(NodeId(1));
    let calls = two.handler.calls();
    for _ in 0..2 {
        let error = one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap_err();
        let CallError::Refused { code: 2002, text, .. } = &error else { panic!("{error:?}") };
        assert!(text.contains("not a member"), "{text}");
    }
    assert_eq!(two.handler.calls(), calls, "a removed member was listened to");
    // The removed member is not called either.
    let error = two.call(NodeId(1), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap_err();
    assert!(error.certainly_not_sent(), "{error:?}");
}

async fn disconnect_breaks_streams_and_the_next_call_dials(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    let mut stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    stream.sender.send(Bytes::from_static(b"there?")).await.unwrap();
    stream.receiver.recv().await.unwrap().unwrap();
    two.transport.disconnect(NodeId(1));
    let ended = timeout(TIMEOUT, stream.receiver.recv()).await.unwrap();
    assert!(matches!(ended, Some(Err(_))), "{ended:?}");
    one.call(NodeId(2), Lane::Log, body(ECHO, b"anew"), TIMEOUT).await.unwrap();
}

async fn redial_closes_only_outgoing_connections(world: World) {
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    let mut out = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    let mut back = two.transport.open(NodeId(1), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    for stream in [&mut out, &mut back] {
        stream.sender.send(Bytes::from_static(b"there?")).await.unwrap();
        stream.receiver.recv().await.unwrap().unwrap();
    }
    one.transport.redial(NodeId(2));
    let ended = timeout(TIMEOUT, out.receiver.recv()).await.unwrap();
    assert!(matches!(ended, Some(Err(_))), "{ended:?}");
    one.call(NodeId(2), Lane::Log, body(ECHO, b"anew"), TIMEOUT).await.unwrap();
    back.sender.send(Bytes::from_static(b"still there?")).await.unwrap();
    let answer = timeout(TIMEOUT, back.receiver.recv()).await.unwrap();
    assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
}

#[path = "transport_world/memory_only.rs"]
mod memory_only;
#[path = "transport_world/quic_only.rs"]
mod quic_only;
