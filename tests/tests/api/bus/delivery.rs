//! No envelope is lost when a response or a node is.

use std::cell::{Cell, RefCell};

use nexus_tests::api::bus::{Agent, Bus, TOKEN, ok_body, person_call};
use nexus_tests::process::{Node, TIMEOUT, converge, start_voters, text};
use nexus_tests::wait;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::{bus_of, node, single_node};

/// Polls, and waits until the answer lies unread in the socket.
async fn poll_unread(bus: &Bus) -> TcpStream {
    let mut socket = TcpStream::connect(bus.url.trim_start_matches("http://")).await.unwrap();
    let request =
        format!("GET /poll?agentId=bob HTTP/1.1\r\nHost: x\r\nx-bus-token: {TOKEN}\r\n\r\n");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut bytes = [0; 1_024];
    socket.peek(&mut bytes).await.unwrap();
    assert!(String::from_utf8_lossy(&bytes).contains("precious"));
    socket
}

#[tokio::test(flavor = "multi_thread")]
async fn unread_poll_response_is_redelivered() {
    let (mut node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let _bob = bus.connect("bob", "team").await;
    let message = ann.envelope("event", "bob", json!("precious"));
    ok_body(bus.send(&message).await);
    drop(poll_unread(&bus).await);
    let _silent = poll_unread(&bus).await;
    let _under_way = poll_unread(&bus).await;
    node.kill();
    node.start(&[]).await;
    let bob = bus_of(&node).await.connect("bob", "team").await;
    let (one, other) = tokio::join!(bob.poll(), bob.poll());
    assert_eq!([one, other].concat(), [message]);
}

/// Three agents, each of which polls one node and writes to the next agent.
struct Ring {
    /// The bus of each node, or `None` while the node restarts.
    buses: RefCell<Vec<Option<Bus>>>,
    agents: Vec<Agent>,
    /// The ids that each agent should receive; `got` has those that it received.
    due: RefCell<[Vec<String>; 3]>,
    got: RefCell<[Vec<String>; 3]>,
    is_over: Cell<bool>,
}

impl Ring {
    fn bus(&self, at: usize) -> Result<Bus, Value> {
        self.buses.borrow()[at % 3].clone().ok_or(json!("its node is away"))
    }

    /// Sends an envelope through one node after the other, until one takes it.
    async fn send(&self, mut at: usize, envelope: &Value, readers: &[usize]) {
        wait::until("a node that takes it", TIMEOUT, async || {
            at += 1;
            let (status, body) = self.bus(at - 1)?.send(envelope).await;
            assert!([0, 200, 503].contains(&status), "{status} {body}");
            if status == 200 { Ok(()) } else { Err(body) }
        })
        .await;
        for reader in readers {
            self.due.borrow_mut()[reader % 3].push(text(&envelope["id"]));
        }
    }

    /// Returns whether nothing is left.
    async fn poll(&self, at: usize) -> Result<(), Value> {
        let (_, body) = self.bus(at)?.get(&format!("/poll?agentId={}", self.agents[at].id)).await;
        let messages = body["messages"].as_array().into_iter().flatten();
        self.got.borrow_mut()[at].extend(messages.map(|it| text(&it["id"])));
        if body == json!({"messages": []}) { Ok(()) } else { Err(body) }
    }

    async fn talk(&self, at: usize) {
        let own = &self.agents[at];
        let next = &self.agents[(at + 1) % 3];
        wait::until("the end of the restarts", 3 * TIMEOUT, async || {
            self.send(at, &own.envelope("event", &next.id, json!("to you")), &[at + 1]).await;
            self.send(at, &own.line("to all"), &[at + 1, at + 2]).await;
            self.poll(at).await.ok();
            self.is_over.get().then_some(()).ok_or("they go on")
        })
        .await;
    }

    /// Waits until an agent has got some more.
    async fn wait_for_progress(&self, at: usize) {
        let count = || self.got.borrow()[at].len();
        let enough = count() + 10;
        wait::until("more messages", TIMEOUT, async || {
            (count() >= enough).then_some(()).ok_or(count())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn agents_talk_while_each_of_three_nodes_is_restarted_and_then_killed() {
    let made = ["one", "two", "three"].map(|name| node(name, "127.0.0.1:0", Some(TOKEN)));
    let mut nodes = start_voters(made).await;
    let mut buses = Vec::new();
    let mut agents = Vec::new();
    for node in &nodes {
        let bus = bus_of(node).await;
        agents.push(bus.connect(node.name(), "team").await);
        buses.push(Some(bus));
    }
    person_call(&nodes[0], "room", json!({"action": "gates_off", "name": "team"})).await;
    let (due, got, is_over) = Default::default();
    let ring = Ring { buses: buses.into(), agents, due, got, is_over };
    for kills in [false, true] {
        ring.is_over.set(false);
        let restarts = async {
            for (at, node) in nodes.iter_mut().enumerate() {
                wait_for_voters(node).await;
                ring.wait_for_progress(at).await;
                ring.buses.borrow_mut()[at] = None;
                if kills {
                    node.kill();
                } else {
                    node.terminate().await;
                }
                ring.wait_for_progress((at + 1) % 3).await;
                node.start(&[]).await;
                let bus = bus_of(node).await;
                ring.buses.borrow_mut()[at] = Some(bus);
                ring.wait_for_progress(at).await;
            }
            ring.is_over.set(true);
        };
        tokio::join!(restarts, ring.talk(0), ring.talk(1), ring.talk(2));
        for at in 0..3 {
            wait::until("an empty poll", TIMEOUT, async || ring.poll(at).await).await;
        }
        for (mut got, mut due) in ring.got.take().into_iter().zip(ring.due.take()) {
            got.sort();
            due.sort();
            if kills {
                // A node that dies between an answer and its acknowledgement gives it again.
                got.dedup();
            }
            assert_eq!(got, due, "kills: {kills}");
        }
    }
    let counted = ok_body(ring.bus(0).unwrap().get("/metrics").await);
    // Each has made a greeting, and then as many relays as broadcasts.
    let sent: u32 = ring.agents.iter().map(|agent| agent.count.get() / 2).sum();
    assert_eq!([&counted["relays"], &counted["broadcasts"]], [&json!(sent); 2]);
    converge(&nodes.each_ref(), TIMEOUT).await;
}

async fn wait_for_voters(node: &Node) {
    wait::until("three voters", TIMEOUT, async || {
        let status = node.http().get("/api/cluster").await.unwrap();
        let votes = |member: &Value| member["role"] == "voter" && member["state"] == "up";
        status["members"].as_array().unwrap().iter().all(votes).then_some(()).ok_or(status)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes three minutes: cargo test --test api -- --ignored bus"]
async fn a_silent_agent_is_evicted_and_keeps_its_mail() {
    let (_node, bus) = single_node().await;
    let ann = bus.connect("ann", "team").await;
    let bob = bus.connect("bob", "team").await;
    let message = ann.envelope("event", "bob", json!("later"));
    ok_body(bus.send(&message).await);
    wait::until("an eviction", 4 * TIMEOUT, async || {
        ann.poll().await;
        let counted = ok_body(bus.get("/metrics").await);
        (counted["evicted"] == 1).then_some(()).ok_or(counted)
    })
    .await;
    assert_eq!(ok_body(bus.get("/channels/members?channel=team").await)["members"], json!(["ann"]));
    bob.heartbeat().await;
    assert_eq!(bob.next().await, message);
}
