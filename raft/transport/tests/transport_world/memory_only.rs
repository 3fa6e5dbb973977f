//! The faults of the in-process network.

use nexus_transport::NodeId;

use super::*;

/// Two nodes and the network between them.
async fn two() -> (World, MemoryNet, transport_world::Node, transport_world::Node) {
    let world = World::memory();
    let net = world.net.clone().unwrap();
    let one = world.start(NodeId(1)).await;
    let two = world.start(NodeId(2)).await;
    (world, net, one, two)
}

#[tokio::test]
async fn packet_loss_times_out_some_calls() {
    let (_world, net, one, two) = two().await;
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    net.set_rule(LinkRule { loss: 0.3, ..LinkRule::default() });
    let limit = Duration::from_secs(1);
    let calls =
        join_all((0..200).map(|_| one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), limit))).await;
    let mut answered = 0;
    for call in calls {
        match call {
            Ok(_) => answered += 1,
            Err(error) => assert_eq!(error, CallError::TimedOut { node: NodeId(2), sent: true }),
        }
    }
    // Both ways are lossy, so about half of the calls are answered, and more of them are handled.
    assert!((60..140).contains(&answered), "{answered} of 200 answered");
    assert!(two.handler.calls() > answered, "{} handled", two.handler.calls());
}

#[tokio::test(start_paused = true)]
async fn delay_is_kept_within_its_bounds() {
    let (_world, net, one, _two) = two().await;
    net.set_rule(LinkRule::delayed(Duration::from_millis(20), Duration::from_millis(30)));
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    let calls = (0..50).map(|_| async {
        let began = Instant::now();
        one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
        began.elapsed()
    });
    let mut took = join_all(calls).await;
    took.sort();
    assert!(took[0] >= Duration::from_millis(40), "{took:?}");
    assert!(took[49] - took[0] >= Duration::from_millis(5), "all the same: {took:?}");
}

#[tokio::test]
async fn a_firewall_stops_dials_one_way_and_lets_answers_through() {
    let (_world, net, one, two) = two().await;
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    net.firewall(NodeId(1), NodeId(2));
    let limit = Duration::from_millis(50);
    let blocked = one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), limit).await;
    assert_eq!(blocked, Err(CallError::TimedOut { node: NodeId(2), sent: false }));
    two.call(NodeId(1), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    net.heal();
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn a_request_can_be_handled_twice_except_on_the_rpc_lane() {
    let (_world, net, one, two) = two().await;
    net.set_rule(LinkRule { duplicate: 0.5, ..LinkRule::default() });
    for _ in 0..100 {
        one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    }
    assert_eq!(two.handler.calls(), 100);
    for _ in 0..100 {
        one.call(NodeId(2), Lane::Log, body(ECHO, b""), TIMEOUT).await.unwrap();
    }
    eventually("second arrivals are handled", || async {
        let calls = two.handler.calls() - 100;
        if (120..180).contains(&calls) { Ok(()) } else { Err(calls) }
    })
    .await;
}

#[tokio::test]
async fn calls_overtake_each_other_and_streams_do_not() {
    let (_world, net, one, two) = two().await;
    let slow = LinkRule::delayed(Duration::ZERO, Duration::from_millis(50));
    net.set_rule(LinkRule { reorder: 0.2, ..slow });
    let calls = (0..50_u8).map(|number| {
        let transport = one.transport.clone();
        async move {
            transport.call(NodeId(2), Lane::Rpc, body(ECHO, &[number]), TIMEOUT).await.unwrap()
        }
    });
    join_all(calls).await;
    let requests: Vec<u8> = two.handler.requests().iter().map(|request| request[1]).collect();
    assert!(!requests.is_sorted(), "nothing was overtaken: {requests:?}");

    let mut stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    for number in 0..50_u8 {
        stream.sender.send(vec![number].into()).await.unwrap();
    }
    for number in 0..50_u8 {
        assert_eq!(stream.receiver.recv().await.unwrap().unwrap()[0], number);
    }
}

#[tokio::test]
async fn a_cut_of_one_way_loses_requests_or_answers() {
    let (_world, net, one, two) = two().await;
    let limit = Duration::from_millis(100);
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    let mut stream = one.transport.open(NodeId(2), Lane::Log, ECHO_STREAM, TIMEOUT).await.unwrap();
    stream.sender.send(Bytes::from_static(b"there?")).await.unwrap();
    stream.receiver.recv().await.unwrap().unwrap();

    net.cut(NodeId(2), NodeId(1));
    assert!(matches!(stream.receiver.recv().await, Some(Err(StreamError::Broken(_)))));
    assert!(stream.sender.send(Bytes::from_static(b"more")).await.is_err());
    let error = one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), limit).await.unwrap_err();
    assert!(error.certainly_not_sent(), "no connection can be made: {error:?}");
    assert_eq!(two.handler.calls(), 1);

    net.heal();
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    two.call(NodeId(1), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn no_dial_outlives_a_cut() {
    let (_world, net, one, _two) = two().await;
    net.set_rule(LinkRule::delayed(Duration::from_millis(100), Duration::from_millis(110)));
    let open = |lane| one.transport.open(NodeId(2), lane, ECHO_STREAM, TIMEOUT);
    let overlapping = join_all([open(Lane::Log), open(Lane::Log)]).await;
    let (late, ()) =
        futures::future::join(open(Lane::Rpc), async { net.cut(NodeId(1), NodeId(2)) }).await;
    assert!(late.is_err_and(|error| error.certainly_not_sent()));
    for stream in overlapping {
        assert!(stream.unwrap().sender.send(Bytes::from_static(b"more")).await.is_err());
    }
}

#[tokio::test]
async fn cut_during_a_call_leaves_its_outcome_unknown() {
    let (_world, net, one, two) = two().await;
    one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), TIMEOUT).await.unwrap();
    let transport = one.transport.clone();
    let call = transport.call(NodeId(2), Lane::Rpc, body(SILENT, b""), TIMEOUT);
    let cut = async {
        eventually("the request is handled", || async {
            let calls = two.handler.calls();
            if calls == 2 { Ok(()) } else { Err(calls) }
        })
        .await;
        net.partition(&[NodeId(1)], &[NodeId(2)]);
    };
    let (result, ()) = tokio::join!(call, cut);
    assert!(matches!(result, Err(CallError::Broken { sent: true, .. })), "{result:?}");
}

#[tokio::test]
async fn same_seed_gives_the_same_faults() {
    let mut runs = Vec::new();
    for _ in 0..2 {
        let (_world, net, one, _two) = two().await;
        net.set_rule(LinkRule { loss: 0.2, ..LinkRule::default() });
        let mut run = Vec::new();
        for _ in 0..40 {
            let limit = Duration::from_millis(60);
            run.push(one.call(NodeId(2), Lane::Rpc, body(ECHO, b""), limit).await.is_ok());
        }
        runs.push(run);
    }
    assert_eq!(runs[0], runs[1]);
}
